//! Parses a secrets file. No message quotes the file, because any part of a line may be a password.

use std::{collections::BTreeMap, path::PathBuf};

use secrecy::SecretString;
use serde::Deserialize;
use toml::de::{DeTable, DeValue};

use super::{PublisherTls, SshSecrets};
use crate::input::{self, Note, expand_home, nearest, toml::Lines};

/// Every key of the file. `*` stands for the name of an account, a publisher, a cluster or a server.
pub(crate) const KEYS: [(&str, Kind); 19] = [
    ("mysql.*.password", Kind::Text),
    ("smtp.*.password", Kind::Text),
    ("fence.*.password", Kind::Text),
    ("publisher.*.password", Kind::Text),
    ("publisher.*.ca_file", Kind::Text),
    ("publisher.*.cert_file", Kind::Text),
    ("publisher.*.key_file", Kind::Text),
    ("publisher.*.token_file", Kind::Text),
    ("cluster.*.publisher.*.password", Kind::Text),
    ("cluster.*.mysql.*.password", Kind::Text),
    ("cluster.*.smtp.*.password", Kind::Text),
    ("cluster.*.fence.*.password", Kind::Text),
    ("cluster.*.server.*.mysql.*.password", Kind::Text),
    ("ssh.key_file", Kind::Text),
    ("ssh.more_key_files", Kind::Texts),
    ("ssh.passphrase", Kind::Text),
    ("ssh.known_hosts", Kind::Text),
    ("ssh.record_host_keys", Kind::Flag),
    ("ssh.accept_any_host_key", Kind::Flag),
];

/// The type of a value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Text,
    Texts,
    Flag,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct File {
    pub(super) mysql: BTreeMap<String, Account>,
    pub(super) smtp: BTreeMap<String, Account>,
    pub(super) fence: BTreeMap<String, Account>,
    pub(super) publisher: BTreeMap<String, Publisher>,
    pub(super) cluster: BTreeMap<String, Cluster>,
    pub(super) ssh: SshSecrets,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Cluster {
    pub(super) mysql: BTreeMap<String, Account>,
    pub(super) smtp: BTreeMap<String, Account>,
    pub(super) fence: BTreeMap<String, Account>,
    pub(super) publisher: BTreeMap<String, Account>,
    pub(super) server: BTreeMap<String, Server>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Server {
    pub(super) mysql: BTreeMap<String, Account>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Account {
    pub(super) password: SecretString,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Publisher {
    pub(super) password: Option<SecretString>,
    ca_file: Option<PathBuf>,
    cert_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    pub(super) token_file: Option<PathBuf>,
}

impl Publisher {
    /// `None`: the section names no file.
    pub(super) fn tls(&self) -> Option<PublisherTls> {
        let [ca_file, cert_file, key_file] = [&self.ca_file, &self.cert_file, &self.key_file]
            .map(|path| path.as_deref().map(expand_home));
        Some(PublisherTls { ca_file, cert_file, key_file })
            .filter(|tls| *tls != PublisherTls::default())
    }
}

const NOT_TOML: &str = "this is not valid TOML. Write a password as password = \"...\", with \\\\ for a \
                        backslash and \\\" for a double quote, and write each section and key only once";

/// The file's content with the notes on its values, or its first mistake.
pub(super) fn parse(text: &str) -> Result<(File, Vec<Note>), Note> {
    let cleaned = input::toml::clean(text);
    if let Some(mistake) = cleaned.mistake {
        return Err(mistake);
    }
    let lines = Lines::of(&cleaned.text);
    let not_toml = |error: toml::de::Error| {
        let line = lines.at(error.span().map_or(0, |span| span.start));
        Note { line, text: NOT_TOML.to_owned() }
    };
    let table = DeTable::parse(&cleaned.text).map_err(not_toml)?;
    check(table.get_ref(), "", &lines)?;
    let mut file: File = toml::from_str(&cleaned.text).map_err(not_toml)?;
    let ssh = &mut file.ssh;
    let paths = ssh.key_file.iter_mut().chain(&mut ssh.more_key_files).chain(&mut ssh.known_hosts);
    paths.for_each(|path: &mut PathBuf| *path = expand_home(path));
    Ok((file, cleaned.notes))
}

/// Checks a table against [`KEYS`]. `path` is its place there, and is empty or ends in a dot.
fn check(table: &DeTable<'_>, path: &str, lines: &Lines) -> Result<(), Note> {
    let below = KEYS.iter().filter_map(|(key, _)| key.strip_prefix(path)?.split('.').next());
    let mut known: Vec<&str> = below.collect();
    known.dedup();
    for (key, value) in table {
        let mistake = |text: String| Note { line: lines.at(key.span().start), text };
        let written: &str = key.get_ref();
        let Some(name) = known.iter().find(|name| **name == "*" || **name == written) else {
            return Err(mistake(unknown(written, &known, value.get_ref())));
        };
        let path = format!("{path}{name}");
        let kind = KEYS.iter().find(|(key, _)| *key == path).map(|(_, kind)| *kind);
        match (kind, value.get_ref()) {
            (Some(Kind::Text), DeValue::String(_)) | (Some(Kind::Flag), DeValue::Boolean(_)) => {}
            (Some(Kind::Texts), DeValue::Array(all))
                if all.iter().all(|one| one.get_ref().is_str()) => {}
            (Some(Kind::Text), _) => Err(mistake(format!("{name} must be a string in quotes")))?,
            (Some(Kind::Texts), _) => Err(mistake(format!("{name} must be a list of strings")))?,
            (Some(Kind::Flag), _) => Err(mistake(format!("{name} must be true or false")))?,
            (None, DeValue::Table(inner)) => {
                let is_account = KEYS.iter().any(|(key, _)| *key == format!("{path}.password"));
                if is_account && inner.is_empty() {
                    return Err(mistake("password is missing in this section".to_owned()));
                }
                check(inner, &format!("{path}."), lines)?;
            }
            (None, _) => Err(mistake(
                "this key must be a section, such as [mysql.ACCOUNT] with a password below it"
                    .to_owned(),
            ))?,
        }
    }
    Ok(())
}

/// The key is quoted only if it is a slip of the pen: a line of a wrapped password can look like a key.
fn unknown(written: &str, known: &[&str], value: &DeValue<'_>) -> String {
    match nearest(written, known) {
        Some(near) if strsim::damerau_levenshtein(&written.to_lowercase(), near) <= 2 => {
            format!("unknown key {}; did you mean {near}?", input::visible(written))
        }
        _ if known == ["password"] && value.is_table() => {
            "an account name that contains a dot needs quotes, as in [mysql.\"john.doe\"]"
                .to_owned()
        }
        _ => format!("unknown key; the valid keys here are {}", known.join(", ")),
    }
}
