# shellcheck shell=sh disable=SC2154,SC2015,SC2086
copy=$data_dir/.conclave-copy
[ -e "$data_dir/ibdata1" ] || { echo "$data_dir is not a data directory with ibdata1"; exit 1; }
logs=$(ask "SELECT @@log_bin_basename; SELECT IFNULL(@@relay_log_basename, '')")
real=$(readlink -f "$data_dir")
inner=$({ echo "$logs" | xargs -rd '\n' readlink -m | xargs -rd '\n' dirname; cut -d ' ' -f 2 /proc/mounts; } | grep -F "$real/"; find "$real" -maxdepth 1 -type l -xtype d)
[ -z "$inner" ] || { echo "log folders, mount points and links in the data directory need a rebuild_hook:" $inner; exit 1; }
outside=$(ask "SELECT VARIABLE_NAME FROM information_schema.global_variables WHERE VARIABLE_NAME IN ('innodb_data_home_dir',
  'innodb_log_group_home_dir', 'innodb_undo_directory', 'aria_log_dir_path') AND IFNULL(VARIABLE_VALUE, '') NOT IN ('', '.', './', @@datadir)")
[ -z "$outside" ] || { echo "files outside the data directory need a rebuild_hook:" $outside; exit 1; }
read -r word gtids
[ "$word" = gtids ] || { echo "the donor did not tell its GTIDs: $word $gtids"; exit 1; }
[ ! -e "$copy/.clearing" ] && [ ! -e "$copy/.moving" ] || { echo "an earlier copy is half in place"; exit 1; }
rm -rf "$copy" && mkdir -m 700 "$copy" || exit 1
mbstream -x -C "$copy" || { rm -rf "$copy"; exit 1; }
echo "$logs" >"$copy/.logs" && echo "$gtids" >"$copy/.gtids" || exit 1
