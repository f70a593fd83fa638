//! How does a group go on with a cluster whose former managers are lost? In a later generation of
//! epochs, of which everything they could act on is told first (safety invariant 6).
//!
//! ```text
//!   ask every server and host for the newest epoch     the next generation is ours
//!   leave its first token at every host's turnstile    nobody older acts on a host any more
//!   make its mark on the primary                       nobody older acts on a server any more,
//!   wait until every server has it                       as soon as that has it
//!   agree on it                                        this group acts in the new generation
//! ```
//! Who cannot be asked or told is named, and nothing is agreed, unless an operator goes on without them.

use std::time::Duration;

use conclave_core::{
    decide::view::place,
    model::{Applier, Epoch, Mono, Receiver, ServerFacts, Term, Token},
    ports::{Clock, Mysql, Place, PortError, Trouble},
    state::ClusterState,
};
use futures::{future::join_all, join};

use crate::{
    adapters::{
        mysql::{MhaLock, MysqlPort},
        ssh::SshPort,
    },
    api::handle::Told,
    clock::SystemClock,
};

/// How long a server or a host may take for each answer.
const PATIENCE: Duration = Duration::from_secs(3);

/// What an operator may do about whoever is missing.
const ANYWAY: &str = "use --anyway to continue without those servers, at the risk that managers of \
     the former group return and act on them";

/// Pause between two looks whether a server has the mark.
const PAUSE: Duration = Duration::from_millis(50);

/// What it takes.
pub struct Takeover<'a> {
    /// The cluster as this group knows it.
    pub cluster: &'a ClusterState,
    /// The group that takes it over.
    pub group: String,
    /// The term in which this manager leads.
    pub term: Term,
    /// No epoch up to this one is used again, whatever the servers say.
    pub above: Epoch,
    /// For the servers.
    pub mysql: &'a MysqlPort,
    /// For their hosts.
    pub remote: &'a SshPort,
}

impl Takeover<'_> {
    /// Asks and tells all of them; `anyway`: as many as can be. Said again, it goes on in the generation
    /// after.
    ///
    /// # Errors
    /// Who is missing, or another group was faster.
    pub async fn run(&self, anyway: bool) -> Result<Told, String> {
        let servers = self.cluster.definition.servers.iter();
        let places = servers.filter_map(|server| place(self.cluster, &server.name));
        let places: Vec<Place> = places.collect();
        let hosts: Vec<&Place> = places.iter().filter(|at| at.server.ssh.is_some()).collect();

        let mut missed = Vec::new();
        let newest = self.newest(&places, &hosts, &mut missed).await;
        let primary = self.primary(&places, &mut missed).await;
        missed.extend(self.rival(primary).await);
        if !missed.is_empty() && !anyway {
            return Err(format!("nothing was done: {}; {ANYWAY}", missed.join("; ")));
        }

        let epoch = Epoch::first_of(newest + 1);
        let left = self.tell(&places, &hosts, primary, epoch).await?;
        if !left.is_empty() && !anyway {
            return Err(format!(
                "the former group is refused from now on, but this group does not manage the \
                 cluster yet: {}; run the command again, or {ANYWAY}",
                left.join("; ")
            ));
        }
        missed.extend(left);
        Ok(Told { epoch, missed })
    }

    /// Leaves the new epoch at hosts and servers, and returns where that was not possible.
    async fn tell(
        &self,
        places: &[Place],
        hosts: &[&Place],
        primary: Option<&Place>,
        epoch: Epoch,
    ) -> Result<Vec<String>, String> {
        let token = Token { epoch, term: self.term, seq: 0 };
        let left = hosts.iter().map(|at| self.remote.leave(at, token, soon()));
        let mut missed: Vec<String> = join_all(left).await.into_iter().filter_map(why).collect();
        let Some(primary) = primary else { return Ok(missed) };
        match self.mysql.claim(primary, token, &self.group, soon()).await {
            Err(error) if error.trouble == Trouble::Superseded => return Err(error.why),
            Err(error) => missed.push(error.why),
            Ok(()) => {
                let until = soon();
                let spread = places.iter().map(|at| self.has_mark(at, epoch, until));
                missed.extend(join_all(spread).await.into_iter().filter_map(Result::err));
            }
        }
        Ok(missed)
    }

    /// The newest generation that anybody has seen.
    async fn newest(&self, places: &[Place], hosts: &[&Place], missed: &mut Vec<String>) -> u64 {
        let (marks, tokens) = join!(
            join_all(places.iter().map(|at| self.mysql.claimed(at, soon()))),
            join_all(hosts.iter().map(|at| self.remote.seen_epoch(at, soon()))),
        );
        let mut newest = self.cluster.epoch.max(self.above).generation();
        for mark in marks {
            match mark {
                Ok(mark) => newest = newest.max(mark.map_or(0, |mark| mark.generation)),
                Err(error) => missed.push(error.why),
            }
        }
        for token in tokens {
            match token {
                Ok(epoch) => newest = newest.max(epoch.generation()),
                Err(error) => missed.push(error.why),
            }
        }
        newest
    }

    /// The one server that takes writes; the others are to hear of it by replication.
    async fn primary<'p>(
        &self,
        places: &'p [Place],
        missed: &mut Vec<String>,
    ) -> Option<&'p Place> {
        let looks = join_all(places.iter().map(|at| self.mysql.look(at, soon()))).await;
        let seen =
            places.iter().zip(&looks).filter_map(|(at, look)| Some((at, look.as_ref().ok()?)));
        let (writable, others): (Vec<_>, Vec<_>) = seen.partition(|(_, facts)| facts.is_writable());
        let names: Vec<&str> = writable.iter().map(|(at, _)| at.server.name.as_str()).collect();
        let [(primary, _)] = writable[..] else {
            missed.push(match names.is_empty() {
                true => {
                    "no server is writable, so the take-over marker cannot be replicated".into()
                }
                false => format!("several servers are writable: {}", names.join(", ")),
            });
            return None;
        };
        let is_deaf = |facts: &ServerFacts| {
            let link = facts.replica.as_ref();
            link.is_none_or(|link| link.receiver != Receiver::On || link.applier != Applier::On)
        };
        let deaf = others.iter().filter(|(_, facts)| is_deaf(facts));
        missed.extend(deaf.map(|(at, _)| format!("{} is not replicating", at.server.name)));
        Some(primary)
    }

    /// Managers of another group that are at work on the primary: they hold MHA's lock.
    async fn rival(&self, primary: Option<&Place>) -> Option<String> {
        let mut sentry = match self.mysql.sentry(primary?, MhaLock::Monitor, &self.group) {
            Ok(sentry) => sentry,
            Err(error) => return Some(error.why),
        };
        match sentry.look_out(true, soon()).await {
            Ok(who) => who.map(|who| format!("managers of another group are active: {who}")),
            Err(error) => Some(error.why),
        }
    }

    /// Waits until a server has the mark.
    async fn has_mark(&self, at: &Place, epoch: Epoch, until: Mono) -> Result<(), String> {
        loop {
            let found = self.mysql.claimed(at, until).await;
            let found = found.map_err(|error| error.why)?;
            if found.is_some_and(|mark| mark.generation >= epoch.generation()) {
                return Ok(());
            }
            if SystemClock.now() >= until {
                let name = &at.server.name;
                return Err(format!(
                    "{name} has not replicated the take-over marker; check its replication lag"
                ));
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

fn soon() -> Mono {
    SystemClock.after(PATIENCE)
}

fn why(told: Result<(), PortError>) -> Option<String> {
    told.err().map(|error| error.why)
}
