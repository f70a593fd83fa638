# shellcheck shell=sh disable=SC2154
. ./flush.sh
write_hold() (
  umask 022
  note=
  if [ -n "$was_running" ] || grep -qsxF "$stopped_note" "$1"; then note=$stopped_note; fi
  mkdir -p "${1%/*}" && printf '%s\n' \
    "# Conclave fenced this server: another server is the primary, or was about to become it." \
    "# systemd does not start mysqld, at boot or by hand, while this file exists." \
    "# To start the server as a replica:" \
    "#   conclave rejoin CLUSTER SERVER" \
    "# To start it by hand, if it boots read-only:" \
    "#   rm '$1'; systemctl daemon-reload; systemctl start '$id'" \
    "$note" "[Unit]" "ConditionPathExists=!${1%/*/*}/%n.d/$held_by" >"$1.new" &&
    flush "$1.new" && mv -f "$1.new" "$1" && flush "${1%/*}" "${1%/*/*}"
)
is_stoppable() {
  if [ ! -d /run/systemd/system ] || ! command -v systemctl >/dev/null 2>&1; then
    echo "fence: not proved: this host does not run systemd, so $unit cannot be kept from starting"
    return 1
  fi
  if ! find_unit; then
    echo "fence: not proved: systemd has no unit $unit; check this server's service setting"
    return 1
  fi
  for pid in $others; do
    if [ -e "/proc/$pid/cwd/ibdata1" ] && grep -qsF "/$id" "/proc/$pid/cgroup"; then
      echo "fence: not proved: $id runs another mysqld (pid $pid); check this server's service setting"
      return 1
    fi
  done
}
is_stopped() {
  case $(timeout 5 systemctl show -p ActiveState -p Job -- "$id" 2>/dev/null | sort | tr '\n' ' ') in
    *' Job='[0-9]*) return 1 ;;
    ActiveState=inactive*|ActiveState=failed*) return 0 ;;
    *) return 1 ;;
  esac
}
# SIGKILL comes first, so the stop never asks a mysqld with clients for an orderly shutdown.
stop_unit() {
  is_stopped && return 0
  was_running=1
  timeout 5 systemctl kill --signal=KILL -- "$id" 2>/dev/null
  timeout 5 systemctl stop --no-block -- "$id" 2>/dev/null
  return 1
}
# systemd starts no other mysqld before the exiting one has ended, and the hold forbids it afterwards.
awaits_only_memory() {
  scan
  [ -z "$found" ] && [ -n "$dying" ] && [ "$(timeout 5 systemctl is-active -- "$id" 2>/dev/null)" = deactivating ]
}
hold() {
  until_when="conclave rejoin removes it"
  file=/etc/systemd/system/$id.d/$held_by
  if ! write_hold "$file" 2>/dev/null; then
    until_when="only until the next boot, because /etc/systemd/system is not writable"
    file=/run/systemd/system/$id.d/$held_by
    write_hold "$file" 2>/dev/null
  fi
  timeout 5 systemctl daemon-reload >/dev/null 2>&1
  case "$state $(timeout 5 systemctl show -p DropInPaths -- "$id" 2>/dev/null) " in
    masked*) echo "fence: $id was masked already" ;;
    *[=\ ]"$file "*) echo "fence: $id cannot start while $file exists ($until_when)" ;;
    *)
      echo "fence: not proved: systemd did not load $file"
      return 1 ;;
  esac
}
