//! Invariant 8: establish in this order: the point of no return, acknowledgers, semi-sync, writable, published. An
//! opening that was on its way for long, to a server that hung or was cut off, is judged by what it
//! rested on when it was sent; and if its server was revoked meanwhile, nobody may acknowledge what it
//! lets in (docs/internals/safety-argument.md, a statement that comes late).

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::{
    decide::rules::failover::postponement::is_refusing_a_majority,
    model::{Cause, Epoch, LastAckerPolicy, Mode, StepKind, Token},
    ports::{RemoteCommand, SqlAction},
    state::ClusterState,
};

use super::{Event, Invariant, goal, of, one_primary::can_acknowledge};
use crate::{clock::Micros, network::Ix, world::World};

/// When each replica or witness was last seen to acknowledge each source's commits, and who was on record as
/// primary while each epoch was the newest.
#[derive(Default)]
pub struct Establish {
    connected: BTreeMap<(Ix, Ix), Micros>,
    primaries: BTreeSet<(Epoch, Ix)>,
}

/// What a step saw may be this old when it acts, and what it acts on may be this late.
const SLACK: Micros = 5_000_000;

impl Establish {
    fn look(&mut self, world: &World) {
        for (client, wire) in world.wires().filter(|(_, wire)| wire.is_semi) {
            self.connected.insert((wire.source, client), world.sim.now());
        }
    }

    fn ackers(&self, ix: Ix, sent: Micros) -> usize {
        let since = sent.saturating_sub(SLACK);
        self.connected.iter().filter(|((of, _), at)| *of == ix && **at >= since).count()
    }
}

impl Invariant for Establish {
    fn name(&self) -> &'static str {
        "establish"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        if matches!(event, Event::Tick | Event::Acting { .. } | Event::Acted { .. }) {
            self.look(world);
        }
        if matches!(event, Event::Tick | Event::Acknowledged { .. } | Event::Locked { .. }) {
            return Ok(());
        }
        let group = world.consensus.newest();
        let Some(cluster) = of(&group, &world.cluster) else { return Ok(()) };
        match event {
            Event::Committed { .. } => {
                let primaries = cluster.primary_terms.iter().filter_map(|it| world.ix(&it.primary));
                self.primaries.extend(primaries.map(|ix| (cluster.epoch, ix)));
                Ok(())
            }
            Event::Acting { server, token, action: SqlAction::SetWritable, sent } => {
                self.opens(world, cluster, (*server, *token, *sent))
            }
            Event::Acted { server, token, action: SqlAction::SetWritable } => {
                is_harmless(world, cluster, *server, *token)
            }
            Event::Opened { server, acks } => {
                let semi = &world.servers[*server].semi;
                match *acks == 0 || semi.source && semi.acks >= *acks {
                    true => Ok(()),
                    false => Err(format!(
                        "{} is opened by a script before its commits wait",
                        world.names[*server]
                    )),
                }
            }
            Event::RemoteActing { host, token, command: RemoteCommand::TakeVip { .. } } => {
                publishes(cluster, *token, world.servers[*host].config.is_mariadb)
            }
            Event::Locked { .. }
            | Event::Acting { .. }
            | Event::Acted { .. }
            | Event::RemoteActed
            | Event::WitnessActed { .. }
            | Event::RemoteActing { .. }
            | Event::Acknowledged { .. }
            | Event::Tick => Ok(()),
        }
    }
}

impl Establish {
    fn opens(
        &self,
        world: &World,
        cluster: &ClusterState,
        (ix, token, sent): (Ix, Token, Micros),
    ) -> Result<(), String> {
        let name = &world.names[ix];
        let (acks, is_reopened) = match goal(world, token) {
            Some(StepKind::OpenForWrites { acks, .. }) => (acks, false),
            Some(StepKind::Reopen { acks }) => (acks, true),
            _ => return Err(format!("{name} is opened by a step that is not on record")),
        };
        let is_late = token.epoch < cluster.epoch;
        let is_logged =
            cluster.primary_terms.iter().any(|primary_term| primary_term.primary == *name);
        if !(is_logged || is_late && self.primaries.contains(&(token.epoch, ix))) {
            return Err(format!("{name} is opened without the point of no return"));
        }
        let server = &world.servers[ix];
        // Only an operator sets `sync_binlog = 0`, and status then says that the cluster is at risk.
        if server.sync_binlog != 0
            && ((server.sync_binlog, server.flush_log) != (1, 1) || server.has_unflushed)
        {
            return Err(format!("{name} is opened before its logs are flushed at each commit"));
        }
        if server.has_lost_rows && !server.was_unflushed_by_hand {
            return Err(format!("{name} is opened although a loss of power took rows from it"));
        }
        if cluster.definition.mode != Mode::Quorum {
            return Ok(());
        }
        let is_accepted =
            cluster.attempt.iter().chain(cluster.last_closed()).any(|it| it.opening.accepts_loss);
        let is_lowered = (is_accepted
            || cluster.definition.policy.last_acker == LastAckerPolicy::Lower)
            && cluster.primary_term().is_some_and(|primary_term| {
                primary_term.primary == *name && primary_term.acks == 0
            });
        if *acks == 0 && is_lowered {
            return Ok(());
        }
        if *acks == 0 || !server.semi.source || server.semi.acks < *acks {
            return Err(format!("{name} is opened with semi-sync not on for {acks}"));
        }
        match self.ackers(ix, sent) {
            // It was never replaced: whom it waits for is a matter of the policies for that.
            _ if is_reopened => Ok(()),
            found if found >= *acks as usize => Ok(()),
            found => Err(format!("{name} is opened with {found} of {acks} ackers connected")),
        }
    }
}

/// Opened by a step of an older epoch, and revoked since.
fn is_harmless(world: &World, cluster: &ClusterState, ix: Ix, token: Token) -> Result<(), String> {
    let name = &world.names[ix];
    let is_revoked =
        cluster.primary_terms.last().is_some_and(|primary_term| primary_term.primary != *name);
    let is_promised = cluster.definition.mode == Mode::Quorum;
    match token.epoch < cluster.epoch && is_revoked && is_promised && can_acknowledge(world, ix) {
        true => Err(format!("{name} was revoked, is opened late and can acknowledge")),
        false => Ok(()),
    }
}

/// Within an attempt; a repair task publishes a primary that is in force.
fn publishes(cluster: &ClusterState, token: Token, is_mariadb: bool) -> Result<(), String> {
    let Some(attempt) = &cluster.attempt else { return Ok(()) };
    let is_open = attempt
        .steps
        .iter()
        .any(|step| matches!(step.goal, StepKind::OpenForWrites { .. }) && step.met().is_some());
    let is_left = attempt.opening.leaves_read_only && attempt.stage.point_of_no_return().is_some();
    // A primary that is closed as planned answers nobody: its address may lead on before that.
    let is_closed = attempt.closed().is_some() && attempt.stage.point_of_no_return().is_some();
    // After a crash of mysqld, `super_read_only` refuses every write on the candidate until its commits wait.
    let refuses_writes = attempt.mode == Mode::Quorum
        && attempt.opening.cause == Cause::PrimaryDown
        && is_refusing_a_majority(&attempt.opening.tally)
        && attempt.stage.point_of_no_return().is_some()
        && !is_mariadb;
    match is_open || is_left || is_closed || refuses_writes || token.epoch != attempt.epoch() {
        true => Ok(()),
        false => Err(format!("{} is published before it is open", attempt.id)),
    }
}
