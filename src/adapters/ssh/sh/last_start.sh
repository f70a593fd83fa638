# shellcheck shell=sh disable=SC2154
# Prints why the last start of mysqld has failed. The start of a fenced unit is not tried, so an earlier failure says nothing.
if [ -z "$unit" ]; then
  scan
  error=$([ -n "$found" ] || logged "" 0 | first_error "")
  [ -z "$error" ] || echo "$no_start$error"
elif find_unit && [ ! -e "/etc/systemd/system/$id.d/$held_by" ] && [ ! -e "/run/systemd/system/$id.d/$held_by" ]; then
  failed_start || true
fi
