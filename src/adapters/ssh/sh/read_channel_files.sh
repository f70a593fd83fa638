# shellcheck shell=sh disable=SC2154
# Prints a channel's TLS files, as mysqld's user can read them. A relative path begins in the data directory.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
scan
pid=${found##* }
[ -n "$pid" ] || { echo "mysqld was not found on its host"; exit 1; }
owner=$(awk '/^Uid:/ { user = $3 } /^Gid:/ { group = $3 } END { print user ":" group }' "/proc/$pid/status")
groups=$(awk -v OFS=, '/^Groups:/ && NF > 1 { $1 = ""; print substr($0, 2) }' "/proc/$pid/status")
whole() { case $1 in /*) echo "$1" ;; *) echo "$(readlink "/proc/$pid/cwd")/$1" ;; esac; }
show() { timeout 5 chroot --userspec="$owner" ${groups:+"--groups=$groups"} "/proc/$pid/root" cat -- "$1" 2>/dev/null; }
part() {
  printf '\npart: %s\n' "$1"
  [ -z "$2" ] || show "$(whole "$2")" || printf '\nunreadable: %s\n' "$2"
}
show /dev/null || { echo "the host cannot read a file as mysqld's user"; exit 1; }
part authorities "$ca"
if [ -n "$ca_path" ]; then
  # OpenSSL finds an authority in a folder only by the hash in its name.
  for file in "/proc/$pid/root$(whole "$ca_path")"/????????.[0-9]; do show "${file#"/proc/$pid/root"}"; done
fi
part cert "$cert"
part key "$key_file"
printf '\npart: end\n'
