//! Characters that a reader cannot see, and their names.

use std::borrow::Cow;

/// Looks like an ordinary space, and is not one.
pub fn is_odd_space(c: char) -> bool {
    !c.is_ascii() && c.is_whitespace()
}

/// Takes no room on the screen.
pub fn is_zero_width(c: char) -> bool {
    matches!(
        c,
        '\u{AD}'
            | '\u{61C}'
            | '\u{180E}'
            | '\u{200B}'..='\u{200F}'
            | '\u{202A}'..='\u{202E}'
            | '\u{2060}'..='\u{2069}'
            | '\u{FEFF}'
    )
}

/// An odd space or a zero-width character.
pub fn is_invisible(c: char) -> bool {
    is_odd_space(c) || is_zero_width(c)
}

/// A space of any kind, or a zero-width character.
pub fn is_blank(c: char) -> bool {
    c.is_whitespace() || is_zero_width(c)
}

/// The code and the name of a character, such as `U+00A0 (no-break space)`.
pub fn name(c: char) -> String {
    let name = match c {
        '\u{A0}' => "no-break space",
        '\u{202F}' => "narrow no-break space",
        '\u{3000}' => "full-width space",
        '\u{85}' | '\u{2028}' | '\u{2029}' => "invisible line separator",
        '\u{AD}' => "soft hyphen",
        '\u{200B}' => "zero-width space",
        '\u{FEFF}' => "byte order mark",
        '\u{2018}'..='\u{201F}' => "typographic quote",
        '\u{FF01}'..='\u{FF5E}' => "full-width character",
        c if is_odd_space(c) => "typographic space",
        c if is_zero_width(c) => "zero-width character",
        c if c.is_control() => "control character",
        _ => "non-ASCII character",
    };
    format!("U+{:04X} ({name})", u32::from(c))
}

/// The text with ordinary spaces in place of odd ones, and without zero-width characters.
pub fn plain(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return text.into();
    }
    let kept = text.chars().filter(|c| !is_zero_width(*c));
    kept.map(|c| if is_odd_space(c) { ' ' } else { c }).collect()
}

/// The text for a message: control characters and invisible ones are written as `<U+001B>`.
pub fn visible(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c.is_control() || is_invisible(c) {
            true => out += &format!("<U+{:04X}>", u32::from(c)),
            false => out.push(c),
        }
    }
    out
}

/// At most `most` characters of the text, with `...` in place of its middle.
pub fn shortened(text: &str, most: usize) -> Cow<'_, str> {
    if text.chars().nth(most).is_none() {
        return text.into();
    }
    let head = text.char_indices().nth(most / 2).map_or(0, |(at, _)| at);
    let tail = text.char_indices().nth_back(most / 2).map_or(head, |(at, _)| at);
    format!("{}...{}", &text[..head], &text[tail.max(head)..]).into()
}

/// A value for a message: [`visible`], short, and in double quotes.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", visible(&shortened(text, 80)))
}
