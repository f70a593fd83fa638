# shellcheck shell=sh disable=SC2154,SC2086
# Prints the state of the server's mysqld.
scan
for pid in $found; do
  read -r stat 2>/dev/null <"/proc/$pid/stat" || continue
  set -- ${stat##*) }
  # A large process frees its memory for seconds after its end. The kernel marks it with PF_EXITING meanwhile.
  [ $(($7 & 4)) = 0 ] || continue
  case $1 in T | t) echo stopped ;; *) echo running ;; esac
  exit 0
done
# state_of FILE: ends the script if FILE is a binlog that mysqld has not closed. Byte 21 has that flag, and the flag of a relay log.
state_of() {
  # shellcheck disable=SC2046
  set -- $(od -An -N22 -tu1 -v -- "$1" 2>/dev/null)
  [ $# = 22 ] || return 0
  # An encrypted file hides that mark. A shutdown takes long enough for the managers to see its process.
  if [ "$1" = 253 ] || [ $((${22} & 65)) = 1 ]; then echo killed; exit 0; fi
  [ $((${22} & 64)) != 0 ] || closed=1
}
closed=
case $log_bin in
  '' | */)
    for index in "$data_dir"/*.index; do
      newest=$(tail -n 1 -- "$index" 2>/dev/null)
      case $newest in /*) state_of "$newest" ;; *) state_of "$data_dir/$newest" ;; esac
    done ;;
  *) state_of "$(printf '%s\n' "$log_bin".[0-9]* | grep '[0-9]$' | sort -V | tail -n 1)" ;;
esac
if [ -n "$closed" ]; then echo closed; else echo gone; fi
