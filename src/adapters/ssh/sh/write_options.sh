# shellcheck shell=sh disable=SC2154
find_running_options
[ -n "$found" ] || { echo "no mysqld runs in $data_dir"; exit 1; }
[ -n "$named" ] || ! runs_another_server "$data_dir" || { echo "another mysqld on this host may read the same option files"; exit 1; }
[ -n "$options" ] || { echo "the server's option file has no !includedir line; add one, or put these lines into it: $lines"; exit 1; }
put_options "$lines" || exit 1
echo "$options"
