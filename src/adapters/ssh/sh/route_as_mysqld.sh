# shellcheck shell=sh disable=SC2154,SC2086,SC3013
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
give_up() { echo "route: unproved $1"; exit 0; }
scan
set -- $found
[ $# -gt 0 ] || give_up "mysqld was not found on its host"
[ "/proc/$1/ns/net" -ef /proc/self/ns/net ] || give_up "mysqld has a network of its own"
for program in bash chroot timeout; do
  command -v "$program" >/dev/null 2>&1 || give_up "the host lacks the program $program"
done
while read -r key _ id _; do
  case $key in Uid:) user=$id ;; Gid:) group=$id ;; esac
done <"/proc/$1/status"
context=
[ "$(cat /sys/fs/selinux/enforce 2>/dev/null)" != 1 ] || context=$(tr -d '\0' <"/proc/$1/attr/current")
exec timeout 15 chroot --userspec="+$user:+$group" / bash --norc -c "$relay" relay "$host" "$port" "$context"
