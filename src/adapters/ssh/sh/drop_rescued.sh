# shellcheck shell=sh disable=SC2154
rm -f -- "$prefix".* || exit 1
echo "rescue: $prefix is removed"
