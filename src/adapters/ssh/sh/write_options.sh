# shellcheck shell=sh disable=SC2154
. ./flush.sh
[ -n "$found" ] || { echo "no mysqld runs in $data_dir"; exit 1; }
[ -n "$named" ] || [ -z "$others" ] || { echo "another mysqld on this host may read the same option files"; exit 1; }
[ -n "$options" ] || { echo "the server's option file has no !includedir line; add one, or put these lines into it: $lines"; exit 1; }
umask 022
{
  printf '%s\n' '# conclave cluster harden writes this file, and conclave cluster remove --purge deletes it.' '[mysqld]'
  { grep -s = "$options"; echo "$lines"; } | tac | awk '!seen[$1]++' | tac
} >"$options.new" && flush "$options.new" && mv -f "$options.new" "$options" && flush "${options%/*}" || exit 1
echo "$options"
