# shellcheck shell=sh disable=SC2154
. ./flush.sh
find_unit || { echo "systemd has no unit $unit"; exit 1; }
[ -d /etc/apt/apt.conf.d ] || exit 0
umask 022
put() { mkdir -p "${1%/*}" && cat >"$1.new" && chmod "$2" "$1.new" && flush "$1.new" && mv -f "$1.new" "$1"; }
echo "\$nrconf{override_rc}{qr(^\\Q${id%.service}\\E(\\.service)?\$)} = 0;" | put "/etc/needrestart/conf.d/conclave-$id.conf" 644 || exit 1
echo 'Unattended-Upgrade::Package-Blacklist { "mysql-"; "mariadb-"; "percona-server-"; };' |
  put /etc/apt/apt.conf.d/99conclave-updates 644 || exit 1
grep -qs -e '^[^#]*mysqld .*--init-file' /var/lib/dpkg/info/mysql-server*.postinst && [ -x /usr/sbin/mysqld ] || exit 0
folder=/usr/local/lib/conclave/dpkg
printf %s "$wrapper" | put $folder/mysqld 755 || exit 1
[ -e /usr/local/sbin/mysqld ] || ln -sf $folder/mysqld /usr/local/sbin/mysqld || exit 1
path=
eval "$(apt-config shell path DPkg::Path)"
[ -z "$path" ] || echo "DPkg::Path \"$folder:${path#"$folder":}\";" | put /etc/apt/apt.conf.d/99conclave 644 || exit 1
