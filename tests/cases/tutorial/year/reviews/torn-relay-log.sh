#!/bin/bash
# A lagging replica loses power, and with it the end of its relay log, which mysqld had not synced.
# kind: fault
host=$(replica) is_off=false
clean_up() {
    if $is_off; then lab power-on "$host"; fi
    ssh "$host" 'systemctl stop locking-dump 2>/dev/null; systemctl kill --kill-whom=main --signal=CONT mysql' || true
    if ! is_protected; then
        conclave status app1 >&2 || true
        sql "$host" 'SHOW REPLICA STATUS' >&2 || true
        # The next script needs a whole cluster. The replica fetches the transactions again.
        sql "$host" 'STOP REPLICA; RESET REPLICA; START REPLICA' || true
    fi
}
trap clean_up EXIT

ssh "$host" "systemd-run -q --collect -u locking-dump mysql -u root -e 'LOCK TABLES app.t READ; DO SLEEP(20)'"
sleep 5
base=$(sql "$host" 'SELECT @@relay_log_basename')

# The lab's power cut keeps the page cache. A real one can leave the file's length on the disk without its last pages.
ssh "$host" bash -es -- "$base" <<'END'
systemctl kill --kill-whom=main --signal=STOP mysql
file=$(printf '%s\n' "$1".[0-9]* | sort -V | tail -n 1)
size=$(stat -c %s "$file")
kept=$(((size / 4096 - 2) * 4096))
[ "$kept" -ge 4096 ] || kept=4096
[ "$kept" -ge "$size" ] || { truncate -s "$kept" "$file"; truncate -s "$size" "$file"; }
END
lab power-off "$host"
is_off=true
sleep 3
lab power-on "$host"
is_off=false

is_healed() {
    is_protected || return 1
    local all
    all=$(sql "$(primary)" 'SELECT @@gtid_executed')
    [ "$(sql "$host" "SELECT WAIT_FOR_EXECUTED_GTID_SET('$all', 5)" 2>/dev/null)" = 0 ]
}
end=$((SECONDS + 60))
until is_healed; do
    ((SECONDS < end)) || fail "$host does not replicate after a power cut that tore its relay log"
    sleep 1
done
trap - EXIT
