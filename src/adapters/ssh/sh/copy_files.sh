# shellcheck shell=sh disable=SC2154,SC2034
# Lists a server's files by the variables that it has reported. A file that no line here names stays in its place.
value() { sed -n "s/^$1=//p" "$job/variables"; }
folder_of() { (cd "$real" && readlink -m -- "${1:-.}"); }
file_of() { [ -z "$1" ] || echo "$(folder_of "$(dirname -- "$1")")/${1##*/}"; }
listed() { for entry do if [ -e "$entry" ] || [ -L "$entry" ]; then echo "$entry"; fi; done; }
size() { xargs -rd '\n' du -sLk "$@" -- 2>/dev/null | awk '{ sum += $1 } END { printf "%.0f\n", sum * 1024 }'; }

read_layout() {
  home=$(folder_of "$(value innodb_data_home_dir)") undo=$(folder_of "$(value innodb_undo_directory)")
  redo=$(folder_of "$(value innodb_log_group_home_dir)") aria=$(folder_of "$(value aria_log_dir_path)")
  redo_files=$(folder_of "$redo/#innodb_redo")
  doublewrite=$(value innodb_doublewrite_dir)
  case $doublewrite in '') doublewrite=$home ;; [./#]*) ;; *) doublewrite="#$doublewrite" ;; esac
  doublewrite=$(folder_of "$doublewrite")
  system=$(value innodb_data_file_path | tr ';' '\n' | while IFS=: read -r entry _; do
    case $entry in /*) file_of "$entry" ;; ?*) file_of "$home/$entry" ;; esac
  done)
  first=${system%%"$nl"*}
  binlog=$(file_of "$(value log_bin_basename)") relay_log=$(file_of "$(value relay_log_basename)")
  indexes=$(for variable in log_bin_index relay_log_index relay_log_info_file; do file_of "$(value "$variable")"; done)
  fixed=$(cat "$job/fixed" 2>/dev/null)
}

# tables_in FOLDER
tables_in() {
  listed "$1"/*.ibd "$1"/*.frm "$1"/*.sdi "$1"/*.isl "$1"/*.par "$1"/*.TR[GN] "$1"/*.M[YA][DI] "$1"/*.MRG "$1"/*.CSM \
    "$1"/*.AR[ZM] "$1"/db.opt
}

# The folders in $fixed stay in the data directory, and only the tables in them move. Every other folder there moves whole.
table_files() {
  echo "$system" | while IFS= read -r path; do listed "$path"; done
  listed "$real"/*.ibd "$real"/*.ibu "$undo"/undo_[0-9][0-9][0-9] "$undo"/undo[0-9][0-9][0-9] "$undo"/undo_*_trunc.log \
    "$undo"/*.ibu "$redo"/ib_logfile[0-9]* "$redo_files"/\#ib_redo* "$doublewrite"/\#*.dblwr "$aria"/aria_log.[0-9]* \
    "$aria"/aria_log_control "$real"/ddl_recovery*.log "$real"/tc.log
  for path in "$real"/*/; do
    path=${path%/}
    case $nl$fixed$nl in *"$nl${path##*/}$nl"*) tables_in "$(folder_of "$path")" ;; *) listed "$path" ;; esac
  done
}

# MariaDB names no relay log unless an option does. Other servers may share a folder outside the data directory.
log_files() {
  for base in "$binlog" "$relay_log"; do
    [ -z "$base" ] || listed "$base".[0-9][0-9][0-9][0-9][0-9][0-9]* "$base.index" "$base.state"
  done
  [ "${relay_log%/*}" != "$real" ] || listed "$relay_log"-*.[0-9][0-9][0-9][0-9][0-9][0-9]* "$relay_log"-*.index
  listed "$real"/*-relay-bin*.[0-9]* "$real"/*-relay-bin*.index "$real"/master*.info "$real"/relay-log*.info "$real"/multi-master.info
  echo "$indexes" | while IFS= read -r path; do listed "$path"; done
}

data_files() { { table_files; log_files; } | sort -u; }

# store FILES SET COMMAND...: moves or copies each of these files into the SET of its folder.
store() {
  files=$1 set=$2
  shift 2
  while IFS=$tab read -r shelf label folder; do
    echo "$files" | folder=$folder/ awk 'index($0, ENVIRON["folder"]) == 1 && !index(substr($0, length(ENVIRON["folder"]) + 1), "/")' |
      xargs -rd '\n' "$@" -t "$shelf/$set/$label" -- || return 1
  done <"$job/places"
}
