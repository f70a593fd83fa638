# shellcheck shell=sh disable=SC2154,SC2015
. ./flush.sh
# Removes Conclave's lines with one of the keys in $former. With $kept, that key must be there, and the other lines with its comment go
# too: an interrupted command has left them. Prints "removed" for each removed line, and "foreign" for each line of a person that stays.
umask 077
exec 9<~/.ssh
! command -v flock >/dev/null || flock 9 || exit 1
file=$(readlink -f ~/.ssh/authorized_keys) && [ -f "$file" ] || exit 1
[ -z "$kept" ] || grep -qF -- "$kept" "$file" || { echo "$file lacks the new key" >&2; exit 1; }
cp -p -- "$file" "$file.conclave" && : >"$file.conclave" || exit 1
former=$former kept=$kept rest=$file.conclave awk '
  BEGIN { n = split(ENVIRON["former"], keys, "\n"); split(ENVIRON["kept"], new, " ") }
  { is_former = 0; for (i = 1; i <= n; i++) if (index($0, keys[i])) is_former = 1 }
  /^[ \t]*#/ || new[2] != "" && index($0, new[2]) { print >ENVIRON["rest"]; next }
  is_former && $NF ~ /^conclave-/ || new[3] != "" && $NF == new[3] { print "removed"; next }
  { print >ENVIRON["rest"]; if (is_former) print "foreign" }' "$file" && flush "$file.conclave" && mv -f -- "$file.conclave" "$file" ||
  { rm -f -- "$file.conclave"; exit 1; }
! command -v restorecon >/dev/null || restorecon "$file" || exit 1
flush "${file%/*}" || exit 1
