//! `proto/admin.proto` over gRPC. This module only translates between tonic and the [`Service`].

mod caller;
mod peers;
mod status;
#[cfg(test)]
mod tests;

use std::{pin::Pin, sync::Arc, time::Duration};

use futures::{Stream, TryStreamExt, future::ready, stream};
use tonic::{Request, Response, Status, transport::ClientTlsConfig};

pub use self::peers::GrpcPeers;
use super::{
    handle::ManagerHandle,
    pb::{
        self,
        admin_server::{self, AdminServer},
    },
    service::{Answer, ApiError, Call, Service},
};

/// Answers on their way to an operator.
pub type Stream1<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The shortest pause between two documents of `Watch`.
const WATCH_MS: u64 = 200;

/// The service over a running manager.
pub struct Admin<D> {
    service: Service<D>,
    /// Callers must show a certificate.
    has_tls: bool,
}

impl<D> Clone for Admin<D> {
    fn clone(&self) -> Self {
        Self { service: self.service.clone(), has_tls: self.has_tls }
    }
}

/// The service, to be added to a server. `tls` is what this manager calls others with; with it,
/// operators without a certificate are turned away.
pub fn service<D: ManagerHandle>(
    handle: Arc<D>,
    tls: Option<ClientTlsConfig>,
) -> AdminServer<Admin<D>> {
    let has_tls = tls.is_some();
    serve(Service::new(handle, Arc::new(GrpcPeers::new(move || tls.clone()))), has_tls)
}

/// gRPC over a service that other transports share.
pub fn serve<D: ManagerHandle>(service: Service<D>, has_tls: bool) -> AdminServer<Admin<D>> {
    AdminServer::new(Admin { service, has_tls })
}

impl<D: ManagerHandle> Admin<D> {
    async fn call<R>(&self, request: Request<R>, call: fn(R) -> Call) -> Result<Answer, Status> {
        let (asker, call) = caller::identify(request.map(call), self.has_tls)?;
        Ok(self.service.call(&asker, call).await?)
    }

    async fn follow<R>(
        &self,
        request: Request<R>,
        call: fn(R) -> Call,
    ) -> Result<Response<Stream1<pb::Progress>>, Status> {
        let (asker, call) = caller::identify(request.map(call), self.has_tls)?;
        let Answer::Progress(updates) = self.service.call(&asker, call).await? else {
            return Err(ApiError::mismatch().into());
        };
        // The attempt goes on if the caller's certificate expires or is revoked. The caller then learns only its end.
        let service = self.service.clone();
        let updates = updates.try_filter(move |update| {
            ready(update.end() != pb::End::Unspecified || service.is_still_valid(&asker))
        });
        Ok(Response::new(Box::pin(updates.map_err(Status::from))))
    }
}

/// Writes the handlers. Each row has the method, its request, its [`Call`], its [`Answer`] and its reply.
macro_rules! handlers {
    ($($method:ident($request:ident) $call:ident => $answer:ident($reply:ident);)*) => {
        #[tonic::async_trait]
        impl<D: ManagerHandle> admin_server::Admin for Admin<D> {
            type WatchStream = Stream1<pb::Document>;
            type FailoverStream = Stream1<pb::Progress>;
            type SwitchoverStream = Stream1<pb::Progress>;

            $(async fn $method(&self, request: Request<pb::$request>) -> Reply<pb::$reply> {
                match self.call(request, Call::$call).await? {
                    Answer::$answer(reply) => Ok(Response::new(reply)),
                    _ => Err(ApiError::mismatch().into()),
                }
            })*

            async fn hello(&self, _: Request<pb::HelloRequest>) -> Reply<pb::HelloReply> {
                Ok(Response::new(self.service.hello()))
            }

            async fn watch(&self, request: Request<pb::WatchRequest>) -> Reply<Self::WatchStream> {
                self.statuses(request).map(Response::new)
            }

            async fn failover(
                &self,
                request: Request<pb::FailoverRequest>,
            ) -> Reply<Self::FailoverStream> {
                self.follow(request, Call::Failover).await
            }

            async fn switchover(
                &self,
                request: Request<pb::SwitchoverRequest>,
            ) -> Reply<Self::SwitchoverStream> {
                self.follow(request, Call::Switchover).await
            }
        }
    };
}

type Reply<T> = Result<Response<T>, Status>;

handlers! {
    status(StatusRequest) Status => Document(Document);
    explain(ClusterRequest) Explain => Document(Document);
    report(ReportRequest) Report => Document(Document);
    check(CheckRequest) Check => Document(Document);
    cluster_apply(ClusterApplyRequest) ClusterApply => Applied(ClusterApplyReply);
    cluster_list(ClusterListRequest) ClusterList => Document(Document);
    cluster_show(ClusterRequest) ClusterShow => Document(Document);
    cluster_harden(HardenRequest) ClusterHarden => Document(Document);
    try_account(TryAccountRequest) TryAccount => Tried(TryAccountReply);
    cluster_remove(ClusterRequest) ClusterRemove => Done(Done);
    cluster_take_over(TakeOverRequest) ClusterTakeOver => TakenOver(TakeOverReply);
    access(AccessRequest) Access => Document(Document);
    audit(AuditRequest) Audit => Document(Document);
    pause(PauseRequest) Pause => Done(Done);
    resume(ClusterRequest) Resume => Done(Done);
    failover_plan(FailoverRequest) FailoverPlan => Document(Document);
    switchover_plan(SwitchoverRequest) SwitchoverPlan => Document(Document);
    drain(DrainRequest) Drain => Done(Done);
    intervene(InterveneRequest) Intervene => Done(Done);
    rejoin(RejoinRequest) Rejoin => Document(Document);
    errant(ErrantRequest) Errant => Document(Document);
    lease(LeaseRequest) Lease => Lease(LeaseReply);
    group_init(GroupInitRequest) GroupInit => Formed(GroupInitReply);
    group_change(GroupChangeRequest) GroupChange => Changed(GroupChangeReply);
    group_export(GroupExportRequest) GroupExport => Document(Document);
    job(JobRequest) Job => Document(Document);
    proxy(ProxyRequest) Proxy => Document(Document);
    secrets(SecretsRequest) Secrets => Document(Document);
}

impl<D: ManagerHandle> Admin<D> {
    fn statuses(
        &self,
        request: Request<pb::WatchRequest>,
    ) -> Result<Stream1<pb::Document>, Status> {
        let pause = Duration::from_millis(u64::from(request.get_ref().every_ms).max(WATCH_MS));
        let status = |ask: pb::WatchRequest| {
            Call::Status(pb::StatusRequest { caller: ask.caller, cluster: ask.cluster })
        };
        let (asker, call) = caller::identify(request.map(status), self.has_tls)?;
        let service = self.service.clone();
        Ok(Box::pin(stream::unfold(true, move |is_first| {
            let (service, asker, call) = (service.clone(), asker.clone(), call.clone());
            async move {
                if !is_first {
                    tokio::time::sleep(pause).await;
                }
                let document = service.call(&asker, call).await.and_then(Answer::document);
                Some((document.map_err(Status::from), false))
            }
        })))
    }
}
