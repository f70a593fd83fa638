# shellcheck shell=sh disable=SC2154
ask "SELECT CONCAT('gtids ', @@gtid_slave_pos, ',', @@gtid_binlog_state)" | tail -n 1
scratch=$(mktemp -d) || exit 1
trap 'rm -rf "$scratch"' EXIT
# The program opens the files of all tables.
# shellcheck disable=SC3045
ulimit -n "$(ulimit -Hn)"
nice mariadb-backup --no-defaults --backup --stream=mbstream --datadir="$data_dir" --target-dir="$scratch" \
  --protocol=tcp --host="$host" --port="$port" --user="$user" || exit 1
