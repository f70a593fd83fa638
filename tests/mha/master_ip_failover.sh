#!/bin/sh
# master_ip_failover_script as a shell script, for tests: it moves a file in place of an address.
# MASTER says who is in service.
MASTER=${0%/*}/MASTER
for argument; do
  value=${argument#*=}
  case $argument in
    --command=*) command=$value ;;
    --ssh_user=*) ssh_user=$value ;;
    --orig_master_host=*) old=$value ;;
    --orig_master_ip=* | --orig_master_port=* | --new_master_ip=* | --new_master_port=*) : "$value" ;;
    --orig_master_ssh_host=* | --orig_master_ssh_ip=* | --orig_master_ssh_port=*) : "$value" ;;
    --new_master_host=*) new=$value ;;
    --new_master_user=*) user=$value ;;
    --new_master_password=*) password=$(printf '%s' "$value" | sed 's/\\\(.\)/\1/g') ;;
    *) echo "unknown argument: $argument"; exit 1 ;;
  esac
done
case $command in
  status) exit 0 ;;
  stop | stopssh) echo "nobody, not even $old" >"$MASTER" ;;
  start) echo "$new $user $ssh_user ${#password}" >"$MASTER" ;;
  *) exit 1 ;;
esac
