# shellcheck shell=sh disable=SC2154
# The recovery's log exists from its start on, and is locked until its end. A recovery is never repeated.
log=$saved/recovery.log
await_recovery() {
  if ! flock -w 3 "$log" true; then
    echo "$recovering"
  elif [ -e "$saved/recovery.done" ]; then
    echo "$cut"
  else
    echo "$unrecovered: $({ grep -aF '[ERROR]' "$log" | sed 's/.*\[ERROR\] //'; echo "see $log and the error log"; } | head -n 1 | cut -c 1-300)"
  fi
  exit 0
}
[ ! -e "$log" ] || await_recovery
