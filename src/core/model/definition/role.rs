//! Two roles that need no mysqld: holding a binlog, and acknowledging commits.

use std::{borrow::Cow, collections::BTreeSet};

use super::{BinlogServer, ClusterDefinition, ServerDefinition};
use crate::model::{PrimaryTerm, ServerName, WitnessDefinition};

/// A host from which the managers can read a binlog.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LogHolder<'a> {
    /// A server with an SSH login. It holds its own binlog.
    Server(&'a ServerDefinition),
    /// It holds a part of the primary's binlog.
    BinlogServer(&'a BinlogServer),
}

impl<'a> LogHolder<'a> {
    pub(crate) fn name(self) -> &'a ServerName {
        match self {
            LogHolder::Server(server) => &server.name,
            LogHolder::BinlogServer(host) => &host.name,
        }
    }

    /// Whether the binlog's author runs on this host. That binlog is complete, and is read only after a fence.
    pub(crate) fn is_author(self) -> bool {
        match self {
            LogHolder::Server(_) => true,
            LogHolder::BinlogServer(_) => false,
        }
    }
}

/// The processes that may acknowledge a primary's commits, and the number of them that a commit waits for.
#[derive(Clone, Debug)]
pub(crate) struct AckQuorum<'a> {
    pub(crate) ackers: Cow<'a, BTreeSet<ServerName>>,
    /// See [`PrimaryTerm::paired`].
    pub(crate) paired: Cow<'a, BTreeSet<ServerName>>,
    /// Zero: replication is asynchronous.
    pub(crate) acks: u32,
}

impl AckQuorum<'_> {
    /// Whether every commit needs one of these ackers. They then hold every acknowledged transaction between them, and
    /// no commit succeeds while they are stopped.
    pub(crate) fn needs_one_of(&self, is_chosen: impl Fn(&ServerName) -> bool) -> bool {
        let left = self.ackers.iter().filter(|name| !is_chosen(name));
        let is_lone = left.clone().filter(|name| self.paired.contains(*name)).count() == 1;
        left.count() - usize::from(is_lone) < self.acks as usize
    }
}

impl PrimaryTerm {
    pub(crate) fn ack_quorum(&self) -> AckQuorum<'_> {
        let (ackers, paired) = (Cow::Borrowed(&self.ackers), Cow::Borrowed(&self.paired));
        AckQuorum { ackers, paired, acks: self.acks }
    }
}

impl ClusterDefinition {
    /// The servers with an SSH login, and then the binlog servers.
    pub(crate) fn log_holders(&self) -> impl Iterator<Item = LogHolder<'_>> {
        let servers = self.servers.iter().filter(|it| it.ssh.is_some()).map(LogHolder::Server);
        servers.chain(self.binlog_servers.iter().map(LogHolder::BinlogServer))
    }

    /// The hosts that hold the primary's binlog and are not its author.
    pub(crate) fn log_keepers(&self) -> impl Iterator<Item = &ServerName> {
        self.log_holders().filter(|it| !it.is_author()).map(LogHolder::name)
    }

    /// Whether this host is one of the [`Self::log_keepers`].
    pub(crate) fn keeps_log(&self, name: &ServerName) -> bool {
        self.log_keepers().any(|it| it == name)
    }

    /// The number of acknowledgements that a primary's commits are to wait for.
    pub(crate) fn wanted_acks(&self) -> u32 {
        if self.mode.counts_acks() { self.acks } else { 0 }
    }

    /// The quorum that this primary is to have.
    pub(crate) fn ack_quorum(&self, primary: &ServerName) -> AckQuorum<'static> {
        let ackers =
            if self.mode.counts_acks() { self.ackers_of(primary) } else { BTreeSet::new() };
        AckQuorum { ackers: Cow::Owned(ackers), paired: Cow::default(), acks: self.wanted_acks() }
    }

    /// The witness of that name.
    pub fn witness(&self, name: &ServerName) -> Option<&WitnessDefinition> {
        self.policy.witnesses.iter().find(|it| it.name == *name)
    }

    /// The replication accounts of the servers and the witnesses.
    pub fn replication_accounts(&self) -> BTreeSet<&str> {
        let of_servers = self.servers.iter().map(|it| it.replication_account.as_str());
        of_servers.chain(self.policy.witnesses.iter().map(|it| &*it.replication_account)).collect()
    }
}
