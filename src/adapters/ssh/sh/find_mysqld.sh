# shellcheck shell=sh disable=SC2154,SC1007,SC3013,SC2086,SC2016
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
# has_left FOLDER: whether that thread has ended, or has the flag PF_EXITING. It never runs the program again.
has_left() {
  read -r thread_stat 2>/dev/null <"$1/stat" || return 0
  set -- ${thread_stat##*) }
  [ $(($7 & 4)) != 0 ]
}
is_exiting() {
  has_left "/proc/$1/task/$1" || return 1
  for thread in "/proc/$1"/task/*; do has_left "$thread" || return 1; done
}
# An exiting mysqld counts as dead. $dying has those of its threads that still free its memory, and lock its files meanwhile.
scan() {
  found= others= dying=
  for path in /proc/[0-9]*; do
    read -r name 2>/dev/null <"$path/comm" || continue
    case $name in mysqld|mariadbd) ;; *) continue ;; esac
    pid=${path#/proc/}
    if is_exiting "$pid"; then
      for thread in "$path"/task/*; do ! ours "${thread##*/}" || dying="$dying ${thread##*/}"; done
      continue
    fi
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
# Prints the commands with which another shell waits until the files of an exiting mysqld are free.
await_files() { printf 'for it in %s; do while [ -e "/proc/$it/cwd" ]; do sleep 0.1; done; done;' "$dying"; }
kill_supervisor() {
  supervisor "$1" && kill -9 "$parent" 2>/dev/null && echo "fence: supervisor $name pid $parent killed"
}
kill_found() {
  for pid in $dying; do kill_supervisor "$pid"; done
  for pid in $found; do
    kill_supervisor "$pid"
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
