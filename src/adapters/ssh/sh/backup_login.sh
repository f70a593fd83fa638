# shellcheck shell=sh disable=SC2154,SC2015,SC3013
PATH=$PATH:/usr/local/bin:/usr/local/mysql/bin
IFS= read -r MYSQL_PWD
export MYSQL_PWD
for program in mariadb-backup mbstream mariadb; do
  command -v "$program" >/dev/null || { echo "$program is not installed; install the packages mariadb-backup and mariadb-client" >&2; exit 1; }
done
ask() { mariadb --no-defaults --protocol=tcp --host="$host" --port="$port" --user="$user" -NBr -e "$1" 2>&1 | grep -v '^WARNING'; }
base=$(ask "SELECT @@log_bin_basename")
case $base in /*) ;; *) echo "the server does not name its binary log: $base" >&2; exit 1 ;; esac
newest=$(printf '%s\n' "$base".[0-9]* | grep '[0-9]$' | sort -V | tail -n 1)
[ "$(ask "SELECT @@datadir")" -ef "$data_dir" ] && [ "$(od -An -tu4 -j9 -N4 "$newest" | tr -d ' ')" = "$(ask "SELECT @@server_id")" ] ||
  { echo "$data_dir on this host is not the data directory of $host:$port; correct its ssh or data_dir" >&2; exit 1; }
