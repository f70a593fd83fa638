# shellcheck shell=sh disable=SC2154
# Writes its input to $name, which appears only if the checksum is $sum.
. ./flush.sh
umask 077
cat >"$name.part" || exit 1
found=$(sha256sum <"$name.part") && [ "${found%% *}" = "$sum" ] || exit 1
flush "$name.part" && mv -- "$name.part" "$name" || exit 1
