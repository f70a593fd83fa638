//! Puts a new server in the place of a lost member.

use super::{ClusterState, GroupState, Reply, Standing, apply::Applied};
use crate::model::{Actor, Rejection, replacement::Successor};

impl ClusterState {
    /// One change does all of it, so no leader sees the new server as a member with the cluster's data. A server that needs no
    /// copy begins drained, because it may still lack the semi-sync plugins.
    pub(super) fn substitute(&mut self, successor: &Successor, actor: Actor) -> Applied {
        let Successor { lost, server, uuid, is_empty, is_shut_out } = successor;
        self.no_attempt("replacing a server")?;
        let definition = self.definition.with_successor(lost, server);
        let mistakes = definition.mistakes();
        if !mistakes.is_empty() {
            return Err(Rejection::BadDefinition { mistakes });
        }
        if self.is_primary(lost) {
            return Err(Rejection::NotNow { why: format!("{lost} is the primary") });
        }
        let mut next = self.clone();
        let old = next.member_mut(lost)?.clone();
        if *lost == server.name && old.uuid.as_ref() != Some(uuid) {
            next.accept_identity(lost, uuid.clone(), GroupState::OUTLASTS_QUIET)?;
        }
        if *is_shut_out {
            next.primary_terms.iter_mut().for_each(|it| _ = it.ackers.remove(lost));
            next.locks.values_mut().for_each(|locked| _ = locked.remove(lost));
            next.locks.retain(|_, locked| !locked.is_empty());
        }
        next.redefine(definition, None)?;
        next.note_changes(&self.definition);
        next.repairs.remove(&server.name);
        let is_moved = self.definition.server(lost).is_some_and(|it| it.host != server.host);
        let member = next.member_mut(&server.name)?;
        member.is_half_rebuilt &= old.uuid.as_ref() == Some(uuid);
        member.tls_key.take_if(|_| is_moved);
        (member.uuid, member.rejoin) = (Some(uuid.clone()), None);
        member.standing = Standing::Former { vips_dropped: true };
        (member.left_out, member.drain_ends_ms) = ((!is_empty).then_some(actor), None);
        (member.aside, member.way_back.awaits_copy) = (None, *is_empty);
        member.traits.delay_seconds = old.traits.delay_seconds;
        *self = next;
        Ok(Reply::Ok)
    }
}
