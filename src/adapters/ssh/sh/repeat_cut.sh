# shellcheck shell=sh disable=SC2154
. ./flush.sh
size=$(stat -c %s -- "$file") || exit 1
[ "$size" != "$at" ] || { flush "$file" || exit 1; echo "$cut"; exit 0; }
