//! Invariant 5: a server whose receiver was stopped to revoke a primary does not read from that
//! primary again while the attempt goes forward, nor ever from one that is revoked for good. The
//! candidate alone may fetch what is missing from one that was closed, and helps.

use conclave_core::model::{PrimaryTerm, Receiver, Stage, StepKind};

use super::{Event, Invariant, of};
use crate::world::World;

/// Looks at the frozen servers whenever something changes.
pub struct Recruited;

impl Invariant for Recruited {
    fn name(&self) -> &'static str {
        "recruited"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        if !matches!(event, Event::Tick | Event::Acted { .. }) {
            return Ok(());
        }
        let group = world.consensus.newest();
        let Some(cluster) = of(&group, &world.cluster) else { return Ok(()) };
        let Some(attempt) = &cluster.attempt else { return Ok(()) };
        let is_undone = matches!(attempt.stage, Stage::Undo { .. });
        // All but the one that this attempt establishes, whatever it says that it revokes.
        let older = || {
            cluster.primary_terms.iter().filter(|primary_term| primary_term.epoch < attempt.epoch())
        };
        let frozen = attempt.frozen();
        for name in frozen.keys() {
            // What a person starts by hand is found when the candidate is to be opened.
            let server = world.ix(name).map(|ix| &world.servers[ix]).filter(|s| !s.is_loose);
            let Some(link) = server.and_then(|server| server.link.as_ref()) else { continue };
            // One that an earlier attempt has covered stays revoked whatever becomes of this one.
            let mut revokes =
                older().filter(|primary_term| !is_undone || primary_term.closed_with.is_some());
            let revoked = revokes.find(|primary_term| {
                let ix = world.ix(&primary_term.primary);
                ix.is_some_and(|ix| world.servers[ix].address == link.source)
            });
            let has_fetched = || {
                let mut steps = attempt.steps.iter().filter(|step| step.target == *name);
                steps.any(|it| matches!(it.goal, StepKind::CatchUp { .. }) && it.may_have_acted())
            };
            let is_candidate = match &attempt.stage {
                Stage::Recover { election } => election.candidate == *name,
                // Given up because it could not be brought level, perhaps: it goes on until it is put back.
                Stage::Undo { .. } => has_fetched(),
                Stage::Freeze | Stage::Promote { .. } | Stage::Repoint { .. } => false,
            };
            let helps = |primary_term: &&PrimaryTerm| {
                let has_stood_down = cluster.was_replaced(&primary_term.primary)
                    && attempt.stood_down(&primary_term.primary).is_some();
                is_candidate
                    && (primary_term.closed_with.is_some() || has_stood_down)
                    && frozen.contains_key(&primary_term.primary)
            };
            let reads = link.receiver != Receiver::Off;
            if let Some(primary_term) = revoked.filter(|primary_term| reads && !helps(primary_term))
            {
                let primary = &primary_term.primary;
                return Err(format!("{name} reads from revoked {primary} in {}", attempt.id));
            }
        }
        Ok(())
    }
}
