//! Says which purposes a server may serve. No other rule reads a server's marks to decide that.

use crate::{
    decide::{case::Case, view::ClusterView},
    model::{
        Durability, Family, GtidSet, MissingRows, Origin, ServerFacts, ServerName, crash::Redo,
    },
    state::{ClusterState, Standing},
};

/// A use of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It becomes the primary.
    Candidate,
    /// It acknowledges the primary's commits.
    Acker,
    /// A rebuild copies its data.
    Donor,
    /// A VIP, a proxy, a publisher or a load balancer sends readers to it.
    Reader,
}

/// A mark on a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unfit {
    /// The cluster has no such server.
    Stranger,
    /// It has not rejoined since the primary changed.
    Former,
    Quarantined,
    Drained,
    /// A person has changed its channel or its history.
    SetAside,
    /// An unfinished clone has deleted its data.
    Emptied,
    /// Its clone status cannot be read, so it may be [`Self::Emptied`].
    CloneUnknown,
    Rows(MissingRows),
    /// It has restarted with [`MissingRows::Unflushed`]. If its host lost power, it has GTIDs without their rows.
    RestartedUnflushed,
    /// Its `auto.cnf` may have a new `server_uuid`, and its mysqld still runs with the old one.
    AwaitsRestart,
    /// As the primary it would use GTIDs again that a reader may have.
    RepeatsGtids,
    /// It has [passed over](super::gap) transactions.
    Gap,
    /// It has restarted after it was seen with a relaxed redo log, so it may have [`MissingRows::Crashed`].
    Unexamined,
    /// A person [holds](super::hold) its applier.
    Held,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Allows,
    RanksLast,
    Bars,
}

impl Unfit {
    /// The one table. A new mark must decide for every purpose.
    #[rustfmt::skip]
    pub(crate) fn effect(self, purpose: Purpose) -> Effect {
        use Effect::{Allows, Bars, RanksLast};
        use MissingRows::*;
        let [candidate, acker, donor, reader] = match self {
            Self::Stranger | Self::Former | Self::Quarantined | Self::Drained => [Bars; 4],
            Self::SetAside | Self::Emptied | Self::Rows(HalfRebuilt) => [Bars; 4],
            Self::Rows(HistoryReplaced)           => [Bars,      Allows, Bars, Bars],
            Self::RestartedUnflushed              => [Bars,      Allows, Bars, Bars],
            Self::Rows(HalfStatement)             => [Bars,      Allows, Bars, Allows],
            Self::AwaitsRestart                   => [Bars,      Allows, Allows, Allows],
            Self::RepeatsGtids                    => [Bars,      Allows, Allows, Allows],
            Self::Held                            => [Bars,      Allows, Bars, Allows],
            Self::Gap                             => [Bars,      Allows, Bars, Bars],
            Self::Rows(Unflushed | Unlogged)      => [RanksLast, Allows, Bars, Bars],
            Self::Rows(Crashed) | Self::Unexamined => [RanksLast, Allows, Bars, Bars],
            Self::Rows(OtherRows)                 => [RanksLast, Allows, Bars, Bars],
            Self::CloneUnknown                    => [RanksLast, Allows, Bars, Allows],
            Self::Rows(Filtered | InexactApplier) => [RanksLast, Allows, Bars, Allows],
            Self::Rows(Skipped | ErrantRows)      => [RanksLast, Allows, Bars, Allows],
            Self::Rows(Blackhole | LeftBehind)    => [RanksLast, Allows, Bars, Allows],
            Self::Rows(Withheld | Relayed)        => [RanksLast, Allows, Bars, Allows],
        };
        match purpose {
            Purpose::Candidate => candidate,
            Purpose::Acker => acker,
            Purpose::Donor => donor,
            Purpose::Reader => reader,
        }
    }

    /// One clause about the server.
    pub(crate) fn sentence(self) -> &'static str {
        match self {
            Self::Stranger => "it is not a member of the cluster",
            Self::Former => "a former primary, not rejoined yet",
            Self::Quarantined => "quarantined for errant transactions",
            Self::Drained => "drained by an operator (conclave undrain brings it back)",
            Self::SetAside => "set aside after a change by hand (conclave undrain brings it back)",
            Self::Emptied => crate::model::Conditions::EMPTIED,
            Self::CloneUnknown => "the managers cannot rule out an unfinished clone on it",
            Self::Rows(reason) => reason.sentence(),
            Self::RestartedUnflushed => {
                "it restarted while its commits were not flushed, and may have lost rows"
            }
            Self::AwaitsRestart => "its mysqld must restart to take its new server_uuid",
            Self::RepeatsGtids => "it would use GTIDs again that a reader may already have",
            Self::Held => "a person holds its applier",
            Self::Gap => "it has skipped transactions of an earlier primary",
            Self::Unexamined => "it has restarted after relaxed flushing, and is not examined yet",
        }
    }
}

/// The marks of one server.
#[derive(Clone, Debug)]
pub(crate) struct Fitness(Vec<Unfit>);

/// The marks on record, and those that this manager's probes show.
pub(crate) fn of(case: Case<'_>, server: &ServerName) -> Fitness {
    known(case.cluster, case.seen, server)
}

/// [`of`], for a caller without a [`Case`].
pub(crate) fn known(cluster: &ClusterState, seen: &ClusterView, server: &ServerName) -> Fitness {
    let mut found = recorded(cluster, server);
    let last = seen.last_answer(server);
    let has_restarted =
        seen.answer_if_up(server).is_some_and(|it| it.sync_binlog != Durability::MARK);
    let is_changed = seen.interferences.contains_key(server)
        && !cluster.is_primary(server)
        && !found.has(Unfit::SetAside);
    let relaxed = cluster.members.get(server).and_then(|it| it.relaxed);
    let is_unexamined = relaxed.zip(seen.answer_if_up(server)).is_some_and(|(it, facts)| {
        it.redo != Redo::Flushed && facts.conditions.started_at != Some(it.started_at)
    });
    let shown = [
        (Unfit::Unexamined, is_unexamined),
        (Unfit::SetAside, is_changed),
        (Unfit::Held, super::hold::binds_attempts(cluster, seen, server)),
        (
            Unfit::Rows(MissingRows::HistoryReplaced),
            !found.has(Unfit::Rows(MissingRows::HistoryReplaced))
                && has_forgotten_gtids(cluster, seen, server),
        ),
        (
            Unfit::RepeatsGtids,
            !cluster.is_primary(server)
                && last.is_some_and(|it| cluster.would_repeat_gtids(server, it)),
        ),
        (Unfit::Gap, last.is_some_and(|it| super::gap::of(cluster, server, it).is_some())),
        (Unfit::Emptied, last.is_some_and(is_emptied)),
        (Unfit::CloneUnknown, last.is_some_and(|it| it.conditions.clone_error.is_some())),
        (
            Unfit::RestartedUnflushed,
            has_restarted && found.has(Unfit::Rows(MissingRows::Unflushed)),
        ),
        (
            Unfit::Rows(MissingRows::Skipped),
            !found.has(Unfit::Rows(MissingRows::Skipped))
                && has_unrecorded_error(cluster, seen, server),
        ),
    ];
    found.0.extend(shown.into_iter().filter_map(|(mark, is_there)| is_there.then_some(mark)));
    found
}

/// Whether this manager knows of an applier's error that the record lacks. Formats before 23 can neither store nor end it.
pub(crate) fn has_unrecorded_error(
    cluster: &ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> bool {
    let member = cluster.members.get(server).filter(|_| cluster.archive.is_some());
    member.zip(seen.last_answer(server)).is_some_and(|(member, facts)| {
        let is_new = seen.applier_errors.get(server) == Some(&member.doubt.errors)
            || facts.conditions.applier_failed_at > member.doubt.last_error.logged_at
            || facts.invites_skip() && !cluster.allows_for_doubt(server, MissingRows::Skipped);
        is_new && member.uuid.as_ref() == Some(&facts.uuid) && !member.way_back.is_copying
    })
}

/// A parallel applier commits fewer transactions than this ahead of an earlier one.
/// **Source:** MySQL manual, the default of `replica_checkpoint_group`.
const PARALLEL_GAP: u64 = 512;

/// Whether a replica has later transactions of the primary, but lacks earlier ones. `RESET BINARY LOGS AND GTIDS` on a connected
/// replica leaves it so. Its next source would send the old transactions again, so equal rows do not end this doubt.
pub(crate) fn has_forgotten_gtids(
    cluster: &ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> bool {
    let primary = cluster.primary().filter(|it| *it != server).and_then(|it| seen.last_answer(it));
    primary.zip(seen.last_answer(server)).is_some_and(|(primary, facts)| {
        let origin = Origin::untagged(&primary.uuid);
        let Some(link) = facts.replica.as_ref().filter(|it| it.auto_position) else { return false };
        let Some((_, runs)) = facts.executed.intervals().find(|(it, _)| **it == origin) else {
            return false;
        };
        let highest = runs.last().map_or(0, |it| it.last);
        let was_reset = || {
            !link.retrieved.contains(&origin, 1)
                || recorded(cluster, server).has(Unfit::Rows(MissingRows::HistoryReplaced))
        };
        let starts = [1].into_iter().chain(runs.iter().map(|it| it.last.saturating_add(1)));
        let mut holes = starts.zip(runs).filter(|(first, next)| *first < next.first);
        facts.family() == Family::Mysql
            && holes.any(|(first, next)| {
                GtidSet::run(&primary.uuid, first, next.first - 1).is_subset(&primary.executed)
                    && (highest - first >= PARALLEL_GAP || first == 1 && was_reset())
            })
    })
}

/// [`Unfit::Emptied`], also for a server that is no member yet.
pub(crate) fn is_emptied(facts: &ServerFacts) -> bool {
    facts.conditions.is_emptied
}

/// The marks on record.
pub(crate) fn recorded(cluster: &ClusterState, server: &ServerName) -> Fitness {
    let Some(member) = cluster.members.get(server) else { return Fitness(vec![Unfit::Stranger]) };
    let standing = match member.standing {
        Standing::Member => None,
        Standing::Former { .. } => Some(Unfit::Former),
        Standing::Quarantined { .. } => Some(Unfit::Quarantined),
    };
    let drain = member.left_out.is_some().then_some(Unfit::Drained);
    let drain = member.set_aside_for().map(|_| Unfit::SetAside).or(drain);
    let marks =
        [standing, drain, member.renewal.map(|_| Unfit::AwaitsRestart)].into_iter().flatten();
    Fitness(marks.chain(member.missing_rows().map(Unfit::Rows)).collect())
}

impl Fitness {
    pub(crate) fn allows(&self, purpose: Purpose) -> bool {
        self.with(Effect::Bars, purpose).next().is_none()
    }

    /// The marks that have this effect on a purpose.
    pub(crate) fn with(&self, effect: Effect, purpose: Purpose) -> impl Iterator<Item = Unfit> {
        self.0.iter().copied().filter(move |it| it.effect(purpose) == effect)
    }

    /// For a rule that reports a mark or repairs its cause.
    pub(crate) fn has(&self, mark: Unfit) -> bool {
        self.0.contains(&mark)
    }

    /// The marks that stay when the server rejoins.
    pub(crate) fn once_rejoined(mut self) -> Self {
        self.0.retain(|it| !matches!(it, Unfit::Former | Unfit::Quarantined));
        self
    }

    /// The marks that stay when a server that is set aside returns.
    pub(crate) fn once_recalled(mut self) -> Self {
        self.0.retain(|it| *it != Unfit::SetAside);
        self
    }

    /// Whether a rebuild has begun to replace the server's data, and has not ended. Only a new copy fills such a server.
    pub(crate) fn is_half_copied(&self) -> bool {
        self.has(Unfit::Emptied) || self.has(Unfit::Rows(MissingRows::HalfRebuilt))
    }

    /// The reasons of the doubt about its rows. A failover flushes the logs of its candidate, so [`MissingRows::Unflushed`] is none.
    pub(crate) fn doubt(&self) -> impl Iterator<Item = MissingRows> {
        MissingRows::ALL.into_iter().filter(|reason| match reason {
            MissingRows::Unflushed => false,
            MissingRows::Crashed => self.may_have_lost_rows(),
            _ => self.has(Unfit::Rows(*reason)),
        })
    }

    /// Whether a crash with relaxed flushing may have cost the server rows.
    pub(crate) fn may_have_lost_rows(&self) -> bool {
        self.has(Unfit::Rows(MissingRows::Crashed)) || self.has(Unfit::Unexamined)
    }

    /// Whether `conclave verify` has found other rows. The server's promotion is then known to change data.
    pub(crate) fn has_other_rows(&self) -> bool {
        self.has(Unfit::Rows(MissingRows::OtherRows))
    }
}
