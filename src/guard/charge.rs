//! A guard's own server: looked at, closed over SQL, or killed.

use std::{
    net::{ToSocketAddrs, UdpSocket},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use conclave_core::{
    guard::{Deed, Found},
    model::{Charge, Mono, ServerDefinition, ServerFacts, Setting, Vip},
    ports::{Place, PortError, RemoteCommand, Session, SqlAction},
    step::goal::{keep_out, next_demotion},
};
use tokio::{process::Command, time::timeout};

use crate::{
    adapters::{
        mysql::{MysqlPort, MysqlSession, keys},
        ssh::{is_down, key_on_this_host, script},
    },
    clock::SystemClock,
};

/// Where mysqld is looked for if its address is not there, as when the cable is out.
const HERE: &str = "127.0.0.1";

/// Most acts that close a server, one after the other.
const ACTS: usize = 8;

/// What came of a deed.
pub(super) struct Seen {
    pub(super) found: Found,
    /// Whether it would take no writes after its next start, or why not; `None`: nobody could tell.
    pub(super) starts_closed: Option<Result<(), String>>,
}

impl Seen {
    fn of(found: Found) -> Self {
        Self { found, starts_closed: None }
    }
}

/// The server, and how it is reached.
#[derive(Clone)]
pub(super) struct Post {
    pub(super) mysql: Arc<MysqlPort>,
    pub(super) charge: Charge,
    /// Longest time for one deed.
    pub(super) limit: Duration,
}

/// A guard acts on its own host: on another one it would kill the wrong server.
///
/// # Errors
/// The server's address is none of this host.
pub(super) fn is_here(server: &ServerDefinition) -> anyhow::Result<()> {
    let found = (server.host.as_str(), 0).to_socket_addrs();
    let found = found.with_context(|| format!("resolve the address of {}", server.host))?;
    let is_local = found.into_iter().any(|address| UdpSocket::bind(address).is_ok());
    anyhow::ensure!(
        is_local,
        "{} is at {}, which is not an address of this host; run the guard on the server's host",
        server.name,
        server.host
    );
    Ok(())
}

impl Post {
    pub(super) async fn perform(&self, deed: Deed) -> Result<Seen, String> {
        let seen = match deed {
            Deed::Look => self.look().await,
            Deed::Close => self.close().await.map(Seen::of),
            Deed::Kill => return self.kill().await.map(Seen::of),
            Deed::Publish => return self.publish().await.map(Seen::of),
        };
        match seen {
            Err(why) if self.run(&is_down(&self.charge.server.data_dir)).await.is_err() => Err(why),
            Err(_) => {
                let is_published = deed != Deed::Look && !self.drop_addresses().await;
                Ok(Seen::of(Found { is_closed: true, was_open: false, is_published }))
            }
            seen => seen,
        }
    }

    async fn look(&self) -> Result<Seen, String> {
        let deadline = SystemClock.after(self.limit);
        let (mut session, mut facts) = self.attend(deadline).await?;
        let setting = Setting::BootReadOnly;
        if !setting.is_met(&facts) && facts.has_persist() {
            act(&mut session, &SqlAction::Persist { setting }, deadline).await?;
            facts = session.look(deadline).await.map_err(|error| error.to_string())?;
        }
        let starts_closed = match setting.is_met(&facts) {
            true => Ok(()),
            false => Err("the server would be writable after a restart".to_owned()),
        };
        let is_closed = !facts.is_writable();
        let found = Found { is_closed, was_open: !is_closed, is_published: !is_closed };
        Ok(Seen { found, starts_closed: Some(starts_closed) })
    }

    async fn close(&self) -> Result<Found, String> {
        let deadline = SystemClock.after(self.limit);
        let (mut session, mut facts) = self.attend(deadline).await?;
        let was_open = facts.is_writable();
        for _ in 0..ACTS {
            let next =
                if self.charge.keeps_waits { keep_out(&facts) } else { next_demotion(&facts) };
            let Some(action) = next else {
                let is_published = !self.drop_addresses().await;
                return Ok(Found { is_closed: true, was_open, is_published });
            };
            act(&mut session, &action, deadline).await?;
            facts = session.look(deadline).await.map_err(|error| error.to_string())?;
        }
        Err("another client keeps making the server writable again".into())
    }

    async fn kill(&self) -> Result<Found, String> {
        let command = RemoteCommand::Fence {
            data_dir: self.charge.server.data_dir.clone(),
            service: self.charge.server.service.clone(),
            vips: self.vips().cloned().collect(),
        };
        self.run(&script(&command)).await?;
        Ok(Found { is_closed: true, was_open: true, is_published: false })
    }

    async fn publish(&self) -> Result<Found, String> {
        if let Some(vip) = self.charge.writer.as_ref().map(without_agent) {
            self.run(&script(&RemoteCommand::TakeVip { vip, is_handed_over: false })).await?;
        }
        Ok(Found { is_closed: false, was_open: true, is_published: true })
    }

    /// None may stay on a host that the group is not heard on.
    fn vips(&self) -> impl Iterator<Item = &Vip> {
        self.charge.writer.iter().chain(&self.charge.readers)
    }

    /// Whether none is left here. A server that takes no writes is closed in any case.
    pub(super) async fn drop_addresses(&self) -> bool {
        let mut are_gone = true;
        for vip in self.vips() {
            let dropped =
                self.run(&script(&RemoteCommand::DropVip { vip: without_agent(vip) })).await;
            if let Err(why) = &dropped {
                tracing::warn!("VIP {}: {why}", vip.address);
            }
            are_gone &= dropped.is_ok();
        }
        are_gone
    }

    pub(super) async fn attend(
        &self,
        deadline: Mono,
    ) -> Result<(MysqlSession, ServerFacts), String> {
        let place = |host: &str| Place {
            cluster: self.charge.cluster.clone(),
            admin_account: self.charge.admin_account.clone(),
            server: ServerDefinition { host: host.to_owned(), ..self.charge.server.clone() },
        };
        // A guard that reaches no manager must still accept the key of a restarted mysqld.
        keys::check_hosts_with(|place| Box::pin(key_on_this_host(place)));
        for host in [self.charge.server.host.as_str(), HERE] {
            keys::know_one(&place(host), self.charge.tls_key.clone());
        }
        let mut session = match self.mysql.attend(&place(&self.charge.server.host), deadline).await
        {
            Ok(session) => session,
            Err(error) => {
                let here = self.mysql.attend(&place(HERE), deadline).await;
                here.map_err(|_: PortError| error.to_string())?
            }
        };
        let facts = session.look(deadline).await.map_err(|error| error.to_string())?;
        match self.charge.uuid.as_ref().is_none_or(|known| *known == facts.uuid) {
            true => Ok((session, facts)),
            false => Err(format!("a different server answers at this address: {}", facts.uuid)),
        }
    }

    /// The same scripts that managers send over SSH; each proves its goal itself.
    async fn run(&self, body: &str) -> Result<(), String> {
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(body).stdin(Stdio::null()).kill_on_drop(true);
        let ended = timeout(self.limit, shell.output()).await;
        let ended = ended.map_err(|_| "a command on this host timed out".to_owned())?;
        let ended = ended.map_err(|error| format!("run sh: {error}"))?;
        let text = String::from_utf8_lossy(&ended.stdout);
        text.lines().for_each(|line| tracing::info!("{line}"));
        match ended.status.success() {
            true => Ok(()),
            false => Err(text.lines().last().unwrap_or("a command on this host failed").to_owned()),
        }
    }
}

/// A guard changes only its own host's interface. It must be quick, and a host that is cut off reaches no cloud.
fn without_agent(vip: &Vip) -> Vip {
    Vip { agent: None, ..vip.clone() }
}

pub(super) async fn act(
    session: &mut MysqlSession,
    action: &SqlAction,
    deadline: Mono,
) -> Result<(), String> {
    let done = session.act(action, deadline).await;
    done.map(drop).map_err(|error| error.to_string())
}
