#!/bin/bash
# kind: fault
# The last option file makes the crashed primary writable, runs root's event, and has an init_file that writes.
old=$(primary)
sql "$old" 'CREATE DATABASE ticks; CREATE TABLE ticks.t (id SERIAL, origin INT UNSIGNED); SET GLOBAL event_scheduler = ON;
    CREATE EVENT ticks.tick ON SCHEDULE EVERY 1 SECOND DO INSERT INTO ticks.t (origin) VALUES (@@server_id)'
sleep 10
mark=$(data_mark "$old")
deafen "$old"
ssh "$old" tee /etc/mysql/boot.sql <<<'INSERT INTO ticks.t (origin) VALUES (0);'
printf '%s\n' '[mariadb]' read_only=OFF event_scheduler=ON init_file=/etc/mysql/boot.sql | ssh "$old" tee /etc/mysql/mariadb.conf.d/zzz-late.cnf
crash "$old"
await sql "$old" 'DO 1'
is "$old" "SELECT @@read_only IN (1, 'ON'), @@event_scheduler" $'1\tOFF' || fail "$old obeys its option file"
ssh -n "$old" rm /etc/mysql/mariadb.conf.d/zzz-late.cnf /etc/mysql/boot.sql
returns_by rewind
[ "$(data_mark "$old")" = "$mark" ] || fail "$old was copied"
is "$old" 'SELECT COUNT(*) FROM ticks.t WHERE origin IN (0, @@server_id)' 0 || fail "$old has committed by itself"
sql "$(primary)" 'DROP DATABASE ticks; SET GLOBAL event_scheduler = OFF'
