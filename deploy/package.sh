#!/usr/bin/env bash
# Builds the packages of Conclave into target/package/.
#
#   deploy/package.sh [--binary FILE] [--out DIR] [--maintainer 'NAME <ADDRESS>'] [--key ID] [--fast] [KIND...]
#
#   KIND            deb, rpm, tar, image, apt or dnf; the default is the first four, and with --key all
#   --key ID        your OpenPGP key, with which gpg signs the apt and the dnf repository
#   --binary FILE   package this binary, and build none
#   --out DIR       write the packages there
#   --maintainer    the contact in the Debian packages; the default is a placeholder
#   --fast          compress less
#
# Without --binary it builds one static binary for all kinds. That needs glibc 2.34 or newer.
set -euo pipefail
umask 022

repo=$(cd "$(dirname "$0")/.." && pwd)
target=$(realpath -m "${CARGO_TARGET_DIR:-$repo/target}")
export PATH="$PATH:${CARGO_HOME:-$HOME/.cargo}/bin"

die() {
    echo "package.sh: $1" >&2
    exit "${2:-1}"
}

binary='' key='' out=$target/package level=9 kinds=()
maintainer='The Conclave maintainers <conclave@example.org>'
while [ $# -gt 0 ]; do
    case $1 in
        --binary | --out)
            [ $# -gt 1 ] || die "$1 needs a path" 2
            if [ "$1" = --out ]; then out=$(realpath -m "$2"); else binary=$(realpath -m "$2"); fi
            shift ;;
        --maintainer)
            contact='^[^<>,[:cntrl:]]+ <[^<>@[:space:]]+@[^<>@[:space:]]+>$'
            [[ ${2:-} =~ $contact ]] || die "--maintainer needs 'NAME <ADDRESS>', such as 'DBA team <dba@example.org>'" 2
            maintainer=$2
            shift ;;
        --fast) level=1 ;;
        --key)
            [ $# -gt 1 ] || die "--key needs the id of a key" 2
            key=$2
            shift ;;
        deb | rpm | tar | image | apt | dnf) kinds+=("$1") ;;
        -h | --help) exec sed -n '2,13s/^# \?//p' "$0" ;;
        *) die "unknown argument '$1'; see deploy/package.sh --help" 2 ;;
    esac
    shift
done
[ ${#kinds[@]} -gt 0 ] || kinds=(deb rpm tar image ${key:+apt dnf})

# The tools are checked first, because the build takes minutes.
for kind in "${kinds[@]}"; do
    case $kind in
        deb) tool=dpkg-deb remedy="install the package dpkg, or name only the kinds rpm and tar" ;;
        rpm) tool=cargo-generate-rpm remedy="run deploy/install-tools.sh --package" ;;
        tar | image) tool=tar remedy="install the package tar" ;;
        apt) tool="dpkg-deb apt-ftparchive gpg" remedy="run deploy/install-tools.sh --package" ;;
        dnf) tool="cargo-generate-rpm createrepo_c rpmsign gpg" remedy="run deploy/install-tools.sh --package" ;;
    esac
    for name in $tool; do command -v "$name" >/dev/null || die "$name is missing; $remedy"; done
    if [[ $tool == *gpg ]]; then
        [ -n "$key" ] || die "the $kind repository needs --key" 2
        gpg --list-secret-keys -- "$key" >/dev/null || die "gpg has no secret key $key; see gpg --list-secret-keys" 2
    fi
done

# shellcheck source=deploy/package/repositories.sh
. "$repo/deploy/package/repositories.sh"
# shellcheck source=deploy/package/image.sh
. "$repo/deploy/package/image.sh"

build() {
    local glibc triple
    glibc=$(getconf GNU_LIBC_VERSION | cut -d' ' -f2)
    # An older static glibc needs the host's own modules to look names up.
    printf '2.34\n%s\n' "$glibc" | sort -VC || die "glibc is $glibc; build on Debian 12, RHEL 9 or newer"
    triple=$(rustc -vV | sed -n 's/^host: //p')
    # With --target, the flag does not reach the procedural macros, which cannot be static.
    (cd "$repo" && RUSTFLAGS="${RUSTFLAGS:-} -C target-feature=+crt-static" \
        cargo build --release --locked --bin conclave --target "$triple" --target-dir "$target")
    binary=$target/$triple/release/conclave
}

# Gathers the files of all packages in the current folder.
gather() {
    local doc=share/doc/conclave name
    mkdir -p bin systemd mha $doc/examples share/bash-completion/completions \
        share/zsh/site-functions share/fish/vendor_completions.d
    strip -o bin/conclave "$binary"
    bin/conclave man-pages share/man/man1
    gzip -9n share/man/man1/*
    bin/conclave completions bash >share/bash-completion/completions/conclave
    bin/conclave completions zsh >share/zsh/site-functions/_conclave
    bin/conclave completions fish >share/fish/vendor_completions.d/conclave.fish
    cp -r "$repo"/{LICENSE,README.md,CHANGELOG.md,docs} $doc
    if command -v mdbook >/dev/null; then
        MDBOOK_LOG=warn RUST_LOG=warn mdbook build "$repo/docs" --dest-dir "$PWD/$doc/html"
    else
        echo "package.sh: note: mdbook is missing, so the manual is packaged only as Markdown; run deploy/install-tools.sh --package" >&2
    fi
    cp "$repo"/deploy/samples/*.toml "$repo"/deploy/samples/haproxy.cfg "$repo"/deploy/monitoring/* $doc/examples
    cp "$repo"/deploy/samples/*.service "$repo"/deploy/samples/*.timer systemd
    install -m 755 "$repo"/deploy/package/*.sh .

    bin/conclave install-mha-names mha >/dev/null
    for name in mha/*; do
        rm "$name"
        # shellcheck disable=SC2016
        printf '#!/bin/bash\nexec -a "$0" /usr/bin/conclave "$@"\n' >"$name"
    done
    touch empty.rs
    sed "s/@VERSION@/$version/" "$repo/deploy/package/manifest.toml" >Cargo.toml
}

# Prints the Debian dependencies of a binary that is not static, each after a comma.
libraries() {
    local glibc
    glibc=$(readelf --version-info bin/conclave | sed -n 's/.*Name: GLIBC_\([0-9.]\+\) .*/\1/p' | sort -V | tail -n 1)
    [ -z "$glibc" ] || printf ', libc6 (>= %s)' "$glibc"
    ! readelf --dynamic bin/conclave | grep 'NEEDED.*libgcc_s' >/dev/null || printf ', libgcc-s1'
}

# pack_deb NAME: builds the Debian package of that name from the folder deb/NAME.
pack_deb() {
    local root=deb/$1 doc=deb/$1/usr/share/doc/$1 architecture size
    # In Debian's order of versions, a tilde marks a pre-release.
    local revision=${version/-/\~}-1
    install -D -m 644 "$repo/deploy/package/debian/copyright" "$doc/copyright"
    printf '%s (%s) unstable; urgency=medium\n\n  * %s\n\n -- %s  %s\n' "$1" "$revision" \
        "See /usr/share/doc/conclave/CHANGELOG.md." "$maintainer" "$(date -Ru -d "@${SOURCE_DATE_EPOCH:-$EPOCHSECONDS}")" |
        gzip -9n >"$doc/changelog.Debian.gz"
    architecture=$(dpkg --print-architecture)
    size=$(du --summarize --apparent-size -k "$root" | cut -f1)
    mkdir -p "$root/DEBIAN"
    {
        sed "s/@VERSION@/$revision/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/; s/@LIBRARIES@/$(libraries)/" \
            "$repo/deploy/package/debian/$1.control"
        echo "Maintainer: $maintainer"
    } >"$root/DEBIAN/control"
    dpkg-deb --root-owner-group -Zgzip "-z$level" --build "$root" made >/dev/null
}

make_deb() {
    local root=deb/conclave name
    [ ! -d deb ] || return 0
    install -D -t $root/usr/bin bin/conclave
    install -D -m 644 -t $root/lib/systemd/system systemd/*
    cp -r --no-preserve=mode share $root/usr
    mv $root/usr/share/zsh/{site-functions,vendor-completions}
    install -D after-install.sh $root/DEBIAN/postinst
    install -D before-remove.sh $root/DEBIAN/prerm
    install -D after-purge.sh $root/DEBIAN/postrm
    if ! readelf --dynamic bin/conclave | grep 'Dynamic section' >/dev/null; then
        mkdir -p $root/usr/share/lintian/overrides
        printf '# One binary serves every release.\nconclave: statically-linked-binary [usr/bin/conclave]\n' \
            >$root/usr/share/lintian/overrides/conclave
    fi
    pack_deb conclave

    mkdir -p deb/conclave-mha/usr/bin
    for name in mha/*; do ln -s conclave "deb/conclave-mha/usr/bin/${name#mha/}"; done
    pack_deb conclave-mha
}

make_rpm() {
    ! compgen -G 'made/*.rpm' >/dev/null || return 0
    cargo-generate-rpm --payload-compress gzip --output made
    cargo-generate-rpm --payload-compress gzip --output made --variant mha
}

make_tar() {
    local name
    name=conclave-$version-linux-$(uname -m)
    tar --create --owner=0 --group=0 --sort=name --transform "s|^|$name/|" \
        bin share systemd install.sh after-install.sh | gzip -n "-$level" >"made/$name.tar.gz"
}

[ -n "$binary" ] || build
version=$("$binary" --version 2>/dev/null | sed -n 's/^conclave //p') || true
[ -n "$version" ] || die "$binary is not a conclave binary that runs on this machine" 2
if readelf --dynamic "$binary" | grep NEEDED >/dev/null; then
    echo "package.sh: note: $binary is not static, so the packages suit only hosts like this one" >&2
fi

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
cd "$stage"
unset CARGO_TARGET_DIR
mkdir made
gather
for kind in "${kinds[@]}"; do "make_$kind"; done
mkdir -p "$out"
for file in made/*; do
    mv "$file" "$out"
    echo "$out/${file#made/}"
done
