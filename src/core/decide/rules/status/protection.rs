//! Decides how far a cluster is protected. The status document, the metric, the page and the judges read this answer.

use super::headline::Assessment;
use crate::{
    decide::{
        case::Case,
        rules::server::{check, member},
        view::View,
    },
    model::{ClusterName, Problem},
    state::Standing,
};

/// How far a cluster is protected against the failure of its primary; the worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// No failover would work.
    Missing,
    /// The leader did not answer, or the primary has stopped answering it.
    Unknown,
    /// A failover or switchover is running.
    Changing,
    /// A failover would work, but a premise of its guarantees is false or not known.
    AtRisk,
    /// A failover would work after some kinds of failure only, or could lose writes by design.
    Partial,
    /// No weakness is known, and a fresh probe or a first audit is still to come.
    Checking,
    /// A failover would work after every kind of failure.
    Full,
}

impl Level {
    /// Every level with its code, and with the words after "app1 is".
    pub const ALL: [(Self, &'static str, &'static str); 7] = [
        (Self::Missing, "missing", "NOT protected"),
        (Self::Unknown, "unknown", "in an unknown state"),
        (Self::Changing, "changing", "changing its primary"),
        (Self::AtRisk, "at_risk", "AT RISK"),
        (Self::Partial, "partial", "partly protected"),
        (Self::Checking, "checking", "being checked"),
        (Self::Full, "full", "protected"),
    ];

    /// A code of a later version counts as `Unknown`.
    pub fn of(code: &str) -> Self {
        Self::ALL.iter().find(|it| it.1 == code).map_or(Self::Unknown, |it| it.0)
    }

    /// The value of `level` in the status document.
    pub fn code(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// The words after "app1 is".
    pub fn words(self) -> &'static str {
        Self::ALL[self as usize].2
    }

    /// Whether each forecast holds as it stands: no risk, no running failover and no outage limits it.
    pub fn trusts_forecasts(self) -> bool {
        self >= Self::Partial
    }
}

/// The forecast for one kind of failure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome {
    /// It names a new primary.
    pub fails_over: bool,
    /// It states a possible loss.
    pub may_lose: bool,
    /// Its refusals or its loss last only until a fresh probe or a first audit ends.
    pub awaits_probes: bool,
}

/// The facts that decide the level. The default has no weakness, and no forecast.
#[derive(Clone, Debug, Default)]
pub struct Signs {
    pub lacks_quorum: bool,
    pub is_leader_silent: bool,
    pub has_attempt: bool,
    pub lacks_primary: bool,
    pub is_primary_down: bool,
    /// The leader has no current answer of the primary.
    pub is_primary_silent: bool,
    pub do_commits_hang: bool,
    pub has_critical_problem: bool,
    /// A premise of a guarantee is false or not known.
    pub has_risk: bool,
    /// The result of another check is not known, and no first audit is awaited for it.
    pub has_unknown_check: bool,
    pub has_failing_publisher: bool,
    /// A failover would need the acknowledgements of a server that a person is working on.
    pub needs_server_aside: bool,
    /// A failover would need a server that answers, and has not rejoined yet.
    pub needs_rejoin: bool,
    /// A crash may have cost a server rows.
    pub has_rows_in_doubt: bool,
    /// The data of a server exceeds a limit of the replicated state.
    pub exceeds_limit: bool,
    /// The first audit of a server has not ended.
    pub awaits_audit: bool,
    pub outcomes: Vec<Outcome>,
}

impl Signs {
    /// The signs of one cluster. `checks` are its [`check::findings`]. The caller adds those of the group.
    pub fn of(
        view: &View,
        name: &ClusterName,
        found: Assessment<'_>,
        checks: &[check::Finding],
    ) -> Self {
        let Some(cluster) = view.group.get(name) else { return Self::default() };
        let has = |is_it: fn(&Problem) -> bool| found.problems.iter().any(is_it);
        let settled = || checks.iter().filter(|it| !it.is_awaited);
        let (case, seen) = (Case::of(view, name), view.clusters.get(name));
        let replicas = cluster.members.keys().filter(|server| {
            !cluster.is_primary(server)
                && member::is_member(cluster, server)
                && case.and_then(|case| case.facts(server)).is_some_and(|it| it.replica.is_some())
        });
        let acks = cluster.primary_term().map_or(0, |it| it.acks) as usize;
        let are_too_few = replicas.count() <= if cluster.witnesses.is_empty() { acks } else { 0 };
        let has_former = cluster.members.iter().any(|(server, it)| {
            matches!(it.standing, Standing::Former { .. })
                && case.and_then(|case| case.facts(server)).is_some()
        });
        let has_failed = |destination: &str| {
            seen.and_then(|it| it.publishers.get(destination)).is_some_and(|it| it.error.is_some())
        };
        let outcome = |it: &super::forecast::Forecast| Outcome {
            fails_over: it.to.is_some(),
            may_lose: it.possible_loss.is_some(),
            awaits_probes: it.awaits_probes,
        };
        Self {
            lacks_quorum: false,
            is_leader_silent: false,
            has_attempt: cluster.attempt.is_some(),
            lacks_primary: cluster.primary().is_none(),
            is_primary_down: has(|it| matches!(it, Problem::PrimaryDown { .. })),
            is_primary_silent: case
                .zip(cluster.primary())
                .is_some_and(|(case, it)| super::sight::current_facts(case, it).is_none()),
            do_commits_hang: has(|it| matches!(it, Problem::LastAckerLost { .. })),
            has_critical_problem: has(Problem::is_critical),
            has_risk: settled().any(|it| !it.check.stake.is_empty()),
            has_unknown_check: settled().any(|it| !it.need.is_certain),
            has_failing_publisher: cluster.definition.destinations().any(|it| has_failed(&it.name)),
            needs_server_aside: has(|it| matches!(it, Problem::SetAside { .. }))
                && cluster.witnesses.is_empty()
                && are_too_few,
            needs_rejoin: has_former && are_too_few,
            has_rows_in_doubt: has(|it| matches!(it, Problem::RowsMayBeLost { .. })),
            exceeds_limit: has(|it| matches!(it, Problem::TooLarge { .. })),
            awaits_audit: case.is_some_and(|case| {
                cluster.definition.servers.iter().any(|it| check::awaits_audit(case, it))
            }),
            outcomes: found.forecasts.iter().map(outcome).collect(),
        }
    }
}

/// The reason for a level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    NoQuorum,
    LeaderSilent,
    Attempt,
    NoPrimary,
    PrimaryDown,
    CommitsHang,
    NoFailover,
    Outage,
    PrimarySilent,
    Risk,
    TooLarge,
    Unchecked,
    Refused,
    SetAside,
    RowsInDoubt,
    Publisher,
    Loss,
    Rejoin,
    AwaitsProbes,
    FailsOver,
}

impl Reason {
    /// The first reason that applies. The worst reasons come first.
    pub fn of(signs: &Signs) -> Self {
        let settled = || signs.outcomes.iter().filter(|it| !it.awaits_probes);
        let awaits_probes = signs.outcomes.iter().any(|it| it.awaits_probes);
        let reasons = [
            (signs.lacks_quorum, Self::NoQuorum),
            (signs.is_leader_silent, Self::LeaderSilent),
            (signs.has_attempt, Self::Attempt),
            (signs.lacks_primary, Self::NoPrimary),
            (signs.is_primary_down, Self::PrimaryDown),
            (signs.do_commits_hang, Self::CommitsHang),
            (!awaits_probes && settled().all(|it| !it.fails_over), Self::NoFailover),
            (signs.has_critical_problem, Self::Outage),
            (signs.is_primary_silent, Self::PrimarySilent),
            (signs.has_risk, Self::Risk),
            (signs.exceeds_limit, Self::TooLarge),
            (signs.has_unknown_check, Self::Unchecked),
            (settled().any(|it| !it.fails_over), Self::Refused),
            (signs.needs_server_aside, Self::SetAside),
            (signs.has_rows_in_doubt, Self::RowsInDoubt),
            (signs.has_failing_publisher, Self::Publisher),
            (settled().any(|it| it.may_lose), Self::Loss),
            (signs.needs_rejoin, Self::Rejoin),
            (awaits_probes || signs.awaits_audit, Self::AwaitsProbes),
        ];
        reasons.into_iter().find(|it| it.0).map_or(Self::FailsOver, |it| it.1)
    }

    /// The level, and the value of `reason` in the status document.
    pub fn row(self) -> (Level, &'static str) {
        match self {
            Self::NoQuorum => (Level::Missing, "no_quorum"),
            Self::LeaderSilent => (Level::Unknown, "leader_silent"),
            Self::Attempt => (Level::Changing, "attempt"),
            Self::NoPrimary => (Level::Missing, "no_primary"),
            Self::PrimaryDown => (Level::Missing, "primary_down"),
            Self::CommitsHang => (Level::Missing, "commits_hang"),
            Self::NoFailover => (Level::Missing, "no_failover"),
            Self::Outage => (Level::AtRisk, "outage"),
            Self::PrimarySilent => (Level::Unknown, "primary_silent"),
            Self::Risk => (Level::AtRisk, "risk"),
            Self::TooLarge => (Level::AtRisk, "too_large"),
            Self::Unchecked => (Level::Partial, "unchecked"),
            Self::Refused => (Level::Partial, "refused"),
            Self::SetAside => (Level::Partial, "set_aside"),
            Self::RowsInDoubt => (Level::Partial, "rows_in_doubt"),
            Self::Publisher => (Level::Partial, "publisher"),
            Self::Loss => (Level::Partial, "loss"),
            Self::Rejoin => (Level::Partial, "rejoin"),
            Self::AwaitsProbes => (Level::Checking, "awaits_probes"),
            Self::FailsOver => (Level::Full, "fails_over"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FINE: Outcome = Outcome { fails_over: true, may_lose: false, awaits_probes: false };
    const AWAITED: Outcome = Outcome { fails_over: false, may_lose: false, awaits_probes: true };

    fn level(outcomes: [Outcome; 3], change: fn(&mut Signs)) -> Level {
        let mut signs = Signs { outcomes: outcomes.into(), ..Signs::default() };
        change(&mut signs);
        Reason::of(&signs).row().0
    }

    #[test]
    fn each_weakness_alone_ends_full_protection() {
        assert_eq!(level([FINE; 3], |_| {}), Level::Full);
        let weaknesses: [fn(&mut Signs); 17] = [
            |it| it.needs_rejoin = true,
            |it| it.is_primary_silent = true,
            |it| it.has_rows_in_doubt = true,
            |it| it.lacks_quorum = true,
            |it| it.is_leader_silent = true,
            |it| it.has_attempt = true,
            |it| it.lacks_primary = true,
            |it| it.is_primary_down = true,
            |it| it.do_commits_hang = true,
            |it| it.has_critical_problem = true,
            |it| it.has_risk = true,
            |it| it.has_unknown_check = true,
            |it| it.has_failing_publisher = true,
            |it| it.needs_server_aside = true,
            |it| it.outcomes[2].fails_over = false,
            |it| it.outcomes[2].may_lose = true,
            |it| it.outcomes.clear(),
        ];
        for weakness in weaknesses {
            assert!(level([FINE; 3], weakness) < Level::Checking);
        }
    }

    #[test]
    fn awaited_probe_is_no_weakness_and_hides_none() {
        assert_eq!(level([FINE, AWAITED, FINE], |_| {}), Level::Checking);
        assert_eq!(level([AWAITED; 3], |_| {}), Level::Checking);
        assert_eq!(level([FINE; 3], |it| it.awaits_audit = true), Level::Checking);
        assert_eq!(level([FINE, AWAITED, Outcome::default()], |_| {}), Level::Partial);
        assert_eq!(level([AWAITED; 3], |it| it.has_risk = true), Level::AtRisk);
    }

    #[test]
    fn each_level_has_its_own_code() {
        for (level, code, words) in Level::ALL {
            assert_eq!((level.code(), level.words(), Level::of(code)), (code, words, level));
        }
    }
}
