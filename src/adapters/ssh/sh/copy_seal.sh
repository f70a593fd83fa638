# shellcheck shell=sh disable=SC2154,SC2015
# Sorts a complete copy into the new sets, each on the disk of its folder, and writes it to disk. mysqld keeps running.
require copying
read_layout
close_door
copy=$job/stage/copy
chmod 700 -- "$job" && [ -d "$copy" ] && [ ! -L "$copy" ] || { echo "copy: $copy is missing"; exit 1; }
# bring FOLDER: the files on standard input are for that folder.
bring() { to=$(set_of "$1" new); xargs -rd '\n' mv -t "$to" --; }
# The clone plugin keeps a path that is relative to the donor's data directory.
find_in_copy() { find "$job/stage" -maxdepth 4 -type f "$@"; }
arrange() {
  rm -rf -- "$copy/auto.cnf" "$copy/mysqld-auto.cnf" "$copy/lost+found"
  spread=$(echo "$system" | while IFS= read -r file; do find_in_copy -name "${file##*/}" | head -n 1; done
    find_in_copy \( -name 'undo_[0-9][0-9][0-9]' -o -name 'undo[0-9][0-9][0-9]' -o -name '*.ibu' \))
  echo "$system" | while IFS= read -r file; do
    find_in_copy -name "${file##*/}" | head -n 1 | bring "${file%/*}" || exit
  done || return 1
  echo "$spread" | while IFS= read -r file; do listed "$file"; done | bring "$undo" || return 1
  echo "$spread" | sed 's|/[^/]*$||' | grep -vxF "$copy" | xargs -rd '\n' rmdir -- 2>/dev/null
  listed "$copy"/ib_logfile* | bring "$redo" && listed "$copy/#innodb_redo"/* | bring "$redo_files" &&
    listed "$copy"/aria_log* | bring "$aria" && listed "$copy/ib_buffer_pool" | bring "$home" || return 1
  rmdir -- "$copy/#innodb_redo" 2>/dev/null
  [ ! -e "$copy/.state" ] || mv -- "$copy/.state" "$(set_of "${binlog%/*}" new)/${binlog##*/}.state" || return 1
  echo "$fixed" | while IFS= read -r entry; do
    [ -n "$entry" ] && [ -d "$copy/$entry" ] || continue
    listed "$copy/$entry"/* | bring "$(folder_of "$entry")" && rm -r -- "${copy:?}/$entry" || exit
  done || return 1
  listed "$copy"/* | bring "$real" && rm -r -- "$job/stage"
}
said=$(arrange 2>&1) || refuse "the copy does not fit beside its files: $(echo "$said" | tail -n 1)"
[ -f "$(set_of "${first%/*}" new)/${first##*/}" ] || refuse "the copy has no ${first##*/}, so innodb_data_file_path differs on the donor"
shelves | while IFS= read -r shelf; do flush_tree "$shelf" || exit; done && set_state ready || exit 1
