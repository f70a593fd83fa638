//! The one table of the checks on a server (docs/internals/quorum-requirements.md). A check is true, false, or not known.
//! Status, the first look, `check replication`, `cluster harden`, the gate and the ranking each filter its findings.

mod accounts;
mod boot;
mod data;
mod evidence;
mod identity;
mod link;
mod need;
mod semi_sync;
mod subject;
mod table;
mod trials;
mod unit;
mod validity;
mod variables;

pub(crate) use self::{accounts::application_accounts, trials::untried_agent};
pub use self::{
    accounts::managers_privileges,
    boot::kill_signal_in,
    link::unfit_relay,
    need::{Need, Remedy},
    semi_sync::{Acker, unknown_ackers},
    subject::Subject,
    table::{
        ADDRESS_AGENTS, EQUAL_ROWS, FLUSHED_ROWS, NO_ERRANT_ROWS, PROVED_ROUTES,
        REPLICATION_ACCOUNTS, TABLE, UNPRIVILEGED_APPLICATIONS, USUAL_SETTINGS,
    },
};
pub use super::variables::variable_names;
use super::{member, variables::Harm};
use crate::{
    decide::{case::Case, view::ClusterView},
    model::{
        Assumption, AuditKind, Blocker, Guarantee, Micros, Mode, PromotionRule, ServerDefinition,
        ServerName,
    },
    state::ClusterState,
};

/// One row of [`TABLE`].
#[derive(Debug)]
pub struct Check {
    /// The stable name in JSON documents and in the manual.
    pub code: &'static str,
    /// The modes in which the check applies.
    pub modes: &'static [Mode],
    /// The consequence of a failed check.
    pub effect: Effect,
    /// The guarantees whose proof has this check as a premise.
    pub stake: &'static [Guarantee],
    /// The row's text in the manual.
    pub requirement: &'static str,
    test: Test,
    /// The audit that gives its evidence; `None`: the probe does.
    audit: Option<AuditKind>,
    /// An account that may read no table cannot make it.
    needs_tables: bool,
}

#[derive(Debug)]
enum Test {
    /// A predicate on a server that has answered.
    Plain(fn(Subject<'_>) -> Option<Need>),
    /// Harmful values of variables, on the servers that pass the filter. The leader records them.
    Variables(&'static [&'static Harm], fn(Subject<'_>) -> bool),
    /// A test with any number of findings, also for a server that is down.
    Several(fn(Case<'_>, &ServerDefinition) -> Vec<Need>),
    /// The faults that matter if the server is promoted.
    OfCandidate(fn(Case<'_>, &ServerName) -> Vec<Blocker>),
    /// The faults that matter whether the server is promoted, repointed or fenced.
    OfAnyRole(fn(&ClusterState, &ClusterView, &ServerName) -> Vec<Blocker>),
}

/// The consequence of a failed check. Status warns of the first four.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The gate refuses a failover and a switchover.
    RefusesFailover,
    /// The gate refuses a switchover if the server itself reports the fault.
    RefusesSwitchover,
    /// Nothing is refused.
    Warns,
    /// The server is promoted last, and not at all if it could take no writes.
    RanksLast,
    /// The server is not promoted.
    Excludes,
    /// Status has a note, which does not change the health. A result that is not known lowers the protection.
    Notes,
    /// Only `conclave check replication` reports it, with this advice.
    Advises(&'static str),
    /// The same, as a critical finding. Without an advice, each finding has a remedy of its own.
    FailsCheck(&'static str),
}

/// A check that a server fails, or whose result is not known.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The row.
    pub check: &'static Check,
    /// The server.
    pub server: ServerName,
    /// The evidence and the remedy.
    pub need: Need,
    /// The age of the evidence; `None`: this manager has none of its own.
    pub age: Option<Micros>,
    /// The result is not known only because the first audit of the server has not ended.
    pub is_awaited: bool,
}

impl Effect {
    /// The words after "A miss".
    pub fn words(self) -> &'static str {
        match self {
            Self::RefusesFailover => "refuses a failover",
            Self::RefusesSwitchover => "refuses a switchover",
            Self::Warns => "warns",
            Self::RanksLast => "ranks the server last",
            Self::Excludes => "prevents its promotion",
            Self::Notes => "gives a note",
            Self::Advises(_) => "is listed by `check replication`",
            Self::FailsCheck(_) => "fails `check replication`",
        }
    }
}

impl Check {
    /// The word by which an operator vouches for this check.
    pub fn assumption(&self) -> Option<Assumption> {
        Assumption::NAMED.iter().find(|(name, _)| *name == self.code).map(|(_, it)| *it)
    }

    /// Whether status warns of this check.
    pub fn is_warned_of(&self) -> bool {
        matches!(self.effect, Effect::RefusesFailover | Effect::RefusesSwitchover | Effect::Warns)
    }

    /// The row's predicate. Expired evidence still shows a fault, and shows no absence of one.
    fn need(&self, subject: Subject<'_>) -> Option<Need> {
        let is_blind = self.needs_tables && subject.facts.conditions.is_tableless;
        let blind = || {
            is_blind
                .then(|| Need::by_hand(self.code, "").unchecked("the account may read no table"))
        };
        let has_expired =
            || [AuditKind::Host, AuditKind::Data].into_iter().any(|it| subject.has_expired(it));
        match self.test {
            Test::Plain(_) if is_blind => blind(),
            Test::Plain(test) => test(subject)
                .or_else(|| has_expired().then(|| test(Subject { is_strict: true, ..subject }))?),
            Test::Variables(harms, applies) if applies(subject) => {
                harms.iter().find_map(|it| variables::need(subject, it)).or_else(blind)
            }
            Test::Variables(..) | Test::Several(_) | Test::OfCandidate(_) | Test::OfAnyRole(_) => {
                None
            }
        }
    }

    /// A premise that cannot be checked counts as unmet, unless an operator vouches for it or the mode does not rest
    /// on it.
    fn judge(&'static self, subject: Subject<'_>) -> Option<Finding> {
        let definition = subject.definition;
        let mut need = self.modes.contains(&definition.mode).then(|| self.need(subject))??;
        if !need.is_certain {
            let is_premise =
                Guarantee::of(definition.mode).iter().any(|it| self.stake.contains(it));
            let is_vouched =
                self.assumption().is_some_and(|it| definition.policy.assume.contains(&it));
            if is_vouched || !is_premise && !self.stake.is_empty() {
                return None;
            }
            if self.assumption().is_some() {
                need.what += &format!(
                    "; if you know that it holds, add \"{}\" to assume in [policy]",
                    self.code
                );
            }
        }
        let need = need.for_server(subject.syntax(), subject.server.ssh.is_some());
        Some(self.finding(subject.case, subject.server, need))
    }

    fn finding(
        &'static self,
        case: Option<Case<'_>>,
        server: &ServerDefinition,
        need: Need,
    ) -> Finding {
        let age = case.and_then(|Case { view, seen, .. }| {
            let at = match self.audit {
                Some(kind) => seen.audits.get(&server.name)?.read_at(kind)?,
                None => seen.observations.get(&server.name).filter(|it| it.seen.is_ok())?.at,
            };
            Some(view.now.since(at))
        });
        let is_awaited = !need.is_certain
            && self.effect != Effect::Notes
            && case.is_some_and(|it| validity::is_awaited(it, server, self.audit));
        Finding { check: self, server: server.name.clone(), need, age, is_awaited }
    }

    /// The row's blockers. Most of them matter only on a candidate.
    fn blockers(&self, case: Case<'_>, name: &ServerName, is_candidate: bool) -> Vec<Blocker> {
        match self.test {
            Test::OfAnyRole(test) => test(case.cluster, case.seen, name),
            Test::OfCandidate(test)
                if is_candidate
                    && case.facts(name).is_some()
                    && case.cluster.definition.server(name).is_some() =>
            {
                test(case, name)
            }
            Test::OfCandidate(_) | Test::Plain(_) | Test::Variables(..) | Test::Several(_) => {
                Vec::new()
            }
        }
    }
}

/// The findings of the `wanted` checks on one server, by its last answer.
pub fn of_server(
    case: Case<'_>,
    server: &ServerDefinition,
    wanted: impl Fn(&Check) -> bool,
) -> Vec<Finding> {
    let subject = case.seen.last_answer(&server.name).map(|facts| Subject::of(case, server, facts));
    let mut found = subject.map(|it| unmet(it, &wanted)).unwrap_or_default();
    let is_candidate = is_candidate(case, server);
    for row in
        TABLE.iter().filter(|it| wanted(it) && it.modes.contains(&case.cluster.definition.mode))
    {
        let blockers = row.blockers(case, &server.name, is_candidate);
        let needs = blockers.iter().map(|it| Need::by_hand(it.sentence(), it.remedy().to_string()));
        let several =
            if let Test::Several(test) = row.test { test(case, server) } else { Vec::new() };
        found.extend(needs.chain(several).map(|need| row.finding(Some(case), server, need)));
    }
    found
}

/// Every finding that status shows: the warnings, the blockers and the notes. The premises of a dead server count too.
pub fn findings(case: Case<'_>) -> Vec<Finding> {
    let of = |server: &ServerDefinition| {
        let mut found = last_warnings(case, server);
        found.retain(|it| case.facts(&server.name).is_some() || !it.check.stake.is_empty());
        found.extend(of_server(case, server, |it| {
            matches!(it.effect, Effect::RanksLast | Effect::Notes)
        }));
        found
    };
    case.cluster.definition.servers.iter().flat_map(of).collect()
}

/// Whether the first result of an audit or of a route of this server is still to come.
pub fn awaits_audit(case: Case<'_>, server: &ServerDefinition) -> bool {
    validity::awaits_audit(case, server) || trials::awaits_route(case, server)
}

/// Whether the next failover could promote the server, by the configuration and the record.
fn is_candidate(case: Case<'_>, server: &ServerDefinition) -> bool {
    server.promotion != PromotionRule::Never
        && case.cluster.primary().is_some_and(|primary| *primary != server.name)
        && case.cluster.attempt.is_none()
        && member::is_member(case.cluster, &server.name)
}

/// Everything that would hinder the promotion of a server.
pub fn blockers(case: Case<'_>, name: &ServerName) -> Vec<Blocker> {
    TABLE.iter().flat_map(|row| row.blockers(case, name, true)).collect()
}

/// The blockers that status shows. A lock or a login matters only on a server that may be promoted.
pub(crate) fn shown_blockers(case: Case<'_>, server: &ServerDefinition) -> Vec<Blocker> {
    let is_candidate = is_candidate(case, server);
    TABLE.iter().flat_map(|row| row.blockers(case, &server.name, is_candidate)).collect()
}

/// The checks among `wanted` that one server does not pass.
pub fn unmet(subject: Subject<'_>, wanted: impl Fn(&Check) -> bool) -> Vec<Finding> {
    // No other requirement of `quorum` mode matters on a server that cannot run in it.
    let is_unfit = semi_sync::quorum_support(subject).is_some();
    let applies = |it: &&Check| {
        !is_unfit
            || it.modes != [Mode::Quorum]
            || it.code == table::QUORUM_SUPPORT
            || !it.is_warned_of()
    };
    TABLE
        .iter()
        .filter(|it| wanted(it))
        .filter(applies)
        .filter_map(|it| it.judge(subject))
        .collect()
}

/// The warnings about one server. A premise is called unchecked only once this manager audits the server.
pub fn warnings(subject: Subject<'_>) -> Vec<Finding> {
    let mut found = unmet(subject, Check::is_warned_of);
    found.retain(|it| it.need.is_certain || subject.is_audited());
    found
}

/// The findings that `conclave cluster harden` lists.
pub(crate) fn to_harden(subject: Subject<'_>) -> Vec<Finding> {
    [warnings(subject), unmet(subject, |it| it.code == table::ROW_FORMAT)].concat()
}

/// The premises that are false or unchecked, by each server's last answer. A dead server counts too.
pub fn risks(case: Case<'_>) -> Vec<Finding> {
    let all = case.cluster.definition.servers.iter().flat_map(|it| last_warnings(case, it));
    all.filter(|it| !it.check.stake.is_empty()).collect()
}

fn last_warnings(case: Case<'_>, server: &ServerDefinition) -> Vec<Finding> {
    if let Some(facts) = case.seen.last_answer(&server.name) {
        return warnings(Subject::of(case, server, facts));
    }
    // The recorded traits outlast a manager's restart. Another server's answer supplies only the release.
    let other =
        case.cluster.definition.servers.iter().find_map(|it| case.seen.last_answer(&it.name));
    let is_recorded =
        |it: &Check| it.assumption().is_some() || matches!(it.test, Test::Variables(..));
    let found =
        other.into_iter().flat_map(|other| unmet(Subject::of(case, server, other), is_recorded));
    found.filter(|it| it.need.is_certain).collect()
}

/// The mode's guarantees that these risks leave.
pub fn guarantees(mode: Mode, risks: &[Finding]) -> Vec<Guarantee> {
    let is_left = |it: &&Guarantee| risks.iter().all(|risk| !risk.check.stake.contains(it));
    Guarantee::of(mode).iter().filter(is_left).copied().collect()
}
