# shellcheck shell=sh disable=SC2154
scan
[ -z "$found" ] || { echo "R$found"; exit 0; }
