//! MHA's checks before an online master switch. Each refuses before any server is changed.

use super::{faces::Faces, journal::Journal, look, options::Given, site::Site};
use crate::{
    adapters::mysql::MysqlPort,
    api::kind::Reason,
    cli::{Failure, waits::SERVER_ANSWER},
    clock::SystemClock,
};
use conclave_core::ports::Place;

/// No session has been busy for this many seconds.
const NEVER_S: u64 = u32::MAX as u64;

pub(super) struct Checks<'a> {
    pub given: &'a Given,
    pub site: &'a Site,
    pub journal: &'a Journal,
    pub faces: &'a Faces<'a>,
}

fn refuse<T>(why: String) -> Result<T, Failure> {
    Err(Failure::refused(format!("{why}. Nothing was done.")))
}

impl Checks<'_> {
    /// Every slave replicates, and is not too far behind.
    pub(super) fn slaves(&self) -> Result<(), Failure> {
        let cluster = self.faces.cluster;
        let mut reasons = cluster.problems.iter().map(|problem| &problem.reason);
        // A group goes on without drained servers, and repairs the others afterwards.
        let broken =
            reasons.find(|it| it.is(Reason::ReplicaBroken)).filter(|_| self.site.group.is_none());
        if let Some(reason) = broken {
            return refuse(format!(
                "Every slave must replicate before a switch: {}",
                reason.sentence
            ));
        }
        let limit = self.given.number("seconds_behind_master", 30);
        for server in &cluster.servers {
            if let Some(lag) = server.lag_s.filter(|lag| *lag > limit) {
                let slave = self.faces.full(&server.name);
                return refuse(format!(
                    "{slave} is {lag} seconds behind the master, more than --seconds_behind_master={limit}"
                ));
            }
        }
        Ok(())
    }

    /// No write has been running on the master for more than `--running_updates_limit`. Returns the seconds after
    /// which the managers are to refuse any busy session: they stand in if this host cannot ask the master.
    pub(super) async fn updates(&self, master: &str) -> Result<u64, Failure> {
        let limit = self.given.number("running_updates_limit", 1);
        let seconds = limit.saturating_add(1);
        let Ok((mysql, place)) = self.reach(master) else { return Ok(seconds) };
        match mysql.long_updates(&place, seconds, SystemClock.after(SERVER_ANSWER)).await {
            Err(_) => Ok(seconds),
            Ok(running) if running.is_empty() => Ok(NEVER_S),
            Ok(running) => refuse(format!(
                "{} has been running writes for more than --running_updates_limit={limit}: {}",
                self.faces.full(master),
                running.join("; ")
            )),
        }
    }

    /// No statement has been running on the new master for `--running_seconds_limit`.
    pub(super) async fn queries(&self, new: &str) -> Result<(), Failure> {
        let limit = self.given.number("running_seconds_limit", 10);
        let asked = async {
            let (mysql, place) = self.reach(new)?;
            mysql
                .long_queries(&place, limit, SystemClock.after(SERVER_ANSWER))
                .await
                .map_err(Failure::refused)
        };
        match self.excuse(asked.await, self.given.has("running_seconds_limit"))? {
            Some(running) if !running.is_empty() => refuse(format!(
                "{} runs queries for --running_seconds_limit={limit} or longer: {}",
                self.faces.full(new),
                running.join("; ")
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// The old master can become a slave: it has the new master's replication filters.
    pub(super) async fn old_master(&self, old: &str, new: &str) -> Result<(), Failure> {
        let block = self.faces.block(old);
        if self.site.group.is_none() && block.is_some_and(|it| it.repl_password.is_none()) {
            self.journal.warning(format!("repl_password is not set. {} cannot become a slave unless it has a replication password stored.", self.faces.full(old)));
        }
        if block.is_some_and(|it| !it.check_repl_filter) {
            return Ok(());
        }
        let of = async |name| {
            let (mysql, place) = self.reach(name)?;
            mysql.filters(&place, SystemClock.after(SERVER_ANSWER)).await.map_err(Failure::refused)
        };
        let both = async { Ok((of(old).await?, of(new).await?)) };
        match self.excuse(both.await, false)? {
            Some((own, theirs)) if own != theirs => refuse(format!(
                "{} would become a slave with other replication filters ({own}) than {} has ({theirs}). Make them equal, or set check_repl_filter=0",
                self.faces.full(old),
                self.faces.full(new)
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// With a group this host need not reach the servers, so a check that was not asked for may be left out.
    fn excuse<T>(
        &self,
        asked: Result<T, Failure>,
        is_required: bool,
    ) -> Result<Option<T>, Failure> {
        match asked {
            Ok(answer) => Ok(Some(answer)),
            Err(failure) if is_required || self.site.group.is_none() => refuse(failure.text),
            Err(failure) => {
                self.journal.warning(format!("A check is left out: {}", failure.text));
                Ok(None)
            }
        }
    }

    fn reach(&self, name: &str) -> Result<(MysqlPort, Place), Failure> {
        let application = &self.site.application;
        let block = self.faces.block(name).ok_or_else(|| {
            Failure::refused(format!(
                "{} is not in {}, so it cannot be asked",
                self.faces.full(name),
                application.file.display()
            ))
        })?;
        look::place_of(application, block)
    }
}
