# shellcheck shell=sh disable=SC2154,SC2015,SC2016,SC2094,SC3045
. ./flush.sh
renew_identity || exit 1
# An AppArmor profile lets mariadbd read only in its data directory, and write its output only to a pipe.
shutdown=$real/conclave-shutdown.sql
words=$(own_command) && rm -f -- "$shutdown" && (umask 022; set -C; echo 'SHUTDOWN;' >"$shutdown") || exit 1
# systemd makes the folder of the pid file only when it starts the unit. That file's name also names the binlog, so it must stay.
folder=$(dirname -- "$(last_option 'pid[-_]file')")
case $folder in /*) [ -d "$folder" ] || { mkdir -m 755 -- "$folder" && chown --reference="$file" -- "$folder"; } || exit 1 ;; esac
printf '%s\n' "$words" --init-rpl-role=SLAVE --init-file="$shutdown" --skip-networking --socket= --read-only \
  --skip-slave-start --event-scheduler=DISABLED --skip-innodb-buffer-pool-load-at-startup \
  --skip-innodb-buffer-pool-dump-at-shutdown >"$saved/recovery.command" || exit 1
(
  flock 7 && flush "$log" "$saved" && cd / || exit
  ulimit -n "$(ulimit -Hn)"
  setsid -f sh -c "$(await_files)"' { xargs -d "\n" -a "$0.command" setpriv && : >"$0.done"; rm -f -- "$1"; } 2>&1 | cat' \
    "$saved/recovery" "$shutdown" </dev/null >&7 2>&7 8>&- 9>&-
) 7>>"$log"
await_recovery
