//! The leader's pass of `conclave verify`. It takes production's turns, and then compares the model's rows in one step.

use std::collections::BTreeSet;

use conclave_core::{
    decide::{
        Move,
        rules::repair::verify::{self, Replica, Turn},
    },
    model::comparison::{
        Differences, Finding, Found, Object, ObjectKind, Omission, PassChange, PassStep, Progress,
        Run,
    },
    state::Command,
};

use crate::{network::Ix, server::Trx, world::World};

/// The time that a pass takes.
const PASS_MS: u64 = 1_000;

fn table(name: &str) -> Object {
    Object { schema: "app".into(), name: name.into(), kind: ObjectKind::Table }
}

impl World {
    /// The next change of the running pass, if this manager leads.
    pub(crate) fn compare(&self, id: u64) -> Option<Move> {
        let view = self.managers.get(&id).map(|it| &it.view).filter(|it| it.term.is_some())?;
        let (cluster, _) = view.cluster(&self.cluster)?;
        let pass = cluster.running_pass()?;
        let age_ms = view.wall_ms.abs_diff(pass.id);
        let turn = |step| PassChange::Turn {
            id: pass.id,
            turn: pass.turn,
            epoch: cluster.epoch,
            step: Box::new(step),
        };
        let change = match verify::next(view, &self.cluster, pass.id)? {
            Turn::Stop(why) => PassChange::Stop { id: pass.id, why },
            Turn::Record(step) => turn(step),
            Turn::Wait(wait) => {
                turn(verify::patience(pass, &wait).filter(|it| age_ms >= it.0 * 1000)?.1)
            }
            Turn::Read(_) if age_ms < PASS_MS => return None,
            Turn::Read(replicas) => turn(self.read(self.ix(&pass.primary)?, &replicas)?),
        };
        let (cluster, wall_ms) = (self.cluster.clone(), view.wall_ms);
        Some(Move::Propose { command: Box::new(Command::Verify { cluster, change, wall_ms }) })
    }

    /// `None`: a server does not answer.
    fn read(&self, primary: Ix, replicas: &[Replica]) -> Option<PassStep> {
        let mut progress = Progress { is_last: true, ..Progress::default() };
        for replica in replicas {
            let ix = self.ix(&replica.name)?;
            let both = [&self.servers[primary], &self.servers[ix]];
            both.iter().all(|it| it.is_serving()).then_some(())?;
            let is_filtered = replica.filters.omit(&table("w"));
            // The model does not say which rows a loss of power has taken.
            let found = match (replica.is_delayed, both.iter().any(|it| it.has_lost_rows)) {
                (true, _) => Some(Found::Omitted(Omission::Delayed)),
                (_, true) => Some(Found::Omitted(Omission::Error("a damaged page".into()))),
                (_, _) => self.differences(primary, ix, is_filtered).map(Found::OtherRows),
            };
            let (server, has_gap) = (&replica.name, matches!(found, Some(Found::Omitted(_))));
            let filtered = is_filtered.then_some(Found::Omitted(Omission::Filtered));
            progress.findings.extend([("t", found), ("w", filtered)].into_iter().filter_map(
                |(name, found)| {
                    Some(Finding { server: server.clone(), object: table(name), found: found? })
                },
            ));
            let (server, from) = (server.clone(), Object::FIRST);
            progress.runs.push(Run { server, from, until: None, has_gap });
        }
        Some(PassStep::Progress(progress))
    }

    /// A row does not count while a transaction that inserts or deletes it is on its way.
    fn differences(&self, primary: Ix, replica: Ix, is_filtered: bool) -> Option<Differences> {
        let (source, server) = (&self.servers[primary], &self.servers[replica]);
        let is_under_way = |trx: Trx| {
            !trx.is_unlogged()
                && source.has_logged(trx)
                && !(source.executed.has(trx) && server.executed.has(trx))
        };
        let deletes = self.tables.deletes.iter().filter(|(delete, _)| is_under_way(**delete));
        let deleted: BTreeSet<Trx> = deletes.flat_map(|(_, rows)| rows).copied().collect();
        let is_left_out = |row: &Trx| {
            is_under_way(*row) || deleted.contains(row) || is_filtered && row.is_filtered()
        };
        let [theirs, own] = [primary, replica]
            .map(|ix| BTreeSet::from_iter(self.rows(ix).into_iter().filter(|it| !is_left_out(it))));
        (theirs != own).then(|| Differences {
            only_primary: theirs.difference(&own).count() as u64,
            only_replica: own.difference(&theirs).count() as u64,
            fingerprint: theirs.symmetric_difference(&own).map(|it| it.row()).sum(),
            ..Differences::default()
        })
    }
}
