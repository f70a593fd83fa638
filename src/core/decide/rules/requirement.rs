//! What `quorum` mode asks of each server and does not find (docs/internals/quorum-requirements.md), and how each may be
//! had: the list behind `problem.requirement` and behind `conclave cluster harden`.

use std::collections::BTreeSet;

pub use super::mariadb::NO_QUORUM;
use super::{ackers, mariadb};
use crate::{
    decide::case::Case,
    model::{
        Boot, Family, Millis, Mode, PromotionRule, Regime, ReplicaFacts, SemiSync,
        ServerDefinition, ServerFacts, Setting,
    },
    state::{ClusterState, Standing},
};

/// Something missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need {
    /// What is wanted, with what was found where that is not plain.
    pub what: String,
    /// How it can be had.
    pub remedy: Remedy,
    /// It is known to be missing; otherwise nobody can tell, and it is no problem yet.
    pub is_certain: bool,
}

/// How something missing can be had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// A setting.
    Set(Setting),
    /// Semi-sync on the primary, for so many.
    Arm {
        /// How many.
        acks: u32,
    },
    /// Another login of its link, or more heartbeats; its receiver stops for a moment.
    Relink {
        /// The account; `None`: as it is.
        account: Option<String>,
        /// The period of heartbeats.
        heartbeat_ms: Millis,
    },
    /// An account of that name, made if it is not there, and then used by its link.
    Account {
        /// Its name.
        account: String,
        /// The period of heartbeats.
        heartbeat_ms: Millis,
    },
    /// A person's work; statements that help, one per line.
    Hand {
        /// Statements, or words.
        text: String,
    },
}

/// Everything missing on one server; empty where it is not reached or no member, or in another
/// mode.
pub fn of(case: Case<'_>, server: &ServerDefinition) -> Vec<Need> {
    let Case { cluster, .. } = case;
    let facts = case.facts(&server.name);
    let Some(facts) = facts.filter(|_| cluster.definition.mode == Mode::Quorum) else {
        return Vec::new();
    };
    let is_primary = cluster.primary() == Some(&server.name);
    let standing = cluster.members.get(&server.name).map(|member| &member.standing);
    if cluster.primary().is_none() || standing != Some(&Standing::Member) {
        return Vec::new();
    }
    if let Some(why) = mariadb::no_quorum(&cluster.definition, facts) {
        let text = "-- correct this, or set mode = \"fenced\" in the cluster configuration".into();
        return vec![hand(why.into(), text)];
    }
    let mut out = Vec::new();
    if is_primary || server.promotion != PromotionRule::Never {
        out.extend(settings(facts, &[Setting::SyncBinlog, Setting::FlushLog], is_primary));
    }
    out.extend(plugins(server, facts, is_primary));
    match cluster.regime().filter(|_| is_primary) {
        Some(regime) => out.extend(of_primary(case, regime, facts)),
        None => {
            out.extend(of_replica(cluster, server, facts));
            out.extend(under_another(cluster, server, facts));
        }
    }
    match facts.family() {
        Family::Mysql => out.extend(of_boot(facts)),
        Family::MariaDb => out = of_mariadb(facts, out),
    }
    out.extend(of_account(cluster, server, facts));
    out
}

/// MariaDB cannot persist a setting, so each of the `needs` becomes an operator's task. MariaDB has needs of its own too.
fn of_mariadb(facts: &ServerFacts, needs: Vec<Need>) -> Vec<Need> {
    let by_hand = |need: Need| {
        let mut lines = need.remedy.lines();
        lines.retain(|line| !line.contains("wait_for_replica_count"));
        if matches!(need.remedy, Remedy::Set(_)) {
            lines.push("-- and put the same setting into my.cnf".into());
        }
        let [what, text] =
            [need.what, lines.join("\n")].map(|it| mariadb::in_its_terms(facts, &it));
        Need { what, remedy: Remedy::Hand { text }, ..need }
    };
    let mut out: Vec<Need> = needs.into_iter().map(by_hand).collect();
    out.extend(facts.conditions.truncates_binlog.then(|| {
        let what = "init_rpl_role = MASTER (with SLAVE, crash recovery truncates the binary log)";
        hand(what.into(), "-- remove init_rpl_role from my.cnf, and restart the server".into())
    }));
    let unchecked = [
        (
            "read_only = ON and skip_slave_start at boot (MariaDB does not report its boot settings)",
            "-- put both settings into my.cnf",
        ),
        (
            "no KILL of a commit (MariaDB then answers OK without an acknowledgement)",
            "-- replace the applications' query timeouts and pt-kill with max_statement_time",
        ),
    ];
    out.extend(
        unchecked.map(|(what, text)| Need { is_certain: false, ..hand(what.into(), text.into()) }),
    );
    out
}

fn settings(facts: &ServerFacts, wanted: &[Setting], is_primary: bool) -> Vec<Need> {
    let missing = wanted.iter().filter(|setting| !setting.is_met(facts));
    let need = |setting: &Setting| {
        let found = match setting {
            Setting::SyncBinlog => facts.sync_binlog.to_string(),
            Setting::FlushLog => facts.flush_log.to_string(),
            Setting::SyncRelayLog => facts.sync_relay_log.to_string(),
            Setting::BootReadOnly
            | Setting::SkipReplicaStart
            | Setting::WaitPoint
            | Setting::WaitNoReplica
            | Setting::Timeout
            | Setting::Plugins
            | Setting::SourceOff => String::new(),
            Setting::StopTimeout => facts.stop_timeout_s.unwrap_or_default().to_string(),
        };
        let mut what = said(*setting);
        if !found.is_empty() {
            what = format!("{what} (it is {found})");
        }
        let is_later = matches!(setting, Setting::SyncBinlog | Setting::FlushLog) && !is_primary;
        if is_later {
            what += ", needed once it is promoted";
        }
        Need { what, remedy: Remedy::Set(*setting), is_certain: true }
    };
    missing.map(need).collect()
}

/// A setting in words.
fn said(setting: Setting) -> String {
    match setting {
        Setting::Timeout => "rpl_semi_sync_source_timeout of a day or more (milliseconds)".into(),
        Setting::SourceOff => {
            "rpl_semi_sync_source_enabled = OFF on a replica (its applier would hang)".into()
        }
        Setting::SyncBinlog
        | Setting::FlushLog
        | Setting::SyncRelayLog
        | Setting::BootReadOnly
        | Setting::SkipReplicaStart
        | Setting::WaitPoint
        | Setting::StopTimeout
        | Setting::Plugins
        | Setting::WaitNoReplica => {
            let pairs = setting.variables().iter().map(|(name, value)| format!("{name} = {value}"));
            pairs.collect::<Vec<_>>().join(", ")
        }
    }
}

fn plugins(server: &ServerDefinition, facts: &ServerFacts, is_primary: bool) -> Option<Need> {
    let has = |is_so: fn(&SemiSync) -> bool| facts.semi_sync.as_ref().is_some_and(is_so);
    let what = match (has(|it| it.has_source), has(|it| it.has_replica), is_primary) {
        (false, _, true) => "the semi-sync plugins",
        (false, _, false) if server.promotion != PromotionRule::Never => {
            "the semi-sync source plugin (without it the server cannot be promoted)"
        }
        (_, false, _) if server.acker => {
            "the semi-sync replica plugin (without it the server cannot acknowledge commits)"
        }
        (_, _, _) => return None,
    };
    Some(Need { what: what.into(), remedy: Remedy::Set(Setting::Plugins), is_certain: true })
}

fn hand(what: String, text: String) -> Need {
    Need { what, remedy: Remedy::Hand { text }, is_certain: true }
}

fn of_primary(case: Case<'_>, regime: &Regime, facts: &ServerFacts) -> Vec<Need> {
    let Some(semi_sync) = facts.semi_sync.as_ref().filter(|semi_sync| semi_sync.has_source) else {
        return Vec::new();
    };
    let acks = case.cluster.definition.acks;
    let wanted = [Setting::WaitPoint, Setting::WaitNoReplica, Setting::Timeout];
    let mut out = settings(facts, &wanted, true);
    let arm = |what: String| Need { what, remedy: Remedy::Arm { acks }, is_certain: true };
    if !semi_sync.source_enabled {
        out.push(arm("rpl_semi_sync_source_enabled = ON".into()));
    }
    if semi_sync.has_fallen_back {
        let text = "-- reconnect the replicas: semi-sync is on again once one has caught up";
        out.push(hand(format!("active semi-sync ({})", SemiSync::FALLEN_BACK), text.into()));
    }
    if semi_sync.acks < acks {
        out.push(arm(format!(
            "rpl_semi_sync_source_wait_for_replica_count = {acks}, as configured (it is {})",
            semi_sync.acks
        )));
    }
    out.extend(strangers(case, regime, facts));
    out
}

/// Somebody acknowledges who is not defined: more semi-sync clients than ackers that acknowledge, and
/// connections under accounts that are nobody's, or twice under one. (The count alone may be of a
/// connection that broke a moment ago.)
fn strangers(case: Case<'_>, regime: &Regime, facts: &ServerFacts) -> Option<Need> {
    let Case { cluster, .. } = case;
    let semi_sync = facts.semi_sync.as_ref()?;
    let servers = cluster.definition.servers.iter().filter(|server| server.name != regime.primary);
    let known = servers.filter(|server| ackers::acknowledges(case, &server.name));
    let known = known.count();
    if semi_sync.clients as usize <= known {
        return None;
    }
    let dumps = &facts.inbound.as_ref()?.dumps;
    let accounts: BTreeSet<&String> =
        cluster.definition.servers.iter().map(|server| &server.replication_account).collect();
    let is_odd = |account: &&String| {
        !accounts.contains(account)
            || dumps.iter().filter(|other| other == account).count() > users(cluster, account)
    };
    let odd: BTreeSet<&str> = dumps.iter().filter(is_odd).map(String::as_str).collect();
    let named = odd.iter().copied().collect::<Vec<_>>().join(", ");
    (!odd.is_empty()).then(|| {
        let what = format!(
            "no semi-sync clients other than the configured ackers ({} are connected, {known} of \
             them known; check account {named})",
            semi_sync.clients
        );
        let text = "SHOW REPLICAS\n-- on the stranger:\n\
                    SET PERSIST rpl_semi_sync_replica_enabled = OFF\nSTOP REPLICA IO_THREAD\n\
                    START REPLICA IO_THREAD";
        hand(what, text.into())
    })
}

/// How many servers are defined with that account.
fn users(cluster: &ClusterState, account: &str) -> usize {
    let servers = cluster.definition.servers.iter();
    servers.filter(|server| server.replication_account == account).count()
}

fn of_replica(cluster: &ClusterState, server: &ServerDefinition, facts: &ServerFacts) -> Vec<Need> {
    let is_acker = cluster.regime().is_some_and(|regime| regime.ackers.contains(&server.name));
    if cluster.attempt.is_some() {
        return Vec::new();
    }
    let mut out = Vec::new();
    if is_acker {
        if cluster.definition.policy.needs_sync_relay_log {
            out.extend(settings(facts, &[Setting::SyncRelayLog], false));
        }
        if facts.semi_sync.as_ref().is_some_and(|it| it.has_replica && !it.replica_active) {
            let text = "SET GLOBAL rpl_semi_sync_replica_enabled = ON\nSTOP REPLICA IO_THREAD\n\
                        START REPLICA IO_THREAD";
            out.push(hand("semi-sync active on its replication connection".into(), text.into()));
        }
    }
    out.extend(settings(facts, &[Setting::SourceOff], false));
    out
}

/// What makes a failover late, or a word about it vague, and nothing unsafe: no switchover is refused
/// for want of it.
pub fn beside(cluster: &ClusterState, server: &ServerDefinition, facts: &ServerFacts) -> Vec<Need> {
    let is_primary = cluster.primary() == Some(&server.name);
    let replica = facts.replica.as_ref().filter(|_| !is_primary);
    let mut out: Vec<Need> =
        replica.and_then(|replica| of_heartbeat(cluster, facts, replica)).into_iter().collect();
    out.extend(replica.and_then(|replica| of_delay(cluster, server, replica)));
    if cluster.definition.mode == Mode::Quorum && facts.family() == Family::Mysql {
        out.extend(settings(facts, &[Setting::StopTimeout], is_primary));
        out.extend(privileged(cluster, server, facts).filter(|_| is_primary));
    }
    out
}

/// What this one alone had received would be had from it only once it has applied it.
fn of_delay(
    cluster: &ClusterState,
    server: &ServerDefinition,
    replica: &ReplicaFacts,
) -> Option<Need> {
    let is_acker = cluster.regime().is_some_and(|regime| regime.ackers.contains(&server.name));
    let delay = replica.delay_seconds;
    (is_acker && delay > 0).then(|| {
        let what = format!(
            "no SOURCE_DELAY on an acker (it is {delay} s): if its relay logs cannot be read over \
             SSH, a failover waits that long for transactions that only this replica received"
        );
        let text = "STOP REPLICA SQL_THREAD\n\
             CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 0\n\
             START REPLICA SQL_THREAD\n\
             -- or let other replicas acknowledge: set acker = false in the cluster configuration";
        hand(what, text.into())
    })
}

/// The second key is as good as the heartbeats; asked for in every mode.
fn of_heartbeat(
    cluster: &ClusterState,
    facts: &ServerFacts,
    replica: &ReplicaFacts,
) -> Option<Need> {
    let (wanted, found) = (heartbeat(cluster, replica), replica.options.heartbeat_ms);
    (wanted.0 != found).then(|| {
        let what = format!(
            "SOURCE_HEARTBEAT_PERIOD of at most {wanted} (it is {} s): a silent primary is \
             noticed only after two heartbeat periods",
            seconds(found)
        );
        relink(facts, what, None, wanted)
    })
}

/// Steps would be refused by the server, and only a failover would show it; asked for in every mode.
pub fn of_managers(
    cluster: &ClusterState,
    server: &ServerDefinition,
    facts: &ServerFacts,
) -> Option<Need> {
    let lacking = &facts.inbound.as_ref()?.lacking;
    let named = lacking.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    (!lacking.is_empty()).then(|| {
        let account = cluster.definition.admin_account_on(server);
        let what = format!(
            "{named} for the managers' account {account}: the server would refuse failover \
                 steps"
        );
        hand(what, format!("GRANT {named} ON *.* TO '{account}'@'%'"))
    })
}

/// MariaDB does not say what a replica has received that follows by file and position; asked for in every
/// mode.
pub fn of_link(facts: &ServerFacts) -> Option<Need> {
    let replica = facts.replica.as_ref()?;
    let is_untold = facts.family() == Family::MariaDb && !replica.auto_position;
    is_untold.then(|| {
        let what = "MASTER_USE_GTID = slave_pos (it replicates by file and position, so a failover \
             must wait until it has applied its whole relay log)";
        let text = "STOP SLAVE\nCHANGE MASTER TO MASTER_USE_GTID = slave_pos\nSTART SLAVE";
        hand(what.into(), text.into())
    })
}

/// As it is, if that is often enough.
fn heartbeat(cluster: &ClusterState, replica: &ReplicaFacts) -> Millis {
    let wanted = cluster.definition.policy.heartbeat_ms;
    let found = replica.options.heartbeat_ms;
    if (1..=wanted.0).contains(&found) { Millis(found) } else { wanted }
}

/// As SQL has it.
pub fn seconds(millis: u64) -> f64 {
    f64::from(u32::try_from(millis).unwrap_or(u32::MAX)) / 1e3
}

fn relink(
    facts: &ServerFacts,
    what: String,
    account: Option<String>,
    heartbeat_ms: Millis,
) -> Need {
    let remedy = Remedy::Relink { account, heartbeat_ms };
    match facts.changes_links() {
        true => Need { what, remedy, is_certain: true },
        false => hand(what, remedy.lines().join("\n")),
    }
}

/// Whoever may do so writes on a primary that is made read-only, and stays on one that cuts its clients.
fn privileged(
    cluster: &ClusterState,
    server: &ServerDefinition,
    facts: &ServerFacts,
) -> Option<Need> {
    let is_ours = |account: &&String| *account == cluster.definition.admin_account_on(server);
    let accounts = &facts.inbound.as_ref()?.privileged;
    let accounts: Vec<&str> =
        accounts.iter().filter(|account| !is_ours(account)).map(String::as_str).collect();
    (!accounts.is_empty()).then(|| {
        let what = format!(
            "application accounts without SUPER and CONNECTION_ADMIN (connected with these \
             privileges: {}): read_only does not stop them",
            accounts.join(", ")
        );
        let revoke = |account: &&str| {
            format!("REVOKE IF EXISTS SUPER, CONNECTION_ADMIN ON *.* FROM '{account}'@'%'")
        };
        let lines: Vec<String> = accounts.iter().map(revoke).collect();
        hand(what, lines.join("\n") + "\n-- this takes effect at the account's next connection")
    })
}

/// Its link uses another account than it is defined with: locking that one would not lock it out. One that
/// is defined with an account for several gets its own.
fn under_another(
    cluster: &ClusterState,
    server: &ServerDefinition,
    facts: &ServerFacts,
) -> Option<Need> {
    let replica = facts.replica.as_ref()?;
    let (wanted, found) = (&server.replication_account, &replica.account);
    let is_shared = !cluster.definition.sharing_account(&server.name).is_empty();
    (!found.is_empty() && found != wanted && !is_shared).then(|| {
        let what = format!("replication with the configured account {wanted:?} (it is {found:?})");
        relink(facts, what, Some(wanted.clone()), heartbeat(cluster, replica))
    })
}

fn of_boot(facts: &ServerFacts) -> Vec<Need> {
    let mut out = Vec::new();
    if facts.boot != Boot::ReadOnly {
        let doubt = match facts.boot {
            Boot::Open | Boot::ReadOnly => "",
            Boot::Unknown => " (unknown: the value was changed at run time and is not persisted)",
        };
        out.push(Need {
            what: format!("read_only = ON and super_read_only = ON at boot{doubt}"),
            remedy: Remedy::Set(Setting::BootReadOnly),
            is_certain: facts.boot == Boot::Open,
        });
    }
    if !facts.skips_replica_start {
        let is_certain = facts.has_persist();
        let doubt =
            if is_certain { "" } else { " (this server version does not report the value)" };
        let what = format!("skip_replica_start = ON at boot{doubt}");
        out.push(Need { what, remedy: Remedy::Set(Setting::SkipReplicaStart), is_certain });
    }
    out
}

/// One account for several servers: none of them could be locked out, and a stranger with that
/// account looks like one of them. The primary has no link: it keeps the account once it is the last.
fn of_account(
    cluster: &ClusterState,
    server: &ServerDefinition,
    facts: &ServerFacts,
) -> Option<Need> {
    let others = cluster.definition.sharing_account(&server.name);
    let named = others.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
    let account = format!("repl_{}", server.name);
    let is_taken = cluster.definition.servers.iter().any(|it| it.replication_account == account);
    (!others.is_empty()).then(|| {
        let what = format!(
            "a replication account of its own (it shares {:?} with {named}, so none of them can \
             be locked out separately)",
            server.replication_account
        );
        let replica = facts.replica.as_ref().filter(|_| facts.changes_links());
        match replica {
            None if cluster.primary() == Some(&server.name) => hand(
                what,
                "-- nothing to do here: this server keeps the account once the other servers \
                     have their own"
                    .into(),
            ),
            Some(replica) if !is_taken && account.len() <= ACCOUNT => {
                let heartbeat_ms = heartbeat(cluster, replica);
                let remedy = Remedy::Account { account, heartbeat_ms };
                Need { what, remedy, is_certain: true }
            }
            Some(_) | None => {
                let text = "-- in this order: create an account on the primary, make this server \
                     replicate with it, and set it as the server's replication_account in the \
                     cluster configuration";
                hand(what, text.into())
            }
        }
    })
}

/// Longest name of an account.
/// **Source:** MySQL manual, "Account User Names and Passwords".
const ACCOUNT: usize = 32;

impl Remedy {
    /// Statements, one per line; a line that begins with `--` is for people.
    pub fn lines(&self) -> Vec<String> {
        match self {
            Remedy::Set(setting) => setting.statements(),
            Remedy::Arm { acks } => vec![
                format!("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = {acks}"),
                "SET GLOBAL rpl_semi_sync_source_enabled = ON".into(),
            ],
            Remedy::Relink { account, heartbeat_ms } => {
                let login = account.as_ref().map_or_else(String::new, |account| {
                    format!("SOURCE_USER = '{account}', SOURCE_PASSWORD = '...', ")
                });
                vec![
                    "STOP REPLICA IO_THREAD".into(),
                    format!(
                        "CHANGE REPLICATION SOURCE TO {login}SOURCE_HEARTBEAT_PERIOD = {}",
                        seconds(heartbeat_ms.0)
                    ),
                    "START REPLICA IO_THREAD".into(),
                ]
            }
            Remedy::Account { account, heartbeat_ms } => {
                let (account, heartbeat_ms) = (account.clone(), *heartbeat_ms);
                let make = [
                    "-- on the primary:".into(),
                    format!("CREATE USER '{account}'@'%' IDENTIFIED BY '...'"),
                    format!("GRANT REPLICATION SLAVE ON *.* TO '{account}'@'%'"),
                    "-- then on this server:".into(),
                ];
                let last = format!(
                    "-- and set replication_account = \"{account}\" in the cluster configuration"
                );
                let link = Remedy::Relink { account: Some(account), heartbeat_ms }.lines();
                make.into_iter().chain(link).chain([last]).collect()
            }
            Remedy::Hand { text } => text.lines().map(str::to_owned).collect(),
        }
    }
}
