# shellcheck shell=sh disable=SC2154
while read -r at len path; do
  dd if="$path" bs=262144 iflag=skip_bytes,count_bytes,fullblock skip="$at" count="$len" status=none || exit 9
done
