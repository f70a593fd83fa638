# shellcheck shell=sh disable=SC2154,SC2012,SC3013
# Prints each of $marks that the server's error log has, and the time of the last one of $timeouts.
#
# A running server's standard error is the file of log_error, or else its unit's journal. A dead primary's file is in the
# primary's note. The files reach back to $since if an older file exists, and the present one is older too or a rotation has
# replaced it.
scan
log=
if [ -n "$found" ]; then
  log=$(readlink "/proc/${found##* }/fd/2")
  log=${log% (deleted)} present=/proc/${found##* }/fd/2
elif [ -n "$unit" ] && find_unit; then
  log=$(sed -n 2p "/etc/systemd/system/$id.d/primary-by-conclave" 2>/dev/null)
  present=$log
fi
rotated() { case $log in /*) ls -1tr -d -- "$log".[0-9]* "$log"-[0-9]* "$log"-old* 2>/dev/null | tail -n 9 ;; esac; }
if [ -n "$since" ] && [ "$present" -ef "$log" ]; then
  rotated | while read -r file; do stat -c '%Y %Z' -- "$file"; done |
    awk -v since="$since" -v born="$(stat -Lc %W -- "$log")" '$1 <= since { older = 1 } $2 > since { moved = 1 }
      END { if (older && (moved || born + 0 > 0 && born <= since)) print "reaches back" }'
fi
# The journal reaches back if it has an entry from before $since, of an earlier run of the unit or of an earlier boot.
is_older() {
  limit=$1
  shift
  oldest=$(journalctl --quiet --output short-unix "$@" 2>/dev/null | awk '/^[0-9]+\./ { print int($1); exit }')
  [ -n "$oldest" ] && [ "$oldest" -le "$since" ] && [ "$oldest" -le "$limit" ]
}
has_earlier_run() {
  run=$(journalctl --quiet --output export --unit "$unit" 2>/dev/null | grep -am 1 -E '^(_SYSTEMD_)?INVOCATION_ID=')
  last=$(systemctl show -p InvocationID -- "$unit" 2>/dev/null)
  [ -n "$run" ] && [ -n "${last#*=}" ] && [ "${run#*=}" != "${last#*=}" ] && is_older "$since" --unit "$unit"
}
window=--lines=200000
if [ -n "$since" ] && [ -n "$unit" ] && [ "${log%%:*}" = socket ] &&
  { has_earlier_run || is_older "$(awk '$1 == "btime" { print $2 - 60 }' /proc/stat)" --system; } &&
  journalctl --quiet --output cat --since "@$since" --unit "$unit" 2>/dev/null | grep -aqF -e "$marks"; then
  window=--since=@$((since - 7 * 86400))
  echo "reaches back"
fi
{
  rotated | while read -r file; do gzip -cdf -- "$file" | tail -c 100000000; done
  if [ -f "$present" ]; then
    tail -c 100000000 -- "$present"
  elif [ -n "$unit" ]; then
    journalctl --quiet --output cat "$window" --unit "$unit"
  fi
} 2>/dev/null | grep -aE '^[0-9TZ:.+-]+ [0-9]+ \[[A-Za-z]+\] \[MY-[0-9]+\]|^[0-9 :-]+\[(Note|Warning)\] ' |
  sed -E 's/^([0-9TZ:.+-]+ [0-9]+ \[[A-Za-z]+\] \[MY-[0-9]+\]).*/\1/' | grep -aF -e "$marks" | tail -n 500 | {
  lines=$(cat)
  printf '%s\n' "$lines" | grep -aoF -e "$marks"
  # MySQL begins a line with its time in one word, and MariaDB with two.
  printf '%s\n' "$lines" | grep -aF -e "$timeouts" | tail -n 1 | while read -r first second _; do
    case $first in *T*) time=$first ;; *) time="$first $second" ;; esac
    date -d "$time" '+timed out at %s' 2>/dev/null
  done
  true
}
