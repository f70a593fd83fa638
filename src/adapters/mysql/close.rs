//! The end of writes on a server that is well: who is in the way is cut, and told of.

use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use conclave_core::{
    model::{Micros, Mono},
    ports::{Done, PortError, SqlAction},
};
use mysql_async::Row;
use tokio::time::timeout;

use super::{
    MysqlSession,
    act::failed,
    dialect::{Client, Dialect},
    fault::Fault,
    wire::{Target, Wire},
};

/// The session to be ended has ended by itself.
const NO_THREAD: u16 = 1094;

impl MysqlSession {
    /// `SET GLOBAL super_read_only` waits for running writes and for `LOCK TABLES ... WRITE`, and
    /// whoever wants to write waits behind it [ran]. After `drain` those that it waits for are cut, and
    /// after as long again everybody: over a second connection, as long as the first holds the lock
    /// (safety invariant 6).
    pub(super) async fn close_for_writes(
        &mut self,
        drain: Micros,
        deadline: Mono,
    ) -> Result<Done, PortError> {
        let target = self.wire.target().clone();
        let fail = |fault: Fault| failed(&fault, "end writes", &target.label, None);
        let dialect = self.dialect;
        let cutter = Cutter {
            dialect,
            admin: self.place.admin_account.clone(),
            lock: format!("conclave.{}", self.place.cluster),
            holder: self.wire.id(),
        };
        let mut set = pin!(self.wire.run(dialect.close(), deadline));
        let closed =
            |sets: Vec<Vec<Row>>| dialect.closed(&sets).map_err(|odd| fail(Fault::Odd(odd.0)));
        self.is_closing = dialect.closes_by_lock();
        if let Ok(done) = timeout(Duration::from(drain), &mut set).await {
            let closed_with = closed(done.map_err(fail)?)?;
            return Ok(Done { cut: Vec::new(), closed_with });
        }
        let mut told = Vec::new();
        for spares in [true, false] {
            // Cutting and the statement that waits for it go on side by side.
            let cut = cutter.cut(&target, spares, deadline);
            let (done, cut) = tokio::join!(timeout(Duration::from(drain), &mut set), cut);
            let cut = cut
                .map_err(|fault| failed(&fault, "kill the blocking sessions", &target.label, None));
            match done {
                Ok(done) => {
                    let closed_with = closed(done.map_err(fail)?)?;
                    told.extend(cut?);
                    return Ok(Done { cut: told, closed_with });
                }
                Err(_) => told.extend(cut?),
            }
        }
        let closed_with = closed(set.await.map_err(fail)?)?;
        Ok(Done { cut: told, closed_with })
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
        for client in clients {
            kill(&mut self.wire, &format!("KILL {}", client.id), deadline).await?;
        }
        Ok(())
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
        for client in left.map_err(|fault| self.failed(&fault, what))? {
            let killed = kill(&mut self.wire, &format!("KILL {}", client.id), deadline).await;
            killed.map_err(|fault| self.failed(&fault, what))?;
        }
        Ok(told(&clients))
    }
}

/// Cuts sessions for the one that ends writes.
struct Cutter {
    dialect: Dialect,
    admin: String,
    lock: String,
    holder: u32,
}

impl Cutter {
    /// `spares` whoever is not waited for, if the server can tell.
    async fn cut(
        &self,
        to: &Arc<Target>,
        spares: bool,
        deadline: Mono,
    ) -> Result<Vec<String>, Fault> {
        let mut wire = Wire::open(to, deadline).await?;
        let sets = wire.run(&self.dialect.list_clients(&self.admin), deadline).await?;
        let mut clients = self.dialect.clients(&sets).map_err(|odd| Fault::Odd(odd.0))?;
        if spares {
            let sets = wire.run(self.dialect.ask_writers(), deadline).await?;
            let writers = self.dialect.writers(&sets).map_err(|odd| Fault::Odd(odd.0))?;
            if clients.iter().any(|client| writers.contains(&client.id)) {
                clients.retain(|client| writers.contains(&client.id));
            }
        }
        for client in &clients {
            let sql = self.dialect.kill_client(client.id, &self.lock, self.holder);
            kill(&mut wire, &sql, deadline).await?;
        }
        wire.close(deadline).await;
        Ok(told(&clients))
    }
}

async fn kill(wire: &mut Wire, sql: &str, deadline: Mono) -> Result<(), Fault> {
    match wire.run(sql, deadline).await {
        Ok(_) => Ok(()),
        Err(fault) if fault.code() == Some(NO_THREAD) => Ok(()),
        Err(fault) => Err(fault),
    }
}

/// Those at work one by one, ten at most; of all others their number.
fn told(clients: &[Client]) -> Vec<String> {
    const NAMED: usize = 10;
    let mut busy: Vec<_> = clients.iter().filter_map(|client| client.busy.as_ref()).collect();
    busy.sort_by_key(|busy| busy.rank());
    let mut out: Vec<String> = busy.into_iter().map(ToString::to_string).collect();
    let more = out.len().saturating_sub(NAMED);
    out.truncate(NAMED);
    if more > 0 {
        out.push(format!("{more} more active session(s)"));
    }
    let mut idle: BTreeMap<&str, usize> = BTreeMap::new();
    for client in clients.iter().filter(|client| client.busy.is_none()) {
        *idle.entry(&client.account).or_default() += 1;
    }
    let idle =
        idle.into_iter().map(|(account, count)| format!("{count} idle session(s) of {account}"));
    out.extend(idle);
    out
}
