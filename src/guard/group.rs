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

/// The managers, and the server that a lease is asked for.
#[derive(Clone)]
pub struct Group {
    cluster: ClusterName,
    server: ServerName,
    addresses: Arc<[String]>,
    tls: Option<ClientTlsConfig>,
    /// Reads the certificate again; `None`: its files cannot be used now.
    renewed: Arc<dyn Fn() -> Option<ClientTlsConfig> + Send + Sync>,
    line: Arc<Mutex<Line>>,
}

/// The manager that is asked now.
#[derive(Default)]
struct Line {
    at: usize,
    client: Option<AdminClient<Channel>>,
}

impl Group {
    /// Managers at these addresses, of which there is at least one.
    pub fn new(
        (cluster, server): (ClusterName, ServerName),
        addresses: Vec<String>,
        tls: Option<ClientTlsConfig>,
    ) -> Self {
        Self {
            cluster,
            server,
            addresses: addresses.into(),
            tls,
            renewed: Arc::new(|| None),
            line: Arc::default(),
        }
    }

    /// Each new connection uses the certificate that `renewed` gives, or else the first one.
    #[must_use]
    pub fn renewing(
        self,
        renewed: impl Fn() -> Option<ClientTlsConfig> + Send + Sync + 'static,
    ) -> Self {
        Self { renewed: Arc::new(renewed), ..self }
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
            caller: Some(Caller { login: "guard".into(), format: FORMAT, ..Caller::default() }),
            cluster: self.cluster.0.clone(),
            server: self.server.0.clone(),
            guard,
            closed_in: closed_in.map(|epoch| epoch.0),
            stopped,
        };
        let mut line = self.line.lock().await;
        let address = &self.addresses[line.at % self.addresses.len()];
        let told = timeout(limit, async {
            let mut client = match line.client.take() {
                Some(client) => client,
                None => client::connect(address, (self.renewed)().as_ref().or(self.tls.as_ref()))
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
                line.client = Some(client);
                read(answer)
            }
            // The next one may lead, or may be there.
            told => {
                line.at += 1;
                told.and_then(|(_, answer)| read(answer))
            }
        }
    }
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
