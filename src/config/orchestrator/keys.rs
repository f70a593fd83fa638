//! Reads the keys of orchestrator's JSON file, and keeps track of those that were not read.
//!
//! As in Go's decoder, case does not matter in a key, and `null` leaves the default. No message quotes a value, because
//! hook entries and unknown keys may hold passwords.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{
    config::Mistake,
    input::{NOT_UTF8, character},
};

pub(super) struct Keys {
    all: BTreeMap<String, Value>,
    read: BTreeSet<String>,
    pub mistakes: Vec<Mistake>,
}

impl Keys {
    pub fn parse(text: &str) -> Result<Self, Mistake> {
        let whole = |text: &str| Mistake { line: None, text: text.into() };
        if text.trim().is_empty() {
            return Err(whole("the file is empty"));
        }
        let value = serde_json::from_str(text).map_err(|error| Mistake {
            line: Some(error.line()),
            text: format!("this is not valid JSON: {error}"),
        })?;
        let Value::Object(all) = value else {
            return Err(whole("expected a JSON object with orchestrator's keys"));
        };
        Ok(Self { all: all.into_iter().collect(), read: BTreeSet::new(), mistakes: Vec::new() })
    }

    pub fn text(&mut self, key: &str) -> Option<String> {
        self.take(key, "a text in double quotes")
    }

    pub fn texts(&mut self, key: &str) -> Vec<String> {
        self.take(key, "a list of texts").unwrap_or_default()
    }

    pub fn table(&mut self, key: &str) -> BTreeMap<String, String> {
        self.take(key, "an object whose values are texts").unwrap_or_default()
    }

    pub fn flag(&mut self, key: &str) -> bool {
        self.take(key, "true or false").unwrap_or_default()
    }

    pub fn number(&mut self, key: &str) -> Option<u64> {
        self.take(key, "a whole number of 0 or more")
    }

    /// The key's value, which does not count as read.
    pub fn peek(&self, key: &str) -> Option<&Value> {
        self.all.iter().find(|(name, _)| name.eq_ignore_ascii_case(key)).map(|(_, value)| value)
    }

    /// The keys that were read, and the others.
    pub fn names(&self) -> (BTreeSet<String>, BTreeSet<String>) {
        self.all.keys().cloned().partition(|name| self.read.contains(name))
    }

    fn take<T: DeserializeOwned>(&mut self, key: &str, expected: &str) -> Option<T> {
        let is_it = |name: &str| character::plain(name).trim().eq_ignore_ascii_case(key);
        let found: Vec<_> = self.all.iter().filter(|(name, _)| is_it(name)).collect();
        self.read.extend(found.iter().map(|(name, _)| (*name).clone()));
        let text = match found[..] {
            [] | [(_, Value::Null)] => return None,
            [(name, _)] if !name.eq_ignore_ascii_case(key) => {
                format!("the key {key} has a space or an invisible character; remove it")
            }
            [(_, value)] if value.to_string().contains('\u{fffd}') => {
                format!("{key} {NOT_UTF8}")
            }
            [(_, value)] => match T::deserialize(value) {
                Ok(value) => return Some(value),
                Err(_) => format!("{key}: expected {expected}"),
            },
            _ => format!("{key} is written in several spellings; keep one"),
        };
        self.mistakes.push(Mistake { line: None, text });
        None
    }
}
