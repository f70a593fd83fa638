# shellcheck shell=sh disable=SC2154,SC2015
without_locks() {
  end_agent "$address"
  mark=/run/conclave/agent.$address
  echo $$ >"$mark" || { "$@"; return; }
  { flock -u 8; flock -u 9; } 2>/dev/null
  "$@"
  result=$?
  { flock 9; flock 8; } 2>/dev/null
  { read -r by <"$mark"; } 2>/dev/null && [ "$by" = $$ ] || {
    echo "vip $address: a later command has ended ${agent##*/}"
    exit 1
  }
  rm -f "$mark"
  return "$result"
}
