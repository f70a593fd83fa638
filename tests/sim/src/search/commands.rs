//! The `conclave` commands of a story or a remedy. They reach the leader as the requests of the real command line do.

use conclave_core::{
    decide::{
        OperatorRequest, View,
        case::Case,
        rules::{
            failover::{abandon, request},
            repair::{rejoin, tasks, verify},
        },
    },
    model::{
        Actor, Discard, Rejoin, ServerName, Switchover,
        comparison::{PassChange, Scope},
    },
    state::Command,
};

use super::Simulated;

/// The longest time that a command waits for its answer, and for its failover.
const PATIENCE_MS: u64 = 8_000;

pub(super) fn operator() -> Actor {
    Actor::Operator { name: "operator".into() }
}

pub(super) const SWITCHOVER: Switchover =
    Switchover { deadline_ms: Switchover::DEADLINE, leaves_old: false, cuts: false, long_s: None };

pub(super) fn request(arguments: &[&str]) -> OperatorRequest {
    let has = |flag| arguments.contains(&flag);
    OperatorRequest {
        actor: operator(),
        wanted: arguments.windows(2).find(|it| it[0] == "--to").map(|it| it[1].into()),
        asserted_dead: has("--old-primary-is-dead"),
        interval_waived: has("--ignore-last-failover"),
        leaves_read_only: false,
        accepts_loss: has("--accept-loss"),
        switchover: has("switchover").then_some(SWITCHOVER),
    }
}

impl Simulated {
    pub(super) fn command(&mut self, arguments: &[&str]) -> Result<(), String> {
        let cluster = self.run.world(|world| world.cluster.clone());
        let has = |flag| arguments.contains(&flag);
        let request = request(arguments);
        match arguments {
            ["failover", ..] if request.asserted_dead && self.run.state().primary().is_none() => {
                let adoption = self.with_view(|view| {
                    tasks::adoption_of_lost(
                        Case::of(view, &cluster).ok_or("there is no such cluster")?,
                    )
                })??;
                self.propose(adoption)?;
                self.request(request)
            }
            ["failover", ..] => self.request(request),
            ["switchover", _] => self.request(request),
            ["routine", "cancel", _] => {
                let id = self.run.state().routine.ok_or("no routine is running")?.id;
                self.change(conclave_core::state::RoutineChange::Cancel {
                    id,
                    why: "cancelled".into(),
                })
            }
            ["undrain", _, server] => {
                self.propose(Command::LeaveOut { cluster, server: (*server).into(), by: None })
            }
            ["drain", _, server] => self.propose(Command::LeaveOut {
                cluster,
                server: (*server).into(),
                by: Some(operator()),
            }),
            ["cluster", "end-interval", _] => self.propose(Command::EndInterval { cluster }),
            ["verify", _] => {
                let plan =
                    |view: &View| verify::plan(view, &cluster, Scope::default(), None, operator());
                let pass = self.with_view(plan)??;
                let (wall_ms, change) = (pass.id, PassChange::Begin(Box::new(pass)));
                self.propose(Command::Verify { cluster, change, wall_ms })?;
                self.run.comes(PATIENCE_MS, |it| {
                    it.state().is_none_or(|it| it.running_pass().is_none())
                });
                Ok(())
            }
            ["resume", _] => self.propose(Command::Resume { cluster }),
            ["abandon", _] => {
                self.run.state().attempt.ok_or("nothing is running")?;
                let (actor, reason) = (operator(), String::new());
                self.propose(Command::Pause { cluster: cluster.clone(), actor, reason })?;
                for _ in 0..10 {
                    let next = self
                        .with_view(|view| abandon::command(view, &cluster, "abandoned".into()))?;
                    let Some(command) = next else { break };
                    drop(self.propose(command));
                    self.run.pass(1_000);
                }
                Ok(())
            }
            ["rejoin", _, server, ..] => {
                let server = ServerName::from(*server);
                let discard = match (has("--discard-all"), has("--discard-proved")) {
                    (true, _) => Discard::All,
                    (_, true) => Discard::Proved,
                    (false, false) => Discard::Nothing,
                };
                let plan = self.with_view(|view| rejoin::plan(view, &cluster, &server, discard))?;
                if !plan.refusals.is_empty() {
                    return Err(plan.refusals.join("; "));
                }
                let rejoin =
                    Rejoin { actor: operator(), discard, extra: plan.extra, is_started: false };
                self.propose(Command::Rejoin {
                    cluster,
                    epoch: self.run.state().epoch,
                    server,
                    rejoin,
                })
            }
            ["server", "accept", _, server] => {
                let ix = self.run.ix(server);
                let uuid = self.run.world(|world| world.servers[ix].uuid.clone());
                self.propose(Command::AcceptIdentity { cluster, server: (*server).into(), uuid })
            }
            _ => Err(format!("the simulator has no model of conclave {}", arguments.join(" "))),
        }
    }

    pub(super) fn with_view<T>(&self, look: impl FnOnce(&View) -> T) -> Result<T, String> {
        let seen =
            self.run.world(|world| Some(look(&world.managers[&world.consensus.leader()?].view)));
        seen.ok_or_else(|| "no manager leads".into())
    }

    pub(super) fn propose(&mut self, command: Command) -> Result<(), String> {
        self.run.operate(command).map(drop).map_err(|error| error.to_string())
    }

    /// Waits until the request is refused, or its attempt has ended.
    fn request(&mut self, request: OperatorRequest) -> Result<(), String> {
        let (epoch, answers) = (self.run.state().epoch.0, self.run.said().len());
        self.run.world(|world| world.submit("operator", request.clone()));
        let count = |world: &crate::world::World| {
            world.managers.values().map(|it| it.said.len()).sum::<usize>()
        };
        self.run.comes(PATIENCE_MS, |world| count(world) > answers);
        if self.run.state().epoch.0 > epoch {
            self.run.comes(PATIENCE_MS, |world| !world.is_failing_over());
            return Ok(());
        }
        let cluster = self.run.state().definition.name;
        Err(self.with_view(|view| {
            let refusals = request::refusals(view, &cluster, Some(&request));
            refusals.iter().map(|it| it.code()).collect::<Vec<_>>().join(" ")
        })?)
    }
}
