#!/bin/sh
# systemd runs this before it starts mysqld. After the crash of a primary, it gives the managers time to fail over and to
# rewind the server. It waits for at most 30 s, and for no other server.
#
# The managers write the file primary-by-conclave while this server is the primary. They delete it to end the wait.
note=${0%/*}/primary-by-conclave
read -r log_bin 2>/dev/null <"$note" || exit 0
# MariaDB 11.4 and newer has a file *.idx beside each binlog file.
newest=$(printf '%s\n' "$log_bin".[0-9]* | grep '[0-9]$' | sort -V | tail -n 1)
# Byte 21 has the flag of a binlog file that mysqld has not closed.
flags=$(od -An -j21 -N1 -tu1 -- "$newest" 2>/dev/null)
if [ $((${flags:-0} % 2)) = 1 ]; then
    echo "This server has crashed as the primary. mysqld starts once Conclave's managers allow it, or in 30 s."
    # A short TimeoutStartSec interrupts this script, so the 30 s count from its first run since the boot.
    read -r boot </proc/sys/kernel/random/boot_id
    read -r now _ </proc/uptime
    read -r earlier_boot began 2>/dev/null <"$note.since"
    [ "$earlier_boot" = "$boot" ] || { began=${now%.*} && echo "$boot $began" >"$note.since"; }
    while [ -e "$note" ] && read -r now _ </proc/uptime && [ $((${now%.*} - began)) -lt 30 ]; do
        sleep 0.1
    done
fi
# Crash recovery may begin now, so the managers must not cut the binlog any more. They cut only while the note exists.
rm -f "$note" "$note.since"
# "sync FILE" flushes every disk in coreutils before 8.24 and in uutils.
case $(dd --version 2>&1) in
*uutils*) sync -d "${0%/*}" ;;
*) dd if=/dev/null conv=fsync status=none 1<"${0%/*}" ;;
esac
exit 0
