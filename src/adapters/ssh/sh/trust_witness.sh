# shellcheck shell=sh disable=SC2154
[ -d "$data_dir/mysql" ] || exit 1
rm -f -- "$data_dir/$name" || exit 1
# mysqld's user owns the directory, so the shell must not follow a link there.
(umask 022 && set -C && printf '%s' "$authority" >"$data_dir/$name") || exit 1
echo "witness: its authority is in $data_dir/$name"
