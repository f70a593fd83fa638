#!/bin/sh
# Prints the state of a manager's host as JSON. It changes nothing.
#
#   survey-manager.sh SETUP_DIR
set -eu
setup=$1

if [ "$(id -u)" != 0 ] || [ ! -d /run/systemd/system ]; then
    echo "the role needs root and systemd on each manager's host; set become: true" >&2
    exit 1
fi

# A unit is outdated if a package has replaced its program. A handler would forget that when a run is interrupted.
state_of() {
    if systemctl --quiet is-active "$1"; then
        case $(readlink "/proc/$(systemctl show -p MainPID "$1" | cut -d= -f2)/exe") in
            *' (deleted)') echo outdated ;;
            *) echo running ;;
        esac
    elif systemctl --quiet is-enabled "$1" 2>/dev/null; then
        echo stopped
    else
        echo disabled
    fi
}

is_configured=false has_files=false
[ ! -e /etc/conclave/manager.toml ] || is_configured=true has_files=true
for file in /etc/conclave/tls/m[0-9]* /var/lib/conclave/data/* /var/lib/conclave-witness/*; do
    [ ! -e "$file" ] || has_files=true
done

stage='' cluster='' managers='' key=''
for name in bundles joined 'done'; do
    [ ! -e "$setup/$name" ] || stage=$name
done
[ ! -e "$setup/bundles" ] || read -r cluster managers <"$setup/bundles"
[ ! -e "$setup/ssh_key.pub" ] || key=$(cut -d' ' -f2 "$setup/ssh_key.pub")

cat <<END
{"is_configured": $is_configured, "has_files": $has_files,
 "manager": "$(state_of conclave)", "witness": "$(state_of conclave-witness)", "guard": "$(state_of conclave-guard)",
 "stage": "$stage", "cluster": "$cluster", "key": "$key",
 "managers": [$(echo "$managers" | sed 's/[^ ][^ ]*/"&"/g; s/ /, /g')]}
END
