# shellcheck shell=sh disable=SC2154,SC2016
hears() {
  if command -v bash >/dev/null 2>&1; then
    timeout "$3" bash -c 'exec 5<>"/dev/tcp/$0/$1" && [ "$(head -c 1 <&5 | wc -c)" = 1 ]' "$1" "$2"
  elif command -v perl >/dev/null 2>&1; then
    perl -MIO::Socket::INET -e '
      alarm $ARGV[2];
      my $s = IO::Socket::INET->new(PeerAddr => $ARGV[0], PeerPort => $ARGV[1]) or exit(1);
      exit(sysread($s, my $first, 1) ? 0 : 1)' "$1" "$2" "$3"
  else
    echo "neither bash nor perl is here" >&2
    exit 5
  fi
}
