# shellcheck shell=sh disable=SC2154
. ./auto_cnf.sh
names_it() { has_uuid "$1" "$uuid"; }
for dir do names_it "$dir" && { printf '%s\n' "$dir"; exit 0; }; done
for dir do
  above=${dir%/*}
  for near in "$above"/* "$above"/*/* "${above%/*}"/*/"${dir##*/}"; do
    names_it "$near" && readlink -f -- "$near"
  done
done | sort -u
