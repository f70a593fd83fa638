//! Finds the end of the server's reply to one command.

use super::{
    ERROR, FULL_FRAME, Malformed, Reader, command,
    ok::OkPacket,
    status::{CURSOR_EXISTS, MORE_RESULTS},
};

const END: u8 = 0xfe;

/// The packet that the server sends next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// An OK packet, a request for a file, or the number of columns.
    Result,
    Columns(u64),
    EndOfColumns,
    Row,
    Prepared,
    /// So many packets describe the parameters and columns of a prepared statement.
    Definitions(u32),
    Text,
    Nothing,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Packet<'a> {
    Ok(OkPacket<'a>),
    Error,
    /// The server asks for the file of `LOAD DATA LOCAL`.
    Upload,
    Prepared {
        id: u32,
        parameters: u16,
    },
    Other,
}

#[derive(Debug)]
pub(crate) struct Reply {
    next: Next,
    /// The connection lacks `CLIENT_DEPRECATE_EOF`.
    has_eof: bool,
    wants_cursor: bool,
}

impl Reply {
    /// The reply to this command; `None`: the proxy does not know the command.
    pub(crate) fn to(packet: &[u8], has_eof: bool) -> Option<Self> {
        use command::*;
        let next = match *packet.first()? {
            QUERY | EXECUTE | INIT_DB | PING | RESET | SET_OPTION | RESET_CONNECTION | REFRESH
            | SHUTDOWN | DEBUG | PROCESS_INFO | PROCESS_KILL => Next::Result,
            FIELD_LIST | FETCH => Next::Row,
            PREPARE => Next::Prepared,
            STATISTICS => Next::Text,
            LONG_DATA | CLOSE => Next::Nothing,
            _ => return None,
        };
        let wants_cursor =
            packet[0] == EXECUTE && packet.get(5).is_some_and(|flags| flags & 7 != 0);
        Some(Self { next, has_eof, wants_cursor })
    }

    pub(crate) fn is_over(&self) -> bool {
        self.next == Next::Nothing
    }

    pub(crate) fn awaits_row(&self) -> bool {
        self.next == Next::Row
    }

    /// Accounts for a packet whose content does not matter, by its first frame. `false`: the packet is for [`Reply::take`].
    pub(crate) fn skips(&mut self, (length, first): (usize, Option<u8>)) -> bool {
        self.next = match self.next {
            _ if first == Some(ERROR) => return false,
            Next::Row if first == Some(END) && length < FULL_FRAME => return false,
            Next::Row => Next::Row,
            Next::Columns(..=1) if self.has_eof => Next::EndOfColumns,
            Next::Columns(..=1) => Next::Row,
            Next::Columns(left) => Next::Columns(left - 1),
            Next::Definitions(..=1) | Next::Text => Next::Nothing,
            Next::Definitions(left) => Next::Definitions(left - 1),
            Next::Result | Next::EndOfColumns | Next::Prepared | Next::Nothing => return false,
        };
        true
    }

    pub(crate) fn take<'a>(&mut self, packet: &'a [u8]) -> Result<Packet<'a>, Malformed> {
        let (next, found) = match (self.next, *packet.first().ok_or(Malformed)?) {
            (_, ERROR) => (Next::Nothing, Packet::Error),
            (Next::Result, 0) => end(OkPacket::parse(packet)?),
            (Next::Result | Next::Row, END) if self.has_eof => end(OkPacket::parse_eof(packet)?),
            (Next::Result | Next::Row, END) => end(OkPacket::parse(packet)?),
            (Next::Result, 0xfb) => (Next::Result, Packet::Upload),
            (Next::Result, _) => (Next::Columns(Reader(packet).number()?), Packet::Other),
            (Next::EndOfColumns, END) => match OkPacket::parse_eof(packet)? {
                eof if self.wants_cursor && eof.status & CURSOR_EXISTS != 0 => end(eof),
                eof => (Next::Row, Packet::Ok(eof)),
            },
            (Next::Prepared, 0) => {
                let mut rest = Reader(&packet[1..]);
                let (id, columns, parameters) = (rest.u32()?, rest.u16()?, rest.u16()?);
                let packets = |count: u16| u32::from(count) + u32::from(self.has_eof && count > 0);
                let left = packets(columns) + packets(parameters);
                (
                    if left == 0 { Next::Nothing } else { Next::Definitions(left) },
                    Packet::Prepared { id, parameters },
                )
            }
            _ => return Err(Malformed),
        };
        self.next = next;
        Ok(found)
    }
}

fn end(ok: OkPacket<'_>) -> (Next, Packet<'_>) {
    (if ok.status & MORE_RESULTS == 0 { Next::Nothing } else { Next::Result }, Packet::Ok(ok))
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMN: &[u8] = b"\x03def";
    const EOF: &[u8] = b"\xfe\0\0\x02\0";

    /// Checks that the reply ends with the last packet, and not before it.
    fn ends_after(command: &[u8], has_eof: bool, packets: &[&[u8]]) {
        let mut reply = Reply::to(command, has_eof).unwrap();
        for packet in packets {
            assert!(!reply.is_over(), "{packet:?}");
            if !reply.skips((packet.len(), packet.first().copied())) {
                reply.take(packet).unwrap();
            }
        }
        assert!(reply.is_over());
    }

    #[test]
    fn each_kind_of_reply_ends_with_its_last_packet() {
        let (ok, more): (&[u8], &[u8]) = (b"\0\0\0\x02\0\0\0", b"\xfe\0\0\x0a\0\0\0");
        ends_after(b"\x03", true, &[b"\x01", COLUMN, EOF, b"\0", b"\xfb", EOF]);
        ends_after(b"\x03", false, &[b"\x02", COLUMN, COLUMN, b"\0\0", more, ok]);
        ends_after(b"\x03", false, &[b"\x01", COLUMN, b"\x011", b"\xff\x25\x05"]);
        ends_after(b"\x03", false, &[b"\xfbfile", ok]);
        ends_after(b"\x16", true, &[b"\0\x01\0\0\0\x01\0\x01\0\0\0\0", COLUMN, EOF, COLUMN, EOF]);
        ends_after(b"\x17\x01\0\0\0\x01", true, &[b"\x01", COLUMN, b"\xfe\0\0\x42\0"]);
        ends_after(b"\x17\x01\0\0\0\0", true, &[b"\x01", COLUMN, b"\xfe\0\0\x42\0", b"\0\0", EOF]);
    }

    #[test]
    fn row_that_begins_like_an_eof_packet_is_no_end() {
        let mut reply = Reply::to(b"\x1c", false).unwrap();
        assert!(reply.skips((FULL_FRAME, Some(END))) && !reply.is_over());
    }
}
