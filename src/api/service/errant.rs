//! The call behind `conclave errant`.

use conclave_core::{
    decide::rules::server::doubt,
    model::{ClusterName, GtidSet},
};

use super::{ApiError, Asker, Service, document};
use crate::api::{
    errant,
    handle::ManagerHandle,
    pb::{Document, ErrantRequest},
};
use conclave_core::state::Command;

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn errant(
        &self,
        asker: &Asker,
        ask: ErrantRequest,
    ) -> Result<Document, ApiError> {
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let group = self.handle.group();
        let Some((mysql, cluster)) = self.handle.mysql().zip(group.get(&name)) else {
            return Err(ApiError::unavailable("this manager has no connection to the servers"));
        };
        let view = self.handle.snapshot_of(&name).view;
        let found =
            errant::answer(mysql, cluster, &ask).await.map_err(ApiError::failed_precondition)?;
        for server in found.servers.iter().filter(|_| found.is_injected) {
            let (server, own) =
                (server.name.as_str().into(), server.gtids.parse().unwrap_or_default());
            if let Some(command) = doubt::of_injection(&view, &name, &server, &own) {
                self.propose(command).await?;
            }
        }
        let errant: GtidSet = found.gtids.parse().unwrap_or_default();
        if found.is_injected && !errant.is_exact() {
            self.propose(Command::AcceptErrant { cluster: name, epoch: cluster.epoch, errant })
                .await?;
        } else if found.is_injected {
            tracing::info!(cluster = %name, "{} committed empty transactions on {}: {}", asker.name, found.primary, found.gtids);
        }
        document(&found, 0)
    }
}
