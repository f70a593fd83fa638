# shellcheck shell=bash disable=SC2154
export LC_ALL=C
began=$SECONDS
getent ahosts "$1" >/dev/null 2>&1
exec 2>&1
{ sleep $((3 + SECONDS - began)) >&- 2>&- && echo "route: missing no answer" && kill $$; } &
[ -z "$3" ] || printf %s "$3" >/proc/self/attr/sockcreate
exec 3<>"/dev/tcp/$1/$2"
status=$?
exec 2>/dev/null
kill $!
[ $status = 0 ] || exit 0
echo "route: connected"
