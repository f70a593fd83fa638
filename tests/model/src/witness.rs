//! A failover of two servers with three binlog witnesses (docs/internals/witnesses.md).
//!
//! The old primary never dies, so it takes every acknowledgement that it can get. It has one transaction. One witness may
//! lose power, and one may be wiped and admitted again. A command that was once sent may arrive at any later time, and
//! again. A witness accepts commands by [`WitnessFacts::judge`], and the leader promotes by [`coverage`].

use std::collections::BTreeSet;

use conclave_core::{
    decide::rules::failover::coverage,
    model::{
        Epoch, GtidSet, Holding, LogPoint, Millis, PrimaryTerm, ServerName, Term, Token,
        WitnessChange, WitnessCommand, WitnessCopy, WitnessDuty, WitnessFacts, WitnessSource,
        WitnessTask,
    },
};
use stateright::{Model, Property};

/// The property that a promotion must keep.
pub const NO_LOSS: &str = "the new primary has the acknowledged transaction";

/// The replica's index among the ackers. The witnesses come before it.
const REPLICA: usize = 3;
const NAMES: [&str; 4] = ["w1", "w2", "w3", "db2"];

/// A wrong variant of the design.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A witness acknowledges a transaction before `fdatasync`.
    AcknowledgesBeforeSync,
    /// A witness keeps its seal only in memory.
    VolatileSeal,
    /// The leader counts a sealed witness, whichever copy it has.
    WipedWitnessCounts,
    /// A witness stores no fencing token.
    IgnoresTokens,
    /// A witness on MariaDB acknowledges without a second one.
    AcknowledgesAlone,
}

/// The design that is checked.
#[derive(Clone, Copy, Debug)]
pub struct Witnesses {
    /// As on MariaDB: the primary waits for one acknowledgement, the witnesses are paired, and the replica is no acker.
    pub is_paired: bool,
    /// `None`: the design as it is built.
    pub flaw: Option<Flaw>,
}

/// The commands to a witness, in the order of their fencing tokens. Each one begins as a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Order {
    /// The first admission. It is stored before the model begins.
    Admit,
    /// The new copy in the wiped directory.
    Copy,
    /// The admission of that copy.
    Readmit,
    /// The failover's seal.
    Seal,
}

/// How far the transaction has come on an acker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Held {
    No,
    Written,
    Durable,
    /// A new copy begins after it. The copy counts only if the candidate gets the transaction from elsewhere.
    LeftOut,
}

/// A witness's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Directory {
    is_new: bool,
    has_copy: bool,
    /// The last accepted command.
    order: Option<Order>,
    held: Held,
}

/// The witnesses, the servers and the leader's record.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    witnesses: [Directory; 3],
    /// The last admission step that was begun for each witness.
    begun: [Order; 3],
    is_written: bool,
    replica_has_it: bool,
    /// The ackers whose acknowledgements are sent. The primary may get them at any time.
    acks: [bool; 4],
    is_acknowledged: bool,
    is_failing_over: bool,
    /// The read-back of each stopped acker.
    stopped: [Option<Held>; 4],
    /// Whether the promoted replica has the transaction.
    promoted_with: Option<bool>,
    has_lost_power: bool,
}

/// The next event. The number is the index of a witness or of the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// The old primary writes the transaction to its binlog.
    Write,
    /// An acker receives it.
    Receive(usize),
    /// A witness calls `fdatasync`.
    Sync(usize),
    /// An acker acknowledges it.
    Acknowledge(usize),
    /// The old primary answers its client.
    Commit,
    /// A witness loses power, and starts again.
    PowerCut(usize),
    /// A witness starts with an empty directory.
    Wipe(usize),
    /// The leader begins the next step of a new admission.
    Begin(usize),
    /// A command arrives. With `true`, a new copy leaves the committed transaction out.
    Deliver(usize, Order, bool),
    /// The leader opens the failover.
    Open,
    /// The leader reads an acker back as sealed or stopped.
    ReadBack(usize),
    /// The leader promotes the replica.
    Promote,
}

impl Order {
    fn token(self) -> Token {
        Token { epoch: Epoch((self == Order::Seal).into()), term: Term(1), seq: self as u64 }
    }

    fn command(self) -> WitnessCommand {
        let (source, none) = (source(), GtidSet::empty());
        match self {
            Order::Copy => WitnessCommand::Copy {
                directory: "new".into(),
                from: none,
                saves_beyond: None,
                source,
            },
            Order::Admit | Order::Readmit => WitnessCommand::Acknowledge {
                copy: copy_id(self == Order::Readmit),
                source,
                base: none,
            },
            Order::Seal => WitnessCommand::Seal,
        }
    }
}

fn copy_id(is_new: bool) -> String {
    WitnessTask::copy_id(if is_new { "new" } else { "old" }, Order::Copy.token().seq)
}

fn source() -> WitnessSource {
    WitnessSource {
        witness: "w".into(),
        primary: "db1".into(),
        host: String::new(),
        port: 0,
        identity: String::new(),
        epoch: Epoch(0),
        account: String::new(),
        heartbeat_ms: Millis(0),
        limit_bytes: 0,
        peers: Vec::new(),
    }
}

impl Directory {
    fn duty(self) -> Option<WitnessDuty> {
        Some(match self.order.filter(|_| self.has_copy)? {
            Order::Copy => WitnessDuty::Copy,
            Order::Admit | Order::Readmit => WitnessDuty::Acknowledge,
            Order::Seal => WitnessDuty::Sealed,
        })
    }

    fn is_level(self) -> bool {
        matches!(self.held, Held::Durable | Held::LeftOut)
    }

    /// A new copy is complete from its start here, because [`Event::Begin`] waits for that.
    fn facts(self) -> WitnessFacts {
        let copy = self.duty().map(|duty| WitnessCopy {
            id: copy_id(self.is_new),
            source: source(),
            duty,
            is_complete: true,
            is_connected: true,
            is_paired: false,
            has_peer: false,
            fault: None,
            holding: Holding::default(),
            position: LogPoint::default(),
            bytes: 0,
            moved_bytes: 0,
            has_other_password: false,
        });
        let directory = if self.is_new { "new" } else { "old" }.into();
        WitnessFacts { directory, token: self.order.map(Order::token), copy, ..Default::default() }
    }
}

impl Model for Witnesses {
    type State = State;
    type Action = Event;

    fn init_states(&self) -> Vec<State> {
        let admitted =
            Directory { is_new: false, has_copy: true, order: Some(Order::Admit), held: Held::No };
        vec![State {
            witnesses: [admitted; 3],
            begun: [Order::Admit; 3],
            is_written: false,
            replica_has_it: false,
            acks: [false; 4],
            is_acknowledged: false,
            is_failing_over: false,
            stopped: [None; 4],
            promoted_with: None,
            has_lost_power: false,
        }]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Event>) {
        use Event::*;
        actions.extend([Write, Commit, Open, Promote]);
        actions.extend((0..=REPLICA).flat_map(|n| [Receive(n), Acknowledge(n), ReadBack(n)]));
        // The witnesses are alike, so only the first one is wiped.
        actions.extend([Wipe(0), Begin(0), Deliver(0, Order::Copy, true)]);
        for n in 0..REPLICA {
            let orders = [Order::Admit, Order::Copy, Order::Readmit, Order::Seal];
            actions.extend([Sync(n), PowerCut(n)]);
            actions.extend(orders.map(|order| Deliver(n, order, false)));
        }
    }

    fn next_state(&self, last: &State, event: Event) -> Option<State> {
        let mut state = last.clone();
        (self.happen(&mut state, event) && state != *last).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(NO_LOSS, |_, it: &State| {
                !it.is_acknowledged || it.promoted_with != Some(false)
            }),
            Property::sometimes(
                "only witnesses give the candidate an acknowledged transaction",
                |_, it: &State| {
                    it.is_acknowledged && !it.replica_has_it && it.promoted_with.is_some()
                },
            ),
            Property::sometimes(
                "a readmitted witness is needed for the promotion",
                |_, it: &State| {
                    it.begun[0] == Order::Readmit
                        && it.stopped[1].is_none()
                        && it.promoted_with.is_some()
                },
            ),
        ]
    }
}

impl Witnesses {
    fn has(&self, flaw: Flaw) -> bool {
        self.flaw == Some(flaw)
    }

    /// Returns whether the event is possible.
    fn happen(&self, state: &mut State, event: Event) -> bool {
        match event {
            Event::Write => state.is_written = true,
            Event::Receive(REPLICA) if state.is_written && state.stopped[REPLICA].is_none() => {
                state.replica_has_it = true;
            }
            Event::Receive(REPLICA) => return false,
            Event::Receive(n) => {
                let witness = &mut state.witnesses[n];
                let is_connected = witness.duty().is_some_and(|it| it != WitnessDuty::Sealed);
                if state.is_written && is_connected && witness.held == Held::No {
                    witness.held = Held::Written;
                }
            }
            Event::Sync(n) if state.witnesses[n].held == Held::Written => {
                state.witnesses[n].held = Held::Durable
            }
            Event::Acknowledge(n) if self.may_acknowledge(state, n) => state.acks[n] = true,
            Event::Commit => {
                let acks = state.acks.iter().filter(|it| **it).count();
                state.is_acknowledged = acks >= self.primary_term().acks as usize;
            }
            Event::PowerCut(n) if !state.has_lost_power => self.cut_power(state, n),
            Event::Wipe(n) if !state.witnesses[n].is_new => {
                state.witnesses[n] =
                    Directory { is_new: true, has_copy: false, order: None, held: Held::No };
            }
            Event::Begin(n) if !state.is_failing_over => return begin(state, n),
            Event::Deliver(n, order, leaves_out) => {
                return self.deliver(state, n, order, leaves_out);
            }
            Event::Open => state.is_failing_over = true,
            Event::ReadBack(n) if state.is_failing_over && state.stopped[n].is_none() => {
                state.stopped[n] = self.read_back(state, n);
            }
            Event::Promote if state.promoted_with.is_none() => {
                state.promoted_with = self.promotion(state)
            }
            Event::Sync(_)
            | Event::Acknowledge(_)
            | Event::PowerCut(_)
            | Event::Wipe(_)
            | Event::Begin(_)
            | Event::ReadBack(_)
            | Event::Promote => return false,
        }
        true
    }

    fn may_acknowledge(&self, state: &State, n: usize) -> bool {
        if n == REPLICA {
            return state.replica_has_it && !self.is_paired;
        }
        let holds = |n: usize| {
            let witness = state.witnesses[n];
            let is_early = self.has(Flaw::AcknowledgesBeforeSync) && witness.held == Held::Written;
            witness.duty() == Some(WitnessDuty::Acknowledge) && (witness.is_level() || is_early)
        };
        let needs_peer = self.is_paired && !self.has(Flaw::AcknowledgesAlone);
        holds(n) && (!needs_peer || (0..REPLICA).any(|peer| peer != n && holds(peer)))
    }

    fn cut_power(&self, state: &mut State, n: usize) {
        let witness = &mut state.witnesses[n];
        if witness.held == Held::Written {
            witness.held = Held::No;
        }
        if self.has(Flaw::VolatileSeal) && witness.order == Some(Order::Seal) && !witness.is_new {
            witness.order = Some(Order::Admit);
        }
        state.has_lost_power = true;
    }

    fn deliver(&self, state: &mut State, n: usize, order: Order, leaves_out: bool) -> bool {
        let is_sent = order <= state.begun[n] || order == Order::Seal && state.is_failing_over;
        if !is_sent || leaves_out && !state.is_acknowledged {
            return false;
        }
        let witness = &mut state.witnesses[n];
        let mut facts = witness.facts();
        facts.token.take_if(|_| self.has(Flaw::IgnoresTokens));
        match facts.judge(order.token(), &order.command()) {
            Ok(WitnessChange::Begin) => {
                (witness.has_copy, witness.held) =
                    (true, if leaves_out { Held::LeftOut } else { Held::No });
            }
            Ok(WitnessChange::Seal) if witness.held == Held::Written => {
                witness.held = Held::Durable
            }
            Ok(_) => {}
            Err(_) => return false,
        }
        witness.order = Some(order);
        true
    }

    /// `None`: the witness is not sealed with the admitted copy.
    fn read_back(&self, state: &State, n: usize) -> Option<Held> {
        if n == REPLICA {
            return Some(if state.replica_has_it { Held::Durable } else { Held::No });
        }
        let witness = state.witnesses[n];
        let is_admitted =
            state.begun[n] == if witness.is_new { Order::Readmit } else { Order::Admit };
        let counts = is_admitted || self.has(Flaw::WipedWitnessCounts);
        (witness.order == Some(Order::Seal) && counts).then_some(witness.held)
    }

    /// Whether the candidate gets the transaction. `None`: the leader may not promote it.
    fn promotion(&self, state: &State) -> Option<bool> {
        state.stopped[REPLICA]?;
        let has_it = state.stopped.contains(&Some(Held::Durable));
        let named = |counts: &dyn Fn(Held) -> bool| -> BTreeSet<ServerName> {
            let all = NAMES.iter().zip(state.stopped);
            all.filter(|(_, held)| held.is_some_and(counts))
                .map(|(name, _)| (*name).into())
                .collect()
        };
        let (primary_term, usable) =
            (self.primary_term(), named(&|held| held != Held::LeftOut || has_it));
        let is_safe = coverage::is_revoked(&primary_term, &named(&|_| true))
            && coverage::is_covered(&primary_term, &usable, &GtidSet::empty());
        is_safe.then_some(has_it)
    }

    fn primary_term(&self) -> PrimaryTerm {
        let ackers = &NAMES[..if self.is_paired { REPLICA } else { NAMES.len() }];
        let ackers: BTreeSet<ServerName> = ackers.iter().map(|name| (*name).into()).collect();
        PrimaryTerm {
            primary: "db1".into(),
            epoch: Epoch(0),
            paired: if self.is_paired { ackers.clone() } else { BTreeSet::new() },
            ackers,
            acks: if self.is_paired { 1 } else { 2 },
            base: GtidSet::empty(),
            may_be_open: true,
            is_open: true,
            recruited: BTreeSet::new(),
            closed_with: None,
        }
    }
}

/// A new copy is admitted once it has reached the end of the primary's binlog.
fn begin(state: &mut State, n: usize) -> bool {
    let witness = state.witnesses[n];
    state.begun[n] = match state.begun[n] {
        Order::Admit if witness.is_new => Order::Copy,
        Order::Copy if witness.has_copy && (witness.is_level() || !state.is_written) => {
            Order::Readmit
        }
        Order::Admit | Order::Copy | Order::Readmit | Order::Seal => return false,
    };
    true
}
