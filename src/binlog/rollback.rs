//! Tells whether crash recovery undoes a transaction completely once the binlog lacks it (docs/internals/rewind.md).
//!
//! **Source:** MySQL source documentation, `Query_event` and `Transaction_payload_event`.

use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::{Header, Kind, body::Reader, event::HEADER};

/// So many of a transaction's first bytes hold its GTID event and one whole block of zstd.
pub(super) const START: u64 = 132 << 10;

/// The status variable of an atomic DDL statement.
const DDL_XID: u8 = 17;

/// Whether the transaction is one compressed InnoDB transaction, or one statement that leaves nothing behind. It has `len` bytes,
/// and `start` has the first ones. Each event ends with a checksum of `trailer` bytes.
pub(super) fn is_undone(start: &[u8], len: u64, trailer: u64) -> bool {
    let judge = || {
        let gtid_len = Header::parse(start.first_chunk()?).len as usize;
        let event = start.get(gtid_len..)?;
        let header = Header::parse(event.first_chunk()?);
        let end = (u64::from(header.len).checked_sub(trailer)? as usize).min(event.len());
        let body = event.get(HEADER as usize..end)?;
        Some(match header.kind() {
            _ if gtid_len as u64 + u64::from(header.len) != len => false,
            Kind::Payload => is_plain_payload(body)?,
            Kind::Query => Query::parse(body)?.is_undone(),
            _ => false,
        })
    };
    judge().unwrap_or(false)
}

/// MySQL compresses only row changes that can roll back. Such a payload ends with an XID event if it begins with `BEGIN`, and
/// otherwise belongs to an XA transaction. So its first block is enough, however large it is.
fn is_plain_payload(body: &[u8]) -> Option<bool> {
    let mut fields = Reader(body);
    while fields.packed()? != 0 {
        let len = fields.packed()?;
        fields.take(usize::try_from(len).ok()?)?;
    }
    let events = first_block(fields.0)?;
    let header = Header::parse(events.first_chunk()?);
    let query = Query::parse(events.get(HEADER as usize..header.len as usize)?)?;
    Some(header.kind() == Kind::Query && query.text == b"BEGIN")
}

fn first_block(mut frame: &[u8]) -> Option<Vec<u8>> {
    let mut decoder = FrameDecoder::new();
    decoder.init(&mut frame).ok()?;
    // The decoder keeps its output until the frame ends, so the first block is marked as the last one. A checksum may follow it.
    let mut block = [frame, &[0; 4]].concat();
    block[0] |= 1;
    decoder.decode_blocks(&block[..], BlockDecodingStrategy::UptoBlocks(1)).ok()?;
    decoder.collect()
}

struct Query<'a> {
    error: u16,
    status: &'a [u8],
    text: &'a [u8],
}

impl<'a> Query<'a> {
    fn parse(body: &'a [u8]) -> Option<Self> {
        let mut rest = Reader(body);
        rest.take(8)?;
        let (schema_len, error, status_len) = (rest.u8()?, rest.u16()?, rest.u16()?);
        let status = rest.take(status_len.into())?;
        rest.take(usize::from(schema_len) + 1)?;
        Some(Self { error, status, text: rest.0 })
    }

    fn is_undone(&self) -> bool {
        let words = words(self.text);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        self.error == 0
            && (words.first() == Some(&"ANALYZE") || self.has_xid() && is_atomic(&words))
    }

    /// The status variables have no lengths, so each one that can come earlier must be known.
    fn has_xid(&self) -> bool {
        fn skip(code: u8, rest: &mut Reader<'_>) -> Option<()> {
            let len = match code {
                16 => 1,
                7 | 8 => 2,
                13 => 3,
                0 | 3 | 10 => 4,
                4 => 6,
                1 | 9 => 8,
                5 | 6 => rest.u8()?.into(),
                11 => {
                    let user_len = rest.u8()?;
                    rest.take(user_len.into())?;
                    rest.u8()?.into()
                }
                // The changed schemas; 254 stands for too many.
                12 => {
                    let count = Some(rest.u8()?).filter(|it| *it != 254).unwrap_or(0);
                    let names = rest.0.split_inclusive(|it| *it == 0).take(count.into());
                    names.map(<[u8]>::len).sum()
                }
                _ => return None,
            };
            rest.take(len).map(drop)
        }
        let mut rest = Reader(self.status);
        while let Some(code) = rest.u8() {
            if code == DDL_XID || skip(code, &mut rest).is_none() {
                return code == DDL_XID;
            }
        }
        false
    }
}

/// The DDL statements whose rollback `tests/lab/tests/facts/rewind.rs` shows. `CREATE DATABASE` has an XID too, but its folder
/// would stay.
fn is_atomic(words: &[&str]) -> bool {
    const MODIFIERS: &str = "OR REPLACE UNIQUE FULLTEXT SPATIAL ALGORITHM UNDEFINED MERGE TEMPTABLE DEFINER SQL SECURITY INVOKER";
    const OBJECTS: &str = "TABLE INDEX VIEW TRIGGER PROCEDURE FUNCTION EVENT USER";
    let is_among = |list: &str, word: &str| list.split(' ').any(|it| it == word);
    let moves_file =
        words.windows(2).any(|it| matches!(it, ["DISCARD" | "IMPORT", "TABLESPACE" | "PARTITION"]));
    match words {
        ["TRUNCATE" | "GRANT" | "REVOKE", ..] => true,
        ["CREATE" | "ALTER" | "DROP" | "RENAME", rest @ ..] => {
            let object = rest.iter().find(|it| !is_among(MODIFIERS, it));
            object.is_some_and(|it| is_among(OBJECTS, it)) && !moves_file
        }
        _ => false,
    }
}

/// The words of a statement in upper case, without comments and quoted text. The server executes a comment that begins with `/*!`.
fn words(mut text: &[u8]) -> Vec<String> {
    let after = |text: &[u8], from: usize, end: &[u8]| {
        let found = text[from..].windows(end.len()).position(|it| it == end);
        found.map_or(text.len(), |at| from + at + end.len())
    };
    let is_letter = |it: &u8| it.is_ascii_alphanumeric() || b"_$".contains(it) || !it.is_ascii();
    let mut found = Vec::new();
    while !text.is_empty() {
        let len = match text {
            [b'/', b'*', b'!', rest @ ..] => {
                3 + rest.iter().take_while(|it| it.is_ascii_digit()).count()
            }
            [b'/', b'*', ..] => after(text, 2, b"*/"),
            [b'#', ..] | [b'-', b'-', b' ' | b'\t' | b'\n', ..] => after(text, 1, b"\n"),
            [quote @ (b'`' | b'\'' | b'"'), ..] => after(text, 1, &[*quote]),
            [first, ..] if is_letter(first) => {
                let len = text.iter().take_while(|it| is_letter(it)).count();
                found.push(String::from_utf8_lossy(&text[..len]).to_ascii_uppercase());
                len
            }
            _ => 1,
        };
        text = &text[len..];
    }
    found
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    fn is_undone_with(status: &[u8], text: &str) -> bool {
        Query { error: 0, status, text: text.as_bytes() }.is_undone()
    }

    #[test]
    fn only_known_statements_with_an_xid_are_cut() {
        let xid =
            [&[0, 0, 0, 0, 0, 12, 1], &b"app\0"[..], &[DDL_XID, 1, 0, 0, 0, 0, 0, 0, 0]].concat();
        for text in [
            "/* ApplicationName=DBeaver */ alter table t add c int comment 'discard tablespace'",
            "-- migration 7\nCREATE UNIQUE INDEX i ON t (c)",
            "CREATE ALGORITHM=UNDEFINED DEFINER=`root`@`localhost` SQL SECURITY DEFINER VIEW `v` AS SELECT 1",
            "/*!40000 DROP TABLE `database` */",
            "TRUNCATE t",
        ] {
            assert!(is_undone_with(&xid, text), "{text}");
            assert!(!is_undone_with(&xid[..11], text), "{text} without an XID");
        }
        for text in [
            "CREATE DATABASE `table`",
            "/* TABLE */ DROP SCHEMA app",
            "CREATE TABLESPACE s",
            "ALTER TABLE t DISCARD TABLESPACE",
            "XA COMMIT 'a'",
            "",
        ] {
            assert!(!is_undone_with(&xid, text), "{text}");
        }
        assert!(is_undone_with(&[], "ANALYZE TABLE t"));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_are_no_compressed_transaction_and_no_ddl(bytes in vec(any::<u8>(), 0..300)) {
            prop_assert!(!is_undone(&bytes, bytes.len() as u64, 4));
            prop_assert_ne!(is_plain_payload(&bytes), Some(true));
            prop_assert!(!Query::parse(&bytes).is_some_and(|it| it.is_undone()));
            prop_assert!(words(&bytes).iter().all(|it| !it.is_empty()));
        }
    }
}
