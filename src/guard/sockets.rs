//! Finds the dump threads whose peers are cut off, in the kernel's table of TCP connections.

use std::fs;

use conclave_core::guard::quorum::Dumps;

/// A connection is silent after this many retransmissions or probes in a row without an answer.
const UNANSWERED: u32 = 2;

/// `peers` are the remote ports of connections to the server's `port`. One that the table lacks is not silent.
pub(super) fn dumps(port: u16, peers: &[u16]) -> Dumps {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    count(&tables.into_iter().flatten().collect::<String>(), port, peers)
}

fn count(table: &str, port: u16, peers: &[u16]) -> Dumps {
    let all: Vec<_> = table.lines().filter_map(connection).collect();
    let mut dumps = Dumps::default();
    for peer in peers {
        // Two hosts may use the same port.
        let mut own = all.iter().filter(|(ports, _)| *ports == (port, *peer)).peekable();
        match own.peek().is_some() && own.all(|(_, is_silent)| *is_silent) {
            true => dumps.silent += 1,
            false => dumps.heard += 1,
        }
    }
    dumps
}

/// The local and the remote port of an established connection, and whether it is silent.
fn connection(line: &str) -> Option<((u16, u16), bool)> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [_, local, remote, "01", _, _, retransmissions, _, probes, ..] = words[..] else {
        return None;
    };
    let port = |address: &str| u16::from_str_radix(address.rsplit_once(':')?.1, 16).ok();
    let unanswered = u32::from_str_radix(retransmissions, 16).ok()?.max(probes.parse().ok()?);
    Some(((port(local)?, port(remote)?), unanswered >= UNANSWERED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unanswered_packets_make_a_dump_thread_silent() {
        let table = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0101A8C0:0CEA 0201A8C0:A001 01 00000000:00000000 02:000AF9B5 00000000   105        0 71 2
   1: 0101A8C0:0CEA 0301A8C0:A002 01 000001C2:00000000 01:00000110 0000000A   105        0 72 2
   2: 0101A8C0:0CEA 0401A8C0:A003 01 000001C2:00000000 04:00000110 00000000   105        3 73 2
   3: 0101A8C0:0CEA 0501A8C0:A004 01 00100000:00000000 04:00000110 00000000   105        0 74 2";
        let peers = [0xA001, 0xA002, 0xA003, 0xA004, 0xA005];
        assert_eq!(count(table, 3306, &peers), Dumps { silent: 2, heard: 3 });
        assert_eq!(count(table, 3307, &peers), Dumps { silent: 0, heard: 5 });
    }
}
