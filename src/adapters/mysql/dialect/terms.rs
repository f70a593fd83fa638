//! The values and the quoting that the statements of every dialect are made from.

use conclave_core::model::LinkOptions;
use secrecy::{ExposeSecret, SecretString};
use sha1::{Digest, Sha1};

/// The link a replica has now, as far as a change of source must know it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::adapters::mysql) struct Link {
    /// Channel, or empty.
    pub(in crate::adapters::mysql) channel: String,
    /// Heartbeat period in seconds, which a change of source would set back.
    pub(in crate::adapters::mysql) heartbeat: Option<String>,
    /// It has neither TLS nor a way to the source's public key. With `caching_sha2_password` it can log in
    /// only to a source that has the account in its cache.
    pub(in crate::adapters::mysql) lacks_public_key: bool,
}

/// What statements need besides the action.
pub(in crate::adapters::mysql) struct Terms<'a> {
    /// The present link.
    pub(in crate::adapters::mysql) link: &'a Link,
    /// Password of the account named in the action.
    pub(in crate::adapters::mysql) password: Option<&'a SecretString>,
}

impl Link {
    /// As a look shows it.
    pub(in crate::adapters::mysql) fn of(options: &LinkOptions) -> Self {
        let heartbeat = Some(seconds(options.heartbeat_ms));
        Self {
            channel: options.channel.clone(),
            heartbeat,
            lacks_public_key: lacks_public_key(options),
        }
    }
}

/// A string literal. Sessions run with an empty `sql_mode`, so backslashes escape.
pub(crate) fn quote(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('\'');
    for c in text.chars() {
        match c {
            '\'' => out.push_str("\\'"),
            '\\' => out.push_str("\\\\"),
            '\0' => out.push_str("\\0"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\u{1a}' => out.push_str("\\Z"),
            other => out.push(other),
        }
    }
    out.push('\'');
    out
}

/// The hash of `mysql_native_password`.
pub(in crate::adapters::mysql) fn native_hash(password: &SecretString) -> String {
    let twice = Sha1::digest(Sha1::digest(password.expose_secret()));
    format!("*{}", hex::encode_upper(twice))
}

pub(super) fn lacks_public_key(options: &LinkOptions) -> bool {
    !options.tls && !options.get_public_key && !options.security.contains_key("PUBLIC_KEY_PATH")
}

/// Milliseconds as decimal seconds.
pub(super) fn seconds(millis: u64) -> String {
    format!("{}.{:03}", millis / 1000, millis % 1000)
}

/// Whether the options name a channel of their own.
pub(super) fn channel_of<'a>(options: Option<&'a LinkOptions>, link: &'a Link) -> &'a str {
    options.map_or(&link.channel, |options| &options.channel)
}

pub(super) const OLD_SOURCE_VARIABLES: &str = "@@rpl_semi_sync_master_enabled AS source_enabled, \
    @@rpl_semi_sync_master_timeout AS timeout, \
    @@rpl_semi_sync_master_wait_no_slave AS wait_no_replica";

pub(super) const OLD_LATER_SOURCE_VARIABLES: &str = "@@rpl_semi_sync_master_wait_for_slave_count AS acks, \
    @@rpl_semi_sync_master_wait_point AS wait_point";

pub(super) const OLD_REPLICA_VARIABLES: &str = "@@rpl_semi_sync_slave_enabled AS replica_enabled";

/// The named lock of the session that clones. The process list shows `CLONE INSTANCE` only until the copy begins.
pub(in crate::adapters::mysql) const CLONE_LOCK: &str = "'conclave_clone'";
