//! Replication channels: which one belongs to the cluster, and which ones come from outside.
//!
//! A channel belongs to the cluster if its source is one of the cluster's servers. The source is
//! recognised by its address, or else by its identity, so a link may use any name for it.

use serde::{Deserialize, Serialize};

use super::{GtidSet, LinkOptions, Policy};

/// One replication channel of a server. MariaDB calls it a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Channel {
    /// Empty for the default channel.
    pub name: String,
    /// `Source_Host`.
    pub host: String,
    /// `Source_Port`.
    pub port: u16,
    /// The source's identity; empty until the channel has connected.
    pub source_uuid: String,
    /// `Retrieved_Gtid_Set`; empty where the server has none.
    pub retrieved: GtidSet,
    /// Its settings, if they are enough to set it up on another server: it uses GTID auto-positioning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<ChannelSettings>,
    /// Its receiver or its applier runs.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_threads: bool,
    /// The last error of its applier or receiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// An outside channel of the primary, as a new primary gets it. The password is each manager's own secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelSettings {
    /// `Source_Host`.
    pub host: String,
    /// `Source_Port`.
    pub port: u16,
    /// `Source_User`.
    pub account: String,
    /// The channel's name and its other options.
    pub options: LinkOptions,
    /// Both threads run. Otherwise a new primary gets the channel with both threads stopped.
    pub is_started: bool,
}

/// A change of one outside channel that moves with the primary's role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChannelChange {
    /// Set it up, with both threads stopped.
    Create(Box<ChannelSettings>),
    /// Start both threads of the channel with this name.
    Start(String),
    /// Stop both threads.
    Stop(String),
    /// Remove it with its relay log.
    Remove(String),
}

impl Channel {
    /// The name of the cluster's channel on a server where an outside channel has the usual name.
    pub const SPARE_NAME: &str = "conclave";

    /// The name for a new channel: `wanted`, unless one of the `outside` channels has that name.
    pub fn free_name<'a>(wanted: &'a str, outside: &[Channel]) -> &'a str {
        let is_taken = outside.iter().any(|channel| channel.name.eq_ignore_ascii_case(wanted));
        if is_taken { Self::SPARE_NAME } else { wanted }
    }

    /// The settings with which it moves to a new primary; `None`: it does not move.
    pub fn moved(&self, policy: &Policy) -> Option<&ChannelSettings> {
        self.settings.as_ref().filter(|_| policy.moved_channels.contains(&self.name))
    }

    /// `channel 'feed' from 192.0.2.7:3306`, for sentences.
    pub fn label(&self) -> String {
        label(&self.name, &self.host, self.port)
    }
}

impl ChannelSettings {
    /// As [`Channel::label`].
    pub fn label(&self) -> String {
        label(&self.options.channel, &self.host, self.port)
    }
}

fn label(name: &str, host: &str, port: u16) -> String {
    format!("channel '{name}' from {host}:{port}")
}

/// One of the cluster's servers, as a source of replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Its host in the cluster's definition.
    pub host: String,
    /// Its port there.
    pub port: u16,
    /// Its identity; `None` until a manager has seen the server.
    pub uuid: Option<String>,
}

impl Source {
    /// The server that `channel` replicates from. The address decides first: after a change of
    /// source, some releases report the former identity until the channel has connected.
    pub fn of<'a>(channel: &Channel, sources: &'a [Source]) -> Option<&'a Source> {
        let is_at = |source: &&Source| source.host == channel.host && source.port == channel.port;
        let is_it = |source: &&Source| source.uuid.as_ref() == Some(&channel.source_uuid);
        sources.iter().find(is_at).or_else(|| sources.iter().find(is_it))
    }
}

/// The cluster's own channel among a server's `channels`. With no `sources`, it is the first by name.
///
/// The only channel of a read-only server counts as the cluster's until its source is identified:
/// it may lead to the primary under another name, and a failover has to stop it.
pub fn own<'a>(
    channels: &'a [Channel],
    sources: &[Source],
    is_read_only: bool,
) -> Option<&'a Channel> {
    let is_inside =
        |channel: &&Channel| sources.is_empty() || Source::of(channel, sources).is_some();
    let inside = channels.iter().filter(is_inside).min_by_key(|channel| &channel.name);
    inside.or(match channels {
        [only] if is_read_only && only.source_uuid.is_empty() => Some(only),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn channel(name: &str, host: &str, uuid: &str) -> Channel {
        let (name, host, source_uuid) = (name.into(), host.into(), uuid.into());
        Channel { name, host, port: 3306, source_uuid, ..Channel::default() }
    }

    fn sources() -> Vec<Source> {
        let source = |host: &str, uuid: &str| Source {
            host: host.into(),
            port: 3306,
            uuid: Some(uuid.into()),
        };
        vec![source("db1", "uuid-1"), source("db2", "uuid-2")]
    }

    #[test]
    fn own_channel_is_chosen_by_its_source_and_not_by_its_name() {
        let channels = [channel("", "other", "uuid-9"), channel("shop", "192.0.2.1", "uuid-1")];
        assert_eq!(own(&channels, &sources(), true), Some(&channels[1]));
        assert_eq!(own(&channels[..1], &sources(), true), None);
        assert_eq!(own(&channels, &[], true), Some(&channels[0]));
    }

    #[test]
    fn only_channel_with_an_unidentified_source_is_the_clusters_on_a_replica_but_not_on_a_primary()
    {
        let channels = [channel("", "alias", "")];
        assert_eq!(own(&channels, &sources(), true), Some(&channels[0]));
        assert_eq!(own(&channels, &sources(), false), None);
    }

    #[test]
    fn address_wins_over_an_identity_that_is_left_from_the_former_source() {
        let sources = sources();
        assert_eq!(Source::of(&channel("", "db2", "uuid-1"), &sources), Some(&sources[1]));
    }

    #[test]
    fn new_channel_never_takes_the_name_of_an_outside_one() {
        let outside = [channel("", "other", "uuid-9")];
        assert_eq!(Channel::free_name("", &outside), "conclave");
        assert_eq!(Channel::free_name("shop", &outside), "shop");
    }
}
