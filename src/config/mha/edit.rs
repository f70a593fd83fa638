//! How does a server's block get into a file, or out of it, while all the rest stays as it was
//! written: comments, order, blanks?

use std::path::Path;

use super::{
    Parameter,
    ini::{self, Line, lines, text_of},
};
use crate::config::{ConfigError, Mistake};
use crate::input::{Limit, read_bytes};

/// Name of a server's block: the given one, `server` in front of it if that lacks, or one made of
/// the host's name.
pub fn block_name(given: Option<&str>, hostname: &str) -> String {
    match given {
        Some(name) if name.starts_with("server") => name.to_owned(),
        Some(name) => format!("server{name}"),
        None => format!("server_{hostname}"),
    }
}

/// Reads `key=value;key=value`.
///
/// # Errors
/// The first that is no parameter, or has a value that it cannot have.
pub fn parse_params(text: &str) -> Result<Vec<(String, String)>, String> {
    let items = text.split(';').map(str::trim_ascii).filter(|item| !item.is_empty());
    let read = |item: &str| {
        let (key, value) =
            item.split_once('=').ok_or("expected key=value;key=value, found an item without =")?;
        let (key, value) = (key.trim_ascii(), value.trim_ascii());
        let parameter = Parameter::find(key).ok_or(format!("Parameter name {key} is invalid!"))?;
        parameter.complaint(value).map_or(Ok((key.to_owned(), value.to_owned())), Err)
    };
    items.map(read).collect()
}

/// What the file would be with another block at its end.
///
/// # Errors
/// The block is there, or a parameter is not as it should be.
pub fn with_block(
    conf: &Path,
    block: &str,
    params: &[(String, String)],
) -> Result<Vec<u8>, ConfigError> {
    let text =
        read_bytes(conf, Limit::Config).map_err(|error| ConfigError::unreadable(conf, &error))?;
    let refuse = |line, text| Err(refusal(conf, line, text));
    if let Some(line) = lines(&text).position(|line| head(line).as_deref() == Some(block)) {
        return refuse(Some(line + 1), format!("[{block}] is there already"));
    }
    if block.contains(|c: char| c.is_ascii_whitespace() || matches!(c, '[' | ']')) {
        return refuse(
            None,
            format!("block name {block:?}: it must not contain blanks or brackets"),
        );
    }
    let mut out = text;
    if !out.is_empty() {
        out.extend(if out.ends_with(b"\n") { &b"\n"[..] } else { b"\n\n" });
    }
    out.extend(format!("[{block}]\n").bytes());
    for (key, value) in params {
        let Some(parameter) = Parameter::find(key) else {
            return refuse(None, format!("Parameter name {key} is invalid!"));
        };
        if let Some(complaint) = parameter.complaint(value) {
            return refuse(None, complaint);
        }
        let line = format!("{key}={}", quoted(value));
        if ini::read_line(&line) != Line::Entry(key, &quoted(value)) || line.contains(['\n', '\r'])
        {
            return refuse(None, format!("{key}: its value cannot be written into such a file"));
        }
        out.extend(format!("{line}\n").bytes());
    }
    Ok(out)
}

/// Gives the file another text.
///
/// # Errors
/// It cannot be replaced; nothing was changed.
pub fn write(conf: &Path, text: &[u8]) -> Result<(), ConfigError> {
    conclave_durable::edit(conf, text)
        .map_err(|error| refusal(conf, None, format!("write it: {error}")))
}

/// Takes a block out; what stands behind its last entry stays. `false`: it was not there.
///
/// # Errors
/// The file cannot be read or replaced; nothing was changed.
pub fn delete_block(conf: &Path, block: &str) -> Result<bool, ConfigError> {
    let text =
        read_bytes(conf, Limit::Config).map_err(|error| ConfigError::unreadable(conf, &error))?;
    let mut out: Vec<u8> = Vec::new();
    // Comments and blanks since the last entry of the block: they may be about the next one.
    let mut behind: Vec<u8> = Vec::new();
    let (mut is_found, mut is_inside) = (false, false);
    for line in lines(&text) {
        if let Some(name) = head(line) {
            is_inside = name == block;
            is_found |= is_inside;
            join(&mut out, &mut behind);
            if is_inside {
                continue;
            }
        }
        match (is_inside, ini::read_line(&text_of(line))) {
            (false, _) => out.extend(line),
            (true, Line::Nothing) => behind.extend(line),
            (true, Line::Block(_) | Line::Entry(..) | Line::Unclear) => behind.clear(),
        }
    }
    join(&mut out, &mut behind);
    if is_inside && out.ends_with(b"\n\n") {
        out.pop();
    }
    if is_found {
        write(conf, &out)?;
    }
    Ok(is_found)
}

/// Puts back what stood behind a block. One blank line in between is enough.
fn join(out: &mut Vec<u8>, behind: &mut Vec<u8>) {
    if out.is_empty() || out.ends_with(b"\n\n") {
        let blanks = behind.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        behind.drain(..blanks);
    }
    out.append(behind);
}

fn refusal(conf: &Path, line: Option<usize>, text: String) -> ConfigError {
    let (file, mistakes) = (conf.display().to_string(), vec![Mistake { line, text }]);
    ConfigError { file, mistakes, advice: String::new() }
}

/// The name of the block that begins in this line.
fn head(line: &[u8]) -> Option<String> {
    match ini::read_line(&text_of(line)) {
        Line::Block(name) => Some(name.to_owned()),
        Line::Nothing | Line::Entry(..) | Line::Unclear => None,
    }
}

/// A value that is read back the same although it has quotes or blanks at its ends.
fn quoted(value: &str) -> String {
    let is_plain = value.trim_ascii() == value && !value.ends_with(['\'', '"']);
    if is_plain { value.to_owned() } else { format!("'{value}'") }
}
