//! Routines: `plan` turns an operator's request into a list of items, and `next` works through that list.
//!
//! An item's rule only reads the record and the probes. Its steps are recorded and run like repair tasks. A repair of the same
//! server comes first, and no item is worked on during a failover (docs/internals/routines.md).

mod checks;
mod drill;
mod hardening;
mod item;
mod joining;
mod merge;
mod plan;
pub mod routes;
mod subjects;
mod turn;

use self::turn::{Turn, Verdict};
pub use self::{
    checks::*,
    merge::{Merged, merge},
    plan::{Findings, Rotated, plan},
    subjects::{awaits_answer, lost_servers},
};
use crate::{
    decide::{
        case::Case,
        rules::{failover::order, server::owner},
        view::{Move, OperatorRequest, View},
    },
    model::{ClusterName, Micros, Term, routine::Ending},
    state::{Command, Reply, RoutineChange},
};

/// The pause before a failed step runs again.
const RETRY: Micros = Micros(500_000);

/// The next move of the cluster's routine.
pub(crate) fn next(case: Case<'_>, term: Term) -> Option<Move> {
    let turn = Turn::of(case)
        .filter(|_| case.cluster.is_leaving() || owner::may_repair(case.cluster, case.seen))?;
    let ending = match item::verdict(turn) {
        Verdict::Wait(_) | Verdict::Switch(..) => return None,
        Verdict::Run(step) => return order::due(case, step, term, RETRY),
        Verdict::Propose(commands) => match rejection(case, &commands) {
            None => return Some(Move::ProposeInTurn { commands }),
            Some(why) => Ending::Failed(why),
        },
        Verdict::End(ending) => ending,
    };
    Some(Move::propose(turn.change(RoutineChange::Advance {
        id: turn.routine.id,
        turn: turn.routine.done.len(),
        ending,
    })))
}

/// Why the replicated state would reject one of these commands.
fn rejection(case: Case<'_>, commands: &[Command]) -> Option<String> {
    let mut group = (*case.view.group).clone();
    commands.iter().find_map(|it| match group.apply(0, 0, it.clone()) {
        Reply::Rejected { rejection } => Some(rejection.to_string()),
        Reply::Ok | Reply::Version { .. } | Reply::Opened { .. } => None,
    })
}

/// The switchover that the routine asks for. It would hide a dead primary from the rules for a failover.
pub(crate) fn request(case: Case<'_>) -> Option<OperatorRequest> {
    let turn = Turn::of(case).filter(|it| case.seen.doubt.is_none() && it.is_writable())?;
    let Verdict::Switch(request, _) = item::verdict(turn) else { return None };
    Some(request)
}

/// The cause of the routine's present wait.
pub fn waits_for(view: &View, name: &ClusterName) -> Option<String> {
    match item::verdict(Turn::of(Case::of(view, name)?)?) {
        Verdict::Wait(why) | Verdict::Switch(_, why) => Some(why).filter(|it| !it.is_empty()),
        Verdict::Run(step) => {
            step.runs.iter().rev().find_map(|it| it.outcome.as_ref()?.why()).map(Into::into)
        }
        Verdict::Propose(_) | Verdict::End(_) => None,
    }
}
