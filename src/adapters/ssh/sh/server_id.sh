# shellcheck shell=sh disable=SC2154,SC2015
# Prints the server's command for setpriv, one word in each line. The unit's folder has that of a crashed primary.
own_command() {
  scan
  if [ -n "$found" ]; then
    command_of "${found##* }" | tr '\0' '\n'
  else
    find_unit && cat "/etc/systemd/system/$id.d/command-by-conclave"
  fi
}

# last_option NAME: the value that the server's program finds in its option files, or in its command line $words.
last_option() {
  asked=$(echo "$words" | awk '!has_program || /^--defaults-/ { print } /^\// { has_program = 1 }' && echo --print-defaults)
  { echo "$asked" | xargs -d '\n' setpriv && echo "$words"; } | tr ' ' '\n' | sed -nE "s/^--(loose[-_])?$1=//p" | tail -n 1
}

# renew_identity: writes the server_id $next to the managers' option file, and asks the server's program for the result.
renew_identity() (
  words=$(own_command) && echo "$words" | grep -q '^/' || { echo "the command line of the server's mysqld is unknown"; exit 1; }
  ! runs_another_server "$data_dir" || { echo "another mysqld on this host may read the same option files"; exit 1; }
  find_options "$words"
  [ -n "$options" ] || { echo "the server's option file has no !includedir line; add one"; exit 1; }
  put_options "server_id = $next" || exit 1
  [ "$(last_option 'server[-_]id')" = "$next" ] || { echo "another setting overrides the server_id in $options; move it to an earlier option file"; exit 1; }
  echo "the server_id is $next from the next start on"
)
