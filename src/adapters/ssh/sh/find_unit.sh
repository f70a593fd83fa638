# shellcheck shell=sh disable=SC2154,SC1007,SC2034
held_by=fenced-by-conclave.conf
stopped_note='# The fence stopped mysqld. An undone failover starts it again.'
find_unit() {
  id= state=
  while IFS='=' read -r key value; do
    case $key in Id) id=$value ;; LoadState) state=$value ;; esac
  done <<END
$(timeout 5 systemctl show -p Id -p LoadState -- "$unit" 2>/dev/null)
END
  [ -n "$id" ] && [ "$state" != not-found ]
}
