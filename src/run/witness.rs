//! Runs `conclave witness`: its two listeners and its signals.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use conclave_core::model::WitnessRefusal;
use conclave_witness::{Error, Witness};
use serde::{Serialize, de::DeserializeOwned};
use tokio::signal::unix::{SignalKind, signal};
use tonic::{Request, Response, Status};

use super::{allow_many_files, certificates, notify, serve};
use crate::{
    adapters::witness::{Lines, pb},
    api::operator,
    config::{Security, witness::WitnessConfig},
    tls::{Keyring, sha256},
};

/// systemd hears that the witness is ready once it has caught up, or after this time.
const CATCH_UP: Duration = Duration::from_secs(60);

/// Runs a witness until it is told to stop.
pub(crate) async fn witness(config: WitnessConfig) -> anyhow::Result<()> {
    allow_many_files();
    let keyring = match &config.security {
        Security::Insecure => None,
        Security::Tls(files) => Some(Keyring::open(files)?),
    };
    let listen = |kind| signal(kind).context("listen for signals");
    let (mut hangup, mut terminate, mut interrupt) = (
        listen(SignalKind::hangup())?,
        listen(SignalKind::terminate())?,
        listen(SignalKind::interrupt())?,
    );
    let calls = conclave_raft::listen(config.listen)?;
    let next = std::net::SocketAddr::new(config.listen.ip(), config.listen.port() + 1);
    let candidates =
        tokio::net::TcpListener::bind(next).await.with_context(|| format!("listen on {next}"))?;
    let contain: conclave_witness::Contain =
        |work| crate::contain::call(work).map_err(|it| it.to_string());
    let witness = Witness::open(&config.data_dir, Arc::new(Lines::new(keyring.clone())), contain)
        .map_err(anyhow::Error::msg)?;
    let has_tls = keyring.is_some();
    let admit = move |request| if has_tls { operator::only_managers(request) } else { Ok(request) };
    let service =
        pb::witness_server::WitnessServer::with_interceptor(Calls(witness.clone()), admit);
    let grpc = serve::router(
        conclave_raft::server(None)?.add_service(service),
        calls,
        keyring.clone(),
        std::future::pending(),
    );
    let (mut grpc, mut mysql) =
        (tokio::spawn(grpc), tokio::spawn(witness.clone().serve(candidates)));
    // The task ends when the set is dropped.
    let mut background = tokio::task::JoinSet::new();
    background.spawn(certificates::log_expiry(keyring.clone()));
    let ready = async {
        witness.settled(CATCH_UP).await;
        tracing::info!(listen = %config.listen, "running");
        let _unit = notify::Service::ready();
        std::future::pending::<()>().await;
    };
    tokio::pin!(ready);
    // Every acknowledged transaction is durable, so the process may end at any moment.
    loop {
        tokio::select! {
            () = &mut ready => {}
            _ = hangup.recv() => match keyring.as_ref().map(Keyring::reload) {
                Some(Err(error)) => tracing::warn!("{error}; the previous certificate stays in use"),
                Some(Ok(())) | None => tracing::info!("the certificate was read again"),
            },
            _ = terminate.recv() => return Ok(()),
            _ = interrupt.recv() => return Ok(()),
            ended = &mut grpc => return ended?.context("serve the managers"),
            ended = &mut mysql => return ended?.map_err(anyhow::Error::msg),
        }
    }
}

struct Calls(Arc<Witness>);

type Answered = Result<Response<pb::Reply>, Status>;

/// The error omits the text, which may hold a password.
fn payload<T: DeserializeOwned>(request: &Request<pb::Request>) -> Result<T, Status> {
    serde_json::from_str(&request.get_ref().json)
        .map_err(|_| Status::invalid_argument("the witness cannot read the request; upgrade it"))
}

fn reply(result: Result<impl Serialize, Error>) -> Answered {
    let value = result.map_err(|error| match &error {
        Error::Refused(WitnessRefusal::Superseded(_)) => Status::aborted(error.to_string()),
        Error::Refused(_) => Status::failed_precondition(error.to_string()),
        Error::Failed(why) => Status::data_loss(why),
    })?;
    let json = serde_json::to_string(&value).map_err(|it| Status::internal(it.to_string()))?;
    Ok(Response::new(pb::Reply { json }))
}

impl Calls {
    fn refuse_revoked(&self, request: &Request<pb::Request>) -> Result<(), Status> {
        let chain = request.peer_certs();
        match chain.is_some_and(|it| it.first().is_some_and(|it| self.0.is_revoked(&sha256(it)))) {
            true => Err(Status::unauthenticated(
                "the caller's certificate is revoked; make a new one with conclave tls renew",
            )),
            false => Ok(()),
        }
    }
}

#[tonic::async_trait]
impl pb::witness_server::Witness for Calls {
    async fn probe(&self, request: Request<pb::Request>) -> Answered {
        self.refuse_revoked(&request)?;
        reply(self.0.probe(&request.get_ref().cluster, payload(&request)?).await)
    }

    async fn command(&self, request: Request<pb::Request>) -> Answered {
        self.refuse_revoked(&request)?;
        reply(self.0.command(&request.get_ref().cluster, payload(&request)?).await)
    }

    async fn ticket(&self, request: Request<pb::Request>) -> Answered {
        self.refuse_revoked(&request)?;
        reply(self.0.ticket(&request.get_ref().cluster, payload(&request)?))
    }

    /// A revoked certificate may ask too, and learns only GTIDs. Commits would otherwise hang while the witnesses still
    /// use certificates that their managers have replaced.
    async fn held(&self, request: Request<pb::Request>) -> Answered {
        reply(self.0.held(&request.get_ref().cluster, payload(&request)?).await)
    }
}
