# shellcheck shell=sh disable=SC2154,SC2034
. ./flush.sh
# find_options WORDS: sets $named to the server's --defaults-file, and $options to the managers' option file. WORDS are
# mysqld's arguments, one in each line.
find_options() {
  options=
  named=$(echo "$1" | sed -n 's/^--defaults-file=//p')
  for file in ${named:-/etc/my.cnf /etc/mysql/my.cnf}; do
    folder=$(sed -n 's/^[[:space:]]*!includedir[[:space:]]*//p' "$file" 2>/dev/null | tail -n 1)
    [ ! -d "$folder" ] || options=${folder%/}/zz-conclave.cnf including=$file
  done
}

# Prints the lines that mysqld reads after the managers' option file.
later_options() {
  printf '%s\n' "${options%/*}"/*.cnf | LC_ALL=C awk -v own="$options" '$0 > own' | xargs -rd '\n' cat
  tac "$including" | sed '/^[[:space:]]*!includedir/,$d'
}

# runs_another_server DATA_DIR: a mysqld that only prints its options has no data directory, and does not count.
runs_another_server() {
  for path in /proc/[0-9]*; do
    # shellcheck disable=SC3013
    read -r name 2>/dev/null <"$path/comm" && case $name in
      mysqld | mariadbd) [ ! -d "$path/cwd/mysql" ] || [ "$path/cwd" -ef "$1" ] || return 0 ;;
    esac
  done
  return 1
}

find_running_options() {
  scan
  pid=${found##* }
  find_options "$(tr '\0' '\n' <"/proc/$pid/cmdline")"
}

# put_options LINES: a later line replaces an earlier one with the same name.
put_options() (
  umask 022
  {
    printf '%s\n' '# Conclave writes this file, and conclave cluster remove --purge deletes it.' '[mysqld]'
    { grep -s = "$options"; echo "$1"; } | tac | awk '!seen[$1]++' | tac
  } >"$options.new" && flush "$options.new" && mv -f "$options.new" "$options" && flush "${options%/*}"
)
