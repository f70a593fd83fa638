# shellcheck shell=sh disable=SC2154
PATH=$PATH:/usr/local/bin:/usr/local/mysql/bin
cd "$copy" || exit 1
# The program opens the files of all tables.
# shellcheck disable=SC3045
ulimit -n "$(ulimit -Hn)"
if ! said=$(mariadb-backup --defaults-file="$copy/backup-my.cnf" --prepare --target-dir="$copy" 2>&1); then
  echo "$said" | tail -n 5
  exit 1
fi
position=$(cat ./*_binlog_info) || exit 1
{ cat .gtids; echo "$position" | cut -s -f 3; } | tr ',' '\n' | grep -E '^[0-9]+-[0-9]+-[0-9]+$' | sort -t - -k 3,3nr |
  awk -F - '!seen[$1 "-" $2]++' | tac >.state
rm -f xtrabackup_* mariadb_backup_* backup-my.cnf master*.info relay-log*.info multi-master.info
# Such a link would lead to the old file of a table with a DATA DIRECTORY.
for link in ./*/*.isl; do [ ! -e "${link%.isl}.ibd" ] || rm -f "$link"; done
chown -R --reference=.. . || exit 1
