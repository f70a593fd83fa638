# shellcheck shell=sh disable=SC2154,SC2016,SC2086,SC2034
. ./flush.sh
# find_defaults WORDS: sets $defaults to the options in a command line that name option files.
find_defaults() { defaults=$(echo "$1" | grep -oE -- '--defaults-[a-z-]+=[^ ;"$%]+' | paste -sd ' '); }
start_script() { sh -c "$start_script" start-by-conclave.sh "$1" $defaults; }

# restrict_unit: makes the unit run the script before each start. It fails for a unit that takes no further options.
restrict_unit() {
  exec_start=$(timeout 5 systemctl show -p ExecStart -- "$id" 2>/dev/null)
  find_defaults "$exec_start"
  case $exec_start in *'$MYSQLD_OPTS'*) ;; *) return 1 ;; esac
  stem=/etc/systemd/system/$id.d/start-by-conclave
  put_beside sh "$start_script" && put_beside conf "[Service]
EnvironmentFile=-/run/conclave-%n.env
ExecStartPre=-+/bin/sh /etc/systemd/system/%n.d/start-by-conclave.sh /run/conclave-%n.env $defaults
ExecStartPost=-+/bin/rm -f /etc/systemd/system/%n.d/start-by-conclave.due
ExecStopPost=-+/bin/rm -f /run/conclave-%n.env
" && { is_restricted || { timeout 10 systemctl daemon-reload && is_restricted; }; }
}
is_restricted() { timeout 5 systemctl show -p ExecStartPre -- "$id" | grep -qF start-by-conclave.sh; }
put_beside() (
  umask 022
  printf %s "$2" | cmp -s - "$stem.$1" && exit 0
  mkdir -p "${stem%/*}" && printf %s "$2" >"$stem.new" && flush "$stem.new" && mv -f "$stem.new" "$stem.$1" && flush "${stem%/*}"
)
