//! Feeds arbitrary bytes to every parser of the proxy. The fuzzer in `tests/fuzz` and a property test call this.

use crate::{
    protocol::{
        error_text,
        handshake::{Greeting, Login, RELAYED},
        ok::OkPacket,
        reply::Reply,
    },
    session::statements::Statement,
    sql::scan,
};

/// Panics if a parser does, or if a packet changes its meaning when it is written again.
pub fn exercise(bytes: &[u8]) {
    drop(error_text(bytes));
    if let Ok(greeting) = Greeting::parse(bytes) {
        assert_eq!(Greeting::parse(&greeting.packet()), Ok(greeting));
    }
    if let Ok(login) = Login::parse(bytes, RELAYED) {
        drop(login.changed(bytes));
        assert!(login.proof.len() > 250 || Login::parse(&login.packet(), RELAYED) == Ok(login));
    }
    if let Ok(ok) = OkPacket::parse(bytes) {
        let written = ok.packet(|_| true);
        assert_eq!(OkPacket::parse(&written).map(|it| it.changes), Ok(ok.changes));
    }
    for has_escapes in [false, true] {
        assert!(
            scan(bytes, has_escapes)
                .kill
                .is_none_or(|(_, id)| bytes[id].iter().all(u8::is_ascii_digit))
        );
    }
    let Some((first, mut rest)) = bytes.split_first() else { return };
    let mut statement = Statement { parameters: (*first).into(), ..Statement::default() };
    statement.complete(&mut rest.to_vec());
    statement.complete(&mut bytes.to_vec());
    // Each packet has its length in one byte. The first one is the command.
    let mut packets = std::iter::from_fn(|| {
        let length = usize::from(*rest.split_off_first()?);
        rest.split_off(..length.min(rest.len()))
    });
    let Some(mut reply) = packets.next().and_then(|command| Reply::to(command, first % 2 == 0))
    else {
        return;
    };
    for packet in packets {
        if !reply.skips((packet.len(), packet.first().copied())) && reply.take(packet).is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::select};

    const PIECES: [&[u8]; 14] = [
        b"\0",
        b"\x01",
        b"\x03",
        b"\x0a",
        b"\xfe",
        b"\xff",
        b"\xfc",
        b"\x02\x40",
        b"KILL 1",
        b"`",
        b"'\\",
        b"/*!",
        b"@",
        b"\xff\xff\xff\xff",
    ];

    proptest! {
        #[test]
        fn no_bytes_make_a_parser_panic(pieces in vec(select(&PIECES[..]), 0..80)) {
            super::exercise(&pieces.concat());
        }
    }
}
