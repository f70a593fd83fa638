# shellcheck shell=sh disable=SC2154,SC2015
# The recovery's log exists from its start on, and is locked until its end. A recovery that has begun is never repeated.
# mariadbd reads its options and starts InnoDB before it opens the binlog. So it has not begun if one of these errors has ended it.
log=$saved/recovery.log
await_recovery() {
  if ! flock -w 3 "$log" true; then
    echo "$recovering"
  elif [ -e "$saved/recovery.done" ]; then
    echo "$cut"
  else
    lines=$(cat "$log"; logged "$(paste -sd ' ' "$saved/recovery.command")" "$(stat -c %Y -- "$saved/recovery.command")")
    error=$(echo "$lines" | first_error 1)
    case $(echo "$lines" | grep -aF '[ERROR]' | grep -av ' Aborting' | tail -n 1) in
      *": unknown variable '"* | *": unknown option '"* | *": Error while setting value '"* | *"] Unknown/unsupported storage engine"*)
        mv -f -- "$log" "$log.refused" && echo "$no_start$error" || exit 1 ;;
      *) echo "$unrecovered: ${error:-see $log and the error log}" ;;
    esac
  fi
  exit 0
}
[ ! -e "$log" ] || await_recovery
