//! Recognises UTF-8 and UTF-16, and unifies line ends.

use std::io::{self, ErrorKind};

/// How a file stores its characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Encoding {
    /// UTF-8, or another encoding that agrees with ASCII.
    Bytes,
    Utf16Little,
    Utf16Big,
}

fn refused(text: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}

fn binary() -> io::Error {
    refused("this is not a text file: it contains NUL bytes; check the file name")
}

/// The encoding, from the first bytes of a file. UTF-16 without a byte order mark must begin with an ASCII
/// character.
pub(super) fn detect(bytes: &[u8]) -> io::Result<Encoding> {
    match bytes {
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => {
            Err(refused("the file is in UTF-32; save it as UTF-8"))
        }
        [0xFF, 0xFE, ..] | [1..0x80, 0, ..] => Ok(Encoding::Utf16Little),
        [0xFE, 0xFF, ..] | [0, 1..0x80, ..] => Ok(Encoding::Utf16Big),
        _ if bytes.contains(&0) => Err(binary()),
        _ => Ok(Encoding::Bytes),
    }
}

/// Converts UTF-16 to UTF-8, and drops the byte order mark.
pub(super) fn to_utf8(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    let mut bytes = match detect(&bytes)? {
        Encoding::Bytes => bytes,
        Encoding::Utf16Little => from_utf16(&bytes, u16::from_le_bytes)?,
        Encoding::Utf16Big => from_utf16(&bytes, u16::from_be_bytes)?,
    };
    if bytes.starts_with("\u{FEFF}".as_bytes()) {
        bytes.drain(..3);
    }
    Ok(bytes)
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<Vec<u8>> {
    let (pairs, rest) = bytes.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    match text {
        Ok(text) if text.contains('\0') => Err(binary()),
        Ok(text) if rest.is_empty() => Ok(text.into_bytes()),
        Ok(_) | Err(_) => {
            Err(refused("the file begins in UTF-16 but does not continue in it; save it as UTF-8"))
        }
    }
}

/// Turns a CR without an LF into an LF. CR CR LF, the result of converting a file twice, is one line end.
pub(super) fn without_lone_cr(bytes: Vec<u8>) -> Vec<u8> {
    if !bytes.contains(&b'\r') {
        return bytes;
    }
    let mut out = Vec::with_capacity(bytes.len());
    let mut pending = 0;
    for byte in bytes {
        match byte {
            b'\r' => {
                pending += 1;
                continue;
            }
            b'\n' if pending > 0 => out.push(b'\r'),
            _ => out.resize(out.len() + pending, b'\n'),
        }
        pending = 0;
        out.push(byte);
    }
    out.resize(out.len() + pending, b'\n');
    out
}
