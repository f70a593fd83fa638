#!/bin/bash
# The account of a departed DBA is dropped, although it is the definer of an old scheduled event. A switchover follows.
# kind: chore
old=$(primary)
trap 'sql "$(primary)" "DROP DATABASE IF EXISTS jobs06; DROP USER IF EXISTS alice06@localhost" || true' EXIT

sql "$old" "CREATE DATABASE jobs06; USE jobs06; CREATE TABLE ticks (id SERIAL, server INT);
    CREATE USER alice06@localhost IDENTIFIED BY 'Lab-only-secret-06'; GRANT ALL ON jobs06.* TO alice06@localhost;
    CREATE DEFINER = alice06@localhost EVENT archive_rows ON SCHEDULE EVERY 1 MONTH STARTS NOW() + INTERVAL 1 DAY DO DELETE FROM ticks;
    CREATE EVENT tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks (server) VALUES (@@server_id);
    DROP USER alice06@localhost"
sleep 7
await is_protected
conclave switchover app1 --yes || echo "the switchover has exited with $?"
await has_failed_over "$old"
new=$(primary)
sleep 12

events=$(sql "$new" "SELECT GROUP_CONCAT(event_name, '=', status) FROM information_schema.events WHERE event_schema = 'jobs06'")
conclave status app1 || true
[ "$(sql "$new" 'SELECT COUNT(*) FROM jobs06.ticks WHERE server = @@server_id')" != 0 ] ||
    fail "the healthy event does not run on the new primary $new: $events"
[ "$(status '[.clusters[0].problems[] | select(.code | test("event"))] | length')" = 0 ] ||
    fail "the managers cannot move the events: $events"
