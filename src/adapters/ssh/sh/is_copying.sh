# shellcheck shell=sh disable=SC2154,SC2010
cd "$dir" && dir=$(pwd -P) || exit 0
[ -z "$(find . -maxdepth 1 -type f -newermt '5 seconds ago' 2>&1)" ] || exit 0
ls -l /proc/[0-9]*/fd 2>/dev/null | grep '^l.w' | grep -qF -- "-> $dir/" || echo stopped
