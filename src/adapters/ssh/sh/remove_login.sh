# shellcheck shell=sh disable=SC2154
for home in $homes; do rm -f "$home/turnstile.$cluster" "$home/turnstile.$cluster".*; done
[ -n "$is_last" ] || exit 0
rm -f /run/conclave/announcing.* /run/conclave/killed.* /var/lib/conclave/turnstile.lock
rmdir /run/conclave 2>/dev/null
getent passwd conclave >/dev/null || rmdir /var/lib/conclave 2>/dev/null
file=$(getent passwd "$user" | cut -d : -f 6)/.ssh/authorized_keys
for key in $keys; do
  comment=$(grep -s -m 1 "^no-port-forwarding,.* $key conclave-" "$file") || continue
  rest=$(awk -v comment="${comment##* }" '!(/^no-port-forwarding,/ && $NF == comment)' "$file") || exit 1
  echo "$rest" >"$file" || exit 1
  echo removed
done
