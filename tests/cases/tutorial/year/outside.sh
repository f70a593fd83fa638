#!/bin/bash
# A replica and a binlog backup on the operator's host. Both read from the writer VIP, and the managers know neither.
#
#   outside stream                 copies the binlogs; it runs as a unit
#   outside new-backup PRIMARY     begins the backup anew, from the primary's present rows
#   outside position               prints the GTIDs that the backup has reached
#   outside rows                   prints the ids of app.t that the backup holds
set -euo pipefail
shopt -s nullglob
home=/var/backups/binlog

is_mariadb() { [ -d /etc/mysql/mariadb.conf.d ]; }

# decode FILE: prints a line "gtid GTID" for each complete transaction, and a line "row ID" for each of its rows in app.t.
decode() {
    local reader=(mysqlbinlog)
    ! is_mariadb || reader=(mariadb-binlog --skip-gtid-strict-mode --table=t)
    # A copy can end in the middle of an event.
    { "${reader[@]}" --verbose --base64-output=decode-rows --database=app "$1" 2>/dev/null || true; } | awk '
        function end() { if (gtid) printf "gtid %s\n%s", gtid, rows; gtid = rows = "" }
        /^SET @@SESSION.GTID_NEXT= .*:/ { end(); split($0, part, "\047"); gtid = part[2] }
        /^#[0-9].*\tGTID [0-9]+-/ { end(); sub(/.*\tGTID /, ""); gtid = $1 }
        /^### INSERT INTO `app`.`t`$/ { getline; getline; rows = rows "row " substr($2, 4) "\n" }
        /^COMMIT/ { end() }'
}

# facts KIND: the values of that kind from all files, the oldest first.
facts() {
    local file found
    exec 9>$home.lock
    flock 9
    for file in "$home"/part-*/*.[0-9]*[0-9]; do
        found=$file.$(stat -c %s "$file").facts
        [ -e "$found" ] || { rm -f "$file".*.facts && decode "$file" >$home/new && mv $home/new "$found"; }
        sed -n "s/^$1 //p" "$found"
    done
}

position() {
    if is_mariadb; then
        { cat $home/position; facts gtid; } | tail -n 1
    else
        facts gtid | awk -F: -v start="$(tr -d '\n' <$home/position)" '
            { last[$1] = $2 }
            END { printf "%s", start; for (uuid in last) printf ",%s:1-%s", uuid, last[uuid]; print "" }'
    fi
}

rows() {
    cat $home/rows
    facts row
}

# The names of the files change with the primary, so each connection gets a folder.
stream() {
    local part from reader size
    while :; do
        part=$home/part-$(date +%s%N) size=
        if is_mariadb; then
            # With the default server_id 1, the primary would disconnect db1.
            from=(mariadb-binlog --read-from-remote-server --stop-never-slave-server-id=99 --skip-gtid-strict-mode --start-position="$(position)")
        else
            from=(mysqlbinlog --read-from-remote-source=BINLOG-DUMP-GTIDS --exclude-gtids="$(position)")
        fi
        mkdir "$part"
        "${from[@]}" --raw --stop-never --host=10.77.200.100 --user=outside --password=outside-secret --result-file="$part/" '' &
        reader=$!
        # The client has no read timeout.
        while [ "$size" != "$(du -sb "$part")" ]; do
            size=$(du -sb "$part")
            timeout 3 tail -s 0.2 --pid=$reader -f /dev/null && break
        done
        kill $reader 2>/dev/null || sleep 1
        wait $reader || true
    done
}

new-backup() {
    local ask='SELECT @@gtid_executed'
    ! is_mariadb || ask='SELECT @@gtid_binlog_pos'
    ! systemctl -q is-active binlog-backup || systemctl stop binlog-backup
    rm -rf $home
    mkdir -p $home
    ssh "$1" mysql -NBr <<<"$ask" >$home/position
    # A commit has its GTID in MariaDB's position before its row is visible.
    ssh "$1" mysql -NBr <<<'DO SLEEP(1); SELECT id FROM app.t' >$home/rows
    systemd-run -q --collect -u binlog-backup "$0" stream
}

"$@"
