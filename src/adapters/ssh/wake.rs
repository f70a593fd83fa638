//! Wakes the TCP connections that clients have to a VIP's former host.
//!
//! A client that waits for a reply sends nothing, so it never learns that the VIP has moved. The new holder sends it an empty
//! TCP ACK. The client answers with its own sequence numbers, and the new holder's kernel resets the connection. A
//! connection to the new holder ignores that ACK.

use conclave_core::{
    model::{Micros, Vip},
    ports::{Place, PortError, Trouble},
};
use tokio::time::timeout;

use super::{SshPort, command::quote, session, target};

/// The program ends itself after this time.
const LIMIT: Micros = Micros(120_000_000);

/// Each line of its input has a client's host and its known ports, the newest first. A connection may be newer than that
/// list, so with `$sweeps` each host then gets an ACK for every ephemeral port. It needs only Debian's `perl-base`.
const PROGRAM: &str = r#"
use Socket qw(:DEFAULT getaddrinfo inet_pton pack_sockaddr_in6 unpack_sockaddr_in6);
my ($vip, $port, $sweeps, $limit) = @ARGV;
alarm $limit;
my $is_v6 = $vip =~ /:/;
my $family = $is_v6 ? AF_INET6 : AF_INET;
my $own = inet_pton($family, $vip);
socket(my $raw, $family, SOCK_RAW, 255) or die "open a raw socket: $!\n";
bind($raw, $is_v6 ? pack_sockaddr_in6(0, $own) : pack_sockaddr_in(0, $own)) or die "bind to $vip: $!\n";
# SO_SNDBUFFORCE: the packets for absent hosts wait in their neighbour queues, and must not block the others.
setsockopt($raw, SOL_SOCKET, 32, 128 << 20);
my (@clients, $sent);
my $per_millisecond = 128;
sub wake {
  my ($client, $to) = @_;
  my $sum = $client->{sum} + $to;
  $sum = ($sum & 0xffff) + ($sum >> 16) while $sum >> 16;
  my $segment = pack("nnNNnnnn", $port, $to, 0, 0, 0x5010, 0xffff, ~$sum & 0xffff, 0);
  send($raw, $client->{header} . $segment, MSG_DONTWAIT, $client->{address});
  select(undef, undef, undef, 0.001) unless ++$sent % $per_millisecond;
}
# With connection tracking, each packet takes an entry. The clients need room in that table to reconnect.
sub is_tracking_full {
  my ($count, $most) = map { my $file; open($file, "<", "/proc/sys/net/netfilter/nf_conntrack_$_") ? scalar <$file> : 0 } qw(count max);
  $most && $count > $most / 2;
}
sub wake_known { for my $client (@_) { wake($client, $_) for @{$client->{ports}} } }
while (<STDIN>) {
  my ($host, @ports) = split;
  my (undef, @found) = getaddrinfo($host, "", {family => $family, socktype => SOCK_STREAM});
  for my $address (map { $_->{addr} } @found) {
    my $ip = ($is_v6 ? unpack_sockaddr_in6($address) : unpack_sockaddr_in($address))[1];
    my $header = $is_v6 ? pack("NnCC", 6 << 28, 20, 6, 64) : pack("CCnnnCCn", 0x45, 0, 40, 0, 0x4000, 64, 6, 0);
    my $sum = unpack("%32n*", $own . $ip) + 6 + 20 + $port + 0x5010 + 0xffff;
    my $least = (grep { $_ < 32768 } @ports) ? 1024 : 32768;
    push @clients, {address => $address, header => $header . $own . $ip, sum => $sum, ports => \@ports, least => $least};
    wake_known($clients[-1]);
  }
}
# A client may not have heard the announcement yet, and Linux answers such an ACK only twice a second.
# A child process repeats the known ports, so that a sweep does not delay them.
my $child = fork // die "fork: $!\n";
if (!$child) {
  alarm $limit;
  for my $pause (0.05, 0.55, 2) {
    select(undef, undef, undef, $pause);
    wake_known(@clients);
  }
  exit;
}
# The sweeps share the link with the clients and with replication. They run slowly, unless one would take over half a minute.
my $ports = 0;
$ports += 65536 - $_->{least} for @clients;
my $needed = int($ports / 30000);
$per_millisecond = $needed < 16 ? 16 : $needed > 128 ? 128 : $needed;
for my $pause ((0.05, 0.55)[0 .. $sweeps - 1]) {
  select(undef, undef, undef, $pause);
  for my $step (1 .. 64511) {
    last if $step % 16 == 1 && is_tracking_full();
    for my $client (@clients) {
      my $count = 65536 - $client->{least};
      wake($client, $client->{least} + ($client->{ports}[0] - $client->{least} + $step) % $count) if $step < $count;
    }
  }
}
waitpid($child, 0);
die "the repeat of the known ports ended with status $?\n" if $?;
"#;

impl SshPort {
    /// Wakes clients from the host that holds the VIP. `clients` is the program's input.
    pub(crate) async fn wake_clients(
        &self,
        place: &Place,
        vip: &Vip,
        clients: String,
        sweeps: bool,
    ) -> Result<(), PortError> {
        let (address, port, sweeps) =
            (quote(&vip.address), place.server.port, if sweeps { 2 } else { 0 });
        let script = format!(
            "exec nice perl -e {} -- {address} {port} {sweeps} {}",
            quote(PROGRAM),
            LIMIT.0 / 1_000_000
        );
        let mut channel = self.shared.start(target(place)?, &script, Micros(5_000_000)).await?;
        let run = async {
            drop(channel.data_bytes(clients.into_bytes()).await);
            drop(channel.eof().await);
            session::read_to_end(&mut channel, 1024).await
        };
        let why = match timeout(LIMIT.into(), run).await {
            Ok(exit) if exit.status == Some(0) => return Ok(()),
            Ok(exit) if exit.text.trim().is_empty() => "the program ended without a message".into(),
            Ok(exit) => exit.text,
            Err(_) => "the program has not ended in time".into(),
        };
        Err(PortError::not_done(
            Trouble::Answered,
            format!("wake the clients of {} on {}: {}", vip.address, place.server.name, why.trim()),
        ))
    }
}
