//! The rules as other crates call them. These paths and signatures are stable. The rules themselves are in
//! [`super::rules`], and may move.

use std::collections::BTreeMap;

use super::{
    case::Case,
    rules,
    view::{ClusterView, Move, OperatorRequest, View},
};
use crate::{
    model::{
        Attempt, Blocker, GtidSet, Micros, Refusal, Retry, ServerDefinition, ServerFacts,
        ServerName, StepKind, StepRecord, Switchover, Term,
    },
    state::{ClusterState, Command, Planned},
};

pub mod ackers {
    use super::*;
    pub use crate::decide::rules::server::ackers::{Attendance, is_flagged_in_vain};

    /// Whether a fresh probe shows that the server acknowledges the primary's commits.
    pub fn acknowledges(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> bool {
        rules::server::ackers::acknowledges(Case { view, cluster, seen }, server)
    }

    /// How many agreed ackers acknowledge now.
    pub fn present(view: &View, cluster: &ClusterState, seen: &ClusterView) -> usize {
        rules::server::ackers::present(Case { view, cluster, seen })
    }

    /// Whether fewer servers acknowledge than a commit waits for. An acker that this manager does not reach may be
    /// merely busy: it counts as long as the primary has enough semi-sync clients and its commits go on.
    pub fn are_too_few(view: &View, cluster: &ClusterState, seen: &ClusterView) -> bool {
        rules::server::ackers::are_too_few(Case { view, cluster, seen })
    }

    /// Whether so many ackers have failed to connect to the primary for `span` that fewer remain than a commit waits
    /// for. An acker that was stopped by hand, or that the primary rejects, does not count: it would not follow another
    /// primary either.
    pub fn are_cut_off(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        span: Micros,
    ) -> bool {
        rules::server::ackers::are_cut_off(Case { view, cluster, seen }, span)
    }

    /// Whether sessions wait for acknowledgements that will not come, although enough servers acknowledge. This happens
    /// when a receiver restarts between receiving and acknowledging.
    pub fn has_lost_acks(view: &View, cluster: &ClusterState, seen: &ClusterView) -> bool {
        rules::server::ackers::has_lost_acks(Case { view, cluster, seen })
    }

    /// The repair task that a writable primary needs because of its ackers.
    pub fn goal(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> Option<StepKind> {
        rules::repair::tasks::for_ackers(Case { view, cluster, seen }, facts)
    }

    /// The number of acknowledgements that commits should wait for: the configured `acks`, but it is not raised beyond
    /// the ackers that are present. The `last_acker` policy may lower it when ackers stay away.
    pub fn wanted(view: &View, cluster: &ClusterState, seen: &ClusterView) -> u32 {
        rules::server::ackers::wanted(Case { view, cluster, seen })
    }

    /// The step that unlocks the account of a server that Conclave locked out of `at`. On the primary this waits until
    /// the server tries to connect and has no errant transactions. On a replica it happens at once, so that the server
    /// can follow if that replica is promoted.
    pub fn let_in(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        at: &ServerName,
        facts: &ServerFacts,
    ) -> Option<StepKind> {
        rules::server::ackers::let_in(Case { view, cluster, seen }, at, facts)
    }

    /// Whether Conclave has locked the server's account on the primary, and the server has errant transactions. It
    /// cannot connect while it has them.
    pub fn is_shut_out(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        primary: &ServerName,
        (server, facts): (&ServerName, &ServerFacts),
    ) -> bool {
        rules::server::ackers::is_shut_out(Case { view, cluster, seen }, primary, (server, facts))
    }
}

pub mod candidate {
    use super::*;
    pub use crate::decide::rules::failover::candidate::Field;

    /// Ranks the servers that `received` names; the others are listed with the reason that they were
    /// not reached. `wanted` is an operator's choice.
    pub fn rank(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        received: &BTreeMap<ServerName, GtidSet>,
        wanted: Option<&ServerName>,
    ) -> Field {
        rules::failover::candidate::rank(Case { view, cluster, seen }, received, wanted)
    }
}

pub mod classify {
    pub use crate::decide::rules::repair::classify::{by_record, judge};
}

pub mod coverage {
    pub use crate::decide::rules::failover::coverage::{is_covered, is_revoked};
}

pub mod fence {
    use super::*;
    pub use crate::decide::rules::failover::fence::{Fence, is_drained, shuts, standing_down};

    /// The result of the fencing methods that the open attempt has tried so far.
    pub fn judge(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &Attempt,
    ) -> Fence {
        rules::failover::fence::judge(Case { view, cluster, seen }, attempt)
    }

    /// A revoked server whose lease has certainly expired, and whose expiry is still to be recorded.
    pub fn lapsed<'a>(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &'a Attempt,
    ) -> Option<&'a ServerName> {
        rules::failover::fence::lapsed(Case { view, cluster, seen }, attempt)
    }

    /// Why no fencing method worked in this attempt, and what the operator can do.
    pub fn why_not(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &Attempt,
    ) -> String {
        rules::failover::fence::why_not(Case { view, cluster, seen }, attempt)
    }

    /// Why no fencing method would work. In `fenced` mode no attempt starts then.
    pub fn refusal(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        fault: gate::Fault,
    ) -> Option<Refusal> {
        rules::failover::fence::refusal(Case { view, cluster, seen }, fault)
    }
}

pub mod forecast {
    #[doc(hidden)]
    pub use crate::decide::rules::status::forecast::is_fenced_by_acks;
    pub use crate::decide::rules::status::forecast::{DryRun, Forecast, dry_run, list, rank};
}

pub mod no_log_updates {}

pub mod gate {
    use super::*;
    pub use crate::decide::rules::failover::{
        gate::{DESERTED, Fault, PATIENCE, ackers_for, leaderless, wanted_acks},
        request::refusals,
    };

    /// Reasons not to supersede an attempt whose candidate was lost after the point of no return. The last-failover
    /// interval and a pause do not count, because the new attempt finishes a failover that has begun.
    pub fn superseding(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::failover::gate::superseding(Case { view, cluster, seen })
    }

    /// Reasons not to fail over when the primary is found dead during an operator's switchover.
    pub fn taking_over(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::failover::gate::taking_over(Case { view, cluster, seen })
    }

    /// Reasons not to replace a primary that runs, but is read-only since a restart or has no ackers left.
    pub fn without_keys(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::failover::gate::without_keys(Case { view, cluster, seen })
    }

    /// Reasons against a failover that hold before any fault. Forecasts use them.
    pub fn standing(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Vec<Refusal> {
        rules::failover::gate::standing(Case { view, cluster, seen })
    }

    /// Whether a majority finds the primary healthy, no replica receives from it, and too few ackers have reached it
    /// for `span`. Every commit there waits.
    pub fn is_deserted(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        span: Micros,
    ) -> bool {
        rules::failover::gate::is_deserted(Case { view, cluster, seen }, span)
    }

    /// The reasons why an attempt could not succeed with the servers that are reachable now.
    pub fn feasible(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        fault: Fault,
        request: Option<&OperatorRequest>,
    ) -> Vec<Refusal> {
        rules::failover::gate::feasible(Case { view, cluster, seen }, fault, request)
    }
}

pub mod handover {
    pub use crate::decide::rules::failover::handover::{is_reached_by_others, next};
}

pub mod harden {
    pub use crate::decide::rules::server::harden::{
        Admission, Hardening, RUNS, is_asked_for, is_next, list, of_unit, plans,
    };
}

pub mod hear {
    pub use crate::decide::rules::detection::hear::Tracker;
}

pub mod learn {
    use super::*;

    /// One command that records a change observed outside an attempt.
    pub fn next(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
        rules::detection::learn::next(Case { view, cluster, seen })
    }
}

pub mod lease {
    use super::*;

    /// The time until the server's lease has certainly expired. `None`: an expiry proves nothing, because the server
    /// has no guard, or its guard has no watchdog.
    pub fn left(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> Option<Micros> {
        rules::server::lease::left(Case { view, cluster, seen }, server)
    }

    /// Whether the server's lease has expired. Its guard has then stopped its writes, even if replicas still receive
    /// from it.
    pub fn is_over(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> bool {
        rules::server::lease::is_over(Case { view, cluster, seen }, server)
    }

    /// Whether the server's guard has not asked this leader for a lease for so long that it must have made the server
    /// read-only. This is for display only: decisions use [`is_over`].
    pub fn is_missed(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> bool {
        rules::server::lease::is_missed(Case { view, cluster, seen }, server)
    }

    /// Takes the guard off the record of a primary that is writable after its lease has expired. That guard does not
    /// protect it.
    pub fn withdraw(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
        rules::server::lease::withdraw(Case { view, cluster, seen })
    }
}

pub mod mail {
    use super::*;
    pub use crate::decide::rules::failover::mail::plan;

    /// Sends the mail about the last finished attempt, unless that mail was sent or has failed.
    pub fn next(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        term: Term,
    ) -> Option<Move> {
        rules::failover::mail::next(Case { view, cluster, seen }, term)
    }
}

pub mod order {
    use super::*;

    /// An order to run a step now, unless the step is met, is running, or failed less than `pause` ago. Each further
    /// failure in a row doubles the pause, up to sixteen times its length. A step whose end was not recorded also rests
    /// briefly.
    pub fn due(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        step: &StepRecord,
        term: Term,
        pause: Micros,
    ) -> Option<Move> {
        rules::failover::order::due(Case { view, cluster, seen }, step, term, pause)
    }
}

pub mod places {
    use super::*;
    pub use crate::decide::rules::server::member::is_member;
    pub use crate::decide::rules::server::places::{
        MIXED, NO_QUORUM, behind, comparable, donor, doubts, is_short, late, must_come_along,
        rescue, rescue_of_replica,
    };

    /// Whether all reachable servers replicate by binlog position, so that they can be compared.
    pub fn are_all(view: &View, cluster: &ClusterState, seen: &ClusterView) -> bool {
        rules::server::places::are_all(Case { view, cluster, seen })
    }

    /// Whether the server lacks GTIDs although other servers have them, or although the mode needs them.
    pub fn is_odd(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> bool {
        rules::server::places::is_odd(Case { view, cluster, seen }, facts)
    }
}

/// The table of the checks on a server.
#[doc(hidden)]
pub mod check {
    use super::*;
    pub use crate::decide::rules::server::check::{
        ADDRESS_AGENTS, Check, Effect, Finding, PROVED_ROUTES, REPLICATION_ACCOUNTS, TABLE,
        guarantees, variable_names,
    };

    /// Every finding that status shows.
    pub fn findings(view: &View, name: &crate::model::ClusterName) -> Vec<Finding> {
        Case::of(view, name).map(rules::server::check::findings).unwrap_or_default()
    }

    /// The servers whose first audit has not ended.
    pub fn awaited_audits(
        view: &View,
        name: &crate::model::ClusterName,
    ) -> Vec<crate::model::ServerName> {
        let Some(case) = Case::of(view, name) else { return Vec::new() };
        let servers = case.cluster.definition.servers.iter();
        servers
            .filter(|it| rules::server::check::awaits_audit(case, it))
            .map(|it| it.name.clone())
            .collect()
    }

    /// The findings of the checks with these codes.
    pub fn named(view: &View, name: &crate::model::ClusterName, codes: &[&str]) -> Vec<Finding> {
        let Some(case) = Case::of(view, name) else { return Vec::new() };
        let of =
            |server| rules::server::check::of_server(case, server, |it| codes.contains(&it.code));
        case.cluster.definition.servers.iter().flat_map(of).collect()
    }

    /// The findings that only `conclave check replication` reports.
    pub fn advice(view: &View, name: &crate::model::ClusterName) -> Vec<Finding> {
        Case::of(view, name).map(rules::status::preflight::advice).unwrap_or_default()
    }

    /// The premises of a cluster's guarantees that are false, or that the managers cannot check.
    pub fn risks(view: &View, name: &crate::model::ClusterName) -> Vec<Finding> {
        Case::of(view, name).map(rules::server::check::risks).unwrap_or_default()
    }
}

pub mod preflight {
    pub use crate::decide::rules::status::preflight::{Finding, lags, list};
}

pub mod problem {
    pub use crate::decide::rules::status::problem::list;
}

pub mod progress {
    use super::*;
    pub use crate::decide::rules::failover::progress::wants_ballots;

    /// The next moves for the open attempt of a cluster.
    pub fn next(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        attempt: &Attempt,
        term: Term,
    ) -> Vec<Move> {
        rules::failover::progress::next(Case { view, cluster, seen }, attempt, term)
    }
}

pub mod readiness {
    use super::*;
    pub use crate::decide::rules::server::readiness::{
        blockages, cannot_commit, fatal, is_like, of_any_role, votes_to_replace,
    };

    /// Everything that would hinder the promotion of a server.
    pub fn of_candidate(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        name: &ServerName,
    ) -> Vec<Blocker> {
        rules::server::check::blockers(Case { view, cluster, seen }, name)
    }
}

pub mod rejoin {
    use super::*;
    pub use crate::decide::rules::repair::rejoin::{Plan, can_start, plan};

    /// The server to clone from. A healthy replica is preferred, to keep load off the primary. Otherwise it is the
    /// primary, even a restarted one, which may need this server's acknowledgements before it becomes writable.
    pub fn donor(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
    ) -> Option<ServerName> {
        rules::repair::rejoin::donor(Case { view, cluster, seen }, server)
    }
}

pub mod replace {
    use super::*;

    /// The command that replaces the candidate, for the group or on an operator's request, or the reasons against it.
    /// `None` if no attempt is stuck in a way that another candidate could resolve.
    pub fn decide(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        request: Option<&OperatorRequest>,
    ) -> Option<Result<Command, Vec<Refusal>>> {
        rules::failover::replace::decide(Case { view, cluster, seen }, request)
    }
}

pub mod requirement {
    use super::*;
    pub use crate::decide::rules::server::requirement::{
        NO_QUORUM, Need, Remedy, beside, of_link, of_managers, seconds,
    };

    /// The requirements of `quorum` mode that one server does not meet. Empty if the server is unreachable or not a
    /// member, or if the cluster has another mode.
    pub fn of(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerDefinition,
    ) -> Vec<Need> {
        rules::server::requirement::of(Case { view, cluster, seen }, server)
    }
}

pub mod rescue {
    use super::*;
    pub use crate::decide::rules::failover::rescue::{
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
    pub use crate::decide::rules::failover::stage::{
        elect, follow, freeze, leaves_read_only, outcome, promote, recover, repoint, switch, undo,
        without_making_ready,
    };

    /// See [`Attempt::received`].
    pub fn received(attempt: &Attempt) -> BTreeMap<ServerName, GtidSet> {
        attempt.received()
    }
}

pub mod stuck {
    pub use crate::decide::rules::failover::stuck::{Stuck, find, has_had_its_chance};
}

pub mod suspect {
    pub use crate::decide::rules::detection::suspect::{FRESH_EVERY, Ping, PingHistory};
}

pub mod switchover {
    use super::*;
    pub use crate::decide::rules::failover::switchover::is_surveyed;

    /// The server that would become primary: the requested one, or else the best.
    pub fn candidate(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        request: &OperatorRequest,
    ) -> Option<ServerName> {
        rules::failover::switchover::candidate(Case { view, cluster, seen }, request)
    }

    /// Checks the sessions on the primary, while a request or a dry run waits for the result.
    pub fn survey(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
        rules::failover::switchover::survey(Case { view, cluster, seen })
    }

    /// The reasons against the switchover.
    pub fn refusals(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        request: &OperatorRequest,
        plan: &Switchover,
    ) -> Vec<Refusal> {
        rules::failover::switchover::refusals(Case { view, cluster, seen }, request, plan)
    }

    /// The steps of the freeze stage, if a server can be promoted.
    pub fn steps(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        request: &OperatorRequest,
        plan: &Switchover,
    ) -> Vec<Planned> {
        rules::failover::switchover::steps(Case { view, cluster, seen }, request, plan)
    }
}

pub mod tasks {
    use super::*;

    pub use crate::decide::rules::server::member::{
        errant, is_itself, is_restarted, known_uuid, namesake,
    };

    /// Moves for a cluster without an open attempt.
    pub fn next(view: &View, cluster: &ClusterState, seen: &ClusterView, term: Term) -> Vec<Move> {
        rules::repair::tasks::next(Case { view, cluster, seen }, term)
    }

    /// Finds the primary: the only writable server, from which every other reachable server replicates.
    pub fn discover(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
    ) -> Result<ServerName, String> {
        rules::repair::tasks::discover(Case { view, cluster, seen })
    }

    /// The command that records the discovered primary.
    pub fn adoption(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
    ) -> Result<Command, String> {
        rules::repair::tasks::adoption(Case { view, cluster, seen })
    }

    /// The command that records a lost server as the primary: the source of every server that answers.
    #[doc(hidden)]
    pub fn adoption_of_lost(
        view: &View,
        name: &crate::model::ClusterName,
    ) -> Result<Command, String> {
        let case = Case::of(view, name).ok_or_else(|| format!("there is no cluster {name}"))?;
        rules::repair::tasks::adoption_of_lost(case)
    }

    /// Why a server cannot be repointed to the primary; `None`: it can. Either it lacks part of a former primary's
    /// binlog, or the matching position in the current primary's binlog is unknown.
    pub fn has_no_place(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> Option<String> {
        rules::repair::tasks::has_no_place(Case { view, cluster, seen }, facts)
    }

    /// Whether a read-only primary has lost transactions: its own that a reachable server has, or those that it had
    /// when it became primary. Its disk lost them, or it was restored from an older backup. If it became writable, it
    /// would reuse their numbers for new transactions.
    pub fn has_lost(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> bool {
        rules::server::member::has_lost(Case { view, cluster, seen }, facts)
    }

    /// Whether a server lacks transactions that originated on it and that a reachable server has. Replication cannot
    /// return them, because a server skips events with its own server id.
    pub fn has_lost_its_own(
        view: &View,
        cluster: &ClusterState,
        seen: &ClusterView,
        facts: &ServerFacts,
    ) -> bool {
        rules::server::member::has_lost_its_own(Case { view, cluster, seen }, facts)
    }

    /// Servers that readers may be sent to, in the definition's order.
    pub fn reader_homes<'a>(
        view: &View,
        cluster: &'a ClusterState,
        seen: &ClusterView,
    ) -> Vec<&'a ServerName> {
        let homes = rules::routing::vip_placement::reader_homes(Case { view, cluster, seen });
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
    pub use crate::decide::rules::detection::verdict::{Outcome, Verdict, count};
}

pub mod vouch {
    pub use crate::decide::rules::server::vouch::{Vouches, is_older};
}
