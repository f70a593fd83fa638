# shellcheck shell=sh disable=SC2154
# Saves the $count transactions $extra from the binlog files in the arguments.
extract() {
  find_tool || { echo "save: mysqlbinlog is not installed, so the binary logs are copied whole"; return 1; }
  # The size of the output is not known beforehand. Each file may take half of the free space, in blocks of 512 bytes.
  errors=$(ulimit -f "$(free_kb)"; decode "$partial" "$@" 2>&1) || {
    echo "save: mysqlbinlog failed, so the binary logs are copied whole: $(echo "$errors" | tail -n 2)"
    return 1
  }
  found=$(grep -c "^SET @@SESSION.GTID_NEXT= '[0-9a-f]" "$partial/extra.sql")
  [ "$found" = "$count" ] || {
    echo "save: mysqlbinlog found $found of $count transactions, so the binary logs are copied whole"
    return 1
  }
}
if is_whole; then
  tell
  exit
fi
[ "$#" -gt 0 ] || { echo "save: the binary logs no longer contain the errant transactions"; exit 1; }
bytes=0
for file in "$@"; do
  [ -r "$file" ] || { echo "save: cannot read $file"; exit 1; }
  bytes=$((bytes + $(stat -Lc %s -- "$file")))
done
begin
if ! extract "$@"; then
  rm -f -- "$partial/extra.sql" "$partial/extra.rows.txt"
  has_room "$bytes" || exit 1
  cp -- "$@" "$partial/" 2>&1 || fail "the copy failed; is the disk full?"
fi
sums=$(cd -- "$partial" && sha256sum -- *) || fail "cannot read the files in $partial"
echo "$sums" >"$partial/SHA256SUMS" || fail "cannot write SHA256SUMS"
finish
is_whole || fail "the files in $dir do not match their checksums"
tell
