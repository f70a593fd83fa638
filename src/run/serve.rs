//! Serves gRPC: Raft and votes for the other managers, and the service for operators.

use conclave_raft::Node;
use futures::{StreamExt, future::ready};
use tokio::sync::watch;
use tonic::{Request, service::interceptor::InterceptedService, transport::server::TcpIncoming};

use super::{ballot::Booth, handle::Office, live::Live};
use crate::{
    api::{grpc, operator, service::Service},
    tls::{Keyring, Listener},
};

/// The most TLS handshakes under way at once.
const HANDSHAKES: usize = 4096;

pub(super) async fn grpc(
    listener: TcpIncoming,
    keyring: Option<Keyring>,
    (node, live, http): (Node, Live, String),
    service: Service<Office>,
    mut stop: watch::Receiver<bool>,
) -> Result<(), tonic::transport::Error> {
    let (has_tls, state) = (keyring.is_some(), node.state());
    // Operators have certificates of the same authority as the managers.
    let only_managers = move |request: Request<()>| match has_tls {
        true => operator::only_managers(operator::unless_revoked(request, &state.borrow())?),
        false => Ok(request),
    };
    let booth = Booth::with_keyring(node.clone(), live, keyring.clone(), http);
    let router = conclave_raft::server(None)?
        .add_service(InterceptedService::new(node.service(), only_managers.clone()))
        .add_service(InterceptedService::new(booth, only_managers))
        .add_service(grpc::serve(service, has_tls));
    // A sender that has gone away means the same as a stop.
    self::router(router, listener, keyring, async move { drop(stop.changed().await) }).await
}

/// Serves these services until `stopped` ends, with TLS if there is a certificate.
pub(super) async fn router(
    router: tonic::transport::server::Router,
    listener: TcpIncoming,
    keyring: Option<Keyring>,
    stopped: impl Future<Output = ()>,
) -> Result<(), tonic::transport::Error> {
    let Some(keyring) = keyring else {
        return router.serve_with_incoming_shutdown(listener, stopped).await;
    };
    let handshakes = listener.map(move |socket| {
        let keyring = keyring.clone();
        async move {
            let socket = match socket {
                Ok(socket) => socket,
                Err(error) => return Some(Err(error)),
            };
            let accepted = keyring.accept(Listener::Grpc, socket).await;
            accepted
                .inspect_err(|error| tracing::debug!(%error, "a TLS handshake failed"))
                .ok()
                .map(Ok)
        }
    });
    let incoming = handshakes.buffer_unordered(HANDSHAKES).filter_map(ready);
    router.serve_with_incoming_shutdown(incoming, stopped).await
}
