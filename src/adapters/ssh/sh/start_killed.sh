# shellcheck shell=sh disable=SC2154,SC2016
note=$(killed_note)
scan
if [ -n "$found" ]; then
  echo "start: mysqld is running"
elif [ -s "$note" ]; then
  cd / && xargs -0 -a "$note" setsid -f sh -c "$(await_files)"' exec setpriv "$@"' start </dev/null >/dev/null 2>&1 8>&- 9>&- || exit 1
  echo "start: mysqld is started with its former command line"
else
  echo "start: no fence has killed a mysqld here that it could start; start mysqld by hand"
fi
rm -f "$note"
