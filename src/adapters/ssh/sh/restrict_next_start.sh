# shellcheck shell=sh disable=SC2154,SC2016
if [ -z "$unit" ]; then
  note=$(killed_note)
  [ -s "$note" ] || exit 0
  find_defaults "$(tr '\0' ' ' <"$note")"
  start_script options | tr '\n' '\0' >>"$note" || exit 1
elif ! find_unit; then
  exit 0
elif ! { restrict_unit && put_beside due due; }; then
  why=$(start_script check) && exit 0
  echo "mysqld stays down, because $why; change that, or add "'$MYSQLD_OPTS'" to the ExecStart of $id"
  exit 1
fi
echo "start: with $(start_script options | tail -n +2 | paste -sd ' ')"
