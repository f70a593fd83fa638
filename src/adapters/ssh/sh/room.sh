# shellcheck shell=sh disable=SC2154
if [ -n "$unit" ] && [ -d /run/systemd/system ] && ! find_unit; then
  echo "systemd has no unit $unit on this host, so a fence would fail; check the service setting of this server"
  exit 0
fi
missing=
for tool in chmod chown cksum cp dd ln mv sha256sum stat; do
  command -v "$tool" >/dev/null 2>&1 || missing="$missing $tool"
done
[ -z "$missing" ] || { echo "the host lacks these programs of coreutils:$missing"; exit 0; }
df -P -k -- "$data_dir" | { read -r _; read -r _ _ _ free _ && echo "$free"; }
