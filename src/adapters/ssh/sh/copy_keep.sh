# shellcheck shell=sh disable=SC2154
# Copies the server's files into the old sets, before a hook replaces them. mysqld is suspended meanwhile, so they are as after a crash.
require copying
read_layout
put hooked '' && rmdir -- "$job/stage" || exit 1
trap 'signal CONT' EXIT
trap exit HUP INT PIPE TERM
signal STOP
said=$(store "$(data_files)" old cp -pRL --reflink=auto 2>&1) || refuse "its files cannot be copied: $(echo "$said" | tail -n 1)"
signal CONT
shelves | while IFS= read -r shelf; do flush_tree "$shelf" || exit; done && finish old || exit 1
