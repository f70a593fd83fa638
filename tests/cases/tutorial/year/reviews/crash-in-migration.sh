#!/bin/bash
# The primary's host fails while the last RENAME TABLE of an online schema change waits for its ackers.
# kind: fault
old=$(primary) is_off=false is_healed=false
power_on() {
    lab heal
    if $is_off; then lab power-on "$old"; fi
    is_off=false
}
drop_tables() { sql "$(primary)" 'DROP DATABASE IF EXISTS shop'; }
clean_up() {
    power_on
    if ! $is_healed; then
        conclave status app1 >&2 || true
        # The next script needs a whole cluster.
        sql "$old" 'SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; DROP DATABASE IF EXISTS shop; SET GLOBAL super_read_only = ON' || true
        (await is_protected) || timeout 120 conclave rejoin app1 "$old" --discard-all --yes >&2 || true
    fi
    await drop_tables
}
trap clean_up EXIT

sql "$old" 'CREATE DATABASE shop; USE shop; CREATE TABLE orders (id INT PRIMARY KEY); INSERT INTO orders VALUES (1), (2);
    CREATE TABLE _orders_new (id INT PRIMARY KEY, note INT); INSERT INTO _orders_new SELECT id, NULL FROM orders'
sleep 1

# The operator's host still reaches the primary.
for host in $MANAGERS; do [ "$host" = "$old" ] || lab split "$old" "$host"; done
ssh "$old" "systemd-run -q --collect mysql -u root shop -e 'RENAME TABLE orders TO _orders_old, _orders_new TO orders'"
sleep 1
lab power-off "$old"
is_off=true
lab heal
await has_failed_over "$old"
power_on

# No client got OK for the statement, so healing must need no command. It copies 1 GB.
end=$((SECONDS + 100))
until is_protected; do
    ((SECONDS < end)) || fail "$old was not healed after a RENAME TABLE that was never acknowledged"
    sleep 1
done
is_healed=true
