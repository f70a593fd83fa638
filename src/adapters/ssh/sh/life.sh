# shellcheck shell=sh disable=SC2154
# Prints whether mysqld is starting, runs or has ended. After a boot, the start of its unit waits in systemd's queue.
scan
life=ended
[ -z "$found" ] || life=running
if [ -n "$unit" ]; then
  case $(timeout 5 systemctl show -p ActiveState -p Job -- "$unit" 2>/dev/null | sort | tr -d '\n') in
    ActiveState=activating* | ActiveState=inactiveJob=[1-9]* | ActiveState=failedJob=[1-9]*) life=starting ;;
    ActiveState=active* | ActiveState=deactivating*) life=running ;;
  esac
fi
echo "life $life"
