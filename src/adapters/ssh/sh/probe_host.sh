# shellcheck shell=sh disable=SC2154
PATH=$PATH:/usr/sbin:/sbin
pid=$(cat "$pid_file" 2>/dev/null)
grep -Eo '/(mysql|mariadb|percona)[^/]*\.service$' "/proc/${pid:-none}/cgroup" 2>/dev/null | sed 's|^/|unit |'
ip -o -4 addr show 2>/dev/null | while read -r _ name _ network _; do echo "network $name $network"; done
true
