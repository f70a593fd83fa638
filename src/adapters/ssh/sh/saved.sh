# shellcheck shell=sh disable=SC2154
# The functions that both kinds of saving use. $dir is the folder, and $partial is its name until it is whole and on disk.
. ./flush.sh
umask 077
fail() {
  echo "save: $*"
  rm -rf -- "$partial"
  exit 1
}
is_whole() { (cd -- "$dir" 2>/dev/null && sha256sum -c --quiet SHA256SUMS >/dev/null 2>&1); }
tell() { sum=$(sha256sum <"$dir/SHA256SUMS") && echo "$word ${sum%% *} $dir"; }
begin() { rm -rf -- "$partial" "$dir" && mkdir -p -- "$partial" || exit 1; }
free_kb() { df -Pk -- "$partial" | awk 'NR == 2 { print $4 }'; }

# has_room BYTES: the disk may hold a manager's or a witness's data, so the same amount, up to 1 GB, must stay free.
has_room() {
  need=$((($1 + ($1 < 1000000000 ? $1 : 1000000000)) / 1024 + 64)) free=$(free_kb)
  [ "${free:-$need}" -lt "$need" ] || return 0
  echo "$no_room: ${dir%/*} needs $((need / 1000 + 1)) MB of free space, and has $((free / 1000)) MB"
  rm -rf -- "$partial"
  return 1
}

finish() {
  { flush "$partial"/* "$partial" && mv -- "$partial" "$dir" && flush "${dir%/*}" "${dir%/*}/.."; } || fail "cannot flush $dir to disk"
}

find_tool() {
  for path in /proc/[0-9]*; do
    read -r name 2>/dev/null <"$path/comm" || continue
    # shellcheck disable=SC3013
    { [ "$name" = mysqld ] && [ "$path/cwd" -ef "$data_dir" ] && exe=$(readlink "$path/exe"); } || continue
    for tool in "${exe%/*}/mysqlbinlog" "${exe%/*/*}/bin/mysqlbinlog"; do
      [ -x "$tool" ] && return 0
    done
  done
  tool=$(command -v mysqlbinlog || command -v mariadb-binlog)
}

# decode FOLDER FILE...: writes extra.sql. The readable rows are many times as large, so only a small extra.sql gets them.
decode() {
  to=$1
  shift
  "$tool" --no-defaults ${extra:+"--include-gtids=$extra"} "$@" >"$to/extra.sql" || return 1
  [ "$(stat -c %s -- "$to/extra.sql")" -le $((2 * small)) ] || return 0
  "$tool" --no-defaults ${extra:+"--include-gtids=$extra"} --base64-output=DECODE-ROWS -vv "$@" >"$to/extra.rows.txt"
}
