//! The calls to binlog witnesses, over one connection to each.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use conclave_core::{
    model::{Mono, Ticket, Token, WitnessCommand, WitnessFacts},
    ports::{Clock, Place, PortError, Trouble, Witnesses},
};
use conclave_witness::{Answer, Asking, Held, Login, Order, Peers, Probe};
use futures::{FutureExt, future::BoxFuture};
use pb::witness_client::WitnessClient;
use secrecy::ExposeSecret;
use serde::{Serialize, de::DeserializeOwned};
use tonic::{Code, Status, transport::Channel};

use super::{
    mysql::{MysqlPort, keys},
    secrets::Secrets,
};
use crate::{clock::SystemClock, contain::Unpoisoned, tls::Keyring};

pub(crate) mod pb {
    tonic::include_proto!("conclave.witness.v1");
}

type Client = WitnessClient<Channel>;
type Called = Result<tonic::Response<pb::Reply>, Status>;

/// The connections of one process to the witnesses.
#[derive(Default)]
pub(crate) struct Lines {
    keyring: Option<Keyring>,
    open: Mutex<BTreeMap<(String, u16), Client>>,
}

impl Lines {
    pub(crate) fn new(keyring: Option<Keyring>) -> Self {
        Self { keyring, open: Mutex::default() }
    }

    /// A failed connection is dropped, so that the next one resolves the name and reads the certificate again.
    async fn call<T: DeserializeOwned, F: Future<Output = Called>>(
        &self,
        address: &(String, u16),
        (cluster, payload): (&str, &(impl Serialize + Sync)),
        call: impl FnOnce(Client, pb::Request) -> F,
    ) -> Result<T, Status> {
        let known = self.open.lock().unpoisoned().get(address).cloned();
        let client = known.map_or_else(|| self.connect(address), Ok)?;
        let json = serde_json::to_string(payload).map_err(|it| Status::internal(it.to_string()))?;
        let reply = call(client, pb::Request { cluster: cluster.to_owned(), json })
            .await
            .inspect_err(|status| {
                if !is_answer(status) {
                    self.open.lock().unpoisoned().remove(address);
                }
            })?;
        serde_json::from_str(&reply.get_ref().json)
            .map_err(|it| Status::internal(format!("its answer cannot be read: {it}")))
    }

    fn connect(&self, address: &(String, u16)) -> Result<Client, Status> {
        let (host, port) = address;
        let text =
            if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let endpoint =
            conclave_raft::endpoint(&text, self.keyring.as_ref().map(Keyring::client).as_ref());
        let client = WitnessClient::new(
            endpoint.map_err(|it| Status::internal(it.to_string()))?.connect_lazy(),
        );
        self.open.lock().unpoisoned().insert(address.clone(), client.clone());
        Ok(client)
    }
}

/// The codes with which a witness refuses a call.
fn is_answer(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Aborted | Code::FailedPrecondition | Code::DataLoss | Code::InvalidArgument
    )
}

impl Peers for Lines {
    fn held<'a>(
        &'a self,
        address: &'a (String, u16),
        cluster: &'a str,
        asking: Asking,
    ) -> BoxFuture<'a, Option<Held>> {
        let call = |mut client: Client, request| async move { client.held(request).await };
        async move { self.call(address, (cluster, &asking), call).await.ok() }.boxed()
    }
}

/// A manager's port to the witnesses. The default one has no certificate and no passwords.
#[derive(Clone, Default)]
pub struct WitnessPort {
    lines: Arc<Lines>,
    logins: Option<(Arc<Secrets>, Arc<MysqlPort>)>,
}

impl WitnessPort {
    pub(crate) fn new(
        keyring: Option<Keyring>,
        secrets: Arc<Secrets>,
        mysql: Arc<MysqlPort>,
    ) -> Self {
        Self { lines: Arc::new(Lines::new(keyring)), logins: Some((secrets, mysql)) }
    }

    /// The witness logs in with this manager's password and its TLS settings for the cluster.
    fn login(&self, place: &Place) -> Option<Login> {
        let (secrets, mysql) = self.logins.as_ref()?;
        let password = secrets.mysql_password(&place.cluster, &place.server.replication_account)?;
        let (ssl_mode, ssl_ca) = mysql.tls_terms(&place.cluster);
        Some(Login { password: password.expose_secret().to_owned(), ssl_mode, ssl_ca })
    }

    async fn call<T: DeserializeOwned, F: Future<Output = Called>>(
        &self,
        place: &Place,
        (payload, deadline): (&(impl Serialize + Sync), Mono),
        call: impl FnOnce(Client, pb::Request) -> F,
    ) -> Result<T, PortError> {
        let (host, port) = (&place.server.host, place.server.port);
        let (address, patience) = ((host.clone(), port), deadline.since(SystemClock.now()));
        let called = self.lines.call(&address, (place.cluster.as_str(), payload), call);
        let Ok(answer) = tokio::time::timeout(patience.into(), called).await else {
            return Err(PortError::unknown(
                Trouble::Silent,
                format!("no answer from {host}:{port}"),
            ));
        };
        answer.map_err(|status| match status.code() {
            Code::Aborted => PortError::not_done(Trouble::Superseded, status.message()),
            Code::DataLoss => PortError::unknown(Trouble::Answered, status.message()),
            _ if is_answer(&status) => PortError::not_done(Trouble::Answered, status.message()),
            _ => {
                let causes =
                    std::iter::successors(std::error::Error::source(&status), |it| it.source());
                let cause =
                    causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string);
                PortError::unknown(Trouble::Refused, format!("call {host}:{port}: {cause}"))
            }
        })
    }

    fn facts(&self, place: &Place, Answer { mut facts, login }: Answer) -> WitnessFacts {
        if let Some((copy, own)) = facts.copy.as_mut().zip(self.login(place)) {
            copy.has_other_password = login != Some(own.digest(&facts.directory));
        }
        facts
    }

    /// [`Witnesses::probe`], which also lets the witness delete the transactions that every replica has executed.
    pub(crate) async fn poll(
        &self,
        place: &Place,
        probe: Probe,
        deadline: Mono,
    ) -> Result<WitnessFacts, PortError> {
        let call = |mut client: Client, request| async move { client.probe(request).await };
        Ok(self.facts(place, self.call(place, (&probe, deadline), call).await?))
    }
}

impl Witnesses for WitnessPort {
    async fn probe(&self, place: &Place, deadline: Mono) -> Result<WitnessFacts, PortError> {
        self.poll(place, Probe::default(), deadline).await
    }

    async fn command(
        &self,
        place: &Place,
        (token, command): (Token, &WitnessCommand),
        deadline: Mono,
    ) -> Result<WitnessFacts, PortError> {
        let login = match command {
            WitnessCommand::Copy { .. } => Some(self.login(place).ok_or_else(|| {
                let (account, cluster) = (&place.server.replication_account, &place.cluster);
                let why = format!("the leader has no password for its account {account}; run `conclave cluster harden {cluster} --apply`");
                PortError::not_done(Trouble::Local, why)
            })?),
            WitnessCommand::Acknowledge { .. } => self.login(place),
            WitnessCommand::Seal | WitnessCommand::Forget => None,
        };
        let call = |mut client: Client, request| async move { client.command(request).await };
        Ok(self.facts(
            place,
            self.call(
                place,
                (
                    &Order {
                        token,
                        command: command.clone(),
                        login,
                        tls_keys: Some(keys::accepted(&place.cluster)),
                    },
                    deadline,
                ),
                call,
            )
            .await?,
        ))
    }

    async fn ticket(&self, place: &Place, deadline: Mono) -> Result<Ticket, PortError> {
        let host = &place.server.host;
        let address = super::names::stand_in(host).map(|it| it.to_string());
        let names: Vec<String> = std::iter::once(host.clone()).chain(address).collect();
        self.call(place, (&names, deadline), |mut client: Client, request| async move {
            client.ticket(request).await
        })
        .await
    }
}
