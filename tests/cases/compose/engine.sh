#!/bin/bash
# A container engine whose files are all in one folder: podman with runc, behind Docker's API at FOLDER/socket.
#
#   engine.sh FOLDER prepare CACHE    makes Debian's two base images with debootstrap, because the tests pull no image
#   engine.sh FOLDER podman WORD...   runs podman; its builds use this machine's network
#   engine.sh FOLDER serve            serves with this machine's network, for builds
#   engine.sh FOLDER isolate          serves in new namespaces; the end of this process ends every container
set -euo pipefail
home=$1
export CONTAINERS_CONF=$home/containers.conf CONTAINERS_STORAGE_CONF=$home/storage.conf TMPDIR=$home

# base_image ARCHIVE SUITE
base_image() {
    local root=$home/root mirror
    [ ! -e "$1" ] || return 0
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | grep '/debian/$' | sort -u | head -n 1)
    unshare --mount debootstrap --variant=minbase "$2" "$root" "$mirror" >/dev/null
    { echo 'Acquire::Check-Valid-Until "false";' && apt-config dump | grep -i '^Acquire::http.*proxy'; } >"$root/etc/apt/apt.conf.d/lab" || true
    rm "$root"/var/cache/apt/archives/*.deb
    tar --create --directory "$root" --file "$1.new" .
    mv "$1.new" "$1"
    rm -r --one-file-system "$root"
}

# configure NETWORK_MODE
configure() {
    # podman's default limits are higher than those of some machines, and crun refuses mixed control groups.
    cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
netns = "$1"
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
tmp_dir = "$home/tmp"
[network]
network_backend = "netavark"
network_config_dir = "$home/networks"
END
    printf '[storage]\ndriver = "overlay"\nrunroot = "%s/run"\ngraphroot = "%s/storage"\n' "$home" "$home" >"$CONTAINERS_STORAGE_CONF"
}

prepare() {
    local suite
    configure host
    for suite in bookworm sid; do
        base_image "$1/debian-$suite.tar" "$suite"
        podman import --quiet "$1/debian-$suite.tar" "docker.io/library/debian:$suite-slim"
    done
}

serve() { exec podman system service --time=0 "unix://$home/socket"; }

isolate() {
    configure private
    exec unshare --net --pid --mount-proc --fork --kill-child catatonit -- "$0" "$home" inside
}

# The engine's name server forwards the name of a stopped container, and answers nothing else until that is refused.
inside() {
    ip link set lo up
    ip address add 10.77.9.53/32 dev lo
    mount -t tmpfs run /run
    echo nameserver 10.77.9.53 >"$home/resolv.conf"
    mount --bind "$home/resolv.conf" /etc/resolv.conf
    dnsmasq --conf-file=/dev/null --no-resolv --no-hosts --address=/#/ --listen-address=10.77.9.53 --bind-interfaces
    serve
}

"${@:2}"
