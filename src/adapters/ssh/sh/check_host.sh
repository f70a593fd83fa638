# shellcheck shell=sh disable=SC2154,SC3013,SC2034
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
. ./auto_cnf.sh
found=
for path in /proc/[0-9]*; do
  read -r name 2>/dev/null <"$path/comm" || continue
  case $name in mysqld|mariadbd) ;; *) continue ;; esac
  if has_or_had_uuid "$path/cwd" "$uuid"; then found=$path; break; fi
  [ "$path/cwd" -ef "$path/root$own_dir" ] || [ "$path/cwd" -ef "$own_dir" ] || continue
  if grep -qs "$connection" "$path/net/tcp" "$path/net/tcp6"; then found=$path; break; fi
done
if [ -z "$found" ]; then
  echo other_host
elif [ "$found/cwd" -ef "$own_dir" ]; then
  echo own_dir
  set -- "$log_bin".[0-9]*
  [ -z "$log_bin" ] || [ ! -e "$1" ] || echo log_bin
  [ ! -e "$pid_file" ] || echo pid_file
elif [ "$found/cwd" -ef "$defined_dir" ]; then
  echo defined_dir
else
  echo no_data_dir
fi
if [ -n "$found" ] && [ -n "$unit" ] && [ "$found/root" -ef / ]; then
  group=$(timeout 5 systemctl show -p ControlGroup -- "$unit" 2>/dev/null)
  case $group in
    ControlGroup=) echo "other_unit $unit" ;;
    ControlGroup=*) grep -qsF "/${group##*/}" "$found/cgroup" || echo "other_unit $unit" ;;
  esac
fi
for program in flock timeout ${vips:+ip} ${ipv4:+arping} ${ipv6:+ndptool}; do
  command -v "$program" >/dev/null 2>&1 || echo "no_program $program"
done
for program in mariadb-backup mbstream mariadb; do
  PATH=$PATH:/usr/local/mysql/bin command -v "$program" >/dev/null 2>&1 || echo no_backup_tool
done
if [ -n "$ipv4" ] && command -v arping >/dev/null 2>&1; then
  case $(arping -V 2>&1) in *iputils*) ;; *) echo "no_program arping of iputils" ;; esac
fi
if [ -n "$vips" ] && [ -n "$wakes_clients" ]; then
  perl -MSocket=getaddrinfo -e 'socket(my $raw, 2, 3, 255) or exit 99' >/dev/null 2>&1
  case $? in 0) ;; 99) echo "cannot_wake CAP_NET_RAW" ;; *) echo "cannot_wake perl" ;; esac
fi
if [ -n "$ipv6" ] && command -v ndptool >/dev/null 2>&1; then
  case $(ndptool --help 2>&1) in *--target*) ;; *) echo "no_program ndptool 1.8 or newer" ;; esac
fi
if [ -n "$ipv6" ] && [ -n "$found" ]; then
  grep -qs "$listener" "$found/net/tcp6" || echo not_listening_on_ipv6
fi
printf %s "$vips" | while read -r address prefix named has_agent; do
  device=$named
  [ -n "$has_agent" ] || find_device
  is_up || echo "no_interface $named"
  case $address in
    *:*) [ "$(cat "/proc/sys/net/ipv6/conf/$device/disable_ipv6" 2>/dev/null)" = 0 ] || echo "no_ipv6 $named" ;;
  esac
done | sort -u
[ -z "$found" ] || ip -o addr show scope global 2>/dev/null | awk -F '[ /]+' 'NR <= 64 { print "address " $4 }'
if [ -n "$found" ] && [ -n "$init_file" ]; then
  case $init_file in /*) file=$found/root$init_file ;; *) file=$found/cwd/$init_file ;; esac
  if [ ! -f "$file" ]; then :
  elif head -c 1048576 "$file" | grep -avE '^[[:space:]]*(#|--)' | tr -s '[:space:]' ' ' |
    grep -aqiE "[ .]read_only ?:?= ?.?(0|off|false|default)|start (all )?(slave|replica)"; then echo init_file takes_role
  else echo init_file harmless
  fi
fi
if [ -n "$found" ] && [ -n "$sums_tables" ] && sizes=$(timeout 1 nice find -L "$found/cwd/" -maxdepth 2 -name '*.ibd' -printf '%b\n' 2>/dev/null); then
  echo "$sizes" | awk '{ sum += $1 } END { printf "data_bytes %.0f\n", sum * 512 }'
  timeout 1 df -Pk -- "$found/cwd/" 2>/dev/null | awk 'NR == 2 { printf "free_bytes %.0f\n", $4 * 1024 }'
fi
if [ -n "$found" ] && [ -d "${own_dir%/}.extra" ]; then
  timeout 1 find "${own_dir%/}.extra/" -mindepth 1 -maxdepth 1 -type d ! -name 'data-*' -mtime +6 -exec du -sb {} + 2>/dev/null |
    awk '{ sum += $1 } END { if (NR) printf "old_saves %d %.0f\n", NR, sum }'
fi
if [ -n "$found" ] && real=$(readlink -f -- "$own_dir"); then
  for file in "$real.extra"/data-*/kept "$real"/.conclave/data-*/kept; do
    [ ! -f "$file" ] || [ -e "${file%/*}/state" ] || echo "kept_data $(head -c 1000 "$file" | head -n 1)"
  done | head -n 8
fi
while read -r key mask; do
  [ "$key" = CapEff: ] || continue
  [ $((0x$mask >> 5 & 1)) = 1 ] || echo "no_capability CAP_KILL"
  [ -z "$vips" ] || [ $((0x$mask >> 12 & 1)) = 1 ] || echo "no_capability CAP_NET_ADMIN"
done </proc/self/status
if [ -n "$found" ] && [ -n "$unit" ] && find_unit; then
  for file in /etc/systemd/system/"$id".d/"$held_by" /run/systemd/system/"$id".d/"$held_by"; do
    [ ! -e "$file" ] || echo "fenced $file"
  done
  [ -e "/etc/systemd/system/$id.d/primary-by-conclave" ] || echo no_delay
fi
