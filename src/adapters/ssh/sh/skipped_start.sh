# shellcheck shell=sh disable=SC2154
# Prints "skipped" if the fence's file has kept the last start of the unit from running within the last $seconds.
find_unit || exit 0
[ -e "/etc/systemd/system/$id.d/$held_by" ] || [ -e "/run/systemd/system/$id.d/$held_by" ] || exit 0
shown=$(timeout 5 systemctl show -p ConditionResult -p ConditionTimestampMonotonic -- "$id" | sort | tr -d '\n')
case $shown in ConditionResult=noConditionTimestampMonotonic=[1-9]*) ;; *) exit 0 ;; esac
read -r uptime _ </proc/uptime
[ $((${uptime%.*} - ${shown##*=} / 1000000)) -ge "$seconds" ] || echo skipped
