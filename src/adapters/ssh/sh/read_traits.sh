# shellcheck shell=sh disable=SC2154,SC2086,SC3013
read_options() (
  set -f
  program=$(readlink "$found/exe") || exit
  program=${program% (deleted)}
  case ${program##*/} in mysqld*|mariadbd*) ;; *) exit ;; esac
  given=$(tr '\0' '\n' <"$found/cmdline" | tail -n +2 | sed '/^--loose-started-by-conclave$/,/^--event-scheduler=OFF$/d')
  owner=$(awk '/^Uid:/ { user = $3 } /^Gid:/ { group = $3 } END { print user ":" group }' "$found/status")
  [ "$found/root" -ef / ] && [ "$(stat -Lc %u "$found/exe")" = 0 ] && owner=0:0
  home=$(tr '\0' '\n' <"$found/environ" | grep -E '^(MYSQL|MARIADB)_HOME=')
  files=$(echo "$given" | grep -E '^--defaults-')
  IFS='
'
  case $given in
    --no-defaults*) options= ;;
    *) options=$(env -i PATH="$PATH" LD_ORIGIN_PATH="${program%/*}" $home timeout 2 nice chroot --userspec="$owner" "$found/root" \
         "$program" $files --print-defaults --version 2>/dev/null)
       case $options in *'would have been started'*) ;; *) exit ;; esac ;;
  esac
  case $given in
    *--no-defaults* | *--defaults-group-suffix* | *--defaults-extra-file* | *--server[-_]id*) ;;
    *) (set +f; unset IFS; find_options "$given"; [ -n "$options" ] && [ "$found/root" -ef / ] &&
      ! later_options 2>/dev/null | grep -qE '^[[:space:]]*((loose[-_])?server[-_]id|!include)' &&
      ! runs_another_server "$found/cwd" && echo own_options) ;;
  esac
  case "$options $given" in *--init[-_]file=*) echo scripted ;; esac
echo options
  printf '%s\n%s\n' "$options" "$given" | tr ' _' '\n-' |
    grep -iE '^--[a-z-]*(read-only|skip-(slave|replica)-start)(=[a-z0-9-]*)?$' | sed 's/^--/option /'
  printf '%s\n%s\n' "$options" "$given" | tr ' ' '\n' | grep -iE '^--.*(semi.?sync|clone)' | cut -c 1-100 | sed 's/^--/plugin_option /'
  printf '%s\n%s\n' "$options" "$given" | tr ' ' '\n' | sed -nE 's/^--(loose[-_])?server[-_]id=/server_id /p'
)
read_unit() {
  [ "$found/root" -ef / ] || return
  parent=$(awk '/^PPid:/ { print $2 }' "$found/status")
  if [ -d /run/systemd/system ]; then
    name=$(sed -n 's|.*/\([^/]*\.service\).*|\1|p' "$found/cgroup" | tail -n 1)
    timeout 5 systemctl show -p Id -p KillSignal -p ExecStop -p Restart -p MainPID -p KillMode -p ActiveState -- "${name:-$unit}" 2>/dev/null |
      grep -v '^ExecStop={ path=/bin/sh ; argv..=/bin/sh [^ ]*/stop-by-conclave.sh .MAINPID ;' |
      grep -E '^(Id=.*\.service|ExecStop=.|(KillSignal|Restart|MainPID|KillMode|ActiveState)=)' | cut -c 1-200 | sed 's/^/unit /'
    timeout 5 systemctl --version 2>/dev/null | awk 'NR == 1 { print "systemd " $2 + 0 }'
    awk '/^(Pid|NSpid):/ { for (i = 2; i <= NF; i++) print "pid " $i }' "$found/status"
    read -r name 2>/dev/null <"/proc/$parent/comm" && echo "parent $name"
    stat -Lc 'owner %U' "$found/cwd"
    program=$(readlink "$found/exe")
    echo "word ${program% (deleted)}"
    tr '\0' '\n' <"$found/cmdline" | awk 'NR > 1 && NR <= 30 && tolower($0) !~ /password/ { print "word " substr($0, 1, 200) }'
    return
  fi
  case $(cat /proc/1/comm "/proc/$parent/comm") in
    init*|*openrc*|*runit*|*runsv*|*s6-*|*supervisord*|*mysqld_safe*|*mariadbd-safe*) ;;
    *) echo no_unit ;;
  esac
}
read_engines() (
  cd "$found/cwd" || exit
  files=$(timeout 2 find -L . -mindepth 2 -maxdepth 2 ! -path './mysql/*' ! -path './sys/*' \
    ! -path './performance_schema/*' \( -name '*.MYD' -o -name '*.MAD' -o -name '*.CSV' -o -name '*.ARZ' \
    -o -name '*.sdi' -exec grep -q '"engine":"MEMORY"' {} \; \) ! -name '#sql*' -print 2>/dev/null) || exit
  echo engines
  echo "$files" | sort | awk -F. 'NF > 2 && !seen[$NF]++ { print "file " $0 }'
)
if [ -n "$found" ]; then
  read_options
  read_unit
  [ -z "$scans_tables" ] || read_engines
  # A mysqld that has ended meanwhile gives wrong findings. The managers repeat a check that misses mysqld.
  [ -e "$found/exe" ] || echo other_host
fi
