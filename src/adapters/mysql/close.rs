//! Ends the writes on a healthy server, and kills the sessions that delay that.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    model::{Micros, Mono},
    ports::{Done, PortError, SqlAction},
};
use mysql_async::Row;
use tokio::{sync::watch, time::timeout};

use super::{
    MysqlSession,
    act::failed,
    dialect::{Client, Dialect},
    fault::Fault,
    wire::{Target, Wire},
};
use crate::contain::{self, Unpoisoned};

/// The session to be ended has ended by itself.
const NO_THREAD: u16 = 1094;

/// The statement that ends writes has waited for its second.
const LOCK_WAIT: u16 = 1205;

const ASK_KILLED: &str =
    "SELECT ID FROM information_schema.processlist WHERE COMMAND = 'Killed' LIMIT 1";

/// The most sessions that one round trip kills.
const BATCH: usize = 50;

/// A report names this many sessions, and this many accounts of idle sessions.
const NAMED: usize = 10;

impl MysqlSession {
    /// `SET GLOBAL super_read_only` waits for running writes and for `LOCK TABLES ... WRITE`, and new writes wait behind
    /// it [ran]. After `drain` a second connection kills the sessions that it waits for, as long as the first one holds the
    /// lock (safety invariant 6). This function returns with that statement, and does not wait for the second connection.
    ///
    /// The statement gives up after a second, and the rollback of a killed session can take longer. After a kill it is
    /// therefore repeated until the deadline. The undo of a switchover takes the lock, which ends the repeats.
    pub(super) async fn close_for_writes(
        &mut self,
        drain: Micros,
        deadline: Mono,
    ) -> Result<Done, PortError> {
        let (target, dialect) = (self.wire.target().clone(), self.dialect);
        let fail = |fault: Fault, what| failed(&fault, what, &target.label, None);
        let killed: Arc<Mutex<Vec<Client>>> = Arc::default();
        // The drop of the sender stops the cutter.
        let (_is_waiting, stop) = watch::channel(());
        let cutter = Cutter {
            dialect,
            admin: self.place.admin_account.clone(),
            lock: format!("conclave.{}", self.place.cluster),
            holder: self.wire.id(),
            killed: Arc::clone(&killed),
            stop,
        };
        self.is_closing = dialect.closes_by_lock();
        let mut set = pin!(async {
            loop {
                let done = self.wire.run(dialect.close(), deadline).await;
                let has_waited = done.as_ref().is_err_and(|fault| fault.code() == Some(LOCK_WAIT));
                if !has_waited || killed.lock().unpoisoned().is_empty() {
                    return done;
                }
            }
        });
        let done = match timeout(drain.into(), &mut set).await {
            Ok(done) => done,
            Err(_) => {
                let cutting = Box::pin(cutter.run(target.clone(), drain.into(), deadline));
                let cutting = tokio::spawn(contain::future(cutting));
                tokio::select! {
                    biased;
                    done = &mut set => done,
                    Ok(Ok(Err(fault))) = cutting => return Err(fail(fault, "kill the blocking sessions")),
                }
            }
        };
        let closed_with = done
            .and_then(|sets| dialect.closed(&sets).map_err(|odd| Fault::Odd(odd.0)))
            .map_err(|fault| fail(fault, "end writes"))?;
        let cut = told(&killed.lock().unpoisoned());
        Ok(Done { cut, closed_with })
    }

    /// Makes a server read-only that has no `offline_mode`: whoever is in the way is cut before, and
    /// who came in between after it. All on the connection that holds the lock.
    pub(super) async fn close_and_cut(
        &mut self,
        sql: &str,
        deadline: Mono,
    ) -> Result<Vec<Vec<Row>>, Fault> {
        self.cut_all(deadline).await?;
        let done = self.wire.run(sql, deadline).await?;
        self.cut_all(deadline).await?;
        Ok(done)
    }

    async fn cut_all(&mut self, deadline: Mono) -> Result<(), Fault> {
        let list = self.dialect.list_clients(&self.place.admin_account);
        let sets = self.wire.run(&list, deadline).await?;
        let clients = self.dialect.clients(&sets).map_err(|odd| Fault::Odd(odd.0))?;
        kill_all(&mut self.wire, self.dialect, &clients, deadline).await
    }

    /// Lets go of the lock that kept privileged sessions from writing; `cuts` whoever waits behind it.
    pub(super) async fn unlock(&mut self, cuts: bool, deadline: Mono) -> Result<(), PortError> {
        let what = "release the table lock";
        if cuts {
            self.cut_all(deadline).await.map_err(|fault| self.failed(&fault, what))?;
        }
        let done = self.wire.run(self.dialect.unlock(), deadline).await;
        done.map_err(|fault| self.failed(&fault, what))?;
        self.is_closing = false;
        Ok(())
    }

    /// Unprivileged sessions are cut by one switch, privileged ones one by one.
    pub(super) async fn cut_clients(&mut self, deadline: Mono) -> Result<Vec<String>, PortError> {
        let list = self.dialect.list_clients(&self.place.admin_account.clone());
        let what = "kill the applications' connections";
        let clients = self.wire.run(&list, deadline).await;
        let clients =
            clients.and_then(|sets| self.dialect.clients(&sets).map_err(|odd| Fault::Odd(odd.0)));
        let clients = clients.map_err(|fault| self.failed(&fault, what))?;
        if !self.dialect.cuts_one_by_one() {
            self.carry_out(&SqlAction::SetOffline { on: true }, deadline).await?;
        }
        let left = self.wire.run(&list, deadline).await;
        let left =
            left.and_then(|sets| self.dialect.clients(&sets).map_err(|odd| Fault::Odd(odd.0)));
        let left = left.map_err(|fault| self.failed(&fault, what))?;
        let killed = kill_all(&mut self.wire, self.dialect, &left, deadline).await;
        killed.map_err(|fault| self.failed(&fault, what))?;
        Ok(told(&clients))
    }
}

/// Kills the sessions that delay the end of writes.
struct Cutter {
    dialect: Dialect,
    admin: String,
    lock: String,
    holder: u32,
    killed: Arc<Mutex<Vec<Client>>>,
    /// Closed once writes have ended, or the leader has given that up.
    stop: watch::Receiver<()>,
}

impl Cutter {
    async fn run(mut self, to: Arc<Target>, pause: Duration, deadline: Mono) -> Result<(), Fault> {
        let mut wire = Wire::open(&to, deadline).await?;
        let mut is_first = true;
        while !self.is_stopped() {
            self.round(&mut wire, std::mem::take(&mut is_first), deadline).await?;
            drop(timeout(pause, self.stop.changed()).await);
        }
        wire.close(deadline).await;
        Ok(())
    }

    fn is_stopped(&self) -> bool {
        self.stop.has_changed().is_err()
    }

    /// A killed session stays among the writers during its rollback, which no further kill shortens. A server that names no
    /// writer loses its active sessions first. An idle session may hold `LOCK TABLES` there, so the others follow once
    /// no rollback runs.
    async fn round(&self, wire: &mut Wire, is_first: bool, deadline: Mono) -> Result<(), Fault> {
        let odd = |odd: super::reply::Odd| Fault::Odd(odd.0);
        let (writers, clients) =
            (self.dialect.ask_writers(), self.dialect.list_clients(&self.admin));
        let sets = wire.run(&format!("{writers}; {ASK_KILLED}; {clients}"), deadline).await?;
        let writers = self.dialect.writers(&sets).map_err(odd)?;
        let mut clients = self.dialect.clients(sets.get(2..).unwrap_or_default()).map_err(odd)?;
        let is_rolling_back = sets.get(1).is_some_and(|killed| !killed.is_empty());
        let spares_idle = is_rolling_back || is_first && clients.iter().any(|it| it.busy.is_some());
        clients.retain(|it| match writers.is_empty() {
            true => it.busy.is_some() || !spares_idle,
            false => writers.contains(&it.id),
        });
        while !clients.is_empty() && !self.is_stopped() {
            let batch: Vec<Client> = clients.drain(..clients.len().min(BATCH)).collect();
            let statement = |it: &Client| self.dialect.kill_client(it.id, &self.lock, self.holder);
            let statements: Vec<String> = batch.iter().map(statement).collect();
            {
                // Writes may end before the reply to a kill arrives.
                let mut killed = self.killed.lock().unpoisoned();
                killed.retain(|known| batch.iter().all(|it| it.id != known.id));
                killed.extend(batch);
            }
            kill(wire, self.dialect, &statements, || self.is_stopped(), deadline).await?;
        }
        Ok(())
    }
}

async fn kill_all(
    wire: &mut Wire,
    dialect: Dialect,
    clients: &[Client],
    deadline: Mono,
) -> Result<(), Fault> {
    for batch in clients.chunks(BATCH) {
        let statements: Vec<String> = batch.iter().map(|it| dialect.kill(it.id)).collect();
        kill(wire, dialect, &statements, || false, deadline).await?;
    }
    Ok(())
}

/// Sends the statements together. MySQL skips the rest after a session that has ended by itself, so each statement is then
/// sent alone.
async fn kill(
    wire: &mut Wire,
    dialect: Dialect,
    statements: &[String],
    is_stopped: impl Fn() -> bool,
    deadline: Mono,
) -> Result<(), Fault> {
    let mut send = async |sql: &str| super::wire::optional(wire, sql, &[NO_THREAD], deadline).await;
    if send(&dialect.kill_together(statements)).await?.is_none() && statements.len() > 1 {
        for sql in statements {
            if is_stopped() {
                break;
            }
            send(sql).await?;
        }
    }
    Ok(())
}

/// The report's lines about killed sessions. Their number is bounded.
fn told(clients: &[Client]) -> Vec<String> {
    let mut busy: Vec<_> = clients.iter().filter_map(|client| client.busy.as_ref()).collect();
    busy.sort_by_key(|busy| busy.rank());
    let mut out: Vec<String> = busy.iter().take(NAMED).map(ToString::to_string).collect();
    if busy.len() > NAMED {
        out.push(format!("{} more active session(s)", busy.len() - NAMED));
    }
    let mut idle: BTreeMap<&str, usize> = BTreeMap::new();
    for client in clients.iter().filter(|client| client.busy.is_none()) {
        *idle.entry(&client.account).or_default() += 1;
    }
    let line = |(account, count)| format!("{count} idle session(s) of {account}");
    out.extend(idle.iter().take(NAMED).map(line));
    let more: usize = idle.values().skip(NAMED).sum();
    out.extend((more > 0).then(|| format!("{more} idle session(s) of other accounts")));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_of_thousands_of_accounts_take_a_few_lines() {
        let client = |id| Client { id, account: format!("tenant{id}"), busy: None };
        let lines = told(&(0..5000).map(client).collect::<Vec<_>>());
        assert_eq!(lines.len(), NAMED + 1);
        assert_eq!(lines[NAMED], "4990 idle session(s) of other accounts");
    }
}
