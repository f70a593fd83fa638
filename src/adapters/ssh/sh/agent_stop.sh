# shellcheck shell=sh disable=SC2154
if without_locks ocf stop; then echo "vip $address stopped by ${agent##*/}"; else echo "vip $address: ${agent##*/}: $said"; fi
