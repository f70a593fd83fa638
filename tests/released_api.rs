//! Rust code that was written against the release ac65961 still compiles.

use std::panic::{RefUnwindSafe, UnwindSafe};

use conclave::{
    adapters::mysql::MysqlPort,
    api::{
        grpc::{self, Stream1},
        pb::{self, admin_server::Admin},
    },
    run::{
        ballot::pb::{self as ballot, ballots_server::Ballots},
        takeover::Takeover,
    },
};
use tonic::{Code, Request, Response, Status};

/// A gRPC server with only the calls of the release.
struct Released;

macro_rules! serve {
    ($service:ident { $($stream:ident = $item:ty;)* } $($call:ident($request:ty) -> $reply:ty;)*) => {
        #[tonic::async_trait]
        impl $service for Released {
            $(type $stream = Stream1<$item>;)*
            $(async fn $call(&self, _: Request<$request>) -> Result<Response<$reply>, Status> {
                Err(Status::unavailable("not served"))
            })*
        }
    };
}

serve! {
    Admin {
        WatchStream = pb::Document;
        FailoverStream = pb::Progress;
        SwitchoverStream = pb::Progress;
    }
    hello(pb::HelloRequest) -> pb::HelloReply;
    status(pb::StatusRequest) -> pb::Document;
    watch(pb::WatchRequest) -> Self::WatchStream;
    explain(pb::ClusterRequest) -> pb::Document;
    report(pb::ReportRequest) -> pb::Document;
    cluster_apply(pb::ClusterApplyRequest) -> pb::ClusterApplyReply;
    cluster_list(pb::ClusterListRequest) -> pb::Document;
    cluster_show(pb::ClusterRequest) -> pb::Document;
    cluster_harden(pb::HardenRequest) -> pb::Document;
    try_account(pb::TryAccountRequest) -> pb::TryAccountReply;
    cluster_remove(pb::ClusterRequest) -> pb::Done;
    cluster_take_over(pb::TakeOverRequest) -> pb::TakeOverReply;
    pause(pb::PauseRequest) -> pb::Done;
    resume(pb::ClusterRequest) -> pb::Done;
    failover(pb::FailoverRequest) -> Self::FailoverStream;
    failover_plan(pb::FailoverRequest) -> pb::Document;
    switchover(pb::SwitchoverRequest) -> Self::SwitchoverStream;
    switchover_plan(pb::SwitchoverRequest) -> pb::Document;
    drain(pb::DrainRequest) -> pb::Done;
    rejoin(pb::RejoinRequest) -> pb::Document;
    lease(pb::LeaseRequest) -> pb::LeaseReply;
    check(pb::CheckRequest) -> pb::Document;
    group_init(pb::GroupInitRequest) -> pb::GroupInitReply;
    group_change(pb::GroupChangeRequest) -> pb::GroupChangeReply;
    group_export(pb::GroupExportRequest) -> pb::Document;
}

serve! {
    Ballots {}
    ask(ballot::Question) -> ballot::BallotAnswer;
    nudge(ballot::Trouble) -> ballot::TroubleTaken;
    ask_all(ballot::Questions) -> ballot::BallotAnswers;
    nudge_all(ballot::Troubles) -> ballot::TroubleTaken;
}

#[tokio::test]
async fn server_of_the_release_answers_newer_calls_as_unimplemented() {
    let errors = [
        Released.access(Request::new(Default::default())).await.unwrap_err(),
        Released.audit(Request::new(Default::default())).await.unwrap_err(),
        Released.errant(Request::new(Default::default())).await.unwrap_err(),
        Released.certificate(Request::new(Default::default())).await.unwrap_err(),
    ];
    assert_eq!(errors.map(|error| error.code()), [Code::Unimplemented; 4]);
}

const fn is_unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}

const _: () = is_unwind_safe::<(MysqlPort, Takeover<'_>, grpc::Admin<()>)>();
