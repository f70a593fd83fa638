//! The command of a story, and the part of it that runs in the operator's terminal.

use conclave_core::{
    decide::rules::repair::routine::{self, Findings, Rotated},
    model::{
        Switchover,
        routine::{Ending, Item, Kind},
    },
    state::{Command, RoutineChange},
};
use conclave_search::Operation;

use super::{
    Simulated,
    commands::{SWITCHOVER, operator, request},
};

impl Simulated {
    /// The error is a refusal.
    pub(super) fn begin(&mut self, operation: Operation, server: &str) -> Result<(), String> {
        let (definition, mut found) = (self.run.state().definition, Findings::default());
        let kind = match operation {
            Operation::Switchover => {
                self.run.world(|world| {
                    world.submit("operator", request(&["switchover", "app1", "--to", server]))
                });
                return Ok(());
            }
            Operation::Restart => Kind::Restart {
                switchover: Switchover { leaves_old: true, ..SWITCHOVER },
                wait_s: 60,
            },
            Operation::Drill => Kind::Drill { crash: false },
            Operation::Passwords => {
                let accounts = definition.servers.iter().map(|it| it.replication_account.clone());
                found.rotated = accounts
                    .map(|account| Rotated {
                        account,
                        hosts: vec!["%".into()],
                        is_unfinished: false,
                    })
                    .collect();
                Kind::Passwords { accounts: Vec::new() }
            }
            Operation::Harden => Kind::Harden { gtids: false },
            Operation::Remove => Kind::Remove { server: server.into(), anyway: false },
            Operation::Add | Operation::Rebuild => {
                unreachable!("only real servers play {operation:?}")
            }
        };
        let plan = self
            .with_view(|view| routine::plan(view, &definition.name, (&kind, operator()), &found))?;
        self.has_terminal = operation == Operation::Restart;
        self.change(RoutineChange::Begin(Box::new(plan.map_err(|it| it.join("; "))?)))
    }

    pub(super) fn change(&mut self, change: RoutineChange) -> Result<(), String> {
        let (cluster, wall_ms) =
            (self.run.world(|it| it.cluster.clone()), self.with_view(|it| it.wall_ms)?);
        self.propose(Command::Routine { cluster, change, wall_ms })
    }

    /// Restarts the server that a rolling restart has handed over.
    pub(super) fn serve_terminal(&mut self) {
        let Some(routine) = self.run.state().routine else { return };
        let Some(Item::Operator(server)) = routine.item() else { return };
        let ix = self.run.ix(server.as_str());
        self.run.world(|world| world.kill_server(ix));
        self.run.pass(500);
        self.run.world(|world| world.start_server(ix));
        // The command line ends if no manager takes its report.
        self.has_terminal = self
            .change(RoutineChange::Advance {
                id: routine.id,
                turn: routine.done.len(),
                ending: Ending::Done,
            })
            .is_ok();
    }
}
