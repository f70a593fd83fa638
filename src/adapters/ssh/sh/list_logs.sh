# shellcheck shell=sh disable=SC2154,SC2086
[ -n "$log_bin" ] || [ -d "$data_dir" ] || { echo "E there is no directory $data_dir"; exit 0; }
case $log_bin in
  '') set -- "$data_dir"/*.index ;;
  */) # directories
    set -f; IFS=,; set -- $log_bin; unset IFS; set +f
    for dir do set -- "$@" "$dir"*.index; shift; done
    set -- "$@" "$data_dir"/*.index ;;
  *)
    dir=${log_bin%/*}
    [ -d "$dir/" ] || { echo "E there is no directory $dir, which log_bin names"; exit 0; }
    # Its index may have any name (log_bin_index), and be anywhere: then the files tell by their numbers.
    set -- "$log_bin".[0-9]*
    if [ -e "$1" ] && [ ! -e "$log_bin.index" ]; then
      echo "I $log_bin.*"
      printf 'L %s\n' "$@"
      echo "D $dir"
      stat -c 'F %s %n' -- "$@"
    fi
    set -- "$log_bin.index" ;;
esac
for index in "$@"; do
  [ -e "$index" ] || continue
  [ -r "$index" ] || { echo "E $index is not readable by the SSH user"; exit 0; }
  echo "I $index"
  first=
  while IFS= read -r line; do
    [ -n "$line" ] || continue
    echo "L $line"
    [ -n "$first" ] || first=$line
  done <"$index"
  case $first in
    '') continue ;;
    /*) path=$first ;;
    *) path=$data_dir/${first#./} ;;
  esac
  dir=${path%/*} base=${path##*/}
  base=${base%.*}
  echo "D $dir"
  stat -c 'F %s %n' -- "$dir/$base".[0-9]* 2>/dev/null
done
echo .
