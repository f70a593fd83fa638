# shellcheck shell=sh disable=SC2154
umask 077
mkdir -p ~/.ssh || exit 1
! grep -qsF -- "${key% *}" ~/.ssh/authorized_keys || exit 0
[ -z "$(tail -c 1 ~/.ssh/authorized_keys 2>/dev/null)" ] || echo >>~/.ssh/authorized_keys || exit 1
echo "no-port-forwarding,no-agent-forwarding,no-X11-forwarding,no-pty $key" >>~/.ssh/authorized_keys || exit 1
! command -v restorecon >/dev/null || restorecon -R ~/.ssh || exit 1
