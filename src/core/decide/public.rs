//! The rules as other crates call them. These paths and signatures are stable. The rules themselves are in
//! [`super::rules`], and may move.

use std::collections::BTreeMap;

use super::{
    case::Case,
    rules,
    view::{ClusterView, Move, View, Wish},
};
use crate::{
    model::{
        Attempt, GtidSet, Hindrance, Micros, Refusal, Retry, ServerDefinition, ServerFacts,
        ServerName, StepKind, StepRecord, Switchover, Term,
    },
    state::{ClusterState, Command, Planned},
};

pub mod ackers {
    use super::*;
    pub use crate::decide::rules::ackers::{Attendance, is_flagged_in_vain};

    /// Whether that server acknowledges the primary's commits, by a fresh look.
    pub fn acknowledges(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> bool {
        rules::ackers::acknowledges(Case { view, cluster, seen }, server)
    }

    /// How many agreed ackers acknowledge now.
    pub fn present(view: &View, cluster: &ClusterState, seen: &ClusterView) -> usize {
        rules::ackers::present(Case { view, cluster, seen })
    }

    /// Whether fewer servers acknowledge than a commit waits for. An acker that this manager does not reach may be
    /// merely busy: it counts as long as the primary has enough semi-sync clients and its commits go on.
    pub fn are_too_few(view: &View, cluster: &ClusterState, seen: &ClusterView) -> bool {
        rules::ackers::are_too_few(Case { view, cluster, seen })
    }

    /// Whether so many ackers have asked the primary in vain for so long that fewer are left than a commit
    /// waits for. One that was stopped by hand, or that is turned away, does not count: it would not follow
    /// another primary either.
    pub fn are_cut_off(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        span: Micros,
    ) -> bool {
        rules::ackers::are_cut_off(Case { view, cluster, seen }, span)
    }

    /// Whether sessions wait for acknowledgements that will not come, although enough servers give
    /// some: a receiver was restarted between receiving and acknowledging.
    pub fn has_lost_acks(view: &View, cluster: &ClusterState, seen: &ClusterView) -> bool {
        rules::ackers::has_lost_acks(Case { view, cluster, seen })
    }

    /// What the primary, which takes writes, needs for its ackers' sake.
    pub fn goal(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> Option<StepKind> {
        rules::ackers::goal(Case { view, cluster, seen }, facts)
    }

    /// As defined; where the policy says so, no more than have acknowledged lately.
    pub fn wanted(view: &View, cluster: &ClusterState, seen: &ClusterView) -> u32 {
        rules::ackers::wanted(Case { view, cluster, seen })
    }

    /// A server that was locked out on this one, by us: on the primary it is let in when it asks for
    /// it and has nothing that the primary lacks, elsewhere at once, so that it may follow if that
    /// server is promoted.
    pub fn let_in(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        at: &ServerName,
        facts: &ServerFacts,
    ) -> Option<StepKind> {
        rules::ackers::let_in(Case { view, cluster, seen }, at, facts)
    }

    /// Locked out by us, it asks the primary in vain: it is not let in with what the primary lacks.
    pub fn is_shut_out(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        primary: &ServerName,
        (server, facts): (&ServerName, &ServerFacts),
    ) -> bool {
        rules::ackers::is_shut_out(Case { view, cluster, seen }, primary, (server, facts))
    }
}

pub mod candidate {
    use super::*;
    pub use crate::decide::rules::candidate::Field;

    /// Ranks the servers that `received` names; the others are listed with the reason that they were
    /// not reached. `wanted` is an operator's choice.
    pub fn rank(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        received: &BTreeMap<ServerName, GtidSet>,
        wanted: Option<&ServerName>,
    ) -> Field {
        rules::candidate::rank(Case { view, cluster, seen }, received, wanted)
    }
}

pub mod classify {
    pub use crate::decide::rules::classify::{by_record, judge};
}

pub mod coverage {
    pub use crate::decide::rules::coverage::{is_covered, is_revoked};
}

pub mod fence {
    use super::*;
    pub use crate::decide::rules::fence::{Fence, is_drained, shuts, standing_down};

    /// The ladder of an open attempt, as far as it was climbed.
    pub fn judge(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &Attempt,
    ) -> Fence {
        rules::fence::judge(Case { view, cluster, seen }, attempt)
    }

    /// A server that is revoked, and whose lease has surely run out since: that is to go on record.
    pub fn lapsed<'a>(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &'a Attempt,
    ) -> Option<&'a ServerName> {
        rules::fence::lapsed(Case { view, cluster, seen }, attempt)
    }

    /// Why no rung held in this attempt, and what is left to do.
    pub fn why_not(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &Attempt,
    ) -> String {
        rules::fence::why_not(Case { view, cluster, seen }, attempt)
    }

    /// Why no rung would hold: mode `fenced` opens no attempt then.
    pub fn refusal(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        fault: gate::Fault,
    ) -> Option<Refusal> {
        rules::fence::refusal(Case { view, cluster, seen }, fault)
    }
}

pub mod forecast {
    pub use crate::decide::rules::forecast::{DryRun, Forecast, dry_run, list, rank};
}

pub mod forgetful {}

pub mod gate {
    use super::*;
    pub use crate::decide::rules::{
        gate::{DESERTED, Fault, PATIENCE, ackers_for, leaderless, wanted_acks},
        request::refusals,
    };

    /// Reasons not to supersede an attempt past entry 9 whose candidate was lost. The last-failover
    /// interval does not count, and neither do pauses: it is finished, not begun.
    pub fn superseding(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::gate::superseding(Case { view, cluster, seen })
    }

    /// Reasons not to fail over in the middle of a switchover, which an operator began and whose primary
    /// was found dead.
    pub fn taking_over(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::gate::taking_over(Case { view, cluster, seen })
    }

    /// Reasons not to replace a primary that runs, but is read-only since a restart or has no ackers left.
    pub fn without_keys(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::gate::without_keys(Case { view, cluster, seen })
    }

    /// Reasons that stand before anything has happened, for forecasts.
    pub fn standing(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::gate::standing(Case { view, cluster, seen })
    }

    /// The primary is well for a majority, no replica hears it, and for so long too few have reached it to
    /// acknowledge anything: whatever is written there waits.
    pub fn is_deserted(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        span: Micros,
    ) -> bool {
        rules::gate::is_deserted(Case { view, cluster, seen }, span)
    }

    /// Whether an attempt could succeed with what is reached now.
    pub fn feasible(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        fault: Fault,
        wish: Option<&Wish>,
    ) -> Vec<Refusal> {
        rules::gate::feasible(Case { view, cluster, seen }, fault, wish)
    }
}

pub mod handover {
    pub use crate::decide::rules::handover::next;
}

pub mod harden {
    pub use crate::decide::rules::harden::{
        Admission, Hardening, RUNS, is_asked_for, is_next, list, of_unit, plans,
    };
}

pub mod hear {
    pub use crate::decide::rules::hear::Tracker;
}

pub mod learn {
    use super::*;

    /// One command for something that has changed, outside attempts.
    pub fn next(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
        rules::learn::next(Case { view, cluster, seen })
    }
}

pub mod lease {
    use super::*;

    /// How long it will take until the lease of a server has surely run out; `None`: nothing is proved by that,
    /// as it has no guard or one without a watchdog.
    pub fn left(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> Option<Micros> {
        rules::lease::left(Case { view, cluster, seen }, server)
    }

    /// It takes no writes, whoever hears it: what cut it off from the managers has had its guard close it.
    pub fn is_over(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> bool {
        rules::lease::is_over(Case { view, cluster, seen }, server)
    }

    /// A server has a guard, and that has asked this leader for no lease for so long that it must have closed it.
    /// For people: what the group relies on is [`is_over`].
    pub fn is_missed(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> bool {
        rules::lease::is_missed(Case { view, cluster, seen }, server)
    }

    /// A primary that takes writes although its lease has run out is guarded by nobody, whatever is on record.
    pub fn withdraw(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
        rules::lease::withdraw(Case { view, cluster, seen })
    }
}

pub mod mail {
    use super::*;
    pub use crate::decide::rules::mail::plan;

    /// The mail about the attempt that was closed last, until it was sent or has failed.
    pub fn next(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        term: Term,
    ) -> Option<Move> {
        rules::mail::next(Case { view, cluster, seen }, term)
    }
}

pub mod order {
    use super::*;

    /// An order to run a step now, unless it is met, running, or failed less than `pause` ago; each
    /// further failure in a row doubles the pause, up to sixteen times. One that ended without a word
    /// about it in the record rests for a moment, too.
    pub fn due(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        step: &StepRecord,
        term: Term,
        pause: Micros,
    ) -> Option<Move> {
        rules::order::due(Case { view, cluster, seen }, step, term, pause)
    }
}

pub mod places {
    use super::*;
    pub use crate::decide::rules::member::is_member;
    pub use crate::decide::rules::places::{
        MIXED, NO_QUORUM, behind, comparable, donor, doubts, is_short, late, must_come_along,
        rescue, rescue_of_replica,
    };

    /// All servers that are reached go by place, so that they can be compared.
    pub fn are_all(view: &View, cluster: &ClusterState, seen: &ClusterView) -> bool {
        rules::places::are_all(Case { view, cluster, seen })
    }

    /// Whether a server without GTIDs is out of place: others have them, or the mode needs them.
    pub fn is_odd(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> bool {
        rules::places::is_odd(Case { view, cluster, seen }, facts)
    }
}

pub mod preflight {
    pub use crate::decide::rules::preflight::{Finding, list};
}

pub mod problem {
    pub use crate::decide::rules::problem::list;
}

pub mod progress {
    use super::*;
    pub use crate::decide::rules::progress::wants_ballots;

    /// The next moves for the open attempt of a cluster.
    pub fn next(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &Attempt,
        term: Term,
    ) -> Vec<Move> {
        rules::progress::next(Case { view, cluster, seen }, attempt, term)
    }
}

pub mod readiness {
    use super::*;
    pub use crate::decide::rules::readiness::{
        blockages, cannot_commit, fatal, of_any_role, votes_to_replace,
    };

    /// Everything that would hinder the promotion of a server.
    pub fn of_candidate(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        name: &ServerName,
    ) -> Vec<Hindrance> {
        rules::readiness::of_candidate(Case { view, cluster, seen }, name)
    }
}

pub mod rejoin {
    use super::*;
    pub use crate::decide::rules::rejoin::{Plan, can_start, plan};

    /// Servers that have, or may have, some of what is to be discarded and its server numbered itself.
    pub fn holders(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
        extra: &GtidSet,
    ) -> Vec<String> {
        rules::rejoin::holders(Case { view, cluster, seen }, server, extra)
    }

    /// A healthy replica, so that the primary is not burdened; else the primary, also one that restarted
    /// and may wait for this very server to acknowledge before it is opened again.
    pub fn donor(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> Option<ServerName> {
        rules::rejoin::donor(Case { view, cluster, seen }, server)
    }
}

pub mod replace {
    use super::*;

    /// The command that replaces the candidate, for the group or for an operator's `wish`; or the reasons against it.
    /// `None` if no attempt is stuck in a way that another candidate could end.
    pub fn decide(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        wish: Option<&Wish>,
    ) -> Option<Result<Command, Vec<Refusal>>> {
        rules::replace::decide(Case { view, cluster, seen }, wish)
    }
}

pub mod requirement {
    use super::*;
    pub use crate::decide::rules::requirement::{
        NO_QUORUM, Need, Remedy, beside, of_link, of_managers, seconds,
    };

    /// Everything missing on one server; empty where it is not reached or no member, or in another
    /// mode.
    pub fn of(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerDefinition,
    ) -> Vec<Need> {
        rules::requirement::of(Case { view, cluster, seen }, server)
    }
}

pub mod rescue {
    use super::*;
    pub use crate::decide::rules::rescue::{
        failures_on, held, is_covered_by_log, is_readable, is_to_be_repeated, loss, plan, reads,
        recent, refused, unknown, why_not_read,
    };

    /// The stored text of [`Retry::OtherCandidate`].
    pub const ELSEWHERE: &str = Retry::OtherCandidate.code();

    /// The stored text of [`Retry::CandidateDown`].
    pub const WENT_DOWN: &str = Retry::CandidateDown.code();

    /// The stored text of [`Retry::OtherDonor`].
    pub const OTHER_DONOR: &str = Retry::OtherDonor.code();

    /// Whether a text contains the stored cause of a [`Retry`].
    pub fn is_repeated(why: &str) -> bool {
        [ELSEWHERE, WENT_DOWN, OTHER_DONOR].iter().any(|code| why.contains(code))
    }
}

pub mod stage {
    use super::*;
    pub use crate::decide::rules::stage::{
        elect, follow, freeze, leaves_read_only, outcome, promote, recover, repoint, switch, undo,
        without_making_ready,
    };

    /// See [`Attempt::received`].
    pub fn received(attempt: &Attempt) -> BTreeMap<ServerName, GtidSet> {
        attempt.received()
    }
}

pub mod stuck {
    pub use crate::decide::rules::stuck::{Stuck, find, has_had_its_chance};
}

pub mod suspect {
    pub use crate::decide::rules::suspect::{Ping, PingHistory};
}

pub mod switchover {
    use super::*;
    pub use crate::decide::rules::switchover::is_surveyed;

    /// Who would be the new primary: the server asked for, or the best.
    pub fn candidate(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        wish: &Wish,
    ) -> Option<ServerName> {
        rules::switchover::candidate(Case { view, cluster, seen }, wish)
    }

    /// Asks who is busy on the primary, while somebody waits for the answer.
    pub fn survey(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
        rules::switchover::survey(Case { view, cluster, seen })
    }

    /// Reasons against it.
    pub fn refusals(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        wish: &Wish,
        plan: &Switchover,
    ) -> Vec<Refusal> {
        rules::switchover::refusals(Case { view, cluster, seen }, wish, plan)
    }

    /// The steps of the freeze, if anybody can be promoted.
    pub fn steps(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        wish: &Wish,
        plan: &Switchover,
    ) -> Vec<Planned> {
        rules::switchover::steps(Case { view, cluster, seen }, wish, plan)
    }
}

pub mod upkeep {
    use super::*;

    pub use crate::decide::rules::member::{errant, is_itself, is_restarted, known_uuid, namesake};

    /// Moves for a cluster without an open attempt.
    pub fn next(view: &View, cluster: &ClusterState, seen: &ClusterView, term: Term) -> Vec<Move> {
        rules::upkeep::next(Case { view, cluster, seen }, term)
    }

    /// Exactly one server takes writes and every other one that is reached follows it.
    pub fn discover(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
    ) -> Result<ServerName, String> {
        rules::upkeep::discover(Case { view, cluster, seen })
    }

    /// The command that makes the primary that is found the agreed one.
    pub fn adoption(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
    ) -> Result<Command, String> {
        rules::upkeep::adoption(Case { view, cluster, seen })
    }

    /// Why a server that is not behind the primary cannot be put there: it lacks something of a
    /// former primary's log, or nobody knows how that goes on in the primary's. `None`: it can.
    pub fn has_no_place(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> Option<String> {
        rules::upkeep::has_no_place(Case { view, cluster, seen }, facts)
    }

    /// A primary that takes no writes lacks what a reached server has from it, or what it had itself when
    /// it was established: its disk lost it, or it was put back to an older copy. Opened, it would
    /// number new transactions like those that it lost.
    pub fn has_lost(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> bool {
        rules::member::has_lost(Case { view, cluster, seen }, facts)
    }

    /// A server lacks transactions that it numbered itself and a reached server has. It takes none with
    /// its own server id from others.
    pub fn has_lost_its_own(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> bool {
        rules::member::has_lost_its_own(Case { view, cluster, seen }, facts)
    }

    /// Servers that readers may be sent to, in the definition's order.
    pub fn reader_homes<'a>(
        view: &View,
        cluster: &'a ClusterState,
        seen: &ClusterView,
    ) -> Vec<&'a ServerName> {
        let homes = rules::publish::reader_homes(Case { view, cluster, seen });
        cluster
            .definition
            .servers
            .iter()
            .map(|server| &server.name)
            .filter(|name| homes.contains(name))
            .collect()
    }
}

pub mod verdict {
    pub use crate::decide::rules::verdict::{Outcome, Verdict, count};
}

pub mod vouch {
    pub use crate::decide::rules::vouch::{Vouches, is_older};
}
