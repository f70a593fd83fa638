# shellcheck shell=sh disable=SC2154
names_it() { grep -qsx "server-uuid=$uuid" "$1/auto.cnf"; }
for dir do names_it "$dir" && { printf '%s\n' "$dir"; exit 0; }; done
for dir do
  above=${dir%/*}
  for near in "$above"/* "$above"/*/* "${above%/*}"/*/"${dir##*/}"; do
    names_it "$near" && readlink -f -- "$near"
  done
done | sort -u
