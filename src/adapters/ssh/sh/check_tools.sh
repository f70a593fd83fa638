# shellcheck shell=sh
# Runs the tools with the options that the steps use, in a folder in memory. Prints each call that fails or gives another result.
. ./flush.sh
gives() {
  wanted=$1
  shift
  if ! given=$("$@" 2>/dev/null) || [ "${given##* }" != "$wanted" ]; then echo "bad_tool $*"; fi
}
try_tools() (
  trial=$(mktemp -d /run/conclave-trial.XXXXXX 2>/dev/null || mktemp -d) || { echo "bad_tool mktemp -d"; exit 0; }
  trap 'rm -rf -- "$trial"' EXIT
  cd "$trial" && printf 0123456789 2>/dev/null >file || exit 0
  flush file . 2>/dev/null || echo "bad_tool dd conv=fsync"
  { truncate -s 8 -- file && [ "$(cat file)" = 01234567 ]; } 2>/dev/null || echo "bad_tool truncate -s 8 -- file"
  # The other calls must not depend on that result.
  printf 01234567 2>/dev/null >file || exit 0
  gives 8 stat -Lc %s -- file
  gives 51 od -An -j3 -N1 -tu1 -- file
  gives 012 head -c 3 -- file
  gives 567 tail -c +6 -- file
  gives 23 dd if=file bs=262144 iflag=skip_bytes,count_bytes,fullblock skip=2 count=2 status=none
  gives file cksum file
  gives '' cp -a -- file copy
  gives '' chown --reference=file -- file
  sha256sum -- file >sums 2>/dev/null
  gives '' sha256sum -c --quiet sums
  gives 01234567 sort -V file
  ! command -v timeout >/dev/null || gives '' timeout -k 1 9.50 true
  ! command -v flock >/dev/null || gives '' flock -w 0.1 file true
)
try_tools
