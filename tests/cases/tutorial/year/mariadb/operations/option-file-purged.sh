#!/bin/bash
# Configuration management purges zz-conclave.cnf on a server that was once rewound. The DBA runs harden, as status says, and restarts that server later.
# kind: habit
# seconds without writes: 12
file=/etc/mysql/mariadb.conf.d/zz-conclave.cnf
is_ok() { conclave status app1 >/dev/null 2>&1 && is_protected; }
boot_id() { ssh -n "$host" 'mariadbd --print-defaults' | tr ' ' '\n' | sed -n 's/^--server[-_]id=//p' | tail -n 1; }
host=
for server in $(replicas); do
    if ssh -n "$server" "grep -q '^server.id' $file"; then host=$server; fi
done
if [ -z "$host" ]; then
    host=$(primary)
    trap 'ssh -n "$host" "while ip rule delete priority 77 2>/dev/null; do :; done"' EXIT
    deafen "$host"
    crash "$host"
    await is_ok
fi
id=$(sql "$host" 'SELECT @@server_id')
undo() {
    ssh -n "$host" "[ ! -e /root/purged.cnf ] || mv /root/purged.cnf $file" || true
    is "$host" 'SELECT @@server_id' "$id" || ssh -n "$host" systemctl restart mariadb || true
    conclave cluster harden app1 --apply --yes >/dev/null || true
}
trap undo EXIT
names_harden() { [[ $(conclave status app1 2>&1) == *'cluster harden app1 --apply'* ]]; }

ssh -n "$host" "mv $file /root/purged.cnf"
# This reads the option files at once.
conclave cluster harden app1 || true
within 20 "status does not name harden, and $host would boot writable" names_harden
conclave cluster harden app1 --apply --yes || fail 'the printed command has failed'
within 15 'status is not OK after the printed command' is_ok
next=$(boot_id)
echo "$host runs with server_id $id, and would boot with $next"
[ "$next" = "$id" ] || fail "$host would get its retired server_id $next again, and status says protected"
# The restart shows the other lost settings.
ssh -n "$host" systemctl restart mariadb
within 20 "status does not name harden after the restart" names_harden
await conclave cluster harden app1 --apply --yes
within 15 "$host does not return from a restart" is_ok
