# shellcheck shell=sh disable=SC2154
. ./flush.sh
. ./auto_cnf.sh
# renew_identity: replaces the server_uuid $uuid by $next in auto.cnf. A crash leaves the old file or the new one.
# The comment with the old UUID lets a fence find the server while the managers' record still has that one.
renew_identity() (
  cnf=$data_dir/auto.cnf
  if ! has_uuid "$data_dir" "$next"; then
    has_uuid "$data_dir" "$uuid" || { echo "$cnf does not name server $uuid"; exit 1; }
    if ! { rm -f -- "$cnf.new" && cp -a -- "$cnf" "$cnf.new" && [ ! -L "$cnf.new" ] &&
      printf '%s\n' '[auto]' "server-uuid=$next" "#former server-uuid=$uuid" >"$cnf.new" &&
      flush "$cnf.new" && mv -f -- "$cnf.new" "$cnf"; }; then
      rm -f -- "$cnf.new"
      echo "cannot replace $cnf; it must be a regular file on a disk with free space"
      exit 1
    fi
  fi
  flush "$cnf" "$data_dir" || exit 1
  echo "the server_uuid is $next from the next start on"
)
