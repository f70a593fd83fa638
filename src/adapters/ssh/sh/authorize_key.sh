# shellcheck shell=sh disable=SC2154
. ./flush.sh
# Adds the line $key. It gets the options, such as from=, of the first line that has one of the keys in $former.
umask 077
mkdir -p ~/.ssh || exit 1
exec 9<~/.ssh
! command -v flock >/dev/null || flock 9 || exit 1
file=~/.ssh/authorized_keys
! grep -sF -- "${key% *}" "$file" | grep -qv '^[[:space:]]*#' || exit 0
options=$(former=$former awk 'BEGIN { n = split(ENVIRON["former"], keys, "\n") }
  !/^[ \t]*#/ { for (i = 1; i <= n; i++) if ((at = index($0, " " keys[i])) > 1) { print substr($0, 1, at - 1); exit } }' "$file" 2>/dev/null)
[ -z "$(tail -c 1 "$file" 2>/dev/null)" ] || echo >>"$file" || exit 1
printf '%s %s\n' "${options:-no-port-forwarding,no-agent-forwarding,no-X11-forwarding,no-pty}" "$key" >>"$file" || exit 1
! command -v restorecon >/dev/null || restorecon -R ~/.ssh || exit 1
flush "$file" ~/.ssh || exit 1
