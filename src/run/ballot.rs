//! Questions about primaries between managers: asked by the leader, answered by everyone at once
//! from what they believe; and nudges, which make the leader ask.

/// Generated from `proto/ballot.proto`.
#[allow(clippy::all, missing_docs)]
pub mod pb {
    tonic::include_proto!("conclave.ballot.v1");
}

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    model::{Ballot, ClusterName, ManagerId, Micros, Nonce, ServerName},
    observe::Question,
    ports::Clock,
};
use conclave_raft::Node;
use pb::{
    BallotAnswers, Question as Asked, Questions, Trouble, TroubleTaken, Troubles,
    ballots_client::BallotsClient,
    ballots_server::{Ballots, BallotsServer},
};
use tokio::time::timeout;
use tonic::{
    Request, Response, Status,
    transport::{Channel, ClientTlsConfig},
};

use super::live::Live;
use crate::{api::handle::Pacing, clock::SystemClock, contain::Unpoisoned, tls::Keyring};

/// How long one answer is waited for. The next question is not kept waiting.
const PATIENCE: Duration = Duration::from_millis(500);

/// The service that other managers call.
pub struct Booth {
    keyring: Option<Keyring>,
    /// See [`super::pages::listener`].
    http: String,
    node: Node,
    live: Live,
}

impl Booth {
    /// The service, ready to be served.
    pub fn service(node: Node, live: Live) -> BallotsServer<Self> {
        Self::with_keyring(node, live, None, String::new())
    }

    pub(super) fn with_keyring(
        node: Node,
        live: Live,
        keyring: Option<Keyring>,
        http: String,
    ) -> BallotsServer<Self> {
        BallotsServer::new(Self { keyring, http, node, live })
    }

    fn check(&self, group: &[u8], target: u64) -> Result<(), Status> {
        let mine = self.node.group();
        if target != self.node.id() {
            let why = format!("this is manager {}, not manager {target}", self.node.id());
            return Err(Status::failed_precondition(why));
        }
        match mine {
            Some(mine) if mine.to_bytes() == group => Ok(()),
            Some(_) | None => {
                Err(Status::failed_precondition("this manager belongs to another group"))
            }
        }
    }

    fn answer(&self, asked: Asked) -> Result<Vec<u8>, Status> {
        let state = self.node.state().borrow().clone();
        let cluster = ClusterName(asked.cluster);
        let primary = ServerName(asked.primary);
        if asked.urgent {
            self.live.alarmed(&cluster, SystemClock.now());
        }
        let ballot = self.live.ballot(
            state.get(&cluster),
            &cluster,
            &primary,
            Nonce(asked.nonce),
            SystemClock.now(),
        );
        serde_json::to_vec(&ballot).map_err(|error| Status::internal(error.to_string()))
    }

    fn take(&self, told: Trouble) {
        let cluster = ClusterName(told.cluster);
        let state = self.node.state().borrow().clone();
        let primary = state.clusters.get(&cluster).and_then(|cluster| cluster.primary());
        if primary.is_some_and(|primary| primary.0 == told.primary) {
            self.live.nudged(&cluster, Micros(told.span_us), SystemClock.now());
        }
    }
}

#[tonic::async_trait]
impl Ballots for Booth {
    async fn certificate(
        &self,
        _: Request<pb::CertificateRequest>,
    ) -> Result<Response<pb::CertificateReply>, Status> {
        let own = self.keyring.as_ref().map(Keyring::holder);
        let (expires_s, sha256) = own.map(|it| (it.expires_s, it.sha256)).unwrap_or_default();
        Ok(Response::new(pb::CertificateReply { expires_s, sha256, http: self.http.clone() }))
    }

    async fn ask_all(
        &self,
        request: Request<Questions>,
    ) -> Result<Response<BallotAnswers>, Status> {
        let asked = request.into_inner();
        self.check(&asked.group, asked.target)?;
        let ballots = asked.questions.into_iter().map(|asked| self.answer(asked));
        let ballots = ballots.collect::<Result<_, _>>()?;
        let own = self.live.pacing(SystemClock.now()).remove(&self.node.id());
        let Pacing { stretch_percent, delay_us } = own.unwrap_or_default();
        Ok(Response::new(BallotAnswers { ballots, stretch_percent, delay_us }))
    }

    async fn nudge_all(
        &self,
        request: Request<Troubles>,
    ) -> Result<Response<TroubleTaken>, Status> {
        let told = request.into_inner();
        self.check(&told.group, told.target)?;
        told.troubles.into_iter().for_each(|told| self.take(told));
        Ok(Response::new(TroubleTaken {}))
    }
}

/// Calls to the other managers' booths.
#[derive(Clone)]
pub struct Booths {
    node: Node,
    tls: Option<ClientTlsConfig>,
    clients: Arc<Mutex<BTreeMap<String, BallotsClient<Channel>>>>,
    /// What is to be told to the leader next.
    troubles: Arc<Mutex<BTreeMap<ClusterName, Trouble>>>,
    /// Whoever has it tells.
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl Booths {
    /// Nobody called yet.
    pub fn new(node: Node, tls: Option<ClientTlsConfig>) -> Self {
        Self { node, tls, clients: Arc::default(), troubles: Arc::default(), turn: Arc::default() }
    }

    fn client(&self, addr: &str) -> Option<BallotsClient<Channel>> {
        let mut clients = self.clients.lock().unpoisoned();
        if let Some(client) = clients.get(addr) {
            return Some(client.clone());
        }
        let endpoint =
            conclave_raft::endpoint(addr, self.node.tls().or_else(|| self.tls.clone()).as_ref())
                .ok()?;
        let client = BallotsClient::new(endpoint.connect_lazy());
        clients.insert(addr.to_owned(), client.clone());
        Some(client)
    }

    /// Asks another manager about its certificate and its web page.
    pub(super) async fn certificate(&self, addr: &str) -> Option<pb::CertificateReply> {
        let mut client = self.client(addr)?;
        let answer = timeout(PATIENCE, client.certificate(pb::CertificateRequest {})).await;
        let Ok(Ok(answer)) = answer else {
            self.forget(addr);
            return None;
        };
        Some(answer.into_inner())
    }

    /// Closes all connections, so that the next ones show a renewed certificate.
    pub(super) fn forget_all(&self) {
        self.clients.lock().unpoisoned().clear();
    }

    /// A connection that brought no answer is made anew: after a partition TCP would wait long.
    fn forget(&self, addr: &str) {
        self.clients.lock().unpoisoned().remove(addr);
    }

    /// Sends questions to every voter, all in one message; answers go into `live` as they come.
    pub fn ask(&self, live: &Live, questions: Vec<Question>) {
        let Some(group) = self.node.group().filter(|_| !questions.is_empty()) else { return };
        let questions = Arc::new(questions);
        for (id, member) in self.node.status().voters {
            if id == self.node.id() {
                questions.iter().for_each(|question| self.answer_myself(live, question));
                continue;
            }
            let Some(client) = self.client(&member.addr) else { continue };
            let (booths, live, questions) = (self.clone(), live.clone(), questions.clone());
            tokio::spawn(async move {
                let asked = questions.iter().map(|question| Asked {
                    group: group.to_bytes(),
                    target: id,
                    from: booths.node.id(),
                    cluster: question.cluster.to_string(),
                    primary: question.primary.to_string(),
                    epoch: question.epoch.0,
                    nonce: question.nonce.0,
                    urgent: question.is_urgent,
                });
                let Ok(Ok(answers)) = timeout(PATIENCE, ask_all(client, asked.collect())).await
                else {
                    return booths.forget(&member.addr);
                };
                let BallotAnswers { ballots, stretch_percent, delay_us } = answers;
                live.paced(id, Pacing { stretch_percent, delay_us }, SystemClock.now());
                for (question, ballot) in questions.iter().zip(ballots) {
                    let parsed: Result<Ballot, _> = serde_json::from_slice(&ballot);
                    let is_its_own = |ballot: &Ballot| ballot.manager == ManagerId(id);
                    if let Some(ballot) = parsed.ok().filter(is_its_own) {
                        live.counted(question, ballot, SystemClock.now());
                    }
                }
            });
        }
    }

    fn answer_myself(&self, live: &Live, question: &Question) {
        let now = SystemClock.now();
        let state = self.node.state().borrow().clone();
        let Question { cluster, primary, nonce, .. } = question;
        let ballot = live.ballot(state.get(cluster), cluster, primary, *nonce, now);
        live.counted(question, ballot, now);
    }

    /// Tells the leader that this manager sees trouble. What is to be said of other clusters meanwhile goes
    /// in one message behind it.
    pub async fn nudge(&self, cluster: &ClusterName, primary: &ServerName, span: Micros) {
        let told = |span| Trouble {
            cluster: cluster.to_string(),
            primary: primary.to_string(),
            span_us: span,
            ..Trouble::default()
        };
        self.troubles.lock().unpoisoned().insert(cluster.clone(), told(span.0));
        let _turn = self.turn.lock().await;
        let troubles = std::mem::take(&mut *self.troubles.lock().unpoisoned());
        let leader = self.node.leadership().borrow().leader.clone();
        let (Some(group), Some(leader)) = (self.node.group(), leader) else { return };
        if leader.id == self.node.id() || troubles.is_empty() {
            return;
        }
        let Some(client) = self.client(&leader.addr) else { return };
        let whole = |told| Trouble {
            group: group.to_bytes(),
            target: leader.id,
            from: self.node.id(),
            ..told
        };
        let troubles = troubles.into_values().map(whole).collect();
        if !matches!(timeout(PATIENCE, nudge_all(client, troubles)).await, Ok(Ok(()))) {
            self.forget(&leader.addr);
        }
    }
}

/// The ballots, in the order of the questions.
async fn ask_all(
    mut client: BallotsClient<Channel>,
    questions: Vec<Asked>,
) -> Result<BallotAnswers, Status> {
    let Some(Asked { group, target, from, .. }) = questions.first().cloned() else {
        return Ok(BallotAnswers::default());
    };
    client.ask_all(Questions { group, target, from, questions }).await.map(Response::into_inner)
}

async fn nudge_all(
    mut client: BallotsClient<Channel>,
    troubles: Vec<Trouble>,
) -> Result<(), Status> {
    let Some(Trouble { group, target, from, .. }) = troubles.first().cloned() else {
        return Ok(());
    };
    client.nudge_all(Troubles { group, target, from, troubles }).await.map(drop)
}
