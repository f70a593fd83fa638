# shellcheck shell=sh disable=SC2154,SC2016,SC2086
# The usual case needs no process before the address is added. A host may have a very long table of routes.
is_on_link() {
  left=32
  while [ $((left -= 1)) -gt 0 ] && read -r link network gateway _ _ _ _ mask _; do
    [ "$link $network $gateway $mask" != "$device $route" ] || return 0
  done </proc/net/route
  return 1
}
[ -n "${agent:-}" ] || is_on_link 2>/dev/null || find_device
case $address in
  *:*) announcer=ndptool flags='nodad preferred_lft 0' asks=
    request='ndptool -t na -U -i "$1" -T "$2" send' reply=$request ;;
  *) announcer=arping flags=
    request='arping -q -U -c 1 -w 1 -I "$1" "$2"' reply='arping -q -A -c 1 -w 1 -I "$1" "$2"' ;;
esac
announce() {
  set -- "$device" "$address"
  eval "$request </dev/null >/dev/null 2>&1 8>&- 9>&- &"
  setsid sh -c 'mark=/run/conclave/announcing.$2 is_marked=
    echo $$ >"$mark" && is_marked=1
    for pause in 0.05 0.2 0.5 1 2; do
      '"$reply"' &
      sleep "$pause"
      [ -z "$is_marked" ] || { read -r by <"$mark" && [ "$by" = $$ ]; } || exit 0
      [ -n "$(ip -o addr show dev "$1" to "$2")" ] || exit 0
      '"$request"' &
    done' announce "$device" "$address" </dev/null >/dev/null 2>&1 8>&- 9>&- &
}
if command -v "$announcer" >/dev/null 2>&1; then can_announce=1; else can_announce=; fi
if [ -n "${agent:-}" ] && [ -n "$(ip -o addr show dev "$device" to "$address" 2>/dev/null)" ]; then was_here=
elif refused=$(ip addr add "$address/$prefix" dev "$device" $flags 2>&1); then was_here=; else was_here=1; fi
if [ -n "$can_announce" ]; then announce; else echo "vip $address: not announced, because $announcer is not installed"; fi
[ -z "$was_here" ] && [ -n "$can_announce" ] || asks=
if [ -n "$asks" ]; then
  answer=$(mktemp) || answer=/dev/null
  timeout 0.03 arping -D -c 1 -w 1 -I "$device" "$address" >"$answer" 2>&1 8>&- 9>&- &
  asked=$!
fi
is_here=
found=$(ip -o addr show to "$address" 2>&1)
while read -r _ other _ with_prefix _; do
  case $other in
    "$device") is_here=1 ;;
    ?*) ip addr del "$with_prefix" dev "$other" && echo "vip $address dropped from $other" ;;
  esac
done <<END
$found
END
if [ -z "$is_here" ]; then
  echo "vip $address could not be added to $device: ${refused:-$found}"
  exit 1
fi
if ! is_up; then
  # A manager on this host would reach the address, although no client does.
  ip addr del "$address/$prefix" dev "$device"
  echo "vip $address: $device is down, or has no carrier"
  exit 1
fi
if [ -n "$was_here" ]; then
  echo "vip $address is on $device already"
  [ -z "$can_announce" ] || echo "vip $address announced"
else
  echo "vip $address taken on $device"
fi
if [ -n "$asks" ]; then
  wait "$asked"
  while read -r line; do
    case $line in *'['??:??:??:??:??:??']'*)
      mac=${line#*'['}
      echo "vip $address duplicate: ${mac%%']'*} answered for it" ;;
    esac
  done <"$answer"
  [ "$answer" = /dev/null ] || rm -f "$answer"
fi
exit 0
