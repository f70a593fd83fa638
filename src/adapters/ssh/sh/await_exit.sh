# shellcheck shell=sh disable=SC2154,SC2016,SC2086,SC3013
# Waits until mysqld exits, and then closes its TCP sockets. It also ends with its input, and after an hour.
scan
set -- $found
[ $# = 1 ] || { echo "no single mysqld runs in $data_dir"; exit 0; }
enter=
[ "/proc/$1/ns/net" -ef /proc/self/ns/net ] || enter="nsenter -t $1 -n"
exec $enter perl -e '
my $pid = shift;
$0 = "await-exit $pid";
alarm 3600;
# A busy host must not delay this process.
setpriority(0, 0, -20);
sub quit { print "@_\n"; exit }
# sock_diag(7). A request for one socket names it by its cookie, which the kernel never uses again.
my ($LIST, $DESTROY, $LISTENS, $NO_SUCH_SOCKET) = (20, 21, 10, -2);
socket(my $kernel, 16, 3, 4) or quit "cannot ask the kernel for sockets: $!";
sub request {
  my ($kind, $flags, $family, $id) = @_;
  syswrite($kernel, pack("LSSLL CCxxL a48", 72, $kind, $flags, 0, 0, $family, 6, 0xf32, $id));
}
sub destroy { request($DESTROY, 5, @_); sysread($kernel, my $reply, 4096); unpack("x16 l", $reply) }
sub sockets {
  my @all;
  request($LIST, 0x301, shift, "");
  while (sysread($kernel, my $replies, 65536)) {
    for (my $at = 0; $at < length $replies;) {
      my ($length, $kind) = unpack("LS", substr($replies, $at, 6));
      return @all if $kind != $LIST;
      push @all, [unpack("CCxx a48 x4 LL x4 L", substr($replies, $at + 16, 72))];
      $at += ($length + 3) & ~3;
    }
  }
  @all;
}
destroy(2, "") == $NO_SUCH_SOCKET or quit "the kernel does not close sockets on request";
# This handle stays with the process, also if another one gets its id.
open(my $main, "<", "/proc/$pid/task/$pid/stat") or quit "mysqld has ended";
sub stat_of { my $line = ""; sysseek($_[0], 0, 0); sysread($_[0], $line, 1024); $line }
# The ninth field has the flag PF_EXITING. A thread without a line has ended.
sub runs { $_[0] =~ /.*\) (?:\S+ ){6}(\d+)/s ? !($1 & 4) : $_[0] ne "" }
sub entries { opendir(my $folder, $_[0]) or return; map "$_[0]/$_", grep /^\d/, readdir $folder }
sub has_running_thread {
  for (entries "/proc/$pid/task") {
    open(my $thread, "<", "$_/stat") or next;
    return 1 if runs(stat_of($thread));
  }
  0;
}
sub pause { my $input = "\1"; exit if select($input, undef, undef, shift) > 0 }
# With socket activation, systemd gives the same listener to the next mysqld.
open(my $environment, "<", "/proc/$pid/environ") or quit "cannot read the environment of mysqld: $!";
{ local $/; <$environment> !~ /(^|\0)LISTEN_FDS=/ or quit "systemd owns the port of mysqld" }
stat_of($main) =~ /^\d+ \((mysqld|mariadbd)\)/ && runs(stat_of($main)) or quit "mysqld has ended";
$| = 1;
print "waiting\n";
pause 0.02 while runs(stat_of($main));
pause 0.002 while has_running_thread();
# All threads share the files, but only those that have not ended show them.
my %is_open;
for my $thread (entries "/proc/$pid/task") {
  my @files = entries "$thread/fd" or next;
  readlink =~ /^socket:\[(\d+)/ and $is_open{$1} = 1 for @files;
  last if -l $files[0];
}
stat_of($main) or quit "mysqld has ended";
my $closed = 0;
while (1) {
  my $sending = 0;
  for (sort { ($b->[1] == $LISTENS) <=> ($a->[1] == $LISTENS) } grep $is_open{$_->[5]}, sockets(2), sockets(10)) {
    my ($family, $state, $id, $unread, $unsent) = @$_;
    # The kernel, too, delivers the rest before it closes a connection, unless input is unread. A replica may lack that rest.
    if ($state != $LISTENS && $unsent && !$unread) { $sending++ } elsif (!destroy($family, $id)) { $closed++ }
  }
  last unless $sending;
  pause 0.005;
}
quit $closed ? "closed $closed" : "mysqld has ended";
' "$1"
