#!/bin/bash
# Makes a root of a Debian suite, unless it exists. Its apt cache has the servers' packages, so a lab host needs no mirror.
#
#   debian-root.sh FOLDER SUITE
set -euo pipefail
root=$1 suite=$2
exec 9>"$root.lock"
flock 9
[ ! -e "$root/.done-2" ] || exit 0
rm -rf --one-file-system "$root"
# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep '/debian/$' | sort -u | head -n 1)
debootstrap --variant=minbase "$suite" "$root" "$mirror"
printf '#!/bin/sh\nexit 101\n' | install -m 755 /dev/stdin "$root/usr/sbin/policy-rc.d"
echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/lab"
printf '%s\n' 'APT::Install-Recommends "false";' 'Acquire::Check-Valid-Until "false";' >"$root/etc/apt/apt.conf.d/lab"
apt-config dump | grep -i '^Acquire::http.*proxy' >>"$root/etc/apt/apt.conf.d/lab" || true
# shellcheck disable=SC2016
unshare --mount sh -ec 'mount -t proc proc "$0/proc"; exec chroot "$0" sh -ec "$2" "$1"' "$root" "$suite" '
    export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
    apt-get -qq update
    apt-get -qq install systemd systemd-sysv dbus openssh-client openssh-server iproute2 iputils-arping procps psmisc logrotate needrestart jq
    apt-get clean
    if [ "$0" = sid ]; then
        apt-get -qq install --download-only mysql-server
        apt-get -qq install --download-only rust-coreutils sudo-rs unattended-upgrades
    fi
    apt-get -qq install --download-only mariadb-server mariadb-backup'
rm "$root/usr/sbin/policy-rc.d"
touch "$root/.done-2"
