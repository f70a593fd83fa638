# shellcheck shell=sh disable=SC2154
drop_vip() {
  end_agent "$1"
  held=$(ip -o addr show to "$1" 2>&1) || { echo "vip $1: $held"; return 1; }
  if [ -z "$held" ]; then echo "vip $1 is not here"; return 0; fi
  case $1 in *:*) local_end="[$1]" ;; *) local_end=$1 ;; esac
  ss -K state connected src "$local_end" >/dev/null 2>&1
  echo "$held" | while read -r _ device _ with_prefix _; do
    ip addr del "$with_prefix" dev "$device" && echo "vip $1 dropped from $device"
  done
  held=$(ip -o addr show to "$1" 2>&1)
  if [ -z "$held" ]; then return 0; fi
  echo "vip $1 is still here: $held"
  return 1
}
