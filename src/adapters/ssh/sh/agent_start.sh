# shellcheck shell=sh disable=SC2154
bring() {
  [ -n "${is_started:-}" ] && [ -n "$(ip -o addr show to "$address" 2>/dev/null)" ] && ocf monitor && return 0
  ocf start && ocf monitor
}
if without_locks bring; then
  echo "vip $address started by ${agent##*/}"
else
  echo "vip $address: ${agent##*/}: $said"
  exit 1
fi
