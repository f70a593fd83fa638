# shellcheck shell=sh disable=SC2154,SC2086
set -f; IFS=,; set -- $log_bin; unset IFS; set +f
for dir do
  for file in "$dir"*.[0-9]*; do
    [ -f "$file" ] || continue
    echo "I $dir"
    echo "D ${dir%/}"
    stat -c 'F %s %n' -- "$dir"*.[0-9]* 2>/dev/null
    break
  done
done
echo .
