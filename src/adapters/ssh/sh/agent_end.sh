# shellcheck shell=sh disable=SC2154
end_agent() {
  [ -e "/run/conclave/agent.$1" ] || return 0
  rm -f "/run/conclave/agent.$1"
  for path in $(timeout 1 grep -lszxF "OCF_RESOURCE_INSTANCE=conclave-$1" /proc/[0-9]*/environ); do
    path=${path#/proc/}
    kill -9 "${path%/*}" 2>/dev/null
  done
}
