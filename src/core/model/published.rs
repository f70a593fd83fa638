//! The values that the managers publish, and the result of comparing a destination with them.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::{ClusterName, Destination, Epoch, Micros, Mono, ServerName, Term, Token};

/// A server, as clients connect to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, serde::Deserialize)]
pub struct Listed {
    /// Its name in the cluster.
    pub name: ServerName,
    /// Its host, as in the cluster's definition.
    pub host: String,
    /// Its MySQL port.
    pub port: u16,
}

impl From<&super::ServerDefinition> for Listed {
    fn from(server: &super::ServerDefinition) -> Self {
        Self { name: server.name.clone(), host: server.host.clone(), port: server.port }
    }
}

impl fmt::Display for Listed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// The servers that clients should use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// The primary.
    pub primary: Listed,
    /// The servers for reads, in the definition's order; never empty.
    pub readers: Vec<Listed>,
    /// A switchover is about to block writes, so the primary should get no new transactions.
    pub is_draining: bool,
}

/// A listing for one destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishOrder {
    /// The cluster.
    pub cluster: ClusterName,
    /// The destination.
    pub destination: Destination,
    /// The values that it should hold.
    pub listing: Listing,
    /// The writer's fencing token.
    pub token: Token,
}

/// The epoch record, which a destination holds beside the listing. Every write replaces it by compare-and-set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stamp {
    /// The cluster.
    pub cluster: ClusterName,
    /// The fencing token of the last write.
    pub token: Token,
    /// Counts the writes, so that each one changes the record.
    pub write: u64,
}

impl Stamp {
    /// The first word of every epoch record.
    pub const MARK: &str = "conclave";

    /// Reads the text of [`Stamp`]'s `Display`; `None`: the text is not an epoch record.
    pub fn parse(text: &str) -> Option<Self> {
        let mut words = text.strip_prefix(Self::MARK)?.split_whitespace();
        let mut value = |key: &str| words.next()?.strip_prefix(key)?.strip_prefix('=');
        let cluster = value("cluster")?.into();
        let mut number = |key| value(key)?.parse().ok();
        let (epoch, term, seq) = (Epoch(number("epoch")?), Term(number("term")?), number("step")?);
        Some(Self { cluster, token: Token { epoch, term, seq }, write: number("write")? })
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, token: Token { epoch, term, seq }, write } = self;
        let mark = Self::MARK;
        write!(f, "{mark} cluster={cluster} epoch={epoch} term={term} step={seq} write={write}")
    }
}

/// Keys, records or rows by name. A missing entry equals an empty one.
pub type Entries = BTreeMap<String, String>;

/// One read of a destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The epoch record; `None`: it is missing or malformed.
    pub stamp: Option<Stamp>,
    /// The condition of a write that follows this read. Only the adapter knows its form.
    pub version: Vec<u8>,
    /// The entries that the destination holds.
    pub found: Entries,
    /// The listing, in the form of this destination.
    pub wanted: Entries,
    /// A write is due even if no entry differs: a webhook's next message, or a pod that lacks this leader's epoch record.
    pub is_due: bool,
}

impl Reading {
    /// The longest part of a foreign value that a message quotes.
    const QUOTED: usize = 120;

    /// Describes the first entry that differs from the listing; `None`: no entry differs.
    pub fn difference(&self) -> Option<String> {
        let shown = |value: &str| match value {
            "" => "nothing".to_owned(),
            _ => format!("{:?}", value.chars().take(Self::QUOTED).collect::<String>()),
        };
        self.wanted.iter().find_map(|(name, wanted)| {
            let found = self.found.get(name).map_or("", String::as_str);
            (found != wanted)
                .then(|| format!("{name} held {} instead of {}", shown(found), shown(wanted)))
        })
    }
}

/// The kinds of trouble with a destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PublisherFault {
    /// No connection could be made, or the connection broke.
    Unreachable,
    /// No answer came within the deadline.
    Slow,
    /// The secret is missing or wrong, or grants too little.
    Denied,
    /// The destination answered with an error, or a setting does not fit it.
    Failed,
    /// Another client changed the published values.
    Drift,
    /// The epoch record comes from a newer leader, or from another cluster.
    Superseded,
}

/// The texts of the problem of one [`PublisherFault`].
pub(super) struct Entry {
    code: &'static str,
    fact: &'static str,
    pub(super) cause: &'static str,
    pub(super) remedy: &'static str,
    pub(super) example: &'static str,
}

impl PublisherFault {
    /// Every kind.
    pub const ALL: [Self; 6] =
        [Self::Unreachable, Self::Slow, Self::Denied, Self::Failed, Self::Drift, Self::Superseded];

    pub(super) fn entry(self) -> Entry {
        match self {
            Self::Unreachable => Entry {
                code: "problem.publisher_unreachable",
                fact: "cannot be reached",
                cause: "The leader cannot connect to the publisher, or the TLS handshake fails. A failover \
                    still runs, but clients of this publisher would not find the new primary.",
                remedy: "Start the publisher, or correct its addresses, its TLS files or the network. The \
                    leader tries again every second.",
                example: "http://127.0.0.1:8500: Connection refused",
            },
            Self::Slow => Entry {
                code: "problem.publisher_slow",
                fact: "does not answer in time",
                cause: "The publisher gave no answer within its deadline_ms. A failover does not wait for it.",
                remedy: "Check the publisher's load and the network, or raise deadline_ms in its [[publisher]] \
                    table. The leader keeps trying.",
                example: "http://127.0.0.1:8500 gave no answer within 2.00 s",
            },
            Self::Denied => Entry {
                code: "problem.publisher_denied",
                fact: "does not accept the leader's credentials",
                cause: "The leader's secret for this publisher is missing or wrong, or does not allow the write.",
                remedy: "Correct the password in [publisher.NAME] of each manager's secrets file and send \
                    SIGHUP, or grant the missing right in the publisher.",
                example: "it answered HTTP 403 Forbidden: ACL not found",
            },
            Self::Failed => Entry {
                code: "problem.publisher_failed",
                fact: "cannot be updated",
                cause: "The publisher answered with an error, or a setting does not fit it.",
                remedy: "Remove the cause that the message names. The leader tries again every second.",
                example: "it answered HTTP 500 Internal Server Error: No cluster leader",
            },
            Self::Drift => Entry {
                code: "problem.publisher_drift",
                fact: "was changed by another client",
                cause: "A person or a program changed values that the managers own. The leader writes the \
                    agreed values again, and shows this problem for one more minute.",
                remedy: "Stop the script or tool that writes these values. To take a replica out of the \
                    readers, drain it.",
                example: "mysql/master/app1 held nothing instead of \"db1:3306\"; the managers have repaired it",
            },
            Self::Superseded => Entry {
                code: "problem.publisher_superseded",
                fact: "has another writer",
                cause: "The publisher's epoch record comes from another cluster, or has a higher epoch or term \
                    than this group. The managers never overwrite such a record.",
                remedy: "Give each cluster its own keys, names or hostgroups. If no other group manages this \
                    cluster, delete the epoch record (see docs/operating/publishers.md).",
                example: "its epoch record belongs to cluster \"app2\"",
            },
        }
    }

    /// The stable code of the problem.
    pub fn code(self) -> &'static str {
        self.entry().code
    }

    /// The sentence of the problem. `is_behind`: the destination has not confirmed the present primary.
    pub fn sentence(self, publisher: &str, why: &str, is_behind: bool) -> String {
        let fact = self.entry().fact;
        let behind = if is_behind { ", and may still name a former primary" } else { "" };
        format!("publisher {publisher} {fact}{behind}: {why}")
    }

    /// An error of this kind.
    pub fn because(self, why: impl fmt::Display) -> PublishError {
        PublishError { fault: self, why: why.to_string() }
    }
}

/// A read or a write of a destination that did not work.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct PublishError {
    /// Its kind.
    pub fault: PublisherFault,
    /// One sentence, without secrets.
    pub why: String,
}

impl PublishError {
    /// The compare-and-set failed, and nothing was written.
    pub fn conflict() -> Self {
        PublisherFault::Drift.because("its epoch record changed between the read and the write")
    }
}

/// The result of one comparison, and of the repair that followed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// How the destination differed from the listing; `None`: it did not, or could not be read.
    pub difference: Option<String>,
    /// Why the destination is not known to hold the listing; `None`: it was read back.
    pub error: Option<PublishError>,
}

/// The leader's observations of one destination.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PublisherStatus {
    /// The last comparison: when it ended, and its epoch and listing.
    compared: Option<(Mono, Epoch, Listing)>,
    /// The last listing that was read back, and its epoch.
    pub shown: Option<(Epoch, Listing)>,
    /// The error of the last comparison.
    pub error: Option<PublishError>,
    /// How often this leader has repaired another client's change.
    pub drifts: u64,
    /// When the last of these changes was repaired, and its description.
    pub last_drift: Option<(Mono, String)>,
    /// The destination was last known to hold `shown`, so a difference is not the managers' own doing.
    is_settled: bool,
}

impl PublisherStatus {
    /// The pause between two comparisons with the same listing.
    pub const INTERVAL: Micros = Micros(1_000_000);

    /// Whether the destination should be compared with this order now.
    pub fn is_due(&self, order: &PublishOrder, now: Mono) -> bool {
        self.compared.as_ref().is_none_or(|(at, epoch, listing)| {
            now.since(*at) >= Self::INTERVAL
                || *epoch != order.token.epoch
                || *listing != order.listing
        })
    }

    /// Records a comparison that has just ended.
    pub fn record(&mut self, order: &PublishOrder, comparison: Comparison, now: Mono) {
        let wanted = (order.token.epoch, order.listing.clone());
        self.compared = Some((now, wanted.0, wanted.1.clone()));
        self.is_settled &= self.shown.as_ref() == Some(&wanted);
        self.error = comparison.error;
        if self.error.is_some() {
            return;
        }
        if let Some(difference) = comparison.difference.filter(|_| self.is_settled) {
            self.drifts += 1;
            self.last_drift = Some((now, difference));
        }
        (self.shown, self.is_settled) = (Some(wanted), true);
    }
}
