# shellcheck shell=sh disable=SC2154,SC2034
unproved=0
scan
if [ -z "$found" ]; then
  if [ -z "$data_dir" ]; then
    echo "fence: not proved: this server's data directory is unknown; set data_dir in the cluster's configuration"
    unproved=1
  elif [ -n "${uuid:-}" ] && ! is_its_data "$data_dir"; then
    echo "fence: not proved: $data_dir/auto.cnf does not name server $uuid; check this server's ssh and data_dir settings"
    unproved=1
  elif [ -e "$data_dir/mysql.ibd" ] || [ -e "$data_dir/ibdata1" ]; then
    echo "fence: no mysqld was running in $data_dir"
  else
    echo "fence: not proved: $data_dir is not a MySQL data directory; check this server's data_dir setting"
    unproved=1
  fi
fi
was_running=$found has_unit=
if [ -n "$unit" ]; then
  tell_request
else
  for pid in $dying; do ! supervisor "$pid" || note_command "$pid"; done
  for pid in $found; do note_command "$pid"; done
fi
kill_found
if [ -n "$unit" ]; then
  if is_stoppable; then has_unit=1; stop_unit; else unproved=1; fi
fi
for address in $addresses; do drop_vip "$address" || unproved=1; done
if [ -n "$has_unit" ]; then
  hold || unproved=1
  rounds=0 stopped='is stopped'
  until stop_unit; do
    if awaits_only_memory; then
      stopped='stops once the kernel has freed the memory of mysqld'
      break
    fi
    rounds=$((rounds + 1))
    if [ "$rounds" -ge 40 ]; then
      echo "fence: not proved: systemd has not stopped $id"
      unproved=1
      break
    fi
    sleep 0.05
  done
  [ "$rounds" -ge 40 ] || echo "fence: $id $stopped"
fi
rounds=0
until wait_gone 20; do
  kill_found
  rounds=$((rounds + 1))
  [ "$rounds" -ge 40 ] && break
done
if [ -n "$found" ]; then
  echo "fence: not proved: mysqld pid$found is still running after SIGKILL"
  unproved=1
else
  echo "fence: gone"
fi
[ "$unproved" = 0 ] || exit 1
