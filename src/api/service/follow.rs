//! Streams the progress of an operator's request until its attempt ends. The progress comes from the record, which
//! every manager has. If the leader is lost, the manager that took the call continues the stream.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use conclave_core::{
    decide::OperatorRequest,
    model::{Attempt, ClusterName, Epoch, Outcome, Refusal},
};
use futures::{StreamExt, stream};
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use super::{
    call::{Answer, Updates},
    error::ApiError,
};
use crate::api::{
    follow::news,
    handle::ManagerHandle,
    pb::{End, Progress},
    sentence,
};

/// Pause between two reads of the record.
const LOOK: Duration = Duration::from_millis(20);

/// A request that has started no attempt within this time gets no further answer.
const UNANSWERED: Duration = Duration::from_secs(30);

/// Once the request is answered, its attempt appears in the record within this time, or there is none.
const SETTLED: Duration = Duration::from_secs(1);

/// The progress stream of one waiting operator.
pub(super) struct Follow<D> {
    handle: Arc<D>,
    cluster: ClusterName,
    /// Attempts up to this epoch belong to earlier requests.
    before: Epoch,
    refusals: Option<oneshot::Receiver<Vec<Refusal>>>,
    answers: Option<mpsc::UnboundedReceiver<String>>,
    /// The leader's stream, which this manager forwards.
    relayed: Option<Updates>,
    /// The attempt as it was last reported.
    told: Option<Attempt>,
    queue: VecDeque<Progress>,
    /// When to give up waiting for an attempt.
    deadline: Instant,
    is_over: bool,
}

impl<D: ManagerHandle> Follow<D> {
    /// Submits a request on the leader, and follows it.
    pub(super) fn request(
        handle: Arc<D>,
        (cluster, request): (ClusterName, OperatorRequest),
    ) -> Result<Answer, ApiError> {
        let mut follow = Self::new(handle, cluster);
        let (refuse, refusals) = oneshot::channel();
        let answers = follow.handle.request(&follow.cluster, request, refuse);
        follow.answers = Some(answers.map_err(ApiError::failed_precondition)?);
        follow.refusals = Some(refusals);
        Ok(follow.into_answer())
    }

    /// Passes on the leader's updates.
    pub(super) fn relay(handle: Arc<D>, cluster: ClusterName, relayed: Updates) -> Answer {
        Self { relayed: Some(relayed), ..Self::new(handle, cluster) }.into_answer()
    }

    fn into_answer(self) -> Answer {
        Answer::Progress(Box::pin(stream::unfold(self, Self::next)))
    }

    fn new(handle: Arc<D>, cluster: ClusterName) -> Self {
        let before = handle.group().clusters.get(&cluster).map_or(Epoch(0), |found| found.epoch);
        Self {
            handle,
            cluster,
            before,
            refusals: None,
            answers: None,
            relayed: None,
            told: None,
            queue: VecDeque::new(),
            deadline: Instant::now() + UNANSWERED,
            is_over: false,
        }
    }

    /// The next update; `None`: the stream has ended.
    pub(super) async fn next(mut self) -> Option<(Result<Progress, ApiError>, Self)> {
        loop {
            if let Some(progress) = self.queue.pop_front() {
                return Some((Ok(progress), self));
            }
            if self.is_over {
                return None;
            }
            match self.relayed.take() {
                Some(relayed) => self.relay_one(relayed).await,
                None => {
                    self.hear().await;
                    self.look();
                }
            }
        }
    }

    async fn relay_one(&mut self, mut relayed: Updates) {
        match relayed.next().await.transpose() {
            Ok(Some(progress)) => {
                self.is_over = progress.end() != End::Unspecified;
                self.queue.push_back(progress);
                self.relayed = Some(relayed);
            }
            Ok(None) | Err(_) => {
                // Do not repeat the updates that the leader has already sent.
                self.told = self.attempt();
                self.deadline = Instant::now() + Duration::from_secs(5);
                self.say(
                    "the leader was lost; another manager continues the operation, and progress \
                     is still shown here",
                );
            }
        }
    }

    /// Waits briefly for an answer to the request.
    async fn hear(&mut self) {
        let Some(answers) = &mut self.answers else {
            tokio::time::sleep(LOOK).await;
            return;
        };
        match tokio::time::timeout(LOOK, answers.recv()).await {
            Err(_) => {}
            Ok(Some(sentence)) => self.answered(&sentence),
            Ok(None) => {
                self.answers = None;
                self.deadline = Instant::now() + SETTLED;
            }
        }
    }

    /// Reports the answer. A refusal is reported reason by reason, each with its remedy.
    fn answered(&mut self, sentence: &str) {
        let refusals = self.refusals.as_mut().and_then(|it| it.try_recv().ok()).unwrap_or_default();
        if refusals.is_empty() {
            self.say(sentence);
            return;
        }
        let view = self.handle.snapshot_of(&self.cluster).view;
        for refusal in refusals {
            let remedy = sentence::refusal_now(&view, &self.cluster, &refusal).remedy;
            self.say(&format!("{}: {}", refusal.code(), refusal.sentence()));
            self.say(&format!("    remedy: {remedy}"));
        }
    }

    /// The attempt that is followed, as it is recorded now.
    fn attempt(&self) -> Option<Attempt> {
        let group = self.handle.group();
        let cluster = group.clusters.get(&self.cluster)?;
        let all = cluster.closed().chain(&cluster.attempt);
        let mut later = all.filter(|attempt| match &self.told {
            Some(told) => attempt.epoch() == told.epoch(),
            None => attempt.epoch() > self.before,
        });
        later.next().cloned()
    }

    fn look(&mut self) {
        let Some(now) = self.attempt() else {
            if Instant::now() >= self.deadline {
                self.give_up();
            }
            return;
        };
        let id = now.id.to_string();
        for news in news(self.told.as_ref(), &now) {
            self.queue.push_back(Progress {
                sentence: news.sentence,
                failover: id.clone(),
                at_us: news.at_us,
                end: End::Unspecified.into(),
            });
        }
        let (_, sentence) = sentence::outcome(&now);
        let end = match &now.outcome {
            None => None,
            Some(Outcome::Promoted { .. })
                if now.opening.cause.switchover().is_some() && now.failed_route().is_some() =>
            {
                Some(End::Unrouted)
            }
            Some(Outcome::Promoted { .. }) => Some(End::Promoted),
            Some(Outcome::Aborted { .. }) => Some(End::Aborted),
            Some(Outcome::Superseded { .. }) => None,
        };
        if let Some(end) = end {
            self.is_over = true;
            let failover = id;
            self.queue.push_back(Progress { sentence, failover, at_us: None, end: end.into() });
            return;
        }
        match &now.outcome {
            Some(Outcome::Superseded { .. }) => {
                self.say(&sentence);
                self.before = now.epoch();
                self.told = None;
            }
            Some(Outcome::Promoted { .. } | Outcome::Aborted { .. }) | None => {
                self.told = Some(now);
            }
        }
    }

    fn give_up(&mut self) {
        self.is_over = true;
        // The other managers may have begun the attempt without this one. A stream without an end has no outcome.
        if self.handle.leader().is_none() {
            self.say("this manager has lost its leader, so the outcome is unknown");
            return;
        }
        let sentence = match self.answers {
            Some(_) => "no leader answered in time; conclave status and conclave explain show why",
            None => "nothing was done",
        };
        self.queue.push_back(Progress {
            sentence: sentence.into(),
            failover: String::new(),
            at_us: None,
            end: End::Refused.into(),
        });
    }

    fn say(&mut self, sentence: &str) {
        let failover = self.told.as_ref().map(|told| told.id.to_string()).unwrap_or_default();
        self.queue.push_back(Progress {
            sentence: sentence.to_owned(),
            failover,
            at_us: None,
            end: End::Unspecified.into(),
        });
    }
}
