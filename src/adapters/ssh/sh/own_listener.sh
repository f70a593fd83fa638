# shellcheck shell=sh disable=SC2154,SC2086,SC3013,SC2093
# Connects to the socket on which this host's own mysqld listens. Any user can listen on the port of a stopped mysqld, so the
# process must have a user that may run one.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
give_up() { echo "route: unproved $1"; exit 0; }
command -v bash >/dev/null 2>&1 || give_up "the host lacks the program bash"
scan
owners=" 0 $(id -u) $(id -u mysql 2>/dev/null) $(stat -Lc %u -- "$data_dir" 2>/dev/null) "
for pid in $found $others; do
  user=$(awk '$1 == "Uid:" { print $2 }' "/proc/$pid/status" 2>/dev/null)
  case $owners in *" ${user:-none} "*) ;; *) continue ;; esac
  enter=
  if ! [ "/proc/$pid/ns/net" -ef /proc/self/ns/net ]; then
    # Each container may use the same port, so only the data directory identifies it.
    case "$found " in *" $pid "*) enter="nsenter -t $pid -n" ;; *) continue ;; esac
  fi
  sockets=$(cat "/proc/$pid/net/tcp" "/proc/$pid/net/tcp6" 2>/dev/null |
    awk -v port="$(printf %04X "$port")" '$4 == "0A" && split($2, at, ":") && at[2] "x" == port "x" { print at[1] ":" $10 }')
  for socket in $sockets; do
    [ -n "$(find "/proc/$pid/fd" -lname "socket:?${socket#*:}?" 2>/dev/null)" ] || continue
    bound=${socket%:*}
    case $bound in
      *[!0]*)
        # The kernel prints the bytes of each word in reverse order.
        address=$(echo "$bound" | sed 's/\(..\)\(..\)\(..\)\(..\)/\4\3:\2\1:/g; s/:$//')
        [ ${#bound} != 8 ] || address=$(echo "$bound" | sed 's/\(..\)\(..\)\(..\)\(..\)/0x\4.0x\3.0x\2.0x\1/') ;;
      *)
        # mysqld may admit no client from 127.0.0.1, so its usual address comes first.
        address=$(getent ahosts "$host" 2>/dev/null | awk '{ print $1; exit }')
        $enter ip -o address 2>/dev/null | grep -qF " ${address:-none}/" || address=127.0.0.1 ;;
    esac
    exec $enter timeout 15 bash --norc -c "$relay" relay "$address" "$port" ""
  done
done
give_up "no mysqld listens on port $port there"
