//! Lists the errant transactions of a cluster's replicas, and resolves them by empty transactions on the primary.

use std::{path::Path, time::Duration};

use conclave_core::{
    decide::{
        rules::server::errant::{self, MOST_INJECTED, NoInjection},
        view::place,
    },
    model::{GtidSet, ServerFacts},
    ports::Place,
    state::ClusterState,
};
use futures::future::join_all;
use serde::{Deserialize, Serialize};

use super::{
    build,
    document::{FORMAT, SavedDocument},
    pb::ErrantRequest,
};
use crate::{
    adapters::mysql::{LoggedTransaction, MysqlPort, saved},
    clock::SystemClock,
};

/// Time for a probe, for reading the binary logs, and for committing the empty transactions.
const PROBE: Duration = Duration::from_secs(2);
const READ: Duration = Duration::from_secs(4);
const COMMIT: Duration = Duration::from_secs(300);

/// Transactions whose statements are shown for each server.
const SHOWN: usize = 100;

/// The errant transactions of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrantDocument {
    /// The format of the document.
    pub format: u32,
    /// The cluster.
    pub cluster: String,
    /// Its primary.
    pub primary: String,
    /// The replicas that have errant transactions, or could not be asked.
    pub servers: Vec<ErrantServer>,
    /// The errant transactions of all of them.
    pub gtids: String,
    /// Why they cannot be resolved by empty transactions; empty: they can.
    pub refusals: Vec<String>,
    /// This call has committed the empty transactions.
    pub is_injected: bool,
}

/// One replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrantServer {
    /// Its name.
    pub name: String,
    /// Its errant transactions.
    pub gtids: String,
    /// How many they are.
    pub count: u64,
    /// Those that its binary log no longer holds.
    pub purged: String,
    /// The first ones, with their statements.
    pub transactions: Vec<ErrantTransaction>,
    /// Why the server or its binary log could not be read.
    pub trouble: Option<String>,
    /// The managers' copy of its errant transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved: Option<SavedDocument>,
}

/// One errant transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrantTransaction {
    /// Its GTID.
    pub gtid: String,
    /// The binary log file that holds it.
    pub file: String,
    /// Its position there.
    pub position: u64,
    /// Its first statements, without passwords.
    pub statements: Vec<String>,
}

impl From<LoggedTransaction> for ErrantTransaction {
    fn from(LoggedTransaction { gtid, file, position, statements }: LoggedTransaction) -> Self {
        Self { gtid, file, position, statements }
    }
}

/// The transactions in a folder that a leader has saved, or in a binlog file.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub fn of_saved(path: &Path) -> Result<ErrantServer, String> {
    let name = path.display().to_string();
    let (all, first) = saved::list(path, SHOWN).map_err(|error| format!("{name}: {error}"))?;
    let (gtids, transactions) = (all.to_string(), first.into_iter().map(Into::into).collect());
    Ok(ErrantServer { name, gtids, count: all.count(), transactions, ..ErrantServer::default() })
}

/// Answers a request with fresh probes. MariaDB has no empty transactions: there the caller must record the accepted
/// transactions if the answer says that they are injected.
///
/// # Errors
/// The primary or the named server is not known or not reached, or the empty transactions were not all committed.
pub async fn answer(
    mysql: &MysqlPort,
    cluster: &ClusterState,
    ask: &ErrantRequest,
) -> Result<ErrantDocument, String> {
    let name = &cluster.definition.name;
    let primary = cluster.primary().and_then(|primary| place(cluster, primary));
    let primary = primary
        .ok_or_else(|| format!("cluster {name} has no primary yet; see conclave status {name}"))?;
    let replicas = cluster
        .definition
        .servers
        .iter()
        .map(|server| &server.name)
        .filter(|it| **it != primary.server.name);
    let replicas = replicas.filter(|it| ask.server.is_empty() || it.as_str() == ask.server);
    let replicas: Vec<Place> = replicas.filter_map(|it| place(cluster, it)).collect();
    if replicas.is_empty() {
        return Err(format!("cluster {name} has no replica {}", ask.server));
    }
    let probes = join_all(replicas.iter().map(|place| probe(mysql, cluster, place))).await;
    // The primary is probed last, so that it has all that the replicas got from it.
    let theirs = probe(mysql, cluster, &primary).await?;
    if theirs.goes_by_place() {
        return Err(format!(
            "cluster {name} runs without GTIDs, so errant transactions cannot be found"
        ));
    }
    let sets: Vec<GtidSet> = probes
        .iter()
        .map(|facts| facts.as_ref().map(|facts| errant::of(&theirs, facts)).unwrap_or_default())
        .collect();
    let all = sets.iter().fold(GtidSet::empty(), |all, set| all.union(set));
    let mut refusals = Vec::new();
    for ((place, set), facts) in
        replicas.iter().zip(&sets).zip(&probes).filter(|((_, set), _)| !set.is_empty())
    {
        let is_left_behind = !set.is_exact()
            && !facts.as_ref().is_ok_and(|facts| errant::has_replicated_past(cluster, facts, set));
        let reason = errant::no_injection(cluster, &theirs, &place.server.name, set);
        let reason = reason.or(is_left_behind.then_some(NoInjection::NotMysqlGtids));
        refusals.extend(reason.map(|reason| sentence(reason, place)));
    }
    refusals.dedup();
    let is_asked = !ask.inject.is_empty();
    if is_asked && ask.inject.parse::<GtidSet>().ok().as_ref() != Some(&all) {
        refusals.push(
            "the errant transactions have changed since the dry run. Run the command again".into(),
        );
    }
    let is_injected = is_asked && refusals.is_empty();
    let described = replicas
        .iter()
        .zip(probes)
        .zip(&sets)
        .map(|((place, facts), set)| describe(mysql, place, facts, (set, !is_injected)));
    let mut servers: Vec<ErrantServer> = join_all(described).await.into_iter().flatten().collect();
    for server in &mut servers {
        let extra = build::extra::of_server(cluster, &server.name.as_str().into());
        server.saved = extra.and_then(|it| it.saved);
    }
    if is_injected && all.is_exact() {
        let done =
            mysql.commit_empty(&primary, &errant::each(&all), SystemClock.after(COMMIT)).await;
        done.map_err(|error| format!("{error}. Run the command again to commit the rest"))?;
    }
    let (cluster, primary) = (name.to_string(), primary.server.name.to_string());
    Ok(ErrantDocument {
        format: FORMAT,
        cluster,
        primary,
        servers,
        gtids: all.to_string(),
        refusals,
        is_injected,
    })
}

async fn probe(
    mysql: &MysqlPort,
    cluster: &ClusterState,
    place: &Place,
) -> Result<ServerFacts, String> {
    let mut facts = mysql.look_patiently(place, PROBE).await.map_err(|error| error.to_string())?;
    facts.executed = facts.executed.union(&cluster.accepted);
    let name = &place.server.name;
    match cluster.members.get(name).and_then(|member| member.uuid.as_ref()) {
        Some(known) if *known != facts.uuid => {
            Err(format!("another server answers at the address of {name}: {}", facts.uuid))
        }
        Some(_) | None => Ok(facts),
    }
}

/// `None`: the server is clean.
async fn describe(
    mysql: &MysqlPort,
    place: &Place,
    facts: Result<ServerFacts, String>,
    (set, with_statements): (&GtidSet, bool),
) -> Option<ErrantServer> {
    let mut server =
        ErrantServer { name: place.server.name.to_string(), ..ErrantServer::default() };
    let facts = match facts {
        Ok(_) if set.is_empty() => return None,
        Ok(facts) => facts,
        Err(why) => return Some(ErrantServer { trouble: Some(why), ..server }),
    };
    (server.gtids, server.count) = (set.to_string(), set.count());
    server.purged = set.common(&facts.purged).to_string();
    let logged = set.common(&facts.executed).minus(&facts.purged);
    if with_statements && !set.is_of_places() && !logged.is_empty() {
        match mysql.transactions(place, (&logged, SHOWN), SystemClock.after(READ)).await {
            Ok(found) => server.transactions = found.into_iter().map(Into::into).collect(),
            Err(error) => {
                let tool =
                    if set.is_exact() { "mysqlbinlog --include-gtids" } else { "mariadb-binlog" };
                server.trouble = Some(format!("{error}. On its host, {tool} shows them"))
            }
        }
    }
    Some(server)
}

fn sentence(reason: NoInjection, place: &Place) -> String {
    let (cluster, server) = (&place.cluster, &place.server.name);
    match reason {
        NoInjection::AttemptOpen => {
            "a failover or switchover is in progress. Wait for its end".into()
        }
        NoInjection::ReadOnly => "the primary is read-only. Make it writable first".into(),
        NoInjection::NotMysqlGtids => {
            format!(
                "{server} has not replicated a later transaction of the primary yet. Commit one on the primary. If \
                 error 1950 stops the applier of {server}, run SET GLOBAL gtid_strict_mode = OFF and START SLAVE \
                 there, and switch that setting on again once it has caught up. Then run this command again"
            )
        }
        NoInjection::FormerPrimary => format!(
            "{server} is a former primary, and these are writes that the new primary lacks. Use conclave rejoin {cluster} {server}"
        ),
        NoInjection::TooMany => format!(
            "{server} has more than {MOST_INJECTED} errant transactions. Restore it from a backup"
        ),
    }
}
