//! The macros that define the policy's keys. The parser, the stored form, the check of ranges and the reference page
//! all follow from one row for each key.

use std::{collections::BTreeSet, ops::RangeInclusive};

use serde_json::Value;

use crate::model::{Assumption, Millis, OptionalCheck};

/// The values that a key takes in a cluster file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyKind {
    /// `true` or `false`.
    Flag,
    /// A whole number.
    Number {
        /// The largest number that the field can hold.
        most: u64,
    },
    /// One of these words.
    Word(Vec<&'static str>),
    /// A list of some of these words.
    Words(Vec<&'static str>),
    /// A name.
    Name,
    /// A list of names.
    Names,
}

/// One key of a policy, with its value there.
#[derive(Clone, Debug)]
pub struct PolicyKey {
    /// The name in `[policy]`.
    pub name: &'static str,
    /// The values that it takes.
    pub kind: KeyKind,
    /// The value; null if the key is not set.
    pub value: Value,
    pub(super) is_default: bool,
    /// The stored format that has added the key.
    pub(super) format: u32,
    pub(super) range: Option<RangeInclusive<u64>>,
    #[cfg(test)]
    pub(super) meaning: &'static str,
}

impl PolicyKey {
    pub(super) fn mistake(&self) -> Option<String> {
        let (range, found) = self.range.as_ref().zip(self.value.as_u64())?;
        let (name, least, most) = (self.name, range.start(), range.end());
        (!range.contains(&found))
            .then(|| format!("policy {name} = {found}: expected {least} to {most}"))
    }
}

/// The type of a key.
pub(super) trait KeyType {
    fn kind() -> KeyKind;

    fn is_set(&self) -> bool {
        true
    }
}

macro_rules! key_types {
    ($($type:ty => $kind:expr,)*) => {
        $(impl KeyType for $type {
            fn kind() -> KeyKind {
                $kind
            }
        })*
    };
}

key_types! {
    bool => KeyKind::Flag,
    u32 => KeyKind::Number { most: u32::MAX.into() },
    u64 => KeyKind::Number { most: u64::MAX },
    Millis => u64::kind(),
    String => KeyKind::Name,
    BTreeSet<String> => KeyKind::Names,
    BTreeSet<Assumption> => KeyKind::Words(Assumption::NAMED.iter().map(|(word, _)| *word).collect()),
    BTreeSet<OptionalCheck> => KeyKind::Words(OptionalCheck::NAMED.iter().map(|(word, _)| *word).collect()),
}

impl<T: KeyType> KeyType for Option<T> {
    fn kind() -> KeyKind {
        T::kind()
    }

    fn is_set(&self) -> bool {
        self.is_some()
    }
}

/// Defines enums whose variants are words of the cluster file. The first variant is the default.
macro_rules! words {
    ($(
        $(#[$doc:meta])* pub enum $name:ident {
            $(#[$first_doc:meta])* $first:ident = $first_word:literal,
            $($(#[$variant_doc:meta])* $variant:ident = $word:literal,)*
        }
    )*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
        pub enum $name {
            $(#[$first_doc])* #[default] #[serde(rename = $first_word)] $first,
            $($(#[$variant_doc])* #[serde(rename = $word)] $variant,)*
        }

        impl super::key::KeyType for $name {
            fn kind() -> super::KeyKind {
                super::KeyKind::Word(vec![$first_word, $($word),*])
            }
        }
    )*};
}
pub(super) use words;

/// Defines `Policy` from rows of the form `NAME: TYPE = DEFAULT, format FORMAT, RANGE;`. The range is optional. A row's
/// doc comment is its text on the reference page.
macro_rules! policy {
    ($($(#[doc = $doc:literal])+ $name:ident: $type:ty = $default:expr, format $format:literal $(, $range:expr)?;)*) => {
        /// The thresholds and choices of a cluster. Each of them can change a decision, so they are replicated.
        #[derive(Clone, Debug, PartialEq, Eq, serde::Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct Policy {
            $($(#[doc = $doc])+ pub $name: $type,)*
            /// The servers' sources and zones. They are here so that programs can still build a
            /// [`super::ServerDefinition`] from its fields.
            pub layout: crate::model::Layout,
            /// The systems in which the primary and the readers are published. They are here for the same reason.
            pub publishers: Vec<crate::model::PublisherDefinition>,
            /// The cluster's binlog witnesses. They are here for the same reason.
            pub witnesses: Vec<crate::model::WitnessDefinition>,
            /// The servers' fence agents. They are here for the same reason.
            pub fence_agents: std::collections::BTreeMap<crate::model::ServerName, crate::model::Agent>,
        }

        impl Default for Policy {
            fn default() -> Self {
                Self { $($name: $default,)* layout: Default::default(), publishers: Vec::new(), witnesses: Vec::new(), fence_agents: Default::default() }
            }
        }

        /// An older manager refuses a key that it does not know. So a later key is stored only if it is changed.
        impl serde::Serialize for Policy {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                use serde::ser::SerializeMap;
                let (default, mut map) = (Self::default(), serializer.serialize_map(None)?);
                $(if self.$name != default.$name || ($format == 1 && super::key::KeyType::is_set(&self.$name)) {
                    map.serialize_entry(stringify!($name), &self.$name)?;
                })*
                if !self.layout.is_empty() {
                    map.serialize_entry("layout", &self.layout)?;
                }
                if !self.publishers.is_empty() {
                    map.serialize_entry("publishers", &self.publishers)?;
                }
                if !self.witnesses.is_empty() {
                    map.serialize_entry("witnesses", &self.witnesses)?;
                }
                if !self.fence_agents.is_empty() {
                    map.serialize_entry("fence_agents", &self.fence_agents)?;
                }
                map.end()
            }
        }

        impl Policy {
            /// Every key of `[policy]`, with its value.
            pub fn keys(&self) -> Vec<super::PolicyKey> {
                let default = Self::default();
                vec![$(super::PolicyKey {
                    name: stringify!($name),
                    kind: <$type as super::key::KeyType>::kind(),
                    value: serde_json::json!(self.$name),
                    is_default: self.$name == default.$name,
                    format: $format,
                    range: [$($range)?].into_iter().next(),
                    #[cfg(test)]
                    meaning: concat!($($doc),+),
                }),*]
            }
        }
    };
}
pub(super) use policy;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fixture, model::Policy, state::GroupState};

    fn quoted(words: &[&str]) -> String {
        words.iter().map(|word| format!("`\"{word}\"`")).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn reference_page_has_the_row_of_each_key() {
        let row = |key: PolicyKey| {
            let is_none = key.value.is_null() || key.value.is_array();
            let default = if is_none { "none".to_owned() } else { format!("`{}`", key.value) };
            let range = match (&key.kind, &key.range) {
                (_, Some(range)) => format!("{} to {}", range.start(), range.end()),
                (KeyKind::Flag, _) => "`true`, `false`".to_owned(),
                (KeyKind::Number { .. }, _) => "0 or more".to_owned(),
                (KeyKind::Word(words), _) => quoted(words),
                (KeyKind::Words(words), _) => format!("a list of {}", quoted(words)),
                (KeyKind::Name, _) => "a name".to_owned(),
                (KeyKind::Names, _) => "a list of names".to_owned(),
            };
            format!("| `{}` | {default} | {range} |{} |", key.name, key.meaning)
        };
        let mut rows: Vec<String> = Policy::of_empty_file().keys().into_iter().map(row).collect();
        rows.sort();
        fixture::check_table("reference/configuration.md", "definition/policy.rs", rows);
    }

    #[test]
    fn changed_key_needs_its_format_and_the_first_format_stores_no_later_key() {
        let stored = serde_json::to_value(Policy::default()).unwrap();
        for key in Policy::default().keys() {
            assert!(key.format <= GroupState::FORMAT, "{}", key.name);
            assert!(key.format == 1 || stored.get(key.name).is_none(), "{}", key.name);
            let changed = match &key.kind {
                KeyKind::Flag => Value::from(key.value == false),
                KeyKind::Number { .. } => Value::from(key.value.as_u64().unwrap_or(0) + 1),
                KeyKind::Word(words) => Value::from(words[1]),
                KeyKind::Words(words) => Value::from(vec![words[0]]),
                KeyKind::Name => Value::from("a"),
                KeyKind::Names => Value::from(vec!["a"]),
            };
            let mut definition = fixture::definition(3);
            definition.policy =
                serde_json::from_value(serde_json::json!({ key.name: changed })).unwrap();
            assert_eq!(definition.format(), key.format, "{}", key.name);
            assert_eq!(serde_json::to_value(&definition.policy).unwrap()[key.name], changed);
        }
    }
}
