//! The order of the candidates. Each criterion is one row of [`CRITERIA`]. The first criterion in which two servers differ
//! decides between them.

use super::rescue;
use crate::{
    decide::{
        case::Case,
        rules::server::{
            backlog, chain, doubt, filter,
            fitness::{self, Purpose},
            lag, readiness, requirement, traits,
        },
    },
    model::{Blocker, GtidSet, Millis, Policy, PromotionRule, ServerDefinition, ServerFacts},
};

/// An applier with more transactions than this left to apply may need a long time.
pub(crate) const LAG: u64 = 10_000;

/// The facts about one server that the criteria and the exclusions share.
pub(crate) struct Candidate<'a> {
    pub(crate) case: Case<'a>,
    pub(crate) server: &'a ServerDefinition,
    pub(crate) facts: Option<&'a ServerFacts>,
    /// Its place in the cluster file.
    pub(crate) order: usize,
    pub(crate) is_wanted: bool,
    /// It has not rejoined, and may serve if the members are too few.
    pub(crate) is_former: bool,
    /// `None`: it was not reached.
    pub(crate) received: Option<&'a GtidSet>,
    pub(crate) errant: Option<&'a GtidSet>,
    /// The transactions that the servers have received between them.
    pub(crate) all: &'a GtidSet,
}

/// A server's result in one criterion. The lower key is better.
#[derive(Default)]
struct Mark {
    key: u64,
    sentences: Vec<String>,
}

fn mark(key: u64, sentence: impl Into<Option<String>>) -> Mark {
    Mark { key, sentences: sentence.into().into_iter().collect() }
}

fn against(is_true: bool, sentence: &str) -> Mark {
    mark(is_true.into(), is_true.then(|| sentence.to_owned()))
}

struct Criterion {
    /// Completes the sentence "The better server ...".
    better: &'static str,
    judge: fn(&Candidate<'_>, &[Blocker]) -> Mark,
}

const fn by(better: &'static str, judge: fn(&Candidate<'_>, &[Blocker]) -> Mark) -> Criterion {
    Criterion { better, judge }
}

/// The five tiers, each with its criteria.
static CRITERIA: [(&str, &[Criterion]); 5] = [
    (
        "requested",
        &[by("is named by --to", |it, _| {
            mark(
                (!it.is_wanted).into(),
                it.is_wanted.then(|| "requested by the operator".to_owned()),
            )
        })],
    ),
    ("fit", FIT),
    ("preferred", PREFERRED),
    ("caught up", CAUGHT_UP),
    ("tie-break", TIE_BREAK),
];

const FIT: &[Criterion] = &[
    by("is no former primary that has yet to rejoin", |it, _| {
        against(it.is_former, "ranked last because it has not rejoined")
    }),
    by("has no rows that are known to differ", |it, _| {
        mark(fitness::of(it.case, &it.server.name).has_other_rows().into(), None)
    }),
    by("cannot be left with half of a statement", |it, _| {
        let may_tear = it.case.cluster.attempt.is_some()
            && it.facts.is_some_and(|facts| facts.conditions.has_partial_transaction)
            && traits::of(it.case, &it.server.name).tables.is_none_or(|tables| !tables.is_empty());
        against(may_tear, "ranked last because it may keep half of a statement")
    }),
    by("has no rows that are in doubt", |it, _| {
        mark((!doubt::of(it.case, &it.server.name).is_empty()).into(), None)
    }),
    by("has no errant transactions, or else has them all in its binlog", |it, _| {
        let purged = against(
            it.has_purged_errant(),
            "has purged errant transactions that its replicas would need",
        );
        Mark { key: purged.key + u64::from(it.errant.is_some()), ..purged }
    }),
    by("was not stuck in a promotion a moment ago", |it, _| {
        against(
            it.case.cluster.was_replaced(&it.server.name),
            "ranked last because its promotion was stuck",
        )
    }),
    by("can commit", |_, blockers| {
        let stops = |it: &Blocker| matches!(it, Blocker::Blocked { by } if by.stops_commits());
        mark(blockers.iter().any(stops).into(), None)
    }),
    by("has no finding that would keep it from taking writes", |it, blockers| {
        let definition = &it.case.cluster.definition;
        let mut ackers = definition.ackers_of(&it.server.name);
        ackers.retain(|name| !it.case.cluster.is_set_apart(name) && it.case.facts(name).is_some());
        ackers.extend(crate::decide::rules::server::witness::standing(it.case));
        mark(
            readiness::fatal(blockers.to_vec(), &ackers, definition.wanted_acks())
                .or_else(|| readiness::keeps_writer_away(definition, blockers))
                .is_some()
                .into(),
            None,
        )
    }),
    by("has fewer signs of missing rows", |it, _| {
        let found = fitness::of(it.case, &it.server.name);
        let marks = || found.with(fitness::Effect::RanksLast, Purpose::Candidate);
        let sentences =
            marks().map(|it| format!("ranked last because {}", it.sentence())).collect();
        Mark { key: marks().count() as u64, sentences }
    }),
    by("gives the managers' account its privileges", |it, _| {
        let missing =
            it.facts.and_then(|facts| requirement::of_managers(it.case.cluster, it.server, facts));
        against(missing.is_some(), "ranked last because the admin account lacks privileges there")
    }),
    by("has no other finding of a readiness check", |_, blockers| {
        let sentences = blockers.iter().map(|it| format!("ranked last because {}", it.sentence()));
        Mark { key: (!blockers.is_empty()).into(), sentences: sentences.collect() }
    }),
    by("has failed to catch up in fewer recent attempts", |it, _| {
        let failures = rescue::failures_on(it.case.cluster, &it.server.name) as u64;
        Mark { key: failures, ..against(failures > 0, "recently failed to catch up") }
    }),
    by("is within candidate_lag_seconds, or has may_lag", |it, _| {
        let lag = it
            .facts
            .filter(|_| !it.server.may_lag)
            .and_then(|facts| excessive_lag(facts, it.policy()));
        mark(lag.is_some().into(), lag)
    }),
    by("is within candidate_lag_bytes, or has may_lag", |it, _| {
        let is_behind = !it.server.may_lag && lag::is_far_behind(it.case, &it.server.name, it.all);
        against(is_behind, "a binary log file or more than candidate_lag_bytes behind")
    }),
];

const PREFERRED: &[Criterion] = &[
    by("has the better promotion setting", |it, _| {
        let word = match it.server.promotion {
            PromotionRule::Prefer => "prefer",
            PromotionRule::Allow => "allow",
            PromotionRule::Avoid => "avoid",
            PromotionRule::Never => "never",
        };
        mark(it.server.promotion as u64, format!("promotion = {word}"))
    }),
    by("is in the old primary's zone", |it, _| {
        against(it.other_zone().is_some(), "outside the old primary's zone")
    }),
    by("has no filters that the other servers lack", |it, _| {
        let filtered = filter::filtered(it.case.cluster, it.case.seen, &it.server.name);
        against(!filtered.is_empty(), "its replication or binlog filters differ")
    }),
    by("logs the transactions that it replicates", |it, _| {
        against(
            it.facts.is_some_and(ServerFacts::logs_no_updates),
            "does not log replicated transactions",
        )
    }),
    by("comes first in the cluster file, with candidates_in_order", |it, _| {
        match it.policy().candidates_in_order {
            true => mark(
                it.order as u64,
                format!("number {} in the cluster configuration", it.order + 1),
            ),
            false => Mark::default(),
        }
    }),
];

const CAUGHT_UP: &[Criterion] = &[
    by("needs less time for its backlog, with fast_catch_up", |it, _| {
        let time: Millis = backlog::estimate(it.case, &it.server.name, it.all);
        let steps = time.0 / backlog::PRECISION.0;
        let sentence = (steps > 0)
            .then(|| format!("needs about {} to apply its backlog", backlog::in_words(time)));
        mark(if it.policy().fast_catch_up { steps } else { 0 }, sentence)
    }),
    by("lacks fewer transactions", |it, _| match it.received.map(|own| it.all.minus(own)) {
        None => mark(u64::MAX, "received transactions unknown".to_owned()),
        Some(lacks) if lacks.is_empty() => mark(0, "lacks no transaction".to_owned()),
        Some(lacks) => mark(lacks.count(), format!("lacks {}", lacks.amount())),
    }),
];

const TIE_BREAK: &[Criterion] = &[
    by("replicates directly from the primary", |it, _| {
        against(
            chain::member_relays(it.case.cluster, &it.server.name).next().is_some(),
            "replicates from a relay",
        )
    }),
    by("is in the old primary's rack", |it, _| {
        let (cluster, rack) = (it.case.cluster, &it.server.rack);
        let primary = cluster.primary().and_then(|name| cluster.definition.server(name));
        match primary.is_some_and(|primary| primary.rack != *rack) {
            true => mark(1, format!("rack {rack}")),
            false => mark(0, format!("rack {rack} (same as the old primary)")),
        }
    }),
    by("runs the older release", |it, _| {
        let (major, minor) = it.facts.map(ServerFacts::release).unwrap_or_default();
        mark(
            (u64::from(major) << 32) | u64::from(minor),
            it.facts.map(|facts| format!("version {}", facts.version)),
        )
    }),
    by("comes first in the cluster file", |it, _| mark(it.order as u64, None)),
];

/// Each criterion with its tier.
fn criteria() -> impl Iterator<Item = (&'static str, &'static Criterion)> {
    CRITERIA.iter().flat_map(|(tier, criteria)| criteria.iter().map(move |it| (*tier, it)))
}

/// A server's keys, one for each criterion. The lower score is better.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Score(Vec<u64>);

impl Score {
    /// Names the criterion that decides between two servers.
    pub(crate) fn advantage_over(&self, worse: &Score) -> Option<String> {
        let mut keys = criteria().zip(self.0.iter().zip(&worse.0));
        let ((tier, criterion), _) = keys.find(|(_, (own, other))| own != other)?;
        Some(format!("it {} ({tier})", criterion.better))
    }
}

impl Candidate<'_> {
    /// Its score, and the sentences that explain it.
    pub(crate) fn score(&self) -> (Score, Vec<String>) {
        let mut blockers =
            crate::decide::rules::server::check::blockers(self.case, &self.server.name);
        // That fault delays no step, and must not override the operator's preferences.
        blockers.retain(|it| {
            !matches!(
                it,
                Blocker::Host { fault: crate::model::HostFault::CannotWakeClients { .. } }
            )
        });
        let marks: Vec<Mark> = criteria().map(|(_, it)| (it.judge)(self, &blockers)).collect();
        let score = Score(marks.iter().map(|it| it.key).collect());
        (score, marks.into_iter().flat_map(|it| it.sentences).collect())
    }

    pub(crate) fn policy(&self) -> &Policy {
        &self.case.cluster.definition.policy
    }

    /// Whether its binlog lacks some of its errant transactions. No replica could then follow it.
    pub(crate) fn has_purged_errant(&self) -> bool {
        self.errant
            .zip(self.facts)
            .is_some_and(|(own, facts)| !own.common(&facts.purged).is_empty())
    }

    /// The zones of the server and of the primary, if both have one and they differ.
    pub(crate) fn other_zone(&self) -> Option<(&str, &str)> {
        let zones = &self.policy().layout.zones;
        let (its, primarys) =
            (zones.get(&self.server.name)?, zones.get(self.case.cluster.primary()?)?);
        (its != primarys).then_some((its, primarys))
    }
}

/// The applier's lag, if that is over `candidate_lag_seconds`. An applier that shows no time is judged by its backlog.
fn excessive_lag(facts: &ServerFacts, policy: &Policy) -> Option<String> {
    let link = facts.replica.as_ref().filter(|_| policy.candidate_lag_seconds > 0)?;
    match link.lag_seconds {
        Some(seconds) => {
            (seconds > policy.candidate_lag_seconds).then(|| format!("lags by {seconds} s"))
        }
        None if facts.goes_by_place() => None,
        None => {
            let count = link.retrieved.minus(&facts.executed).count();
            (count > LAG).then(|| format!("has {count} transactions left to apply"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_lists_the_criteria_in_their_order() {
        let row = |(tier, criteria): &(&str, &[Criterion])| {
            let all: Vec<&str> = criteria.iter().map(|it| it.better).collect();
            format!("| {tier} | {} |", all.join(";<br>"))
        };
        crate::fixture::check_table(
            "concepts/failover.md",
            "rules/failover/ranking.rs",
            CRITERIA.iter().map(row),
        );
    }

    #[test]
    fn first_criterion_that_differs_is_named_with_its_tier() {
        let score = |at: &[usize]| {
            Score((0..criteria().count()).map(|it| at.contains(&it).into()).collect())
        };
        let decided = score(&[21]).advantage_over(&score(&[15]));
        assert_eq!(decided.unwrap(), "it has the better promotion setting (preferred)");
    }
}
