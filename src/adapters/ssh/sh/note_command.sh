# shellcheck shell=sh disable=SC2154
killed_note() { echo "/run/conclave/killed.$(echo "$real" | cksum | cut -d' ' -f1)"; }
# command_of PID: prints the arguments with which setpriv starts that process again.
command_of() {
  while read -r key value _; do
    case $key in Uid:) printf '%s\0' "--reuid=$value" ;; Gid:) printf '%s\0' "--regid=$value" ;; esac
  done <"/proc/$1/status"
  printf '%s\0' --init-groups env -i
  timeout -s KILL 0.2 grep -zE '^(PATH|LD_LIBRARY_PATH|LD_PRELOAD|(MYSQL|MARIADB)_HOME|TZ)=' "/proc/$1/environ"
  timeout -s KILL 0.2 cat "/proc/$1/cmdline"
}
note_command() (
  umask 077
  pid=$1 note=$(killed_note)
  if supervisor "$pid"; then pid=$parent; fi
  rm -f "$note"
  [ "$(readlink "/proc/$pid/ns/mnt")" = "$(readlink /proc/self/ns/mnt)" ] || exit 0
  [ ! -d /run/systemd/system ] || ! grep -qs '\.service$' "/proc/$pid/cgroup" || exit 0
  command_of "$pid" >"$note.new" 2>/dev/null && mv -f "$note.new" "$note"
) 2>/dev/null
