# shellcheck shell=sh
# flush FILE...: writes these files or directories to disk, and no others.
#
# "sync FILE" flushes every disk in coreutils before 8.24 and in uutils. The dd of GNU calls fsync on its output, which may be
# open only for reading. The dd of uutils does not, but "sync -d" of uutils calls fdatasync.
flush() {
  : "${dd_version:=$(dd --version 2>&1)}"
  case $dd_version in *uutils*) sync -d -- "$@"; return ;; esac
  for flushed do dd if=/dev/null conv=fsync status=none 1<"$flushed" || return 1; done
}

# flush_tree DIRECTORY: the same for all files below it. One call for its file system is faster with many files.
flush_tree() {
  case $(sync --help 2>&1) in *--file-system*) sync -f -- "$1"; return ;; esac
  find "$1" -type f -o -type d | while read -r entry; do flush "$entry" || return 1; done
}
