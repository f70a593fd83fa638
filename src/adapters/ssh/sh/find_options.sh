# shellcheck shell=sh disable=SC2154,SC2034
scan
pid=${found##* } options=
named=$(tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's/^--defaults-file=//p')
for file in ${named:-/etc/my.cnf /etc/mysql/my.cnf}; do
  folder=$(sed -n 's/^[[:space:]]*!includedir[[:space:]]*//p' "$file" 2>/dev/null | tail -n 1)
  [ ! -d "$folder" ] || options=${folder%/}/zz-conclave.cnf
done
