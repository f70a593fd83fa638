# shellcheck shell=sh disable=SC2154
read -r word gtids
[ "$word" = gtids ] || { echo "the donor did not tell its GTIDs: $word $gtids"; exit 1; }
mkdir -m 700 "$copy" && mbstream -x -C "$copy" && echo "$gtids" >"$copy/.gtids" || exit 1
