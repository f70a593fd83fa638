//! The policy `heal`: the managers make the requests that an operator would make with `conclave rejoin`.
//!
//! They never discard a transaction that may have been acknowledged (safety invariant 11).

use super::{rejoin, verdict};
use crate::{
    decide::{case::Case, view::Move},
    model::{Actor, Discard, GtidSet, Rejoin, ServerName},
    state::{Command, Member, Standing},
};

/// The next request to take a server back.
pub fn next(case: Case<'_>) -> Option<Move> {
    let Case { cluster, .. } = case;
    let is_calm = cluster.pause.is_none() && !verdict::is_in_doubt(case);
    if !cluster.definition.policy.heal || !is_calm || case.facts(cluster.primary()?).is_none() {
        return None;
    }
    let is_waiting = |member: &Member| member.rejoin.is_none() && member.left_out.is_none();
    let mut waiting = cluster.members.iter().filter(|(_, member)| is_waiting(member));
    waiting.find_map(|(server, member)| {
        let (discard, extra) = match &member.standing {
            Standing::Member => None,
            Standing::Former { .. } => {
                may_be_started(case, server).then(|| (Discard::Nothing, GtidSet::empty()))
            }
            Standing::Quarantined { .. } => {
                let name = &cluster.definition.name;
                let plan = rejoin::plan(case.view, name, server, Discard::Proved);
                plan.refusals.is_empty().then_some((Discard::Proved, plan.extra))
            }
        }?;
        Some(Move::propose(Command::Rejoin {
            cluster: cluster.definition.name.clone(),
            epoch: cluster.epoch,
            server: server.clone(),
            rejoin: Rejoin { actor: Actor::Group, discard, extra, is_started: false },
        }))
    })
}

/// Only a primary that the last failover replaced is started: an operator may have stopped a replica that missed a failover. A server that is
/// known to boot writable stays fenced.
fn may_be_started(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let last = cluster.closed().rev().find(|attempt| attempt.stage.point_of_no_return().is_some());
    last.is_some_and(|attempt| attempt.revokes.iter().any(|regime| regime.primary == *server))
        && seen.observations.get(server).is_some_and(|look| look.seen.is_err())
        && !matches!(seen.logins.get(server), Some(Err(_)))
        && !seen.start_open.contains(server)
        && super::traits::of(case, server).boot != crate::model::Boot::Open
        && cluster.definition.server(server).is_some_and(rejoin::can_start)
}
