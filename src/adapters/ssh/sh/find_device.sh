# shellcheck shell=sh disable=SC2154
# find_device: sets $device to this host's interface in the network of the VIP $address/$prefix.
# The interface of the cluster file stays if it is in that network, if no other one is, or if it is a loopback or dummy interface.
find_device() {
  chosen=''
  while read -r _ link _ own _; do
    [ "$link" != "$device" ] || return 0
    [ "${own%/*}" = "$address" ] || chosen=${chosen:-$link}
  done <<END
$(ip -o addr show to "$address/$prefix" 2>/dev/null)
END
  if [ -z "$chosen" ]; then
    # The VIP may have a longer prefix than its network.
    case $address in *:*) family=-6 ;; *) family=-4 ;; esac
    routes=$(ip "$family" -o route show to match "$address" proto kernel 2>/dev/null)
    case $routes in *" dev $device "*) return 0 ;; *" dev "*) chosen=${routes#* dev } ;; *) return 0 ;; esac
  fi
  case $(ip -o link show dev "$device" up 2>/dev/null) in *LOOPBACK*|*NOARP*) return 0 ;; esac
  device=${chosen%% *}
}
is_up() { case $(ip -o link show dev "$device" up 2>/dev/null) in ''|*NO-CARRIER*) return 1 ;; esac; }
