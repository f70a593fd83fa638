# shellcheck shell=bash disable=SC2154
cat <&0 >&3 &
cat <&3
kill $!
