//! The OK packet, and the changes of session state that it reports.

use super::{Malformed, Reader, put_text, status::STATE_CHANGED};

/// An OK packet, or the EOF packet of a client without `CLIENT_DEPRECATE_EOF`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct OkPacket<'a> {
    /// The bytes before the status.
    head: &'a [u8],
    pub(crate) status: u16,
    pub(crate) warnings: u16,
    pub(crate) info: &'a [u8],
    /// Each change with its bytes. An EOF packet has none: the server reports them with its next OK packet.
    pub(crate) changes: Vec<(Change<'a>, &'a [u8])>,
    pub(crate) is_eof: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change<'a> {
    Variable {
        name: &'a [u8],
        value: &'a [u8],
    },
    Database(&'a [u8]),
    /// Some state has changed: one of the above, a user variable, a temporary table or a statement of `PREPARE`.
    Something,
    /// Whether the running or the next transaction has characteristics of its own.
    Characteristics(bool),
    /// Whether `LOCK TABLES` is in force.
    TablesLocked(bool),
    Other,
}

impl<'a> OkPacket<'a> {
    pub(crate) fn parse(packet: &'a [u8]) -> Result<Self, Malformed> {
        let mut rest = Reader(packet);
        // The first byte, the affected rows and the insert id.
        _ = (rest.u8()?, rest.number()?, rest.number()?);
        let head = &packet[..packet.len() - rest.0.len()];
        let (status, warnings) = (rest.u16()?, rest.u16()?);
        let info = if rest.0.is_empty() { &[] } else { rest.text()? };
        let mut changes = Vec::new();
        let has_changes = status & STATE_CHANGED != 0 && !rest.0.is_empty();
        let mut block = Reader(if has_changes { rest.text()? } else { &[] });
        while !block.0.is_empty() {
            let before = block.0;
            let change = Change::parse(block.u8()?, Reader(block.text()?))?;
            changes.push((change, &before[..before.len() - block.0.len()]));
        }
        Ok(Self { head, status, warnings, info, changes, is_eof: false })
    }

    pub(crate) fn parse_eof(packet: &'a [u8]) -> Result<Self, Malformed> {
        let mut rest = Reader(packet);
        let (head, warnings, status) = (rest.take(1)?, rest.u16()?, rest.u16()?);
        Ok(Self { head, status, warnings, is_eof: true, ..Self::default() })
    }

    /// The packet with only the changes that `is_wanted` accepts.
    pub(crate) fn packet(&self, is_wanted: impl Fn(&Change<'_>) -> bool) -> Vec<u8> {
        let wanted = self.changes.iter().filter(|(change, _)| is_wanted(change));
        let changes: Vec<u8> = wanted.flat_map(|(_, bytes)| *bytes).copied().collect();
        let status = if changes.is_empty() { self.status & !STATE_CHANGED } else { self.status };
        let (status, warnings) = (status.to_le_bytes(), self.warnings.to_le_bytes());
        if self.is_eof {
            return [self.head, &warnings, &status].concat();
        }
        let mut out = [self.head, &status, &warnings].concat();
        if !self.info.is_empty() || !changes.is_empty() {
            put_text(&mut out, self.info);
        }
        if !changes.is_empty() {
            put_text(&mut out, &changes);
        }
        out
    }
}

impl<'a> Change<'a> {
    fn parse(kind: u8, mut data: Reader<'a>) -> Result<Self, Malformed> {
        Ok(match kind {
            0 => Self::Variable { name: data.text()?, value: data.text()? },
            1 => Self::Database(data.text()?),
            2 => Self::Something,
            4 => Self::Characteristics(!data.text()?.is_empty()),
            5 => Self::TablesLocked(data.text()?.ends_with(b"L")),
            _ => Self::Other,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &[u8] = b"\0\0\x05\x02\x40\0\0\0\x0f\0\x04\x01a\x011\x01\x04\x03app\x02\x011";

    #[test]
    fn client_gets_only_the_changes_that_it_wants() {
        let ok = OkPacket::parse(REPORT).unwrap();
        let changes: Vec<_> = ok.changes.iter().map(|it| it.0).collect();
        assert_eq!(
            changes,
            [
                Change::Variable { name: b"a", value: b"1" },
                Change::Database(b"app"),
                Change::Something
            ]
        );
        assert_eq!(ok.packet(|_| true), REPORT);
        assert_eq!(ok.packet(|_| false), b"\0\0\x05\x02\0\0\0");
        assert_eq!(
            ok.packet(|it| *it == Change::Something),
            b"\0\0\x05\x02\x40\0\0\0\x03\x02\x011"
        );
    }
}
