//! Lists and counts the replicas that are connected to a server.

use std::collections::BTreeSet;

use conclave_core::{
    model::{Mono, ServerFacts, gtid::server_identity},
    ports::{Place, PortError},
};

use super::{
    MysqlPort,
    dialect::{Age, Dialect},
    fault::Fault,
    reply::{Named, Odd},
    wire::{Wire, optional},
};

/// A server's own host name, and its connected replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Neighbours {
    /// `@@hostname`.
    pub hostname: String,
    /// The rows of `SHOW REPLICAS`.
    pub replicas: Vec<Registration>,
    /// The client hosts of the sessions that receive the binary log.
    pub dump_hosts: Vec<String>,
}

/// One row of `SHOW REPLICAS`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// The replica's `server_id`.
    pub server_id: u32,
    /// Its `report_host`, which is empty by default.
    pub host: String,
    /// Its `report_port`, which is its own port by default.
    pub port: u16,
}

impl MysqlPort {
    /// Runs statements in one session, and returns their rows as `mysql --batch --skip-column-names` prints them.
    pub(crate) async fn lines(
        &self,
        place: &Place,
        sql: &str,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let line = |row: Named<'_>| {
            let value =
                |at: usize| row.0.get_opt::<String, _>(at).and_then(Result::ok).unwrap_or_default();
            Ok(Vec::from_iter((0..row.0.len()).map(value)).join("\t") + "\n")
        };
        Ok(self.rows(place, sql, line, deadline).await?.concat())
    }

    /// Asks a server for its host name and its replicas.
    ///
    /// # Errors
    /// The server did not answer, or the account lacks a privilege.
    pub async fn neighbours(&self, place: &Place, deadline: Mono) -> Result<Neighbours, PortError> {
        let target = self.shared.target(place)?;
        let fail = |fault: Fault| fault.not_done(&format!("list the replicas of {}", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let found = match read(&mut wire, true, deadline).await {
            Err(fault) if fault.is_denial() => read(&mut wire, false, deadline).await,
            other => other,
        };
        let found = found.map_err(fail)?;
        wire.close(deadline).await;
        Ok(found)
    }
}

/// A source may keep the dump thread of a replica that has reconnected, and counts it as a semi-sync client until a
/// write to it fails [ran]. No more servers acknowledge than are connected, so this lowers the count to their number.
pub(super) async fn discount_stale_dumps(
    wire: &mut Wire,
    facts: &mut ServerFacts,
    deadline: Mono,
) -> Result<(), Fault> {
    let (Some(semi_sync), Some(inbound)) = (&mut facts.semi_sync, &facts.inbound) else {
        return Ok(());
    };
    let accounts: BTreeSet<&String> = inbound.dumps.iter().collect();
    if !semi_sync.source_enabled || semi_sync.clients < 2 || accounts.len() == inbound.dumps.len() {
        return Ok(());
    }
    let found = match read(wire, true, deadline).await {
        // The count then stays too high, which reports an unknown client and hides none.
        Err(fault) if fault.code().is_some() => return Ok(()),
        other => other?,
    };
    let hosts: BTreeSet<&String> = found.dump_hosts.iter().collect();
    let servers = accounts.len().max(hosts.len()).max(found.replicas.len());
    semi_sync.clients = semi_sync.clients.min(u32::try_from(servers).unwrap_or(u32::MAX));
    Ok(())
}

/// Notes the identities of the replicas of a server with semi-sync clients. The clients are counted again after the
/// listing, so a replica that connects or disconnects meanwhile is never taken for an unknown one.
pub(super) async fn note_connected(
    wire: &mut Wire,
    facts: &mut ServerFacts,
    deadline: Mono,
) -> Result<(), Fault> {
    let Some(semi_sync) = facts.semi_sync.as_mut().filter(|it| it.source_enabled && it.clients > 0)
    else {
        return Ok(());
    };
    let (show, column) = match Dialect::of(wire.version()).map_err(Fault::Local)? {
        Dialect::Mysql8 { .. } => ("SHOW REPLICAS", Some("Replica_UUID")),
        Dialect::Older(Age::Five5) => return Ok(()),
        Dialect::Older(_) => ("SHOW SLAVE HOSTS", Some("Slave_UUID")),
        Dialect::MariaDb => ("SHOW SLAVE HOSTS", None),
    };
    let ask = format!(
        "{show}; SHOW GLOBAL STATUS WHERE Variable_name IN ('Rpl_semi_sync_source_clients', \
         'Rpl_semi_sync_master_clients')"
    );
    let Some(sets) = optional(wire, &ask, super::fault::DENIED, deadline).await? else {
        return Ok(());
    };
    let [replicas, status] = &sets[..] else { return Ok(()) };
    let identity = |row| match column {
        Some(column) => Named(row).text(column),
        None => Named(row).value("Server_id").map(server_identity),
    };
    // A replica registers before it sends its identity.
    let identities = replicas.iter().map(identity).collect::<Result<BTreeSet<_>, _>>();
    semi_sync.connected = identities.ok().filter(|all| !all.contains(""));
    let clients = status.first().and_then(|row| Named(row).value("Value").ok());
    semi_sync.clients = semi_sync.clients.min(clients.unwrap_or(u32::MAX));
    Ok(())
}

/// Without `lists`, the replicas show only as the hosts that receive the binary log.
async fn read(wire: &mut Wire, lists: bool, deadline: Mono) -> Result<Neighbours, Fault> {
    let (show, id) = match Dialect::of(wire.version()).map_err(Fault::Local)? {
        Dialect::Mysql8 { .. } => ("SHOW REPLICAS", "Server_Id"),
        Dialect::Older(_) | Dialect::MariaDb => ("SHOW SLAVE HOSTS", "Server_id"),
    };
    let show = if lists { show } else { "SELECT 1 FROM DUAL WHERE 0" };
    let ask = format!(
        "SELECT @@hostname; {show}; \
             SELECT HOST FROM information_schema.processlist WHERE COMMAND LIKE 'Binlog Dump%'"
    );
    let sets = wire.run(&ask, deadline).await?;
    let rows = |at: usize| sets.get(at).into_iter().flatten().map(Named);
    let registration = |row: Named<'_>| {
        let (server_id, host, port) = (row.value(id)?, row.text("Host")?, row.value("Port")?);
        Ok::<_, Odd>(Registration { server_id, host, port })
    };
    let without_port = |client: String| match client.rsplit_once(':') {
        Some((host, _)) => host.to_owned(),
        None => client,
    };
    let read = || {
        Ok(Neighbours {
            hostname: rows(0).map(|row| row.first()).collect::<Result<_, _>>()?,
            replicas: rows(1).map(registration).collect::<Result<_, _>>()?,
            dump_hosts: rows(2)
                .map(|row| row.first().map(without_port))
                .collect::<Result<_, _>>()?,
        })
    };
    read().map_err(|odd: Odd| Fault::Odd(odd.0))
}
