#!/usr/bin/env bash
# Makes the files of a release in target/releases/TAG: the packages, the source, DEPENDENCIES.txt and SHA256SUMS.
#
#   deploy/release.sh TAG [OPTION...]
#
#   TAG      a git tag such as v0.3.0, whose version Cargo.toml has
#   OPTION   passed on to deploy/package.sh, such as --maintainer, --key or a kind of package
#
# Only the tag's files count. It needs cargo-deny, and the tools of deploy/install-tools.sh --package.
set -euo pipefail
umask 022

repo=$(cd "$(dirname "$0")/.." && pwd)
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-$repo/target}")
export CARGO_TARGET_DIR

die() {
    echo "release.sh: $1" >&2
    exit "${2:-1}"
}

tag=${1:-}
case $tag in
    -h | --help) exec sed -n '2,9s/^# \?//p' "$0" ;;
    '' | -*) die "name a tag; see deploy/release.sh --help" 2 ;;
esac
shift
commit=$(git -C "$repo" rev-parse --quiet --verify "refs/tags/$tag^{commit}") || die "there is no tag $tag; see git tag --list" 2
version=$(git -C "$repo" show "$commit:Cargo.toml" | sed -n 's/^version = "\(.*\)"$/\1/p')
[ "$tag" = "v$version" ] || die "Cargo.toml of $tag has the version $version, so the tag must be v$version" 2
out=$CARGO_TARGET_DIR/releases/$tag
[ ! -e "$out" ] || die "$out exists already; remove it first"

mkdir -p "${out%/*}"
work=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf "$work"' EXIT
files=$work/files source=$work/conclave-$version
mkdir "$files"
git -C "$repo" archive --prefix "conclave-$version/" --output "$files/conclave-$version-source.tar.gz" "$commit"
tar -xzf "$files/conclave-$version-source.tar.gz" -C "$work"

code=0
verdict=$("$source/deploy/check-dependencies.sh" | tail -n 1) || code=$?
[ $code = 0 ] || [ $code = 3 ] || die "the dependencies do not pass deny.toml"
{
    printf 'The crates in conclave %s (commit %s), with their licences.\n%s\n\n' "$version" "$commit" "$verdict"
    (cd "$source" && cargo tree --locked --package conclave --edges normal --prefix none --no-dedupe --format '{p} {l}') |
        sed 's| (/[^)]*)||' | sort -u
} >"$files/DEPENDENCIES.txt"

SOURCE_DATE_EPOCH=$(git -C "$repo" log -1 --format=%ct "$commit") "$source/deploy/package.sh" "$@" --out "$files"
(cd "$files" && find . -type f -printf '%P\0' | sort -z | xargs -0 sha256sum) >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" "$files"
mv "$files" "$out"
echo "The release is in $out. $verdict"
