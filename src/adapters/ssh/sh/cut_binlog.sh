# shellcheck shell=sh disable=SC2154,SC2015
. ./flush.sh
is_its_data "$data_dir" || { echo "$data_dir/auto.cnf does not name server $uuid"; exit 1; }
renew_identity || exit 1
truncate -s "$at" -- "$file" && flush "$file" || exit 1
echo "$cut"
