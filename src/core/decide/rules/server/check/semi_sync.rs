//! The checks that commits wait for the agreed ackers.

use std::collections::BTreeSet;

use super::{Need, Remedy, Subject};
use crate::{
    decide::rules::server::mariadb,
    model::{
        ClusterDefinition, Family, Micros, PrimaryTerm, Receiver, SemiSync, ServerFacts,
        ServerName, Setting, Syntax, WitnessDefinition, facts::Wait,
    },
};

/// A `KILL` on a MariaDB primary is reported for this long.
const KILL_SHOWN: Micros = Micros(600_000_000);

pub(super) fn quorum_support(subject: Subject<'_>) -> Option<Need> {
    let why = mariadb::no_quorum(subject.definition, subject.member()?.facts)?;
    Some(Need::by_hand(
        why,
        "-- correct this, or set mode = \"fenced\" in the cluster configuration",
    ))
}

pub(super) fn plugins(subject: Subject<'_>) -> Option<Need> {
    let has = |is_so: fn(&SemiSync) -> bool| subject.facts.semi_sync.as_ref().is_some_and(is_so);
    let what = match (has(|it| it.has_source), has(|it| it.has_replica)) {
        (false, _) if subject.is_primary() => "the semi-sync plugins",
        (false, _) if subject.may_be_primary() => {
            "the semi-sync source plugin (without it the server cannot be promoted)"
        }
        (_, false) if subject.server.acker => {
            "the semi-sync replica plugin (without it the server cannot acknowledge commits)"
        }
        (_, _) => return None,
    };
    subject.member().map(|_| Need::new(what, Remedy::Set(Setting::Plugins)))
}

pub(super) fn promotable(subject: Subject<'_>) -> Option<Need> {
    let has_source = subject.facts.semi_sync.as_ref().is_some_and(|it| it.has_source);
    let lacks_plugin = (subject.facts.family() == Family::Mysql && !has_source).then_some(
        "the semi-sync source plugin is not installed, so its commits could not wait for acknowledgements",
    );
    mariadb::no_quorum(subject.definition, subject.facts).or(lacks_plugin).map(Need::reason)
}

/// The primary's semi-sync settings.
fn of_primary<'a>(subject: Subject<'a>) -> Option<&'a SemiSync> {
    let semi_sync = subject.member()?.facts.semi_sync.as_ref();
    semi_sync.filter(|it| it.has_source && subject.is_primary())
}

/// How the primary breaks a condition of the wait. The gate refuses by the same [`SemiSync::breach`].
fn breach(subject: Subject<'_>, wait: Wait) -> Option<String> {
    // A candidate or a restarted primary commits nothing before a step has enabled the wait.
    if subject.cluster.attempt.is_some() && subject.facts.read_only {
        return None;
    }
    of_primary(subject)?.breach(wait, subject.syntax(), subject.definition.acks)
}

fn wanted(subject: Subject<'_>, setting: Setting) -> Need {
    Need::new(subject.syntax().assignments(setting).join(", "), Remedy::Set(setting))
}

pub(super) fn wait_point(subject: Subject<'_>) -> Option<Need> {
    breach(subject, Wait::AfterSync).map(|_| wanted(subject, Setting::WaitPoint))
}

pub(super) fn wait_no_replica(subject: Subject<'_>) -> Option<Need> {
    breach(subject, Wait::WithoutReplicas).map(|_| wanted(subject, Setting::WaitNoReplica))
}

pub(super) fn timeout(subject: Subject<'_>) -> Option<Need> {
    breach(subject, Wait::Long)?;
    let name = subject.syntax().name("rpl_semi_sync_source_timeout");
    Some(Need::new(
        format!("{name} of a day or more (milliseconds)"),
        Remedy::Set(Setting::Timeout),
    ))
}

pub(super) fn enabled(subject: Subject<'_>) -> Option<Need> {
    breach(subject, Wait::Enabled)?;
    let name = subject.syntax().name("rpl_semi_sync_source_enabled");
    Some(Need::new(format!("{name} = ON"), Remedy::Arm { acks: subject.definition.acks }))
}

pub(super) fn active(subject: Subject<'_>) -> Option<Need> {
    let what = format!("active semi-sync ({})", breach(subject, Wait::Active)?);
    Some(Need::by_hand(
        what,
        "-- reconnect the replicas: semi-sync is on again once one has caught up",
    ))
}

pub(super) fn count(subject: Subject<'_>) -> Option<Need> {
    breach(subject, Wait::Count)?;
    let (name, acks) = (subject.syntax().name(Syntax::ACKS), subject.definition.acks);
    let what = format!("{name} = {acks}, as configured (it is {})", of_primary(subject)?.acks);
    Some(Need::new(what, Remedy::Arm { acks }))
}

pub(super) fn at_most_two_acks(subject: Subject<'_>) -> Option<Need> {
    let acks = of_primary(subject)?.acks.max(subject.definition.acks);
    (acks > 2).then(|| {
        let what = format!(
            "acks of 1 or 2 (it is {acks}): with more, MySQL can release a commit before that many \
             replicas have it"
        );
        Need::by_hand(what, "-- set acks = 2 in the cluster configuration")
    })
}

/// What a manager knows of a recorded acker.
#[derive(Clone, Debug, Default)]
pub struct Acker {
    /// Its identity; `None`: it was never seen.
    pub uuid: Option<String>,
    /// The account of its channel; `None`: it was never seen.
    pub account: Option<String>,
    /// Its receiver is connected without semi-sync.
    pub is_silent: bool,
    /// Its `server_id` while its receiver is connected.
    pub server_id: Option<u32>,
}

impl Acker {
    /// A witness, as a primary of that family lists it.
    pub(crate) fn of_witness(witness: &WitnessDefinition, family: Family) -> Self {
        Self {
            uuid: Some(witness.identity(family)),
            account: Some(witness.replication_account.clone()),
            is_silent: false,
            server_id: None,
        }
    }
    /// The acker by its last answer.
    pub fn of(facts: &ServerFacts) -> Self {
        let link = facts.replica.as_ref();
        let is_active = facts.semi_sync.as_ref().is_some_and(|it| it.replica_active);
        Self {
            uuid: Some(facts.uuid.clone()),
            account: link.map(|link| link.account.clone()).filter(|it| !it.is_empty()),
            server_id: link.filter(|link| link.receiver == Receiver::On).map(|_| facts.server_id),
            is_silent: !is_active && link.is_some_and(|link| link.receiver == Receiver::On),
        }
    }
}

/// The primary's semi-sync clients, and the recorded ackers among them, if it has a further client. The warning and
/// the gate both use this predicate. The connections are those of the same probe, so a recorded acker that is not
/// connected leaves no room for another server.
pub fn unknown_ackers(
    primary_term: &PrimaryTerm,
    primary: &ServerFacts,
    acker: impl Fn(&ServerName) -> Acker,
) -> Option<(usize, usize)> {
    let semi_sync = primary.semi_sync.as_ref()?;
    let clients = semi_sync.clients as usize;
    // Sessions are listed after the clients are counted, so a replica may have disconnected in between.
    let dumps = primary.inbound.as_ref().map(|it| &it.dumps).filter(|dumps| dumps.len() >= clients);
    let is_connected =
        |acker: &Acker| match (semi_sync.connected.as_ref().zip(acker.uuid.as_ref()), dumps) {
            (Some((connected, uuid)), _) => connected.contains(uuid),
            (None, Some(dumps)) => acker.account.as_ref().is_none_or(|it| dumps.contains(it)),
            (None, None) => true,
        };
    let has_others = semi_sync.connected.is_some() || dumps.is_some();
    let (listed, unlisted): (Vec<Acker>, Vec<Acker>) =
        primary_term.ackers.iter().map(acker).partition(is_connected);
    // The primary lists one replica for each `server_id`, so only its own account shows a second acker with the same id.
    let is_hidden = |it: &&Acker| {
        listed.iter().any(|twin| {
            twin.server_id.is_some() && twin.server_id == it.server_id && twin.account != it.account
        }) && dumps.zip(it.account.as_ref()).is_some_and(|(dumps, account)| dumps.contains(account))
            && semi_sync.connected.as_ref().is_some_and(|all| all.len() < clients)
    };
    let ackers: Vec<&Acker> = listed.iter().chain(unlisted.iter().filter(is_hidden)).collect();
    // An acker's own probe may predate its last reconnection. Without a further connection, no other server can be a client.
    let has_room = dumps.is_none_or(|dumps| dumps.len() > ackers.len());
    let known = ackers.iter().filter(|it| !(it.is_silent && has_others && has_room)).count();
    (clients > known).then_some((clients, known))
}

pub(super) fn known_ackers(subject: Subject<'_>) -> Option<Need> {
    of_primary(subject)?;
    let acker = |name: &ServerName| {
        let witness = subject.cluster.witnesses.get(name);
        let witness = witness.map(|it| Acker::of_witness(&it.definition, subject.facts.family()));
        let server = || subject.case?.seen.last_answer(name).map(Acker::of);
        let acker = witness.or_else(server).unwrap_or_default();
        // An attempt stops the receivers. While one stops, MariaDB shows it as connected without semi-sync.
        Acker { is_silent: acker.is_silent && subject.cluster.attempt.is_none(), ..acker }
    };
    let (clients, known) = unknown_ackers(subject.cluster.primary_term()?, subject.facts, acker)?;
    let what = format!(
        "no semi-sync clients other than the configured ackers ({clients} are connected, {known} of \
         them known{})",
        odd_accounts(subject.definition, subject.facts)
    );
    let syntax = subject.syntax();
    let mut lines = vec![
        syntax.show_replicas().to_owned(),
        "-- on the unknown replica, also in its my.cnf:".into(),
    ];
    lines.extend(syntax.set_global("rpl_semi_sync_replica_enabled", "OFF"));
    lines.extend(syntax.with_stopped("IO_THREAD", None));
    Some(Need::by_hand(what, lines.join("\n")))
}

/// Names the accounts that have more replication connections than configured servers.
fn odd_accounts(definition: &ClusterDefinition, primary: &ServerFacts) -> String {
    let dumps = primary.inbound.as_ref().map_or(&[][..], |inbound| &inbound.dumps);
    let is_odd = |account: &&String| {
        let users = definition.servers.iter().filter(|it| it.replication_account == **account);
        let witnesses =
            definition.policy.witnesses.iter().filter(|it| it.replication_account == **account);
        dumps.iter().filter(|other| other == account).count() > users.count() + witnesses.count()
    };
    let odd: BTreeSet<&str> = dumps.iter().filter(is_odd).map(String::as_str).collect();
    match odd.is_empty() {
        true => String::new(),
        false => format!("; check account {}", Vec::from_iter(odd).join(", ")),
    }
}

pub(super) fn acknowledging(subject: Subject<'_>) -> Option<Need> {
    let semi_sync = subject.settled()?.facts.semi_sync.as_ref()?;
    (subject.is_acker() && semi_sync.has_replica && !semi_sync.replica_active).then(|| {
        let syntax = subject.syntax();
        let enable = syntax.set_global("rpl_semi_sync_replica_enabled", "ON");
        let lines: Vec<String> =
            enable.into_iter().chain(syntax.with_stopped("IO_THREAD", None)).collect();
        Need::by_hand("semi-sync active on its replication connection", lines.join("\n"))
    })
}

pub(super) fn source_off(subject: Subject<'_>) -> Option<Need> {
    (!subject.settled()?.is_primary() && !Setting::SourceOff.is_met(subject.facts)).then(|| {
        let need = wanted(subject, Setting::SourceOff);
        Need { what: format!("{} on a replica (its applier would hang)", need.what), ..need }
    })
}

/// MariaDB counts `KILL` statements, but does not tell whether one has hit a commit.
pub(super) fn no_killed_commits(subject: Subject<'_>) -> Option<Need> {
    of_primary(subject)?;
    let case = subject.case?;
    (case.view.now.since(case.seen.killed_at?) < KILL_SHOWN).then(|| {
        let need = Need::by_hand(
            "no KILL of a commit, after which MariaDB answers OK without an acknowledgement",
            "-- replace the applications' query timeouts and pt-kill with max_statement_time",
        );
        need.unchecked("in the last 10 minutes, a client has run KILL while a commit was waiting")
    })
}
