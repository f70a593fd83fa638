//! Parses and builds MySQL's packets. Nothing here reads or writes a connection.
//!
//! **Source:** MySQL's source documentation, "Client/Server Protocol".

pub(crate) mod handshake;
pub(crate) mod ok;
pub(crate) mod reply;

/// A frame of this length is followed by another frame of the same packet.
pub(crate) const FULL_FRAME: usize = 0xff_ffff;

/// The first byte of a command.
pub(crate) mod command {
    pub const QUIT: u8 = 0x01;
    pub const INIT_DB: u8 = 0x02;
    pub const QUERY: u8 = 0x03;
    pub const FIELD_LIST: u8 = 0x04;
    pub const REFRESH: u8 = 0x07;
    pub const SHUTDOWN: u8 = 0x08;
    pub const STATISTICS: u8 = 0x09;
    pub const PROCESS_INFO: u8 = 0x0a;
    pub const PROCESS_KILL: u8 = 0x0c;
    pub const DEBUG: u8 = 0x0d;
    pub const PING: u8 = 0x0e;
    pub const CHANGE_USER: u8 = 0x11;
    pub const PREPARE: u8 = 0x16;
    pub const EXECUTE: u8 = 0x17;
    pub const LONG_DATA: u8 = 0x18;
    pub const CLOSE: u8 = 0x19;
    pub const RESET: u8 = 0x1a;
    pub const SET_OPTION: u8 = 0x1b;
    pub const FETCH: u8 = 0x1c;
    pub const RESET_CONNECTION: u8 = 0x1f;
}

/// The flags of a server's status.
pub(crate) mod status {
    pub const IN_TRANSACTION: u16 = 0x0001;
    pub const AUTOCOMMIT: u16 = 0x0002;
    pub const MORE_RESULTS: u16 = 0x0008;
    pub const CURSOR_EXISTS: u16 = 0x0040;
    pub const LAST_ROW_SENT: u16 = 0x0080;
    pub const NO_BACKSLASH_ESCAPES: u16 = 0x0200;
    pub const STATE_CHANGED: u16 = 0x4000;
}

/// The first byte of an error packet.
pub(crate) const ERROR: u8 = 0xff;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

/// The unread bytes of a packet.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn take(&mut self, count: usize) -> Result<&'a [u8], Malformed> {
        self.0.split_off(..count).ok_or(Malformed)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        self.take(N)?.try_into().map_err(|_| Malformed)
    }

    pub(crate) fn u8(&mut self) -> Result<u8, Malformed> {
        self.array().map(u8::from_le_bytes)
    }

    pub(crate) fn u16(&mut self) -> Result<u16, Malformed> {
        self.array().map(u16::from_le_bytes)
    }

    pub(crate) fn u32(&mut self) -> Result<u32, Malformed> {
        self.array().map(u32::from_le_bytes)
    }

    /// A length-encoded integer.
    pub(crate) fn number(&mut self) -> Result<u64, Malformed> {
        let length = match self.u8()? {
            0xfc => 2,
            0xfd => 3,
            0xfe => 8,
            0xfb | 0xff => return Err(Malformed),
            small => return Ok(small.into()),
        };
        Ok(self.take(length)?.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    /// A length-encoded string.
    pub(crate) fn text(&mut self) -> Result<&'a [u8], Malformed> {
        let length = usize::try_from(self.number()?).map_err(|_| Malformed)?;
        self.take(length)
    }

    /// A value of a row in the text protocol; `None`: NULL.
    pub(crate) fn value(&mut self) -> Result<Option<&'a [u8]>, Malformed> {
        match self.0.first() {
            Some(0xfb) => self.take(1).map(|_| None),
            _ => self.text().map(Some),
        }
    }

    /// The bytes up to the next zero byte, or up to the end.
    pub(crate) fn until_zero(&mut self) -> &'a [u8] {
        let mut parts = self.0.splitn(2, |byte| *byte == 0);
        let found = parts.next().unwrap_or_default();
        self.0 = parts.next().unwrap_or_default();
        found
    }
}

/// Appends a length-encoded string.
pub(crate) fn put_text(out: &mut Vec<u8>, text: &[u8]) {
    let length = (text.len() as u64).to_le_bytes();
    let (prefix, bytes): (&[u8], usize) = match text.len() {
        0..0xfb => (&[], 1),
        0xfb..=0xffff => (&[0xfc], 2),
        0x1_0000..=0xff_ffff => (&[0xfd], 3),
        _ => (&[0xfe], 8),
    };
    [prefix, &length[..bytes], text].iter().for_each(|part| out.extend_from_slice(part));
}

pub(crate) fn error_code(packet: &[u8]) -> u16 {
    Reader(packet.get(1..).unwrap_or_default()).u16().unwrap_or_default()
}

pub(crate) fn error_text(packet: &[u8]) -> String {
    let start = if packet.get(3) == Some(&b'#') { 9 } else { 3 };
    let text = String::from_utf8_lossy(packet.get(start..).unwrap_or_default());
    format!("error {} ({text})", error_code(packet))
}
