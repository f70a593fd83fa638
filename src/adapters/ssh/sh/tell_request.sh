# shellcheck shell=sh disable=SC2154
tell_request() {
  [ -n "${memory:-}" ] || return 0
  if ! read -r of request 2>/dev/null <"$memory" || [ "$of" != "$epoch" ]; then
    request=$(find_request)
    { echo "$epoch $request" >"$memory"; } 2>/dev/null || return 0
  fi
  [ -z "$request" ] || echo "$request"
}
find_request() (
  eval "$(timeout 0.5 systemctl show -p ActiveState -p SubState -p Result -p NRestarts -p MainPID -p Id \
    -p ActiveExitTimestampMonotonic -p InactiveExitTimestampMonotonic -p ExecMainExitTimestampMonotonic -- "$unit" 2>/dev/null |
    grep -E '^[A-Za-z]+=[A-Za-z0-9@._-]+$')"
  left=${ActiveExitTimestampMonotonic:-0} ended=${ExecMainExitTimestampMonotonic:-0} began=${InactiveExitTimestampMonotonic:-0}
  [ "$left" -gt 0 ] && [ ! -e "/etc/systemd/system/$Id.d/$held_by" ] || exit 0
  case $Result/$SubState in */auto-restart*) exit 0 ;; success/*|signal/*) ;; *) exit 0 ;; esac
  read -r uptime _ </proc/uptime
  case $ActiveState in
    activating|active) [ "$NRestarts" != 0 ] || [ $((${uptime%.*} - began / 1000000)) -gt 10 ] || echo "$restart" ;;
    *) [ "$began" -lt "$left" ] && { [ "$MainPID" != 0 ] || [ "$ended" -gt "$left" ] || [ "$Result" = success ]; } || exit 0
       case $(timeout 0.5 systemctl list-jobs --no-legend -- "$Id" reboot.target poweroff.target shutdown.target 2>/dev/null) in *start*) echo "$restart" ;; *) echo "$stop" ;; esac ;;
  esac
)
