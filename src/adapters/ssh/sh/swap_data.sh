# shellcheck shell=sh disable=SC2154,SC3013
# The functions that let the server's files and a copy change places. Each can be repeated after an interruption at any point.
#
# The states are ready, out, in and placed; and for the way back, back-out and back-in. While files move, a link to $job
# replaces the first file of the system tablespace, so that no mysqld starts on a part of the data.
is_blocked() { [ "$(readlink -- "$first")" = "$job" ]; }
flush_places() {
  while IFS=$tab read -r shelf label folder; do flush "$folder" "$shelf/old/$label" "$shelf/new/$label" || return 1; done <"$job/places"
}
# direct STATE: the present files go into the set $out, and those of the set $in take their place.
direct() {
  case $1 in back-*) out=new in=old back=back- ;; *) out=old in=new back='' ;; esac
  read_layout
  leaving=$(set_of "${first%/*}" "$out")/${first##*/} coming=$(set_of "${first%/*}" "$in")/${first##*/}
}

# A supervisor would restart a killed mysqld at once. So a mysqld that still runs is suspended, and dies after the last move.
begin_swap() {
  direct "$1"
  signal STOP
  if ln -Pf -- "$first" "$leaving" && flush "${leaving%/*}" && set_state "$1" && ln -sfn -- "$job" "$first.conclave" &&
    mv -fT -- "$first.conclave" "$first"; then
    flush "${first%/*}" && move_files
  else
    signal CONT
    return 1
  fi
}

move_files() {
  if [ "$state" = "${back}out" ]; then
    store "$(data_files | grep -vxF "$first")" "$out" mv --backup=numbered && flush_places && set_state "${back}in" || return 1
  fi
  in_the_way=$(while IFS=$tab read -r shelf label folder; do
    for path in "$shelf/$in/$label"/*; do [ ! -e "$path" ] || listed "$folder/${path##*/}"; done
  done <"$job/places" | grep -vxF "$first")
  store "$in_the_way" "$out" mv --backup=numbered || return 1
  while IFS=$tab read -r shelf label folder; do
    listed "$shelf/$in/$label"/* | grep -vxF "$coming" | xargs -rd '\n' mv -t "$folder" -- || return 1
  done <"$job/places"
  flush_places || return 1
  signal KILL
  mv -fT -- "$coming" "$first" && flush_places && end_swap
}

end_swap() {
  signal KILL
  if [ -n "$back" ]; then finish failed; else set_state placed; fi
}

resume() {
  case $state in out | in | back-out | back-in) direct "$state" ;; *) return 0 ;; esac
  if is_blocked; then
    signal STOP
    move_files
  elif [ "$state" = "${back}out" ] && [ "$leaving" -ef "$first" ]; then
    # No file has moved.
    signal CONT
    rm -f -- "$leaving" "$first.conclave" || return 1
    if [ -n "$back" ]; then rm -f -- "$job/failed" && set_state placed; else set_state ready && discard; fi
  elif [ "$state" = "${back}in" ] && [ -z "$(listed "$coming")" ]; then
    end_swap
  else
    echo "copy: $data_dir has been restored meanwhile, and stays as it is"
    rm -f -- "$job/failed" && finish old
  fi
}

swap() {
  require ready
  read_layout
  scan
  for pid in $found; do note_command "$pid"; done
  cp -p -- "$(killed_note)" "$(killed_note).copy" 2>/dev/null
  put log_bytes "$(stat -Lc %s -- "$(file_of "$(value log_error)")" 2>/dev/null || echo 0)" && begin_swap out
}

# The copy stays, so that no further copy begins before an operator has removed the cause.
swap_back() {
  [ "$state" = placed ] || { echo "copy: no copy is in place"; return 1; }
  error=$(tail -c "+$(($(cat "$job/log_bytes") + 1))" -- "$(file_of "$(value log_error)")" 2>/dev/null |
    sed -n 's/.*\[ERROR\] //p' | head -n 1 | cut -c 1-300)
  put failed "mysqld did not start on the copy, so the old data is back in its place (${error:-see the error log}). \
Remove the cause, then delete $job, and the managers copy again" && cat "$job/failed" && begin_swap back-out || return 1
  cp -p -- "$(killed_note).copy" "$(killed_note)" 2>/dev/null || :
}

# confirm: mysqld answers, so a copy that is in place stays there.
confirm() { if [ "$state" = placed ]; then rm -f -- "$job/failed" && finish old; else resume; fi; }
forget_hook() { rm -f -- "$real.extra"/data-*/hooked "$real"/.conclave/data-*/hooked; }

look() {
  scan
  [ -z "$found" ] || echo "$process${found##* }"
  [ "$state" != placed ] || echo "$unconfirmed"
}
