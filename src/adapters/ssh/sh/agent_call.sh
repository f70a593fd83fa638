# shellcheck shell=sh disable=SC2154,SC2034
ocf() {
  [ -x "$agent" ] || { said="$agent is not installed"; return 5; }
  mkdir -p /run/resource-agents 2>/dev/null
  heard=$(mktemp) || heard=$(mktemp -p /run) || heard=/dev/null
  (ocf_environment; exec $2 "$agent" "$1") </dev/null >"$heard" 2>&1 8>&- 9>&-
  ended=$?
  said="$1 exited with status $ended: $(tail -n 3 "$heard" | tr '\n' ' ')"
  [ "$heard" = /dev/null ] || rm -f "$heard"
  return "$ended"
}
