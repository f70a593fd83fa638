//! Asks for a routine, and prints its progress.

use std::io::{IsTerminal, stdin};

use conclave_core::model::routine::Kind;
use tokio::time::Instant;
use tonic::{Code, Response};

use super::{
    Failure,
    bar::Bar,
    failover::ask_for_name,
    reach::{Reach, caller, ensure, read, tell},
    waits::{BUSY_SERVER, POLL},
};
use crate::adapters::mysql::CloneProgress;
use crate::api::{
    document::job::JobDocument,
    pb::{JobKind, JobRequest, admin_client::AdminClient},
    text::safe,
};

/// A job on one cluster.
#[derive(Clone, Copy)]
pub(super) struct Job<'a> {
    pub reach: &'a Reach,
    pub cluster: &'a str,
    pub kind: JobKind,
    pub argument: &'a str,
}

impl<'a> Job<'a> {
    pub fn new(reach: &'a Reach, cluster: &'a str, kind: JobKind) -> Self {
        Self { reach, cluster, kind, argument: "" }
    }

    /// `argument` is from [`argument`].
    pub fn routine(reach: &'a Reach, cluster: &'a str, argument: &'a str) -> Self {
        Self { reach, cluster, kind: JobKind::Routine, argument }
    }

    fn request(self, dry_run: bool, id: u64) -> JobRequest {
        let (cluster, kind, argument) =
            (self.cluster.into(), self.kind.into(), self.argument.into());
        JobRequest { caller: caller(), cluster, kind, argument, dry_run, id }
    }

    /// Every routine begins here. A busy server may miss one probe, so a refusal for a late answer is tried again.
    async fn ask(self, dry_run: bool, id: u64) -> Result<JobDocument, Failure> {
        let until = Instant::now() + BUSY_SERVER;
        loop {
            let there = self.reach.managers()?.any().await?;
            let answer: JobDocument =
                read(&tell(there, self.request(dry_run, id), AdminClient::job).await?)?;
            if !answer.is_passing || Instant::now() >= until {
                return Ok(answer);
            }
            tokio::time::sleep(POLL * 2).await;
        }
    }

    /// The job's dry run. It is empty if the caller is no admin.
    pub async fn plan_if_offered(self) -> Result<JobDocument, Failure> {
        Ok(self.offered_plan().await?.unwrap_or_default())
    }

    /// The same, with `None` in that case.
    pub async fn offered_plan(self) -> Result<Option<JobDocument>, Failure> {
        let ask = async |there: &mut AdminClient<_>, ask| match there.job(ask).await {
            Err(status) if status.code() == Code::PermissionDenied => Ok(Response::new(None)),
            answer => answer.map(|it| it.map(Some)),
        };
        let answer = tell(self.reach.managers()?.any().await?, self.request(true, 0), ask).await?;
        answer.map(|it| read(&it)).transpose()
    }

    /// The job's dry run.
    pub async fn plan(self) -> Result<JobDocument, Failure> {
        self.ask(true, 0).await
    }

    /// Prints the dry run. A refusal is an error.
    pub async fn show(self) -> Result<JobDocument, Failure> {
        let plan = self.plan().await?;
        plan.lines.iter().for_each(|line| println!("would: {}", safe(line)));
        end(plan, |line| println!("{line}"))
    }

    /// Starts the routine, follows it to its end, and gives each sentence to `print`.
    pub async fn run(self, print: impl Fn(&str)) -> Result<JobDocument, Failure> {
        end(self.follow(self.start().await?, &print, |_| None).await?, print)
    }

    pub async fn start(self) -> Result<JobDocument, Failure> {
        self.ask(false, 0).await
    }

    /// Follows a routine to its end. `work` does the operator's part on a drained server, and tells whether that has succeeded.
    pub async fn follow(
        self,
        mut progress: JobDocument,
        print: impl Fn(&str),
        work: impl Fn(&str) -> Option<bool>,
    ) -> Result<JobDocument, Failure> {
        let (mut printed, mut details, mut bar) = (0, Vec::new(), Bar::new());
        let (mut waits_for, mut worked_on) = (None, None);
        loop {
            match progress.copied {
                Some((done, total)) => bar.show(CloneProgress { done, total }),
                None => bar = Bar::new(),
            }
            for line in progress.lines.iter().skip(printed) {
                print(&safe(line));
                details = vec![line.clone()];
            }
            printed = printed.max(progress.lines.len());
            if progress.is_over {
                return Ok(progress);
            }
            let (step, now, server) = progress
                .routine
                .map(|it| (it.step, it.waits_for, it.handed_over))
                .unwrap_or_default();
            // Most waits end at once, and need no line.
            let lasting = std::mem::replace(&mut waits_for, now.clone())
                .filter(|it| Some(it) == now.as_ref())
                .map(|it| format!("waiting: {it}"));
            for detail in step.into_iter().chain(lasting) {
                if !details.contains(&detail) {
                    print(&format!("  {}", safe(&detail)));
                    details.push(detail);
                }
            }
            let mut next = self;
            if let Some(has_worked) =
                server.as_deref().filter(|_| server != worked_on).and_then(&work)
            {
                worked_on.clone_from(&server);
                (next.kind, next.argument) = (
                    if has_worked { JobKind::WorkDone } else { JobKind::WorkFailed },
                    server.as_deref().unwrap_or_default(),
                );
            }
            tokio::time::sleep(POLL).await;
            let answer =
                ensure(&self.reach.managers()?, next.request(false, progress.id), AdminClient::job)
                    .await;
            progress = read(&answer.map_err(|it| Failure {
                text: format!(
                    "{}\nThe routine goes on; `conclave routine show {} --follow` shows it.",
                    it.text, self.cluster
                ),
                ..it
            })?)?;
        }
    }
}

pub(super) fn argument(kind: &Kind) -> Result<String, Failure> {
    serde_json::to_string(kind).map_err(Failure::refused)
}

pub(super) fn say(line: &str) {
    println!("{line}");
}

/// Prints the notes of a routine that has succeeded. Any other is an error.
pub(super) fn end(document: JobDocument, print: impl Fn(&str)) -> Result<JobDocument, Failure> {
    document
        .notes
        .iter()
        .filter(|_| document.error.is_none())
        .for_each(|note| print(&format!("note: {}", safe(note))));
    document.error.clone().map_or(Ok(document), |why| Err(Failure::refused(why)))
}

/// Asks the operator to type `name`, unless `--yes` was given.
pub(super) fn confirm(yes: bool, name: &str, what: &str) -> Result<(), Failure> {
    match (yes, stdin().is_terminal()) {
        (true, _) => Ok(()),
        (false, true) => ask_for_name(name, what),
        (false, false) => {
            Err(Failure::usage("there is no terminal to ask for confirmation; pass --yes"))
        }
    }
}
