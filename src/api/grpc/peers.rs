//! Passes calls on to other managers over gRPC.

use futures::{TryStreamExt, future::BoxFuture};
use tonic::{
    Status, Streaming,
    transport::{Channel, ClientTlsConfig},
};

use crate::api::{
    client,
    pb::{Progress, admin_client::AdminClient},
    service::{Answer, ApiError, Call, PeerError, Peers},
};

/// The other managers, over gRPC.
pub struct GrpcPeers {
    tls: Box<dyn Fn() -> Option<ClientTlsConfig> + Send + Sync>,
}

impl GrpcPeers {
    /// `tls` gives the settings for each new connection; `None`: the managers talk in plain text.
    pub fn new(tls: impl Fn() -> Option<ClientTlsConfig> + Send + Sync + 'static) -> Self {
        Self { tls: Box::new(tls) }
    }
}

impl Peers for GrpcPeers {
    fn pass<'a>(
        &'a self,
        address: &'a str,
        call: Call,
    ) -> BoxFuture<'a, Result<Answer, PeerError>> {
        Box::pin(async move {
            let there = client::connect(address, (self.tls)().as_ref()).await;
            let there = there.map_err(|error| PeerError::Unreachable(error.why))?;
            send(there, call).await.map_err(|status| match client::is_lost(&status) {
                true => PeerError::Lost,
                false => PeerError::Answered(status.into()),
            })
        })
    }
}

async fn send(mut there: AdminClient<Channel>, call: Call) -> Result<Answer, Status> {
    Ok(match call {
        Call::Status(ask) => Answer::Document(there.status(ask).await?.into_inner()),
        Call::Explain(ask) => Answer::Document(there.explain(ask).await?.into_inner()),
        Call::Report(ask) => Answer::Document(there.report(ask).await?.into_inner()),
        Call::Check(ask) => Answer::Document(there.check(ask).await?.into_inner()),
        Call::ClusterApply(ask) => Answer::Applied(there.cluster_apply(ask).await?.into_inner()),
        Call::ClusterList(ask) => Answer::Document(there.cluster_list(ask).await?.into_inner()),
        Call::ClusterShow(ask) => Answer::Document(there.cluster_show(ask).await?.into_inner()),
        Call::ClusterHarden(ask) => Answer::Document(there.cluster_harden(ask).await?.into_inner()),
        Call::TryAccount(ask) => Answer::Tried(there.try_account(ask).await?.into_inner()),
        Call::ClusterRemove(ask) => Answer::Done(there.cluster_remove(ask).await?.into_inner()),
        Call::ClusterTakeOver(ask) => {
            Answer::TakenOver(there.cluster_take_over(ask).await?.into_inner())
        }
        Call::Pause(ask) => Answer::Done(there.pause(ask).await?.into_inner()),
        Call::Resume(ask) => Answer::Done(there.resume(ask).await?.into_inner()),
        Call::FailoverPlan(ask) => Answer::Document(there.failover_plan(ask).await?.into_inner()),
        Call::SwitchoverPlan(ask) => {
            Answer::Document(there.switchover_plan(ask).await?.into_inner())
        }
        Call::Drain(ask) => Answer::Done(there.drain(ask).await?.into_inner()),
        Call::Intervene(ask) => Answer::Done(there.intervene(ask).await?.into_inner()),
        Call::Errant(ask) => Answer::Document(there.errant(ask).await?.into_inner()),
        Call::Rejoin(ask) => Answer::Document(there.rejoin(ask).await?.into_inner()),
        Call::Lease(ask) => Answer::Lease(there.lease(ask).await?.into_inner()),
        Call::GroupInit(ask) => Answer::Formed(there.group_init(ask).await?.into_inner()),
        Call::GroupChange(ask) => Answer::Changed(there.group_change(ask).await?.into_inner()),
        Call::GroupExport(ask) => Answer::Document(there.group_export(ask).await?.into_inner()),
        Call::Access(ask) => Answer::Document(there.access(ask).await?.into_inner()),
        Call::Audit(ask) => Answer::Document(there.audit(ask).await?.into_inner()),
        Call::Job(ask) => Answer::Document(there.job(ask).await?.into_inner()),
        Call::Proxy(ask) => Answer::Document(there.proxy(ask).await?.into_inner()),
        Call::Secrets(ask) => Answer::Document(there.secrets(ask).await?.into_inner()),
        Call::Failover(ask) => progress(there.failover(ask).await?.into_inner()),
        Call::Switchover(ask) => progress(there.switchover(ask).await?.into_inner()),
    })
}

fn progress(updates: Streaming<Progress>) -> Answer {
    Answer::Progress(Box::pin(updates.map_err(ApiError::from)))
}
