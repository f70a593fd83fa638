#!/bin/sh
# Installs the tarball below /usr/local, with the user conclave and the systemd units. Run it as root.
# For MHA's command names, then run: conclave install-mha-names /usr/local/bin
set -eu
cd "$(dirname "$0")"

[ "$(id -u)" = 0 ] || {
    echo "install.sh: run this as root" >&2
    exit 1
}
find bin share -type f | while read -r file; do
    case $file in bin/*) mode=755 ;; *) mode=644 ;; esac
    install -D -m $mode "$file" "/usr/local/$file"
done
if [ -d /etc/systemd/system ]; then
    for unit in systemd/*.service systemd/*.timer; do
        sed 's|/usr/bin/conclave|/usr/local/bin/conclave|' "$unit" >"/etc/systemd/system/${unit##*/}"
        chmod 644 "/etc/systemd/system/${unit##*/}"
    done
fi
sh ./after-install.sh
echo "Installed /usr/local/bin/conclave. Next: conclave init --help"
