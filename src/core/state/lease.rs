//! Guards and their leases, as agreed (docs/internals/fence-proofs.md).

use serde::{Deserialize, Serialize};

use super::{
    ClusterState, Reply, Standing,
    apply::{Applied, wrong_stage},
};
use crate::model::{
    Attempt, Charge, Epoch, Guard, Mark, Micros, Rejection, ServerName, Stage, Term,
};

/// What the group says to a guard that asks for a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// Its server may take writes if the managers open it.
    Held,
    /// Its server is being replaced and may take no writes.
    ShutOut {
        /// By that attempt.
        epoch: Epoch,
    },
    /// Its server was replaced, and is not readmitted yet.
    Former,
    /// Nothing rests on its lease: it is counted in this cluster, or another guard is there.
    Unwanted,
}

/// The runs of the guards on one host: what an earlier one has asked may come late, and counts no more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Runs {
    /// The latest one, unless it has stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    present: Option<String>,
    /// Those before it, the latest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    past: Vec<String>,
}

impl Runs {
    /// So many are remembered: a host would have to start as often before a question arrives.
    const PAST: usize = 4;

    /// Whether no guard was ever here.
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether that run has stopped, or another one came after it.
    fn is_past(&self, run: &str) -> bool {
        self.past.iter().any(|past| past == run)
    }

    fn begin(&mut self, run: &str) {
        let before = self.present.replace(run.to_owned());
        before.filter(|before| before != run).into_iter().for_each(|it| self.leave_behind(it));
    }

    fn end(&mut self, run: &str) {
        self.present.take_if(|present| present == run);
        if !self.is_past(run) {
            self.leave_behind(run.to_owned());
        }
    }

    fn leave_behind(&mut self, run: String) {
        self.past.push(run);
        if self.past.len() > Self::PAST {
            self.past.remove(0);
        }
    }
}

impl ClusterState {
    /// What is said to a guard: nothing rests on one that another came after.
    pub fn lease_for(&self, server: &ServerName, guard: &Guard) -> Word {
        match self.members.get(server).is_some_and(|member| member.guards.is_past(&guard.run)) {
            true => Word::Unwanted,
            false => self.word_for(server, Some(guard)),
        }
    }

    /// Whether a server's recorded guard is granted a lease. A replica's is, too: it may be opened at any moment.
    pub fn lease_of(&self, server: &ServerName) -> Word {
        self.word_for(server, self.members.get(server).and_then(|member| member.guard.as_ref()))
    }

    fn word_for(&self, server: &ServerName, guard: Option<&Guard>) -> Word {
        let is_fit = !self.definition.mode.counts_acks() || guard.is_some_and(|it| it.keeps_waits);
        let Some(member) = self.members.get(server).filter(|_| is_fit) else {
            return Word::Unwanted;
        };
        match (self.revoked_by(server), &member.standing) {
            (Some(epoch), _) => Word::ShutOut { epoch },
            (None, Standing::Former { .. } | Standing::Quarantined { .. }) => Word::Former,
            (None, Standing::Member) => Word::Held,
        }
    }

    /// What a guard on that server's host has to know.
    pub fn charge(&self, server: &ServerName) -> Option<Charge> {
        let defined = self.definition.server(server)?;
        let servers = self.definition.servers.iter().filter(|it| it.acker && it.name != *server);
        let witnesses = self.definition.policy.witnesses.iter().map(|it| &it.replication_account);
        Some(Charge {
            ackers: servers.map(|it| &it.replication_account).chain(witnesses).cloned().collect(),
            cluster: self.definition.name.clone(),
            admin_account: self.definition.admin_account_on(defined).clone(),
            server: self.located(server)?,
            uuid: self.members.get(server)?.uuid.clone(),
            tls_key: self.members.get(server)?.tls_key.clone(),
            writer: self.definition.writer.clone(),
            readers: self.definition.readers.clone(),
            keeps_waits: self.definition.mode.counts_acks(),
        })
    }

    /// The attempt that rests on it having no lease. The old primary of a switchover has one until it is
    /// closed for good. So has the old primary in `quorum` mode, whose failover needs no fence.
    pub fn revoked_by(&self, server: &ServerName) -> Option<Epoch> {
        let rests_on_it = |attempt: &&Attempt| {
            let is_spared = match attempt.stage {
                Stage::Undo { .. } => true,
                Stage::Freeze | Stage::Recover { .. } => {
                    attempt.opening.cause.switchover().is_some() || attempt.mode.counts_acks()
                }
                Stage::Promote { .. } | Stage::Repoint { .. } => false,
            };
            !is_spared && attempt.revokes.iter().any(|primary_term| primary_term.primary == *server)
        };
        self.attempt.as_ref().filter(rests_on_it).map(Attempt::epoch)
    }

    /// While it is being replaced nothing changes about its guard: the attempt may rest on it. `stopped`: the
    /// run that ends; what it asked before may come late, and does not bring it back.
    pub(super) fn guarded(
        &mut self,
        server: &ServerName,
        guard: Option<Guard>,
        stopped: Option<String>,
    ) -> Applied {
        let word = guard
            .as_ref()
            .map_or_else(|| self.lease_of(server), |it| self.word_for(server, Some(it)));
        let is_granted = match word {
            Word::Held => true,
            Word::Unwanted => guard.is_none(),
            Word::ShutOut { .. } | Word::Former => false,
        };
        let Some(member) = self.members.get_mut(server).filter(|_| is_granted) else {
            let why = format!("{server} cannot get a lease now");
            return Err(Rejection::NotNow { why });
        };
        match (&guard, &stopped) {
            (Some(guard), _) if member.guards.is_past(&guard.run) => {
                let why = format!("a newer guard of {server} has replaced this guard");
                return Err(Rejection::NotNow { why });
            }
            (Some(guard), _) => member.guards.begin(&guard.run),
            (None, Some(run)) => member.guards.end(run),
            (None, None) => {}
        }
        // One that stops leaves alone who came after it.
        if guard.is_some() || stopped.is_none() || member.guards.present.is_none() {
            member.guard = guard;
        }
        Ok(Reply::Ok)
    }

    pub(super) fn lapse(
        &mut self,
        epoch: Epoch,
        server: ServerName,
        at_us: Option<Micros>,
        term: Term,
    ) -> Applied {
        let guard = self.members.get(&server).and_then(|member| member.guard.as_ref());
        let is_proof = guard.is_some_and(Guard::is_proof) && self.revoked_by(&server).is_some();
        let attempt = self.open_attempt(epoch)?;
        if !is_proof || attempt.stage != Stage::Freeze {
            return Err(wrong_stage(
                attempt,
                &format!("an expired lease of {server} does not count as a fence now"),
            ));
        }
        let what = format!("lease of {server} over");
        if attempt.lapsed.insert(server) {
            attempt.marks.push(Mark { what, at_us, term });
        }
        Ok(Reply::Ok)
    }
}
