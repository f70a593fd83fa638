//! Writes TOML. Every file that Conclave generates is built with [`table!`] and printed by [`text`].

use serde::Serialize;
use toml_edit::{
    ArrayOfTables, DocumentMut, Formatted, Item, Table, Value, ser::ValueSerializer,
    visit_mut::VisitMut,
};
use toml_writer::{ToTomlValue, TomlStringBuilder};

use crate::input::character::is_invisible;

/// A table with these keys, in this order. A value is anything that serde can write, and `None` leaves its key out.
macro_rules! table {
    ($($key:ident: $value:expr),* $(,)?) => {
        toml_edit::Table::from_iter([$((stringify!($key), $crate::config::writer::value(&$value))),*])
    };
}
pub(crate) use table;

/// One value of [`table!`].
pub(crate) fn value(of: &impl Serialize) -> Item {
    of.serialize(ValueSerializer::new()).map_or(Item::None, Item::Value)
}

/// Repeated sections, such as `[[server]]`.
pub(crate) fn sections(tables: impl IntoIterator<Item = Table>) -> Item {
    ArrayOfTables::from_iter(tables).into()
}

/// Adds the section with this path, such as `[cluster.app1.mysql.repl]`. The tables above it get no header.
pub(crate) fn nest(top: &mut Table, path: &[&str], section: impl Into<Item>) {
    let Some((last, above)) = path.split_last() else { return };
    let mut hidden = Table::new();
    hidden.set_implicit(true);
    let parent = above.iter().fold(top, |table, key| {
        let inner = table.entry(key).or_insert_with(|| hidden.clone().into());
        inner.as_table_mut().expect("the keys of a section's path name tables")
    });
    parent.insert(last, section.into());
}

/// The text of a file.
pub(crate) fn text(top: Table) -> String {
    let mut document = DocumentMut::from(top);
    Escapes.visit_document_mut(&mut document);
    document.to_string()
}

/// Writes each string on one line, with escapes for invisible characters. The reader would remove those characters, and a
/// terminal would act on some of them.
struct Escapes;

impl VisitMut for Escapes {
    fn visit_string_mut(&mut self, string: &mut Formatted<String>) {
        let escaped = |c: char| match c.is_control() || is_invisible(c) {
            true => format!("\\u{:04X}", u32::from(c)),
            false => c.to_string(),
        };
        let basic = TomlStringBuilder::new(string.value()).as_basic().to_toml_value();
        if let Ok(Value::String(same)) = String::from_iter(basic.chars().map(escaped)).parse() {
            *string = same;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_keep_their_order_and_any_string_is_read_back() {
        let odd = "a\"'\\\n\u{1b}\u{9b}\u{A0}\u{200B}库";
        let mut top = table! { z: 1, absent: None::<u8>, a: ["x", "y"] };
        nest(&mut top, &["mysql", "re.pl"], table! { user: odd });
        let written = text(top);
        assert!(
            written.starts_with("z = 1\na = [\"x\", \"y\"]\n\n[mysql.\"re.pl\"]\n"),
            "{written}"
        );
        assert!(!written.contains(['\u{1b}', '\u{9b}']), "{written}");
        let read: toml::Table = crate::input::toml::clean(&written).text.parse().unwrap();
        assert_eq!(read["mysql"]["re.pl"]["user"].as_str(), Some(odd));
    }
}
