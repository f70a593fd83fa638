//! Decides the steps of a rewind (docs/internals/rewind.md), and forecasts the primary's way back.

use super::classify;
use crate::{
    decide::{
        case::Case,
        rules::{
            failover::{gate, order},
            server::{copy, fault::Fault, fitness, identity, member, traits, variables},
        },
        view::{ClusterView, View},
    },
    model::{
        Assumption, ClusterName, GtidSet, HostFault, Micros, Mono, Obstacle, Refusal, Route,
        ServerFacts, ServerName, StepKind, StepRecord, Supervision,
        crash::Redo,
        identity::{Renewal, server_id},
        rewind::{Miss, Rewind, RewindTask, Succession},
    },
    state::Standing,
};

/// A primary that this manager has not reached for so long, without a failover, may start.
const UNDECIDED: Micros = Micros(5_000_000);

/// The demotion of a former primary that answers again waits at most so long for a new SSH login.
pub const LOGIN_WAIT: Micros = Micros(4_000_000);

/// Why the managers would not rewind a server after its crash as the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hurdle {
    Mode,
    Release,
    NoUnit,
    NoControl,
    OldSystemd,
    OrderlyStop,
    Tables,
    Unreadable,
    NoDelay,
    Unflushed,
    Unsynced,
    ServerId,
    Statements,
    Relaxed,
}

impl Hurdle {
    /// The crashes that cost a copy, as a clause about the server.
    pub fn occasion(self) -> &'static str {
        match self {
            Self::Unflushed => "after any crash",
            Self::Unsynced => "after a power loss",
            _ => "if it has an unacknowledged commit",
        }
    }

    /// A clause.
    pub fn sentence(self) -> &'static str {
        match self {
            Self::Mode => "a rewind needs quorum mode, and repair = true",
            Self::Release => "a rewind needs MariaDB, or MySQL 8.0.26 or newer with GTIDs",
            Self::NoUnit => "a rewind needs the server's ssh and service settings",
            Self::NoControl => "a rewind needs a unit whose main process is mysqld",
            Self::OldSystemd => "a rewind needs systemd 231 or newer",
            Self::OrderlyStop => "a rewind needs a unit that stops mysqld with SIGKILL",
            Self::Tables => "a rewind needs proof that all tables are transactional",
            Self::Unreadable => "a rewind needs a binary log that the managers can read over SSH",
            Self::NoDelay => {
                "a rewind needs a unit that waits for the managers after a crash, which they could not set up"
            }
            Self::Unflushed | Self::Unsynced => "a rewind needs innodb_flush_log_at_trx_commit = 1",
            Self::ServerId => {
                "a rewind or a copy needs to change the server_id, so the host must run one mysqld, whose option file ends with an !includedir line, and nothing may set server_id after zz-conclave.cnf in that folder"
            }
            Self::Statements => {
                "a rewind needs binlog_format = ROW, which `conclave cluster harden` sets"
            }
            Self::Relaxed => {
                "a rewind needs innodb_flush_log_at_trx_commit = 1 and sync_binlog = 1"
            }
        }
    }
}

fn is_mariadb(case: Case<'_>, server: &ServerName) -> bool {
    member::known_uuid(case.cluster, server).and_then(server_id).is_some()
}

/// The first hurdle that the record shows. The record also serves while the server is down.
fn recorded_hurdle(case: Case<'_>, server: &ServerName) -> Option<Hurdle> {
    let (definition, traits) = (&case.cluster.definition, traits::of(case, server));
    let has_unit = definition.server(server).is_some_and(member::can_start)
        && order::service(case.cluster, case.seen, server).is_some();
    let is_killed = |it: &Supervision| match it {
        Supervision::Unit { kill_signal, has_stop_command, .. } => {
            ["9", "SIGKILL"].contains(&kill_signal.as_str()) && !has_stop_command
        }
        Supervision::None => true,
    };
    let is_transactional = traits
        .tables
        .map_or(definition.policy.assume.contains(&Assumption::TransactionalTables), |it| {
            it.is_empty()
        });
    let is_mariadb = is_mariadb(case, server);
    let hurdles = [
        (
            !definition.mode.counts_acks()
                || definition.policy.watch_only
                || !definition.policy.repair,
            Hurdle::Mode,
        ),
        (
            !is_mariadb
                && case
                    .seen
                    .last_answer(server)
                    .is_some_and(|it| !it.has_persist() || it.has_no_gtids()),
            Hurdle::Release,
        ),
        (!has_unit, Hurdle::NoUnit),
        (
            matches!(traits.supervision, Some(Supervision::Unit { lacks_control: true, .. })),
            Hurdle::NoControl,
        ),
        (
            matches!(traits.supervision, Some(Supervision::Unit { has_old_systemd: true, .. })),
            Hurdle::OldSystemd,
        ),
        (!traits.supervision.as_ref().is_some_and(is_killed), Hurdle::OrderlyStop),
        (!is_transactional, Hurdle::Tables),
        (is_mariadb && traits.takes_server_id != Some(true), Hurdle::ServerId),
    ];
    hurdles.into_iter().find_map(|(is_so, hurdle)| is_so.then_some(hurdle))
}

/// The same for a running primary, with the conditions that [`applies`], the steps and healing will meet after its crash.
fn hurdle(case: Case<'_>, server: &ServerName) -> Option<Hurdle> {
    let Case { cluster, seen, .. } = case;
    let member = cluster.members.get(server)?;
    let is_unreadable = matches!(seen.disks.get(server), Some((_, Err(_))))
        || matches!(seen.logins.get(server), Some(Err(_)))
        || variables::UNREADABLE_BINLOG.on(case, server).is_some();
    let is_held_up = cluster.repairs.get(server).is_some_and(StepRecord::has_failed);
    let redo = member.relaxed.map(|it| it.redo);
    let first = (redo == Some(Redo::Buffered)).then_some(Hurdle::Unflushed);
    first
        .or_else(|| recorded_hurdle(case, server))
        .or(is_unreadable.then_some(Hurdle::Unreadable))
        .or((is_held_up && !member.way_back.delays_start).then_some(Hurdle::NoDelay))
        .or(is_relaxed_mariadb(case, server).then_some(Hurdle::Relaxed))
        .or(variables::mixes_formats(case, server).then_some(Hurdle::Statements))
        .or((redo == Some(Redo::Written)).then_some(Hurdle::Unsynced))
}

/// MariaDB's recovery takes a commit that InnoDB has lost for a committed one. It then keeps the tail.
fn is_relaxed_mariadb(case: Case<'_>, server: &ServerName) -> bool {
    let member = case.cluster.members.get(server);
    is_mariadb(case, server)
        && member.is_some_and(|it| it.relaxed.is_some() || it.has_crashed_unflushed)
}

/// Whether a running server has the transactions that the failover has kept. MariaDB's recovery may also remove the last of those.
fn is_kept_elsewhere(case: Case<'_>, server: &ServerName, succession: &Succession) -> bool {
    let base =
        |name| case.cluster.primary_term().filter(|it| it.primary == name).map(|it| &it.base);
    case.cluster.members.keys().filter(|it| *it != server).any(|name| {
        case.facts(name).is_some_and(|facts| {
            let has = GtidSet::union_of(base(name.clone()).into_iter().chain([&facts.executed]));
            succession.received.is_subset(&has)
        })
    })
}

fn step(task: RewindTask) -> StepKind {
    StepKind::Rewind { task }
}

/// The next step on a running primary. These steps come after every repair.
pub(crate) fn on_primary(
    case: Case<'_>,
    server: &ServerName,
    facts: &ServerFacts,
) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let member = cluster.members.get(server).filter(|_| facts.is_writable())?;
    // A failed repair task stays on record for the operator, and a routine has its own step.
    let is_ours = |it: &StepRecord| {
        matches!(
            it.goal,
            StepKind::Rewind { .. }
                | StepKind::Unfence
                | StepKind::Task { task: crate::model::Task::CommitEmpty(_) }
        )
    };
    if !cluster.repairs.get(server).is_none_or(is_ours) {
        return None;
    }
    let succession = cluster.members.iter().find_map(|(name, old)| {
        let is_due = old.standing != Standing::Member
            && old.way_back.succession.is_none()
            && (cluster.definition.policy.heal || old.way_back.delays_start);
        let found = is_due.then(|| classify::succession(cluster, name).ok())?;
        let succession = Box::new(found.filter(|it| {
            cluster
                .primary_term()
                .is_some_and(|primary_term| was_last(case, it, primary_term.epoch))
        })?);
        Some(step(RewindTask::NoteSuccession { server: name.clone(), succession }))
    });
    let log_bin = member.files.as_ref().and_then(|it| it.log_bin.clone());
    let has_failed = cluster.repairs.get(server).is_some_and(|it| {
        order::failures(it) >= order::TRIES && cluster.running_routine().is_some()
    });
    // The unit deletes its note when it starts mysqld.
    let audit =
        seen.audits.get(server).filter(|it| seen.ended.values().all(|ended| *ended <= it.host_at));
    let is_lost = audit.and_then(|it| it.host.as_ref()).is_some_and(|it| it.lacks_delay);
    let is_due = (!member.way_back.delays_start || is_lost)
        && recorded_hurdle(case, server).is_none()
        && seen.logins.get(server) == Some(&Ok(()))
        && !has_failed
        && !cluster.is_leaving();
    succession
        .or_else(|| Some(step(RewindTask::DelayStart { log_bin: log_bin.filter(|_| is_due)? })))
}

/// Whether this failover, or one that has superseded it, has made the present primary.
fn was_last(case: Case<'_>, succession: &Succession, primary_since: crate::model::Epoch) -> bool {
    let mut between =
        case.cluster.closed().filter(|it| (succession.epoch..primary_since).contains(&it.epoch()));
    between.all(|it| matches!(it.outcome, Some(crate::model::Outcome::Superseded { .. })))
}

/// Ends the delay on a server that is a replica again, and on a dead primary that no failover replaces.
pub(crate) fn release(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let Case { view, cluster, seen } = case;
    cluster.members.get(server).filter(|it| {
        it.way_back.delays_start && (it.standing == Standing::Member || it.left_out.is_some())
    })?;
    let is_due = match (cluster.is_primary(server), case.facts(server)) {
        (true, None) => {
            let is_lasting = |it: &Refusal| {
                !it.is_passing()
                    && !matches!(it, Refusal::NotDown { .. } | Refusal::StillHeard { .. })
            };
            let lost = seen.lost.get(&Route::Server(server.clone()));
            lost.is_some_and(|since| view.now.since(*since) > UNDECIDED)
                || lost.is_some() && !gate::standing(case).is_empty()
                || gate::dead(case, None).is_empty()
                    && gate::feasible(case, Fault::Present, None).iter().any(is_lasting)
        }
        (false, Some(_)) => {
            cluster.repairs.get(server).is_none_or(|it| it.goal == StepKind::Unfence)
        }
        (true, Some(_)) => !cluster.definition.policy.repair,
        (false, None) => false,
    };
    (is_due && seen.logins.get(server) == Some(&Ok(()))).then_some(StepKind::Unfence)
}

/// The failover that has replaced the server, if a request to rejoin rewinds it. The server must be down, and have a tail.
pub(crate) fn applies(case: Case<'_>, server: &ServerName) -> Option<Succession> {
    let member = case.cluster.members.get(server)?;
    let is_due = matches!(member.standing, Standing::Former { .. })
        && member.way_back.delays_start
        // The managers have disabled semi-sync on it, which commits the waiting transactions.
        && member.cut.is_none()
        && !fitness::recorded(case.cluster, server).is_half_copied()
        && recorded_hurdle(case, server).is_none();
    is_due.then(|| classify::succession(case.cluster, server).ok())?
}

/// Whether healing kills a former primary whose commits still wait. Making it read-only would commit them.
pub(crate) fn needs_kill(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    // A server that its guard has closed can wait for SSH without a limit.
    (facts.offline || !matches!(case.seen.logins.get(server), Some(Err(_))))
        && prefers_kill(case, server, facts)
}

/// Whether a new SSH login decides between that kill and a demotion. The server acknowledges no commit meanwhile.
pub(crate) fn awaits_login(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    has_outdated_login(case.seen, server, case.view.now) && prefers_kill(case, server, facts)
}

/// Whether the server has just begun to answer again, and the failure of its SSH login may date from the outage.
pub fn has_outdated_login(seen: &ClusterView, server: &ServerName, now: Mono) -> bool {
    matches!(seen.logins.get(server), Some(Err(_)))
        && seen.contacts.get(server).is_some_and(|contact| {
            now.since(contact.since) < LOGIN_WAIT
                && seen.relogins.get(server).is_none_or(|began| *began < contact.since)
        })
}

/// The conditions of the kill, apart from the SSH login.
fn prefers_kill(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    let has_failed =
        |it: &StepRecord| it.goal == StepKind::MakeReadOnly || order::failures(it) >= order::TRIES;
    case.cluster.definition.policy.heal
        && case.cluster.pause.is_none()
        && facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled && it.waiting > 0)
        && !case.cluster.repairs.get(server).is_some_and(has_failed)
        && applies(case, server).is_some()
}

/// The next step before the start of a server that is down. `None`: mysqld may start.
pub(crate) fn next(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    next_if(case, server, |succession| is_kept_elsewhere(case, server, succession))
}

/// Whether only the silence of all other servers prevents MariaDB's recovery, as after a power cut of the site.
pub(crate) fn awaits_other_server(case: Case<'_>, server: &ServerName) -> bool {
    case.cluster.members.keys().all(|it| case.facts(it).is_none())
        && next_if(case, server, |_| true).is_some()
}

fn next_if(
    case: Case<'_>,
    server: &ServerName,
    is_kept: impl Fn(&Succession) -> bool,
) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    let (succession, member) = applies(case, server).zip(cluster.members.get(server))?;
    // A host that does not answer cannot start the server either.
    let is_given_up = cluster.repairs.get(server).is_some_and(|it| match it.goal {
        StepKind::Rewind { .. } => {
            it.runs
                .iter()
                .filter(|run| run.outcome.is_some() && run.obstacle() != Some(Obstacle::Host))
                .count()
                > order::TRIES
        }
        StepKind::StartServer => true,
        _ => false,
    });
    if is_given_up {
        return None;
    }
    // A later failover may have promoted a replica with some of the tail. The server could not fetch those commits again.
    let kept = cluster.primary_term()?.base.of_origins(&[member.uuid.as_deref()?]);
    match member.way_back.rewind.clone() {
        None => Some(step(RewindTask::Prepare {
            received: succession.received.union(&kept),
            up_to: succession.up_to,
        })),
        Some(Rewind::Prepared { tail, saved }) => {
            let is_tail = tail.gtids.common(&kept).is_empty();
            let cut = step(RewindTask::Cut { tail, saved });
            let has_begun = member.way_back.is_recovering
                || cluster.repairs.get(server).is_some_and(|it| it.goal == cut);
            let is_safe = !cut.truncates_by_recovery()
                || has_begun && member.has_crashed_unflushed
                || is_kept(&succession) && !is_relaxed_mariadb(case, server);
            (is_tail && is_safe).then_some(cut)
        }
        // A reader may have received commits that an unsynced binlog has lost.
        Some(Rewind::Missed { why: Miss::NothingToCut })
            if member.relaxed.is_some_and(|it| it.is_binlog_unsynced)
                && member.renewal != Some(Renewal::Written) =>
        {
            identity::renewal(case, server)
        }
        Some(Rewind::Cut { .. } | Rewind::Kept { .. } | Rewind::Missed { .. }) => None,
    }
}

/// The way on which the primary would become a replica after a crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Way {
    Rewind,
    /// A copy of a donor, with its size if that is known.
    Copy(Hurdle, Option<u64>),
    /// An operator must act, for this reason.
    Person(String),
}

/// `None`: no primary answers, or a failover runs.
pub fn forecast(view: &View, name: &ClusterName) -> Option<Way> {
    let case = Case::of(view, name).filter(|it| it.cluster.attempt.is_none())?;
    let Case { cluster, seen, .. } = case;
    let primary = cluster.primary()?;
    let hurdle = case.facts(primary).map(|_| hurdle(case, primary))?;
    let person = |why: &str| Some(Way::Person(why.into()));
    if cluster.primary_term()?.acks == 0 || !cluster.definition.mode.counts_acks() {
        return person(
            "only commits that wait for ackers, as in quorum mode, can be proved never acknowledged",
        );
    }
    if !cluster.definition.policy.heal {
        let (flag, way) =
            if hurdle.is_none() { ("", "rewinds") } else { (" --discard-proved", "rebuilds") };
        return person(&format!("heal is off; `conclave rejoin {name} {primary}{flag}` {way} it"));
    }
    if !cluster.definition.server(primary).is_some_and(member::can_start) {
        return person("the managers can start it only with its ssh and service settings");
    }
    if cluster.pause.is_some() {
        return person("healing waits while the cluster is paused");
    }
    if traits::may_boot_writable(case, primary) {
        return person("the managers start no server that boots writable");
    }
    let faults = seen.audits.get(primary).and_then(|it| it.host.as_ref()).map(|it| &it.faults);
    if let Some(fault) =
        faults.into_iter().flatten().find(|it| matches!(it, HostFault::ToolFails { .. }))
    {
        return person(&fault.sentence());
    }
    let Some(hurdle) = hurdle else { return Some(Way::Rewind) };
    if traits::of(case, primary).takes_server_id == Some(false) && is_mariadb(case, primary) {
        return person(Hurdle::ServerId.sentence());
    }
    let copier = match traits::copier(case, primary) {
        Ok(copier) => copier,
        Err(why) => return person(&why),
    };
    if let Some((engine, table)) = traits::of(case, primary)
        .tables
        .into_iter()
        .flatten()
        .find(|it| copier.loses_rows_of(&it.0))
    {
        return person(&format!("a copy would lack the rows of {table}, which uses {engine}"));
    }
    if let Some(unfit) = copy::without_donor(case, primary) {
        return person(&unfit.to_string());
    }
    if let Some(why) = copy::cannot_keep_at_all(case, primary) {
        return person(&copy::only_on_request(name, primary, &why));
    }
    Some(Way::Copy(hurdle, copy::bytes(case, primary)))
}
