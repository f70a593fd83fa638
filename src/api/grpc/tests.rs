//! Tests of the service over real connections: two managers' handles on one made-up group.

mod probes;
mod upgrade;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    decide::{OperatorRequest, rules::server::harden::Admission},
    model::{Actor, Cause, ClusterName, Epoch, Refusal, ServerName},
    ports::ProposeError,
    state::{Command, GroupState, Reply, Word},
};
use conclave_raft::{Change, FormError, Leader, MemberNode};
use tokio::{
    net::TcpListener,
    sync::{mpsc, oneshot},
};
use tonic::{
    Code, Status,
    service::interceptor::InterceptedService,
    transport::{Channel, Server, server::TcpIncoming},
};

use super::service;
use crate::{
    api::{
        admission::Entries,
        client,
        document::{FORMAT, HistoryDocument, StatusDocument},
        export::Export,
        handle::{ManagerHandle, Pacing, Snapshot, Told, Tried},
        operator,
        pb::{
            Caller, ClusterRequest, End, FailoverRequest, GroupExportRequest, HelloRequest,
            PauseRequest, ReportRequest, StatusRequest, TakeOverRequest, admin_client::AdminClient,
        },
        scene::{Story, app1, looks},
    },
    cli,
    tls::{self, Tls, TlsFiles},
};

/// What the two managers share, as if replicated.
struct World {
    story: Mutex<Story>,
    leader: Mutex<Option<Leader>>,
    requester: Mutex<Option<mpsc::UnboundedSender<String>>>,
    /// The reasons for which the next request is refused.
    refusals: Mutex<Vec<Refusal>>,
    /// What becomes of the next proposals, the last one first.
    troubles: Mutex<Vec<ProposeError>>,
    pacing: Mutex<BTreeMap<u64, Pacing>>,
}

struct Fake {
    me: u64,
    world: Arc<World>,
}

impl ManagerHandle for Fake {
    fn snapshot(&self) -> Snapshot {
        let mut snapshot = self.world.story.lock().unwrap().seen(looks(vec![]));
        snapshot.raft.id = self.me;
        // No leader loop runs here that would agree on a newer format.
        snapshot.raft.formats.values_mut().for_each(|format| *format = snapshot.view.group.format);
        snapshot
    }

    fn leader(&self) -> Option<Leader> {
        self.world.leader.lock().unwrap().clone()
    }

    fn pacing(&self) -> BTreeMap<u64, Pacing> {
        self.world.pacing.lock().unwrap().clone()
    }

    fn me(&self) -> u64 {
        self.me
    }

    fn group(&self) -> Arc<GroupState> {
        Arc::new(self.world.story.lock().unwrap().group.clone())
    }

    async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        if let Some(trouble) = self.world.troubles.lock().unwrap().pop() {
            return Err(trouble);
        }
        let mut story = self.world.story.lock().unwrap();
        let term = story.term;
        match story.group.apply(100, term, command) {
            Reply::Rejected { rejection } => Err(ProposeError::Rejected(rejection)),
            reply => Ok(reply),
        }
    }

    fn submit(
        &self,
        _cluster: &ClusterName,
        _request: OperatorRequest,
    ) -> Result<mpsc::UnboundedReceiver<String>, String> {
        let (said, answers) = mpsc::unbounded_channel();
        match self.world.requester.lock().unwrap().replace(said) {
            None => Ok(answers),
            Some(_) => Err("another operator's request for app1 is in progress".into()),
        }
    }

    fn request(
        &self,
        cluster: &ClusterName,
        request: OperatorRequest,
        refusals: oneshot::Sender<Vec<Refusal>>,
    ) -> Result<mpsc::UnboundedReceiver<String>, String> {
        refusals.send(std::mem::take(&mut self.world.refusals.lock().unwrap())).unwrap();
        self.submit(cluster, request)
    }

    async fn catch_up(&self, _within: Duration) -> bool {
        self.leader().is_some()
            && self.world.troubles.lock().unwrap().last() != Some(&ProposeError::NoQuorum)
    }

    async fn survey(&self, _cluster: &ClusterName) {}

    async fn grant(&self, cluster: &ClusterName, server: &ServerName) -> Result<Word, String> {
        Ok(self.group().clusters[cluster].lease_of(server))
    }

    async fn try_account(&self, _cluster: &ClusterName, _account: &str) -> Admission {
        Admission::LetIn
    }

    async fn kill_signals(
        &self,
        _cluster: &ClusterName,
    ) -> BTreeMap<ServerName, Result<String, String>> {
        BTreeMap::new()
    }

    async fn entries(&self, _cluster: &ClusterName) -> Entries {
        Entries::new()
    }

    async fn try_out(&self, _cluster: &ClusterName) -> Tried {
        Tried::default()
    }

    async fn take_over(
        &self,
        _cluster: &ClusterName,
        above: Epoch,
        anyway: bool,
    ) -> Result<Told, String> {
        let missed = vec!["db3 does not answer".to_owned()];
        match anyway {
            true => Ok(Told { epoch: Epoch::first_of(above.generation() + 1), missed }),
            false => Err(missed.join("; ")),
        }
    }

    async fn init_group(&self, _members: BTreeMap<u64, MemberNode>) -> Result<String, String> {
        Err("manager 1 is already part of a group".into())
    }

    async fn change_group(&self, change: Change) -> Result<BTreeMap<u64, MemberNode>, FormError> {
        let voters = self.snapshot().raft.voters;
        let answering = voters.keys().copied().collect();
        change.outcome(&voters, &answering).map_err(FormError::Peers)
    }
}

/// Two managers, m1 (the leader) and m2, with certificates in a directory.
struct Pair {
    dir: tempfile::TempDir,
    world: Arc<World>,
    addresses: [String; 2],
}

impl Pair {
    async fn start(is_secure: bool) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let manager = |name: &str| (name.to_owned(), vec!["127.0.0.1".to_owned()]);
        let names = [manager("m1"), manager("m2"), ("alice".to_owned(), vec![])];
        tls::init(dir.path(), &names).unwrap();
        let world = Arc::new(World {
            story: Mutex::new(Story::adopted()),
            leader: Mutex::default(),
            requester: Mutex::default(),
            refusals: Mutex::default(),
            troubles: Mutex::default(),
            pacing: Mutex::default(),
        });
        let mut addresses = Vec::new();
        for me in [1, 2] {
            let tls = is_secure.then(|| load(dir.path(), &format!("m{me}")));
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(listener.local_addr().unwrap().to_string());
            let handle = Arc::new(Fake { me, world: world.clone() });
            let admin = service(handle, tls.as_ref().map(|tls| tls.client.clone()));
            let mut server = Server::builder();
            if let Some(tls) = tls {
                server = server.tls_config(tls.server).unwrap();
            }
            let router = server.add_service(admin);
            tokio::spawn(router.serve_with_incoming(TcpIncoming::from(listener)));
        }
        let addresses: [String; 2] = addresses.try_into().unwrap();
        *world.leader.lock().unwrap() = Some(Leader { id: 1, addr: addresses[0].clone() });
        Self { dir, world, addresses }
    }

    /// Calls a manager with somebody's certificate.
    async fn call(&self, manager: usize, who: &str) -> AdminClient<Channel> {
        let tls = load(self.dir.path(), who);
        client::connect(&self.addresses[manager - 1], Some(&tls.client)).await.unwrap()
    }

    async fn call_plain(&self, manager: usize) -> AdminClient<Channel> {
        client::connect(&self.addresses[manager - 1], None).await.unwrap()
    }

    fn paused_by(&self) -> Option<String> {
        let story = self.world.story.lock().unwrap();
        story.group.clusters[&app1()].pause.as_ref().map(conclave_core::state::Pause::by)
    }
}

fn load(dir: &Path, who: &str) -> Tls {
    TlsFiles::of(dir, who).load().unwrap()
}

/// Of this version, without a name.
fn caller() -> Option<Caller> {
    Some(Caller { format: FORMAT, ..Caller::default() })
}

fn pause(caller: Option<Caller>) -> PauseRequest {
    PauseRequest { caller, cluster: "app1".into(), reason: "test".into() }
}

fn failover() -> FailoverRequest {
    FailoverRequest { caller: caller(), cluster: "app1".into(), ..FailoverRequest::default() }
}

fn said<T: std::fmt::Debug>(answer: Result<T, Status>) -> (Code, String) {
    let status = answer.unwrap_err();
    (status.code(), status.message().to_owned())
}

#[tokio::test]
async fn the_name_on_the_certificate_is_recorded_also_when_passed_on() {
    let pair = Pair::start(true).await;
    let login = Caller { login: "mallory".into(), format: FORMAT, ..Caller::default() };
    pair.call(2, "alice").await.pause(pause(Some(login))).await.unwrap();
    assert_eq!(pair.paused_by().as_deref(), Some("alice (test)"));
}

#[tokio::test]
async fn a_program_of_another_version_is_refused_and_changes_nothing() {
    let pair = Pair::start(false).await;
    for format in [0, FORMAT + 1] {
        let other = Caller { format, ..Caller::default() };
        let (code, said) = said(pair.call_plain(2).await.pause(pause(Some(other))).await);
        assert_eq!(code, Code::FailedPrecondition);
        assert!(
            said.contains("use a conclave command of the same version as the managers"),
            "{said}"
        );
    }
    assert_eq!(pair.paused_by(), None);
}

#[tokio::test]
async fn cluster_is_taken_over_above_its_export_once_all_know_of_it_or_an_operator_goes_on() {
    let pair = Pair::start(false).await;
    let epoch = || pair.world.story.lock().unwrap().group.clusters[&app1()].epoch;
    let ask = |anyway: bool| TakeOverRequest {
        caller: caller(),
        cluster: "app1".into(),
        above: 2_000_007,
        anyway,
    };
    let mut there = pair.call_plain(2).await;
    let refused = said(there.cluster_take_over(ask(false)).await);
    assert_eq!(refused, (Code::FailedPrecondition, "db3 does not answer".to_owned()));
    assert_eq!(epoch(), Epoch(0));
    let told = there.cluster_take_over(ask(true)).await.unwrap().into_inner();
    assert_eq!((told.epoch, epoch()), (3_000_000, Epoch(3_000_000)));
    assert_eq!(told.missed, ["db3 does not answer"]);
    let export = there.group_export(GroupExportRequest { caller: caller() }).await.unwrap();
    let export = Export::parse(&export.into_inner().json).unwrap();
    assert_eq!((export.manager, export.state.clusters[&app1()].epoch), (1, Epoch(3_000_000)));
}

/// Any service will do; the group's own ones are guarded like this.
#[tokio::test]
async fn operators_certificate_is_no_managers() {
    let pair = Pair::start(true).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let handle = Arc::new(Fake { me: 1, world: pair.world.clone() });
    let guarded = InterceptedService::new(service(handle, None), operator::only_managers);
    let tls = load(pair.dir.path(), "m1").server;
    let router = Server::builder().tls_config(tls).unwrap().add_service(guarded);
    tokio::spawn(router.serve_with_incoming(TcpIncoming::from(listener)));
    let hello = async |who: &str| {
        let tls = load(pair.dir.path(), who).client;
        let channel = conclave_raft::endpoint(&address, Some(&tls)).unwrap().connect_lazy();
        AdminClient::new(channel).hello(HelloRequest::default()).await
    };
    hello("m2").await.unwrap();
    let text =
        "this call needs a manager's certificate, but the caller used the certificate of alice";
    assert_eq!(said(hello("alice").await), (Code::PermissionDenied, text.to_owned()));
}

#[tokio::test]
async fn only_managers_are_believed_whom_they_speak_for() {
    let pair = Pair::start(true).await;
    let forged =
        Caller { on_behalf_of: "bob".into(), forwarded: true, format: FORMAT, ..Caller::default() };
    pair.call(1, "alice").await.pause(pause(Some(forged.clone()))).await.unwrap();
    assert_eq!(pair.paused_by().as_deref(), Some("alice (test)"));
    pair.call(1, "m2").await.pause(pause(Some(forged))).await.unwrap();
    assert_eq!(pair.paused_by().as_deref(), Some("bob (test)"));
}

#[tokio::test]
async fn in_plain_text_the_login_is_recorded_also_when_passed_on() {
    let pair = Pair::start(false).await;
    let login = Caller { login: "carol".into(), format: FORMAT, ..Caller::default() };
    pair.call_plain(2).await.pause(pause(Some(login))).await.unwrap();
    assert_eq!(pair.paused_by().as_deref(), Some("carol (test)"));
}

#[tokio::test]
async fn strangers_and_plain_callers_are_told_why_they_are_refused() {
    let pair = Pair::start(true).await;
    let plain = client::connect(&pair.addresses[0], None).await.unwrap_err();
    assert!(plain.why.contains("if the manager uses TLS, give --ca"), "{plain}");
    let stranger = tempfile::tempdir().unwrap();
    tls::init(stranger.path(), &[]).unwrap();
    let tls = load(stranger.path(), tls::ADMIN);
    let refused = client::connect(&pair.addresses[0], Some(&tls.client)).await.unwrap_err();
    assert!(refused.why.starts_with("the manager's certificate is not accepted"), "{refused}");
}

#[tokio::test]
async fn tls_to_a_plain_manager_is_explained() {
    let pair = Pair::start(false).await;
    let tls = load(pair.dir.path(), "alice");
    let refused = client::connect(&pair.addresses[0], Some(&tls.client)).await.unwrap_err();
    assert!(refused.why.contains("use --insecure"), "{refused}");
}

#[tokio::test]
async fn without_a_leader_writes_are_refused_and_the_status_is_partial() {
    let pair = Pair::start(false).await;
    *pair.world.leader.lock().unwrap() = None;
    let mut there = pair.call_plain(2).await;
    let (code, sentence) = said(there.pause(pause(caller())).await);
    let wanted = "no quorum: manager 2 found no leader that reaches a majority within 2 s; 2 of \
                  3 managers have to be up and reach each other";
    assert_eq!((code, sentence.as_str()), (Code::Unavailable, wanted));
    let answer = there
        .status(StatusRequest { caller: caller(), ..StatusRequest::default() })
        .await
        .unwrap()
        .into_inner();
    let status: StatusDocument = serde_json::from_str(&answer.json).unwrap();
    assert!(!status.is_complete);
    assert_eq!(status.notice, format!("{wanted}; this is only the local view of manager 2"));
}

#[tokio::test]
async fn leader_that_misses_its_majority_for_a_moment_does_what_it_is_told() {
    let pair = Pair::start(false).await;
    let mut there = pair.call_plain(1).await;
    *pair.world.troubles.lock().unwrap() = vec![ProposeError::NoQuorum; 3];
    there.pause(pause(caller())).await.expect("the majority is heard again");
    assert!(pair.paused_by().is_some());
    *pair.world.troubles.lock().unwrap() = vec![ProposeError::NoQuorum; 1000];
    let (code, sentence) = said(there.pause(pause(caller())).await);
    assert_eq!((code, &*sentence), (Code::Unavailable, &*ProposeError::NoQuorum.to_string()));
}

#[tokio::test]
async fn what_may_be_said_twice_is_said_again_after_an_unknown_outcome_and_nothing_else_is() {
    let pair = Pair::start(false).await;
    let lost = || ProposeError::Unknown("another manager leads".into());
    let run = async |words: &str, troubles: Vec<ProposeError>| {
        *pair.world.troubles.lock().unwrap() = troubles;
        let line = format!("conclave {words} --insecure --managers {}", pair.addresses[1]);
        tokio::task::spawn_blocking(move || cli::tests::exit(&line)).await.unwrap()
    };
    assert_eq!(run("pause app1", vec![lost()]).await, (0, String::new()));
    assert!(pair.paused_by().is_some());
    let (code, said) = run("cluster remove app1 --yes", vec![lost()]).await;
    assert!(code == 1 && said.contains("may or may not have been carried out"), "{code}: {said}");
    assert!(pair.paused_by().is_some(), "it is still there");
    // The first time it may have been done, whatever becomes of the second.
    let troubles = [vec![ProposeError::NoQuorum; 1000], vec![lost()]].concat();
    let (code, said) = run("resume app1", troubles).await;
    assert!(code == 1 && said.contains("may or may not have been carried out"), "{code}: {said}");
}

#[tokio::test]
async fn a_call_is_passed_on_once_only() {
    let pair = Pair::start(false).await;
    // Each takes the other for the leader.
    *pair.world.leader.lock().unwrap() = Some(Leader { id: 3, addr: pair.addresses[0].clone() });
    let (code, sentence) = said(pair.call_plain(2).await.pause(pause(caller())).await);
    let wanted = "leadership moved to another manager during the request; run the command again";
    assert_eq!((code, sentence.as_str()), (Code::Aborted, wanted));
}

#[tokio::test]
async fn unknown_clusters_and_rejected_changes_are_told() {
    let pair = Pair::start(false).await;
    let mut there = pair.call_plain(2).await;
    let nothing = ClusterRequest { caller: caller(), cluster: "app9".into() };
    let wanted = (Code::NotFound, "there is no cluster app9; known: app1".to_owned());
    assert_eq!(said(there.resume(nothing.clone()).await), wanted);
    assert_eq!(said(there.explain(nothing.clone()).await), wanted);
    assert_eq!(said(there.cluster_show(nothing).await), wanted);
    pair.world.story.lock().unwrap().opened(Actor::Group, Cause::PrimaryDown);
    let app1 = ClusterRequest { caller: caller(), cluster: "app1".into() };
    let sentence = "nothing was changed: removing the cluster has to wait: failover or switchover \
         app1-1 is still running; if it cannot succeed, run `conclave abandon app1`";
    let wanted = (Code::FailedPrecondition, sentence.to_owned());
    assert_eq!(said(there.cluster_remove(app1).await), wanted);
}

#[tokio::test]
async fn a_failover_is_told_step_by_step_until_it_is_over() {
    let pair = Pair::start(false).await;
    let mut there = pair.call_plain(2).await;
    let mut progress = there.failover(failover()).await.unwrap().into_inner();
    let mut second = pair.call_plain(1).await;
    let wanted = "another operator's request for app1 is in progress".to_owned();
    assert_eq!(said(second.failover(failover()).await), (Code::FailedPrecondition, wanted));
    {
        let mut story = pair.world.story.lock().unwrap();
        story.opened(Actor::Operator { name: "unknown".into() }, Cause::Manual);
        story.frozen();
    }
    *pair.world.requester.lock().unwrap() = None;
    let opened = progress.message().await.unwrap().unwrap();
    assert_eq!(opened.sentence, "attempt app1-1 started by operator unknown: a manual failover");
    {
        let mut story = pair.world.story.lock().unwrap();
        story.elected();
        story.promoted();
    }
    let mut sentences = Vec::new();
    let end = loop {
        let news = progress.message().await.unwrap().unwrap();
        sentences.push(news.sentence.clone());
        if news.end() != End::Unspecified {
            break news.end();
        }
    };
    assert_eq!((end, sentences.len()), (End::Promoted, 13), "{sentences:#?}");
    assert_eq!(progress.message().await.unwrap(), None);
    let ask = ReportRequest { caller: caller(), what: "app1-1".into(), all: false };
    assert_eq!(there.report(ask).await.unwrap().into_inner().exit_code, 0);
}

#[tokio::test]
async fn one_request_lists_the_reports_of_a_cluster_or_of_all() {
    let pair = Pair::start(false).await;
    let list = async |what: &str| {
        let ask = ReportRequest { caller: caller(), what: what.into(), all: true };
        let json = pair.call_plain(2).await.report(ask).await?.into_inner().json;
        let history: HistoryDocument = serde_json::from_str(&json).unwrap();
        Ok::<_, Status>(Vec::from_iter(history.reports.into_iter().map(|it| it.id)))
    };
    assert_eq!(list("").await.unwrap(), Vec::<String>::new());
    pair.world.story.lock().unwrap().opened(Actor::Group, Cause::PrimaryDown);
    assert_eq!(list("").await.unwrap(), ["app1-1"]);
    assert_eq!(list("app1").await.unwrap(), ["app1-1"]);
    assert_eq!(said(list("app9").await).0, Code::NotFound);
}

#[tokio::test]
async fn questions_of_one_command_share_a_connection() {
    let pair = Pair::start(false).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let accepted = Arc::new(Mutex::new(0));
    let count = accepted.clone();
    let incoming = futures::StreamExt::inspect(TcpIncoming::from(listener), move |_| {
        *count.lock().unwrap() += 1;
    });
    let handle = Arc::new(Fake { me: 1, world: pair.world.clone() });
    let router = Server::builder().add_service(service(handle, None));
    tokio::spawn(router.serve_with_incoming(incoming));
    // The command asks for the list, and then for the status, which names the known clusters.
    let line = format!("conclave history app9 --insecure --managers {address}");
    let ended = tokio::task::spawn_blocking(move || cli::tests::exit(&line)).await.unwrap();
    assert_eq!(ended, (1, "there is no cluster app9; known: app1".to_owned()));
    assert_eq!(*accepted.lock().unwrap(), 1);
}

#[tokio::test]
async fn a_refused_failover_says_so_and_ends() {
    let pair = Pair::start(false).await;
    pair.world.refusals.lock().unwrap().push(Refusal::NotAutomatic);
    let mut progress = pair.call_plain(1).await.failover(failover()).await.unwrap().into_inner();
    let requester = pair.world.requester.lock().unwrap().take().unwrap();
    requester.send("any words".into()).unwrap();
    drop(requester);
    let mut told = Vec::new();
    while let Some(news) = progress.message().await.unwrap() {
        told.push((news.sentence.clone(), news.end()));
    }
    assert_eq!(told.last(), Some(&("nothing was done".to_owned(), End::Refused)));
    assert!(told[0].0.starts_with("gate."), "{told:?}");
}

#[tokio::test]
async fn a_watch_goes_on_with_whole_documents() {
    let pair = Pair::start(false).await;
    let ask =
        crate::api::pb::WatchRequest { caller: caller(), every_ms: 200, ..Default::default() };
    let mut there = pair.call_plain(2).await;
    let mut documents = there.watch(ask).await.unwrap().into_inner();
    for _ in 0..2 {
        let wait = tokio::time::timeout(Duration::from_secs(5), documents.message());
        let document = wait.await.unwrap().unwrap().unwrap();
        assert!(serde_json::from_str::<StatusDocument>(&document.json).unwrap().is_complete);
    }
}
