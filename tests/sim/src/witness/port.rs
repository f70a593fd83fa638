//! The calls of managers and candidates to a witness. Like a statement, a call arrives even if its sender is gone by then.

use conclave_core::{
    model::{
        GtidSet, Mono, Ticket, Token, WitnessCommand, WitnessDuty, WitnessFacts, WitnessRefusal,
    },
    ports::{Place, PortError, Trouble, Witnesses},
};

use super::{BYTES, Witness};
use crate::{
    ambush::Moment,
    clock::{Micros, Owner, Slot},
    network::{Ix, Node},
    ports::SimPorts,
    server::Trx,
    world::{Ctx, World},
};

/// How long the kernel goes on sending a call that nobody waits for.
const LINGER: Micros = 15_000_000;

/// The pause between two looks whether a paused witness goes on.
const PAUSED: Micros = 20_000;

impl Witness {
    /// The password of a ticket. It is valid only for one seal.
    fn ticket_password(&self) -> Option<String> {
        let copy = self.copy.as_ref().filter(|it| it.duty == WitnessDuty::Sealed)?;
        Some(format!("{} {}", copy.id, self.token?.epoch.0))
    }
}

impl Ctx {
    async fn call_witness<T: Send + 'static>(
        &self,
        (from, n): (Node, usize),
        until: Micros,
        work: impl FnOnce(&mut World) -> Result<T, PortError> + Send + 'static,
    ) -> Result<T, PortError> {
        let answer: Slot<Result<T, PortError>> = Slot::default();
        let (ctx, reply) = (self.clone(), answer.clone());
        self.sim.spawn(Owner::WORLD, async move {
            if !ctx.travel(from, Node::Witness(n), until + LINGER).await {
                return;
            }
            let service = ctx.world().rng.range(100, 2_000);
            ctx.sim.sleep(service).await;
            while ctx.world().witnesses[n].is_paused {
                ctx.sim.sleep(PAUSED).await;
            }
            let is_running = ctx.world().witnesses[n].is_running;
            let result = match is_running {
                true => work(&mut ctx.world()),
                false => Err(PortError::not_done(Trouble::Refused, "connection refused")),
            };
            if ctx.travel(Node::Witness(n), from, until + LINGER).await {
                reply.put(result);
            }
        });
        let silent = || PortError::unknown(Trouble::Silent, "no answer in time");
        self.sim.within(until, answer.take()).await.unwrap_or_else(|| Err(silent()))
    }

    /// A manager's probe. The leader's probe names the transactions that every replica has executed.
    pub(crate) async fn probe_witness(
        &self,
        (manager, n): (u64, usize),
        executed: Option<GtidSet>,
        until: Micros,
    ) -> Result<WitnessFacts, PortError> {
        let probe = move |world: &mut World| {
            executed.iter().for_each(|executed| world.retire(n, executed));
            Ok(world.witness_facts(n))
        };
        self.call_witness((Node::Manager(manager), n), until, probe).await
    }

    /// A server's request for the transactions that it lacks.
    pub(crate) async fn fetch_from_witness(
        &self,
        (at, n): (Ix, usize),
        ticket: Ticket,
        until: Micros,
    ) -> Result<Vec<Trx>, PortError> {
        let send = move |world: &mut World| {
            let (witness, executed) = (&mut world.witnesses[n], &world.servers[at].executed);
            let copy = witness
                .copy
                .as_ref()
                .filter(|_| witness.ticket_password() == Some(ticket.password));
            let copy =
                copy.ok_or_else(|| PortError::not_done(Trouble::Answered, "access denied"))?;
            let has_gap = match world.servers[at].config.is_mariadb {
                true => copy.purged.newest().is_some_and(|last| !executed.has(last)),
                false => copy.purged.iter().any(|trx| !executed.has(trx)),
            };
            if has_gap {
                return Err(PortError::not_done(Trouble::Answered, "the copy begins later"));
            }
            let lacking: Vec<Trx> =
                copy.kept.iter().map(|(_, trx)| *trx).filter(|trx| !executed.has(*trx)).collect();
            witness.moved_bytes += lacking.len() as u64 * BYTES;
            Ok(lacking)
        };
        self.call_witness((Node::Host(at), n), until, send).await
    }
}

impl SimPorts {
    fn witness_ix(&self, place: &Place) -> Result<usize, PortError> {
        let n = self.ctx.world().witness_ix(&place.server.name);
        n.ok_or_else(|| PortError::not_done(Trouble::Local, "no such witness"))
    }
}

impl Witnesses for SimPorts {
    async fn probe(&self, place: &Place, deadline: Mono) -> Result<WitnessFacts, PortError> {
        let n = self.witness_ix(place)?;
        self.ctx.probe_witness((self.manager, n), None, self.until(deadline)).await
    }

    async fn command(
        &self,
        place: &Place,
        (token, command): (Token, &WitnessCommand),
        deadline: Mono,
    ) -> Result<WitnessFacts, PortError> {
        self.moment(Moment::BeforeAct).await?;
        let (n, command) = (self.witness_ix(place)?, command.clone());
        self.ctx.world().witnesses[n].sent.push((token, command.clone()));
        let order = move |world: &mut World| {
            world.command_witness(n, token, &command).map_err(|refusal| {
                let is_stale = matches!(refusal, WitnessRefusal::Superseded(_));
                let trouble = if is_stale { Trouble::Superseded } else { Trouble::Answered };
                PortError::not_done(trouble, refusal.to_string())
            })
        };
        self.ctx.call_witness((Node::Manager(self.manager), n), self.until(deadline), order).await
    }

    async fn ticket(&self, place: &Place, deadline: Mono) -> Result<Ticket, PortError> {
        let n = self.witness_ix(place)?;
        let issue = move |world: &mut World| match world.witnesses[n].ticket_password() {
            Some(password) => {
                Ok(Ticket { user: "candidate".into(), password, has_tls: false, authority: None })
            }
            None => Err(PortError::not_done(Trouble::Answered, "it is not sealed")),
        };
        self.ctx.call_witness((Node::Manager(self.manager), n), self.until(deadline), issue).await
    }
}
