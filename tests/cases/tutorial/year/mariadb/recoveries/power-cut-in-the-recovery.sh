#!/bin/bash
# kind: fault
# Eight clients count up, so the recovery may also remove acknowledged commits. The host loses power during or just after the
# recovery. Once status says protected, every server must have the same rows, and every acknowledged increment.
old=$(primary)
sql "$old" 'CREATE DATABASE counters; USE counters; CREATE TABLE c (id INT PRIMARY KEY, n INT); INSERT INTO c SELECT seq, 0 FROM seq_1_to_8'
folder=$(mktemp -d) clients=()
trap 'sql "$(primary)" "DROP DATABASE IF EXISTS counters" || true; rm -rf "$folder"' EXIT
for i in 1 2 3 4 5 6 7 8; do
    ssh -n "$old" "yes 'UPDATE c SET n = n + 1 WHERE id = $i; SELECT n FROM c WHERE id = $i;' | mysql -NBn --skip-reconnect counters" \
        >"$folder/$i" 2>/dev/null &
    clients+=($!)
done
sleep 3
deafen "$old"
# Freezes the recovery once it reports the truncation. It may be too late for that, and the cut then follows the recovery.
ssh "$old" bash -s >"$folder/watch" <<'END' &
mark=$(mktemp) end=$((SECONDS + 25)) log=
until [ -n "$log" ] || ((SECONDS > end)); do
    for it in /var/lib/m*.extra/*/recovery.log; do [ ! "$it" -nt "$mark" ] || log=$it; done
    sleep 0.01
done
rm "$mark"
[ -n "$log" ] || { echo 'no recovery'; exit; }
pid=
until [ -n "$pid" ] || ((SECONDS > end)); do
    for it in $(pidof mariadbd); do [ ! "/proc/$it/fd/7" -ef "$log" ] || pid=$it; done
    [ ! -e "${log%.log}.done" ] || break
done
until grep -qai 'crash recovery\|truncated binlog' <(grep -av InnoDB "$log") || [ ! -d "/proc/${pid:-none}" ] || ((SECONDS > end)); do :; done
[ -z "$pid" ] || kill -STOP "$pid"
tail -n 3 "$log"
END
watch=$!
sleep 1
ssh -n "$old" systemctl kill --kill-whom=main --signal=KILL mariadb
wait "$watch" || true
cat "$folder/watch"
lab power-off "$old"
kill "${clients[@]}" 2>/dev/null || true
await has_failed_over "$old"
lab power-on "$old"
reconnect "$old"
within 120 "$old does not return" is_protected
conclave report app1 -o json | jq -c .way_back
rows='SELECT GROUP_CONCAT(n ORDER BY id) FROM counters.c'
wanted=$(sql "$(primary)" "$rows")
for host in $SERVERS; do within 5 "$host has other rows than $wanted" is "$host" "$rows" "$wanted"; done
for i in 1 2 3 4 5 6 7 8; do
    acknowledged=$(tail -n 1 "$folder/$i")
    (($(cut -d, -f "$i" <<<"$wanted") >= ${acknowledged:-0})) || fail "counter $i has lost the acknowledged value $acknowledged: $wanted"
done
