//! Invariant 5: a server whose receiver was stopped to revoke a primary does not read from that
//! primary again while the attempt goes forward, nor ever from one that is revoked for good. The
//! candidate alone may fetch what is missing from one that was closed, and helps.

use conclave_core::model::{Receiver, Regime, Stage, StepKind};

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
        let older = || cluster.regimes.iter().filter(|regime| regime.epoch < attempt.epoch());
        let frozen = attempt.frozen();
        for name in frozen.keys() {
            // What a person starts by hand is found when the candidate is to be opened.
            let server = world.ix(name).map(|ix| &world.servers[ix]).filter(|s| !s.is_loose);
            let Some(link) = server.and_then(|server| server.link.as_ref()) else { continue };
            // One that an earlier attempt has covered stays revoked whatever becomes of this one.
            let mut revokes = older().filter(|regime| !is_undone || regime.closed_with.is_some());
            let revoked = revokes.find(|regime| {
                let ix = world.ix(&regime.primary);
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
            let helps = |regime: &&Regime| {
                let has_stood_down = cluster.was_replaced(&regime.primary)
                    && attempt.stood_down(&regime.primary).is_some();
                is_candidate
                    && (regime.closed_with.is_some() || has_stood_down)
                    && frozen.contains_key(&regime.primary)
            };
            let reads = link.receiver != Receiver::Off;
            if let Some(regime) = revoked.filter(|regime| reads && !helps(regime)) {
                let primary = &regime.primary;
                return Err(format!("{name} reads from revoked {primary} in {}", attempt.id));
            }
        }
        Ok(())
    }
}
