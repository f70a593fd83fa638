//! Separates the cluster's own replication channel from outside ones in the replies to a look.

use std::sync::{Arc, Mutex, MutexGuard};

use conclave_core::model::{
    Channel, ChannelSettings, Receiver, ServerFacts, Source, channel, gtid::server_identity,
};
use mysql_async::Row;

use super::{
    RESCUE_CHANNEL, RESCUE_HOST,
    dialect::link_options,
    reply::{Named, Odd},
};
use crate::adapters::names;
use crate::contain::Unpoisoned;

/// The servers of one cluster, shared by the connections to them. It is empty in a program that has no
/// definition of the cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct Sources(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    defined: Vec<Source>,
    /// Servers that were removed from the definition while this manager ran. A replica that has missed a failover
    /// may still follow one of them.
    removed: Vec<Source>,
}

/// A server's channels, sorted.
#[derive(Debug, Default)]
pub(super) struct Sorted {
    /// The source of the cluster's channel, if it is one of the cluster's servers.
    source: Option<Source>,
    /// The server that answered the channel last, if it is another one of the cluster than `source`.
    impostor: Option<Source>,
    /// The channel has another address than the definition has for `source`.
    is_alias: bool,
    outside: Vec<Channel>,
}

impl Sources {
    /// Takes the servers of a definition. Identities that the group has not agreed on yet stay as seen.
    pub(super) fn replace(&self, mut new: Vec<Source>) {
        let mut known = self.lock();
        for source in new.iter_mut().filter(|source| source.uuid.is_none()) {
            let old =
                known.defined.iter().find(|old| old.host == source.host && old.port == source.port);
            source.uuid = old.and_then(|old| old.uuid.clone());
        }
        let mut removed = std::mem::take(&mut known.removed);
        removed.append(&mut known.defined);
        removed.retain(|old| !new.iter().any(|it| it.host == old.host && it.port == old.port));
        *known = Known { defined: new, removed };
    }

    /// Notes the identity of the server that has answered at an address.
    pub(super) fn identify(&self, (host, port): (&str, u16), uuid: &str) {
        for source in self.lock().defined.iter_mut().filter(|it| it.host == host && it.port == port)
        {
            source.uuid.get_or_insert_with(|| uuid.to_owned());
        }
    }

    /// Takes the rows of outside channels out of the replies to a look: out of the replica status, which
    /// comes first, and out of the links' settings, which come fourth.
    pub(super) fn sort(&self, sets: &mut [Vec<Row>]) -> Result<Sorted, Odd> {
        let rows = sets.first().into_iter().flatten().map(Named);
        let named = rows.filter_map(|row| Some((name(&row)?, row)));
        let named = named.filter(|(name, row)| {
            name != RESCUE_CHANNEL && !row.text("Master_Host").is_ok_and(|it| it == RESCUE_HOST)
        });
        let mut channels: Vec<Channel> =
            named.map(|(name, row)| read(name, &row)).collect::<Result<_, _>>()?;
        let known = self.lock();
        let sources = &known.defined;
        channels.iter_mut().for_each(|channel| by_name(channel, sources));
        if channels.is_empty() {
            // MySQL 5.6 has one link and no names: that link is the cluster's.
            let link = sets.first().and_then(|rows| rows.first()).map(Named);
            let link = link.filter(|row| name(row).is_none()).map(|row| read(String::new(), &row));
            let mut link = link.transpose()?;
            link.iter_mut().for_each(|link| by_name(link, sources));
            return Ok(Sorted::of(link.as_ref(), sources, Vec::new()));
        }
        let variables = sets.get(1).and_then(|rows| rows.first()).map(Named);
        let is_read_only = variables.map(|row| row.text("read_only")).transpose()?;
        let is_read_only = !matches!(is_read_only.as_deref(), Some("0" | "OFF"));
        let is_left_behind =
            |it: &&Channel| is_read_only && Source::of(it, &known.removed).is_some();
        let own =
            channel::own(&channels, sources, is_read_only).or(channels.iter().find(is_left_behind));
        let outside = channels.iter().filter(|it| Some(*it) != own);
        let outside: Vec<Channel> =
            outside.map(|it| Channel { settings: settings(it, sets), ..it.clone() }).collect();
        let is_outside = |row: &Row| {
            name(&Named(row)).is_some_and(|name| outside.iter().any(|it| it.name == name))
        };
        for at in [0, 3] {
            sets.get_mut(at).into_iter().for_each(|rows| rows.retain(|row| !is_outside(row)));
        }
        Ok(Sorted::of(own, sources, outside))
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unpoisoned()
    }
}

impl Sorted {
    fn of(own: Option<&Channel>, sources: &[Source], outside: Vec<Channel>) -> Self {
        let source = own.and_then(|own| Source::of(own, sources));
        let has_answered = |it: &&Source| it.uuid.as_ref() == own.map(|own| &own.source_uuid);
        let is_misled = source.is_some_and(|it| it.uuid.is_some() && !has_answered(&it));
        let impostor = sources.iter().find(has_answered).filter(|_| is_misled);
        let is_alias =
            own.zip(source).is_some_and(|(own, it)| (&own.host, own.port) != (&it.host, it.port));
        Self { source: source.cloned(), impostor: impostor.cloned(), is_alias, outside }
    }

    /// The facts name the source by its address in the definition, whatever name the link uses.
    pub(super) fn tell(self, facts: &mut ServerFacts) {
        // A stale DNS record can lead a receiver to another server. The facts name that one, so that a repair task repoints it.
        let is_connected = facts.replica.as_ref().is_some_and(|it| it.receiver == Receiver::On);
        let source = self.impostor.filter(|_| is_connected).or(self.source);
        if let Some((link, source)) = facts.replica.as_mut().zip(source) {
            facts.conditions.has_source_alias = self.is_alias;
            (link.source_host, link.source_port) = (source.host, source.port);
        }
        facts.conditions.outside_channels = self.outside;
    }
}

/// A failover gives a replica its source's address while a name server fails. Such a channel counts under the name.
fn by_name(channel: &mut Channel, sources: &[Source]) {
    let is_it = |source: &&Source| {
        source.port == channel.port
            && names::is_address_of(&channel.host, &source.host) == Some(true)
    };
    if let Some(source) = sources.iter().find(is_it) {
        channel.host.clone_from(&source.host);
    }
}

/// The first of these columns that a row has. Each release has its own names for them.
fn any(row: &Named<'_>, columns: &[&str]) -> Option<String> {
    columns.iter().find_map(|column| row.text(column).ok())
}

fn name(row: &Named<'_>) -> Option<String> {
    any(row, &["Channel_Name", "Connection_name", "channel"])
}

fn read(name: String, row: &Named<'_>) -> Result<Channel, Odd> {
    let port = any(row, &["Source_Port", "Master_Port"]).unwrap_or_default();
    let by_number = || {
        let id: u32 = row.value("Master_Server_Id").ok()?;
        (id != 0).then(|| server_identity(id))
    };
    Ok(Channel {
        name,
        host: any(row, &["Source_Host", "Master_Host"]).unwrap_or_default(),
        port: super::reply::parse("the source's port", &port)?,
        source_uuid: any(row, &["Source_UUID", "Master_UUID"])
            .or_else(by_number)
            .unwrap_or_default(),
        retrieved: row.value("Retrieved_Gtid_Set").unwrap_or_default(),
        settings: None,
        has_threads: threads(row).contains(&true),
        error: ["Last_SQL_Error", "Last_IO_Error"]
            .iter()
            .find_map(|column| row.text(column).ok().filter(|text| !text.is_empty())),
    })
}

/// Whether the receiver and the applier run.
fn threads(row: &Named<'_>) -> [bool; 2] {
    [["Replica_IO_Running", "Slave_IO_Running"], ["Replica_SQL_Running", "Slave_SQL_Running"]]
        .map(|columns| any(row, &columns).is_some_and(|state| state != "No"))
}

/// `None`: the channel replicates by file and position, or the release is older than MySQL 8.0.26.
fn settings(channel: &Channel, sets: &[Vec<Row>]) -> Option<ChannelSettings> {
    let row = |at: usize| {
        sets.get(at)?.iter().map(Named).find(|row| name(row).as_ref() == Some(&channel.name))
    };
    let status = row(0).filter(|row| row.flag("Auto_Position").unwrap_or(false))?;
    Some(ChannelSettings {
        host: channel.host.clone(),
        port: channel.port,
        account: status.text("Source_User").ok()?,
        options: link_options(&row(3)?, channel.name.clone()).ok()?,
        is_started: !threads(&status).contains(&false),
    })
}
