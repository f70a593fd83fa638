# shellcheck shell=sh disable=SC2154,SC1007,SC3013
. ./auto_cnf.sh
real=$(readlink -f -- "$data_dir")
is_its_data() { has_or_had_uuid "$1" "$uuid"; }
ours() {
  if [ -n "${uuid:-}" ] && [ -s "/proc/$1/cwd/auto.cnf" ]; then is_its_data "/proc/$1/cwd"; return; fi
  [ -n "$data_dir" ] || return 1
  [ "$(readlink "/proc/$1/cwd" 2>/dev/null)" = "$real" ] || [ "/proc/$1/cwd" -ef "$data_dir" ]
}
is_gone() {
  while read -r key value _; do
    [ "$key" = State: ] && { [ "$value" = Z ] || [ "$value" = X ]; return; }
  done 2>/dev/null <"/proc/$1/status"
  return 0
}
scan() {
  found= others=
  for path in /proc/[0-9]*; do
    read -r name 2>/dev/null <"$path/comm" || continue
    case $name in mysqld|mariadbd) ;; *) continue ;; esac
    pid=${path#/proc/}
    ours "$pid" || { others="$others $pid"; continue; }
    is_gone "$pid" || found="$found $pid"
  done
}
supervisor() {
  while read -r key value _; do
    [ "$key" = PPid: ] && { parent=$value; break; }
  done 2>/dev/null <"/proc/$1/status"
  read -r name 2>/dev/null <"/proc/$parent/comm" || return 1
  case $name in mysqld_safe|mariadbd-safe) return 0 ;; *) return 1 ;; esac
}
kill_found() {
  for pid in $found; do
    if supervisor "$pid"; then
      kill -9 "$parent" 2>/dev/null && echo "fence: supervisor $name pid $parent killed"
    fi
    kill -9 "$pid" 2>/dev/null && echo "fence: mysqld pid $pid killed"
  done
}
wait_gone() {
  polls=0
  while :; do
    scan
    [ -z "$found" ] && return 0
    polls=$((polls + 1))
    [ "$polls" -ge "$1" ] && return 1
    sleep 0.005
  done
}
