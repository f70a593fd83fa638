# shellcheck shell=sh disable=SC2154
systemctl reset-failed "$id" 2>/dev/null
refusal=$(timeout 8 systemctl start "$id" 2>&1 | head -n 1)
state=$(systemctl is-active "$id" 2>&1)
echo "start: $id is $state"
# The start stays in systemd's queue while the kernel frees the memory of the former mysqld.
[ "$state$refusal" = deactivating ] || [ "$state" = active ] || [ "$state" = activating ] || failed_start || echo "$no_start$id is $state${refusal:+: $refusal}"
