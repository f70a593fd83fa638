# shellcheck shell=sh disable=SC2154
. ./flush.sh
copy=$data_dir/.conclave-copy
if [ -z "$begins" ] && [ ! -e "$copy/.clearing" ] && [ ! -e "$copy/.moving" ]; then exit 0; fi
scan
[ -z "$found" ] || { echo "swap: mysqld is running in $data_dir"; exit 1; }
newer=$([ ! -e "$copy/.clearing" ] || find "$data_dir/" -maxdepth 1 -name 'ib*' -cnewer "$copy/.clearing"
  [ ! -e "$copy/.moving" ] || for file in "$copy"/*; do [ ! -e "$data_dir/${file##*/}" ] || echo "$file"; done)
if [ -n "$newer" ]; then
  rm -rf "$copy"
  echo "swap: $data_dir has been restored meanwhile, and stays as it is"
  [ -z "$begins" ] || exit 1
  exit 0
fi
if [ ! -e "$copy/.clearing" ] && [ ! -e "$copy/.moving" ]; then
  touch "$copy/.prepared" && mv "$copy/.prepared" "$copy/.clearing" && flush "$copy" || exit 1
fi
# MariaDB names no relay log unless an option does. The relay logs are then in the data directory.
binlog=$(sed -n 1p "$copy/.logs") && relay_log=$(sed -n 2p "$copy/.logs") || exit 1
[ -n "$binlog" ] || { echo "swap: $copy/.logs does not name the binary log"; exit 1; }
if [ -e "$copy/.clearing" ]; then
  find "$data_dir/" -mindepth 1 -maxdepth 1 ! -name .conclave-copy ! -name lost+found ! -name '*.pem' ! -name '*.cnf' \
    ! -name '*.flag' ! -name '*.err' -exec rm -rf {} + || exit 1
  for base in "$binlog" "$relay_log"; do
    [ -z "$base" ] || rm -f "$base".[0-9]* "$base".index "$base".state || exit 1
  done
  cp -p "$copy/.state" "$binlog.state" && flush "$binlog.state" "${binlog%/*}" "$data_dir" || exit 1
  mv "$copy/.clearing" "$copy/.moving" && flush "$copy" || exit 1
fi
find "$copy" -mindepth 1 -maxdepth 1 ! -name '.*' -exec mv -t "$data_dir/" {} + && flush "$data_dir" "$copy" || exit 1
rm "$copy/.moving" && rm -r "$copy" || exit 1
echo "swap: the copy is in $data_dir"
