//! Publishers: a store with compare-and-set for each destination, its faults, and the leader's comparison loop.

use conclave_core::{
    decide::rules::routing::listing,
    model::{
        Destination, Entries, Epoch, Listing, Mono, PublishError, PublishOrder, PublisherFault,
        PublisherStatus, Reading, ServerName, Stamp, StepId, Token,
    },
    ports::{Clock, Destinations},
    step,
};

use crate::{
    ambush::Moment,
    clock::{Micros, Owner, Slot},
    invariant::Event,
    network::Node,
    ports::SimPorts,
    rng::Rng,
    world::{Ctx, World},
};

/// The stores stand in the applications' network.
const STORES: Node = Node::Client;

/// As in the product's loop.
const PAUSE: Micros = 250_000;

/// How long TCP keeps trying to deliver a request whose sender has given up.
const IN_FLIGHT: Micros = 30_000_000;

/// How a store treats requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// It answers at once.
    #[default]
    Well,
    /// It refuses connections.
    Down,
    /// It refuses the managers' secret.
    Denying,
    /// It acts on each request only after this time.
    Slow(Micros),
}

/// One destination.
#[derive(Clone, Debug, Default)]
pub struct Store {
    /// Its fault.
    pub condition: Condition,
    /// Clients of a proxy use a connection to the primary until then.
    pub busy_until: Micros,
    /// The next manager that reaches this moment here is stopped for this long. `BeforeLock` is before the read of a
    /// comparison, and `BeforeAct` is before any write.
    pub stall: Option<(Moment, Micros)>,
    /// Every write that the store has accepted.
    pub writes: Vec<Write>,
    /// How many writes it has refused because the epoch record had changed.
    pub conflicts: u64,
    entries: Entries,
    stamp: Option<Stamp>,
}

/// An accepted write.
#[derive(Clone, Debug)]
pub struct Write {
    /// When the store accepted it.
    pub at: Micros,
    /// When its writer had read the store.
    pub read_at: Micros,
    /// The store had no epoch record.
    pub was_empty: bool,
    /// The writer's token.
    pub token: Token,
    /// The values.
    pub listing: Listing,
}

impl Store {
    /// The server that clients get as the primary; `None`: there is none, or it is drained.
    pub fn primary(&self) -> Option<&str> {
        let is_draining = self.entries.get("draining").is_some_and(|it| it == "true");
        self.entries.get("primary").map(String::as_str).filter(|_| !is_draining)
    }

    /// The readers, separated by commas.
    pub fn readers(&self) -> &str {
        self.entries.get("readers").map_or("", String::as_str)
    }

    /// Another client names this primary.
    pub fn overwrite(&mut self, primary: &ServerName) {
        self.entries.insert("primary".into(), primary.to_string());
    }

    /// Another client deletes everything, the epoch record too.
    pub fn wipe(&mut self) {
        (self.entries, self.stamp) = (Entries::new(), None);
    }
}

fn entries(listing: &Listing) -> Entries {
    let readers: Vec<&str> = listing.readers.iter().map(|it| it.name.as_str()).collect();
    Entries::from([
        ("primary".into(), listing.primary.name.to_string()),
        ("readers".into(), readers.join(",")),
        ("draining".into(), listing.is_draining.to_string()),
    ])
}

impl SimPorts {
    /// Sends a request to the order's store. It may take effect after the deadline, and after this manager's death.
    async fn ask<T: Send + 'static>(
        &self,
        order: &PublishOrder,
        deadline: Mono,
        act: impl FnOnce(&mut Store, Micros) -> Result<T, PublishError> + Send + 'static,
    ) -> Result<T, PublishError> {
        let answer: Slot<Result<T, PublishError>> = Slot::default();
        let (ctx, slot, name) = (self.ctx.clone(), answer.clone(), order.destination.name.clone());
        let (me, limit) = (Node::Manager(self.manager), self.ctx.sim.now() + IN_FLIGHT);
        self.ctx.sim.spawn(Owner::WORLD, async move {
            if !ctx.travel(me, STORES, limit).await {
                return;
            }
            let condition = ctx.world().store(&name).condition;
            if let Condition::Slow(delay) = condition {
                ctx.sim.sleep(delay).await;
            }
            let result = match condition {
                Condition::Down => Err(PublisherFault::Unreachable.because("connection refused")),
                Condition::Denying => Err(PublisherFault::Denied.because("wrong secret")),
                Condition::Well | Condition::Slow(_) => ctx.world().act_on_store(&name, act),
            };
            if ctx.travel(STORES, me, limit).await {
                slot.put(result);
            }
        });
        let answered = self.ctx.sim.within(self.until(deadline), answer.take()).await;
        answered.unwrap_or_else(|| Err(PublisherFault::Slow.because("no answer")))
    }

    async fn stall_at(&self, moment: Moment, name: &str) {
        let stall = self.ctx.world().store(name).stall.take_if(|(at, _)| *at == moment);
        if let Some((_, span)) = stall {
            self.ctx.world().stall_manager(self.manager, self.owner, span);
            // The stop takes hold when this task gives way.
            self.ctx.sim.sleep(1).await;
        }
    }

    async fn ambush(&self, moment: Moment) -> Result<(), PublishError> {
        if !self.ctx.world().goals.contains_key(&self.step) {
            return Ok(());
        }
        self.moment(moment).await.map_err(|error| PublisherFault::Failed.because(error))
    }
}

impl Destinations for SimPorts {
    async fn read(&self, order: &PublishOrder, deadline: Mono) -> Result<Reading, PublishError> {
        self.ambush(Moment::BeforeLock).await?;
        let wanted = entries(&order.listing);
        let read = |store: &mut Store, now: Micros| {
            let (stamp, found) = (store.stamp.clone(), store.entries.clone());
            Ok(Reading { stamp, version: now.to_be_bytes().into(), found, wanted, is_due: false })
        };
        self.ask(order, deadline, read).await
    }

    async fn write(
        &self,
        order: &PublishOrder,
        reading: &Reading,
        stamp: &Stamp,
        deadline: Mono,
    ) -> Result<(), PublishError> {
        self.ambush(Moment::BeforeAct).await?;
        self.stall_at(Moment::BeforeAct, &order.destination.name).await;
        let (reading, stamp, listing) = (reading.clone(), stamp.clone(), order.listing.clone());
        let write = move |store: &mut Store, at: Micros| {
            if store.stamp != reading.stamp {
                store.conflicts += 1;
                return Err(PublishError::conflict());
            }
            let read_at = reading.version[..].try_into().map_or(0, Micros::from_be_bytes);
            let (was_empty, token) = (store.stamp.is_none(), stamp.token);
            (store.entries, store.stamp) = (reading.wanted, Some(stamp));
            store.writes.push(Write { at, read_at, was_empty, token, listing });
            Ok(())
        };
        self.ask(order, deadline, write).await?;
        self.ambush(Moment::BeforeReadBack).await
    }

    async fn connections_in_use(
        &self,
        order: &PublishOrder,
        deadline: Mono,
    ) -> Result<u64, PublishError> {
        self.ask(order, deadline, |store, now| Ok(u64::from(now < store.busy_until))).await
    }
}

impl World {
    /// The store of a destination.
    pub fn store(&mut self, name: &str) -> &mut Store {
        self.stores.entry(name.to_owned()).or_default()
    }

    /// The invariants see each accepted write at once.
    fn act_on_store<T>(&mut self, name: &str, act: impl FnOnce(&mut Store, Micros) -> T) -> T {
        let now = self.sim.now();
        let store = self.store(name);
        let before = store.writes.len();
        let result = act(store, now);
        if let Some(Write { token, listing, .. }) = store.writes.get(before).cloned() {
            self.note(|_| format!("publisher {name} takes {:?} from {token}", entries(&listing)));
            self.emit(Event::Tick);
        }
        result
    }

    /// Starts a manager's comparison of each destination.
    pub(crate) fn watch_publishers(&mut self, id: u64) {
        let (owner, ahead) = (self.managers[&id].owner, self.managers[&id].ahead);
        for destination in Vec::from_iter(self.definition.destinations()) {
            self.store(&destination.name);
            let step = StepId { epoch: Epoch(0), seq: 0 };
            let ports = SimPorts { ctx: self.ctx(), manager: id, owner, ahead, step };
            self.sim.spawn(owner, watch(ports, destination));
        }
    }

    /// Lets faults strike the publishers at random, until that moment.
    pub fn trouble_publishers(&mut self, seed: u64, until: Micros) {
        for (number, destination) in self.definition.destinations().enumerate() {
            let rng = Rng::new(seed ^ (0xF00D + number as u64));
            self.sim.spawn(Owner::WORLD, trouble(self.ctx(), destination.name, rng, until));
        }
    }

    /// The order of a manager that believes that it leads.
    fn repair_order(&mut self, id: u64, destination: &Destination) -> Option<PublishOrder> {
        self.refresh(id);
        let (name, manager) = (&self.cluster, self.managers.get_mut(&id)?);
        let is_suspected = manager.observer.trouble(name, manager.view.now).is_some();
        let (cluster, seen) = (manager.view.group.get(name)?, manager.observer.seen(name)?);
        listing::for_repair(cluster, seen, destination, (manager.view.term?, is_suspected))
    }
}

async fn watch(mut ports: SimPorts, destination: Destination) {
    let (ctx, id, name) = (&ports.ctx.clone(), ports.manager, &destination.name);
    let (mut status, mut term) = (PublisherStatus::default(), None);
    loop {
        ctx.sim.sleep(PAUSE).await;
        // A quiet span moves the manager's clock.
        ports.ahead = ctx.world().managers[&id].ahead;
        let order = ctx.world().repair_order(id, &destination);
        let Some(order) = order else { continue };
        if term.replace(order.token.term) != Some(order.token.term) {
            status = PublisherStatus::default();
        }
        if !status.is_due(&order, ports.now()) {
            continue;
        }
        ports.stall_at(Moment::BeforeLock, name).await;
        let confirm = async {
            let world = ctx.world();
            world.consensus.voters[&id].leads() == term
                && world.confirms(id)
                && world.epoch() == order.token.epoch.0
        };
        if let Some(comparison) = step::publish::repair((&ports, &ports), &order, confirm).await {
            status.record(&order, comparison, ports.now());
            if let Some(manager) = ctx.world().managers.get_mut(&id) {
                manager.seen(&order.cluster).publishers.insert(name.clone(), status.clone());
            }
        }
    }
}

async fn trouble(ctx: Ctx, name: String, mut rng: Rng, until: Micros) {
    while ctx.sim.now() < until {
        ctx.sim.sleep(rng.range(200_000, 6_000_000)).await;
        let mut world = ctx.world();
        let (server, now) = (rng.pick(&world.names).cloned().unwrap_or_default(), ctx.sim.now());
        let store = world.store(&name);
        store.condition = Condition::Well;
        match rng.below(8) {
            0 => store.condition = Condition::Down,
            1 => store.condition = Condition::Denying,
            2 => store.condition = Condition::Slow(rng.range(100_000, 8_000_000)),
            3 => store.overwrite(&server),
            4 => store.wipe(),
            5 => store.busy_until = now + 3_000_000,
            _ => {}
        }
        let condition = store.condition;
        world.note(|_| format!("FAULT publisher {name} is changed, and is {condition:?}"));
    }
    ctx.world().store(&name).condition = Condition::Well;
}
