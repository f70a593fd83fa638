#!/usr/bin/env bash
# Installs the Debian packages that the lab shells out to, if they are missing; silent when nothing is.
# Starts no service: the hosts of the lab run their own sshd inside their namespaces.
# With --build also a C compiler, which cargo build needs. With --tests also the tools of tests/run.sh.
# With --all-tests also the tools of the cases that tests/cases.txt leaves out.
# With --package only the tools of deploy/package.sh. With --fast only the tools of tests/run.sh fast.
set -euo pipefail

# program:package
needs=(
    ip:iproute2
    nft:nftables
    sshd:openssh-server
    ssh:openssh-client
    ssh-keygen:openssh-client
    arping:iputils-arping
    patchelf:patchelf
    ps:procps
    nsenter:util-linux
    setsid:util-linux
    mount:mount
    systemctl:systemd
    apt-get:apt
)
purpose=${1:-}
case $purpose in
--build) needs+=(cc:gcc cc:libc6-dev) ;;
--tests | --all-tests)
    needs+=(shellcheck:shellcheck npm:npm openssl:openssl sysbench:sysbench sudo:sudo script:bsdutils strip:binutils)
    needs+=(curl:curl jq:jq prometheus:prometheus promtool:prometheus chromium:chromium chromedriver:chromium-driver)
    needs+=(haproxy:haproxy ndptool:libndp-tools etcd:etcd-server named:bind9 nsupdate:bind9-dnsutils sqlite3:sqlite3)
    ;;
--fast) needs=(cc:gcc cc:libc6-dev ssh:openssh-client ssh-keygen:openssh-client) ;;
--package) needs=(cc:gcc cc:libc6-dev strip:binutils) ;;
esac
[[ $purpose != --package && $purpose != --all-tests ]] || needs+=(apt-ftparchive:apt-utils gpg:gpg gpg-agent:gpg-agent rpmsign:rpm createrepo_c:createrepo-c)
[ "$purpose" != --all-tests ] || needs+=(debootstrap:debootstrap ansible-playbook:ansible-core lintian:lintian dnf:dnf skopeo:skopeo fence_ipmilan:fence-agents ipmitool:ipmitool ipmi_sim:openipmi ocf-tester:resource-agents pt-table-sync:percona-toolkit)
[ "$purpose" != --all-tests ] || needs+=(podman:podman podman:netavark podman:aardvark-dns runc:runc catatonit:catatonit iptables:iptables dnsmasq:dnsmasq-base)
export PATH="$PATH:/usr/sbin:/sbin:${CARGO_HOME:-${HOME:-/root}/.cargo}/bin"

# Debian 12 has no packages of these tools. They do little work, so they are built without optimisation.
install_crates() {
    local crate
    [[ $purpose == --package || $purpose == --all-tests ]] || return 0
    for crate in cargo-generate-rpm@0.21.1 mdbook@0.4.52; do
        ! command -v "${crate%@*}" >/dev/null 2>&1 || continue
        echo "install-tools: building $crate with cargo" >&2
        CARGO_PROFILE_DEV_DEBUG=false cargo install --quiet --debug --locked --no-default-features "$crate" \
            --features "$([[ $crate == mdbook* ]] && echo search)"
    done
}

missing=()
for need in "${needs[@]}"; do
    command -v "${need%%:*}" >/dev/null 2>&1 || missing+=("${need##*:}")
done
if [ ${#missing[@]} -eq 0 ]; then
    install_crates
    exit 0
fi
mapfile -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)

command -v apt-get >/dev/null 2>&1 || {
    echo "install-tools: missing ${missing[*]}, and this machine has no apt-get: install them by hand" >&2
    exit 1
}
as_root=()
if [ "$(id -u)" -ne 0 ]; then
    command -v sudo >/dev/null 2>&1 || {
        echo "install-tools: missing ${missing[*]}; run this as root, or install sudo" >&2
        exit 1
    }
    as_root=(sudo)
fi

echo "install-tools: installing ${missing[*]}" >&2
log=$(mktemp)
policy=/usr/sbin/policy-rc.d
own_policy=no
cleanup() {
    [ "$own_policy" = no ] || "${as_root[@]}" rm -f "$policy"
    rm -f "$log"
}
trap cleanup EXIT

# A package's service is not started on this machine while this policy stands (101: forbidden).
if [ ! -e "$policy" ]; then
    own_policy=yes
    printf '#!/bin/sh\nexit 101\n' | "${as_root[@]}" tee "$policy" >/dev/null
    "${as_root[@]}" chmod 755 "$policy"
fi

try() {
    "$@" >>"$log" 2>&1 || {
        tail -n 20 "$log" >&2
        echo "install-tools: '$*' failed; the lines above are apt's own" >&2
        exit 1
    }
}
apt=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=120)
# Lists of a fresh image are absent or too old to download from.
try "${apt[@]}" update
try "${apt[@]}" install -y --no-install-recommends "${missing[@]}"

# Nor does it start at the next boot, if it was we who brought it.
for package in "${missing[@]}"; do
    case $package in
        openssh-server) units=(ssh.service ssh.socket) ;;
        haproxy) units=(haproxy.service) ;;
        etcd-server) units=(etcd.service) ;;
        bind9) units=(named.service) ;;
        openipmi) units=(openipmi.service) ;;
        ipmitool) units=(ipmievd.service) ;;
        *) continue ;;
    esac
    if command -v systemctl >/dev/null 2>&1; then
        "${as_root[@]}" systemctl disable "${units[@]}" >/dev/null 2>&1 || true
    fi
done
install_crates
