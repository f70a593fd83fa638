# shellcheck shell=sh disable=SC2154,SC3013
# Prints the faults of the Debian package that has the mysqld in $found.
check_package() {
  case $(readlink "$found/exe") in /usr/sbin/*) [ "$found/root" -ef / ] || return 0 ;; *) return 0 ;; esac
  if [ -x /usr/bin/unattended-upgrade ]; then
    settings=$(timeout 1 apt-config dump APT::Periodic::Unattended-Upgrade Unattended-Upgrade::Package-Blacklist 2>/dev/null)
    case $settings in *mysql*|*mariadb*|*percona*) ;; *'Unattended-Upgrade "'[!0]*) echo updates_itself ;; esac
  fi
  # A clone brings the donor's password of this account.
  if [ -d "$found/cwd/#clone" ] && grep -qs '^user *= *debian-sys-maint' /etc/mysql/debian.cnf; then
    case $(timeout 1 mysql --defaults-file=/etc/mysql/debian.cnf -e 'DO 1' 2>&1) in *'ERROR 1045'*) echo maintenance_refused ;; esac
  fi
}
[ -z "$found" ] || check_package
