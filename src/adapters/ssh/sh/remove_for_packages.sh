# shellcheck shell=sh disable=SC2154
remove_for_packages() {
  rm -f "/etc/needrestart/conf.d/conclave-$id.conf"
  ! ls /etc/needrestart/conf.d/conclave-*.conf >/dev/null 2>&1 || return 0
  [ "$(readlink /usr/local/sbin/mysqld)" != /usr/local/lib/conclave/dpkg/mysqld ] || rm -f /usr/local/sbin/mysqld
  rm -f /etc/apt/apt.conf.d/99conclave /etc/apt/apt.conf.d/99conclave-updates /usr/local/lib/conclave/dpkg/mysqld
  rmdir /usr/local/lib/conclave/dpkg /usr/local/lib/conclave 2>/dev/null
  [ -e /etc/needrestart/needrestart.conf ] || rmdir /etc/needrestart/conf.d /etc/needrestart 2>/dev/null
}
