//! How a guard asks for its lease: one manager after the other, until it finds the one that leads.

use std::{sync::Arc, time::Duration};

use conclave_core::{
    model::{Charge, ClusterName, Epoch, Guard, ServerName},
    state::Word,
};
use tokio::{sync::Mutex, time::timeout};
use tonic::transport::{Channel, ClientTlsConfig};

use crate::api::{
    client,
    document::FORMAT,
    pb::{self, Caller, LeaseReply, LeaseRequest, admin_client::AdminClient},
};

/// What the group says to a guard.
pub(super) struct Answer {
    pub(super) word: Word,
    /// The managers have opened the server, or may be about to.
    pub(super) may_be_open: bool,
    pub(super) charge: Option<Box<Charge>>,
}

/// The managers' addresses, and the certificate for them.
pub type Managers = (Vec<String>, Option<ClientTlsConfig>);

/// The managers, and the server that a lease is asked for.
#[derive(Clone)]
pub struct Group {
    cluster: ClusterName,
    server: ServerName,
    is_of_host: bool,
    first: Managers,
    /// Reads the addresses and the certificate again; `None`: their files cannot be used now.
    renewed: Arc<dyn Fn() -> Option<Managers> + Send + Sync>,
    line: Arc<Mutex<Line>>,
}

/// The manager that is asked now.
#[derive(Default)]
struct Line {
    at: usize,
    client: Option<(String, AdminClient<Channel>)>,
}

impl Group {
    /// Each new connection uses the managers that `renewed` gives, or else `first`. There is at least one.
    pub fn new(
        (cluster, server): (ClusterName, ServerName),
        first: Managers,
        renewed: impl Fn() -> Option<Managers> + Send + Sync + 'static,
    ) -> Self {
        let (renewed, line) = (Arc::new(renewed), Arc::default());
        Self { cluster, server, is_of_host: false, first, renewed, line }
    }

    /// The same managers, for one server of the guard beside a manager.
    pub(super) fn of_host(&self, (cluster, server): (ClusterName, ServerName)) -> Self {
        Self { cluster, server, is_of_host: true, line: Arc::default(), ..self.clone() }
    }

    pub(super) fn is_of_host(&self) -> bool {
        self.is_of_host
    }

    /// The servers of `quorum` clusters that are not on `other_hosts`. It is empty if no manager answers.
    pub(super) async fn charges(&self, other_hosts: Vec<String>, limit: Duration) -> Vec<Charge> {
        let ask = LeaseRequest { caller: caller(), other_hosts, ..LeaseRequest::default() };
        let reply = self.call(ask, limit).await.inspect_err(|why| tracing::debug!("{why}"));
        reply.ok().and_then(|it| serde_json::from_str(&it.charge).ok()).unwrap_or_default()
    }

    /// Asks for the lease, or gives it up for good if the guard stops. `closed_in`: shut out in that epoch,
    /// the server is closed.
    pub(super) async fn ask(
        &self,
        guard: &Guard,
        stops: bool,
        closed_in: Option<Epoch>,
        limit: Duration,
    ) -> Result<Answer, String> {
        let (guard, stopped) = match stops {
            true => (String::new(), guard.run.clone()),
            false => (serde_json::to_string(guard).map_err(|it| it.to_string())?, String::new()),
        };
        let ask = LeaseRequest {
            caller: caller(),
            cluster: self.cluster.0.clone(),
            server: self.server.0.clone(),
            guard,
            closed_in: closed_in.map(|epoch| epoch.0),
            stopped,
            of_host: self.is_of_host,
            other_hosts: Vec::new(),
        };
        read(self.call(ask, limit).await?)
    }

    async fn call(&self, ask: LeaseRequest, limit: Duration) -> Result<LeaseReply, String> {
        let mut line = self.line.lock().await;
        let (address, open, tls) = match line.client.take() {
            Some((address, client)) => (address, Some(client), None),
            None => {
                let (addresses, tls) = (self.renewed)().unwrap_or_else(|| self.first.clone());
                (addresses[line.at % addresses.len()].clone(), None, tls)
            }
        };
        let told = timeout(limit, async {
            let mut client = match open {
                Some(client) => client,
                None => client::connect(&address, tls.as_ref())
                    .await
                    .map_err(|error| error.to_string())?,
            };
            let answer = client.lease(ask).await;
            let answer = answer.map_err(|it| format!("manager at {address}: {}", it.message()))?;
            Ok((client, answer.into_inner()))
        });
        let told =
            told.await.unwrap_or_else(|_| Err(format!("manager at {address}: no answer in time")));
        match told {
            Ok((client, answer)) if !answer.passed_on => {
                line.client = Some((address, client));
                Ok(answer)
            }
            // The next one may lead, or may be there.
            told => {
                line.at += 1;
                told.map(|(_, answer)| answer)
            }
        }
    }
}

fn caller() -> Option<Caller> {
    Some(Caller { login: "guard".into(), format: FORMAT, ..Caller::default() })
}

fn read(reply: LeaseReply) -> Result<Answer, String> {
    let word = match (reply.word(), reply.epoch) {
        (pb::Word::Held, _) => Word::Held,
        (pb::Word::ShutOut, Some(epoch)) => Word::ShutOut { epoch: Epoch(epoch) },
        (pb::Word::ShutOut, None) => Word::Former,
        (pb::Word::Unwanted, _) => Word::Unwanted,
        (pb::Word::Unspecified, _) => return Err("a manager of another version answered".into()),
    };
    let charge = serde_json::from_str(&reply.charge).map_err(|error| error.to_string())?;
    Ok(Answer { word, may_be_open: reply.may_be_open, charge })
}
