# shellcheck shell=sh disable=SC2154,SC1007,SC2015
. ./flush.sh
main() {
  trap '' HUP PIPE
  PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
  LC_ALL=C
  export PATH LC_ALL
  umask 077
  home=/var/lib/conclave/turnstile.$cluster
  spare=/run/conclave/turnstile.$cluster
  command -v flock >/dev/null 2>&1 && command -v timeout >/dev/null 2>&1 || {
    echo "turnstile: flock (util-linux) and timeout (coreutils) are needed on this host"
    exit "$unusable"
  }
  for dir in "${home%/*}" "${spare%/*}"; do
    [ -d "$dir" ] || mkdir -p "$dir" 2>/dev/null
  done
  # Without "command" a shell ends when this fails.
  locks=
  { command exec 9>>"$home.lock" || command exec 9<"$home.lock"; } 2>/dev/null && locks=9
  { command exec 8>>"$spare.lock" || command exec 8<"$spare.lock"; } 2>/dev/null && locks="$locks 8"
  [ -n "$locks" ] || {
    echo "turnstile: cannot lock $home or $spare, so nothing was done; check whether their file systems" \
      "are full or read-only"
    exit "$unusable"
  }
  uptime
  end=$((uptime + limit_cs))
  [ "$uptime" -lt "$start_by_cs" ] || {
    echo "turnstile: the command arrived too late and was refused"
    log late
    exit "$busy"
  }
  for lock in $locks; do
    uptime
    left=$((end > uptime ? end - uptime : 0))
    flock -w "$((left / 100)).$((left / 10 % 10))" "$lock" || {
      echo "turnstile: another command held the lock until the deadline"
      exit "$busy"
    }
  done
  seen_epoch=0 seen_term=0 seen_seq=0 of=
  for file in "$home" "$spare"; do
    [ -s "$file" ] || continue
    found_epoch= found_term= found_seq=
    read -r found_epoch found_term found_seq <"$file" || found_epoch=x
    case $found_epoch.$found_term.$found_seq in *[!0-9.]*|.*|*..*|*.)
      echo "turnstile: $file is damaged; remove it only if no other manager acts on this host"
      exit "$unusable" ;;
    esac
    if is_lower "$seen_epoch" "$seen_term" "$seen_seq" "$found_epoch" "$found_term" "$found_seq"; then
      seen_epoch=$found_epoch seen_term=$found_term seen_seq=$found_seq of=$file
    fi
  done
  if is_lower "$epoch" "$term" "$seq" "$seen_epoch" "$seen_term" "$seen_seq"; then
    echo "turnstile: the command was refused: its fencing token $epoch:$term:$seq is lower than" \
      "$seen_epoch:$seen_term:$seen_seq (stored in $of); if the group of managers was lost and created again," \
      "run: conclave cluster take-over $cluster"
    log refused
    exit "$superseded"
  fi
  has_it "$home" || write "$home" || has_it "$spare" || write "$spare" || {
    echo "turnstile: cannot write $home or $spare, so nothing was done; check whether their file systems" \
      "are full or read-only"
    exit "$unusable"
  }
  uptime
  left=$((end - uptime))
  [ "$left" -gt 0 ] || {
    echo "turnstile: no time is left for the command"
    exit "$busy"
  }
  timeout -k 1 "$((left / 100)).$((left / 10 % 10))$((left % 10))" sh -c "$body" </dev/null
  status=$?
  log "$status"
  exit "$status"
}
uptime() { # in hundredths of a second
  read -r uptime _ </proc/uptime
  uptime=${uptime%.*}${uptime#*.}
  uptime=${uptime#0}
}
is_lower() { # the first three numbers than the other three
  [ "$1" -lt "$4" ] && return 0
  [ "$1" -gt "$4" ] && return 1
  [ "$2" -lt "$5" ] && return 0
  [ "$2" -gt "$5" ] && return 1
  [ "$3" -lt "$6" ]
}
has_it() {
  [ -s "$1" ] && read -r found <"$1" && [ "$found" = "$epoch $term $seq" ]
}
write() {
  { printf '%s %s %s\n' "$epoch" "$term" "$seq" >"$1.part" && flush "$1.part" &&
    mv -f "$1.part" "$1" && flush "${1%/*}"; } 2>/dev/null
}
log() {
  entry="$(date -u +%FT%TZ) $epoch:$term:$seq $what: $1"
  for file in "$home" "$spare"; do
    { printf '%s\n' "$entry" >>"$file.log"; } 2>/dev/null || continue
    if [ -n "$(find "$file.log" -size "+${log_bytes}c" 2>/dev/null)" ]; then
      tail -n 500 "$file.log" >"$file.log.part" && mv -f "$file.log.part" "$file.log"
    fi
    return
  done
}
main
