//! Asking and answering for ballots. A question travels, waits while its receiver is stopped, is
//! answered from what that manager knows then, and travels back; its age counts from its sending.

use conclave_core::{
    model::{Answer, Ballot, Mono, ServerName},
    observe::Question,
};

use super::Manager;
use crate::{
    clock::{Micros, Owner},
    network::Node,
    world::{Ctx, DownVote, World},
};

/// How long a question or an answer may be on its way.
const POST: u64 = 5_000_000;

impl World {
    /// A proxy without sessions reports to each manager once.
    pub fn report_proxy(&mut self) {
        for manager in self.managers.values_mut() {
            let now = Mono(self.sim.now() + manager.ahead);
            let report =
                conclave_core::model::ProxyReport { name: "proxy".into(), ..Default::default() };
            manager.observer.notes(&self.cluster, now).proxies.note(report, now);
        }
    }

    /// Sends a fresh nonce to all managers.
    pub(super) fn ask(&mut self, id: u64, primary: &ServerName) {
        let (ctx, sent) = (self.ctx(), self.clock());
        let voters: Vec<u64> = self.managers.keys().copied().collect();
        let Some(manager) = self.managers.get_mut(&id) else { return };
        let view = &manager.view;
        let Some(state) = view.group.get(&self.cluster) else { return };
        let asked = manager.observer.question(state, primary, &view.voters, view.now);
        for voter in voters {
            let question = Letter { from: id, to: voter, asked: asked.clone(), sent };
            self.sim.spawn(Owner::WORLD, question.carry(ctx.clone()));
        }
    }

    /// One manager's answer.
    fn vote(&mut self, id: u64, asked: &Question) -> Option<Ballot> {
        self.refresh(id);
        let Manager { observer, view, bells, .. } = self.managers.get_mut(&id)?;
        if asked.is_urgent && view.term.is_none() {
            bells.reported(view.now);
        }
        let state = view.group.get(&asked.cluster);
        Some(observer.ballot(state, &asked.cluster, &asked.primary, asked.nonce, view.now))
    }

    fn count(&mut self, id: u64, asked: &Question, ballot: Ballot) {
        if let Some(manager) = self.managers.get_mut(&id) {
            manager.is_at_rest &= !manager.observer.is_notable(&asked.cluster, &ballot);
            manager.observer.counted(asked, ballot, Mono(self.sim.now() + manager.ahead));
        }
    }
}

/// A question on its way.
struct Letter {
    from: u64,
    to: u64,
    asked: Question,
    /// On the world's clock.
    sent: Micros,
}

impl Letter {
    async fn carry(self, ctx: Ctx) {
        let (here, there) = (Node::Manager(self.from), Node::Manager(self.to));
        if !ctx.travel(here, there, ctx.sim.now() + POST).await {
            return;
        }
        let voter = ctx.world().managers[&self.to].owner;
        let again = ctx.clone();
        ctx.sim.spawn(voter, async move {
            let Some(ballot) = again.world().vote(self.to, &self.asked) else {
                return;
            };
            if ballot.answer == Answer::Down {
                let (primary, mut world) = (self.asked.primary.clone(), again.world());
                world.down_votes.push(DownVote { voter: self.to, primary, asked: self.sent });
            }
            let ctx = again.clone();
            again.sim.spawn(Owner::WORLD, async move {
                if !ctx.travel(there, here, ctx.sim.now() + POST).await {
                    return;
                }
                let asker = ctx.world().managers[&self.from].owner;
                let again = ctx.clone();
                ctx.sim.spawn(
                    asker,
                    async move { again.world().count(self.from, &self.asked, ballot) },
                );
            });
        });
    }
}
