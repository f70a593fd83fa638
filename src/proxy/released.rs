//! Finds the OK of a commit that no replica has acknowledged, because a `KILL` has ended its wait.
//!
//! MariaDB shows that only in two global counters. The proxy reads them over a connection of its own, because a query in
//! the client's session would replace its warnings and its row count.

use std::{sync::Arc, time::Duration};

use conclave_core::model::Listed;
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

use crate::{
    backend::{Backend, ROLLBACK},
    fault::{Fault, Refusal},
    login::Credentials,
    route::Port,
    shared::Shared,
};

/// A statement that ends sooner costs no query.
const SLOW: Duration = Duration::from_millis(20);

/// The counters from before a commit may be this old, and may take this long.
const RECENT: Duration = Duration::from_secs(1);

/// The proxy closes its connection after this time without a query, unless a slow statement still runs.
const UNUSED: Duration = Duration::from_secs(2);

const ASK: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN \
    ('Com_kill', 'Rpl_semi_sync_master_no_tx', 'Rpl_semi_sync_master_status')";

#[derive(Clone, Copy, Debug)]
struct Sample {
    kills: u64,
    unacknowledged: u64,
    is_semi_sync: bool,
}

impl Sample {
    /// A `KILL` of a group's first commit releases the whole group, so the `KILL` need not name the session.
    fn shows_release_since(self, before: Self) -> bool {
        self.kills != before.kills && self.unacknowledged != before.unacknowledged
    }
}

/// The counters of the primary. All sessions share one connection, and each of its results.
#[derive(Default)]
pub(crate) struct Counts(Arc<Mutex<Reading>>);

#[derive(Default)]
struct Reading {
    backend: Option<Backend>,
    /// The server, the start of the query, and the result; `None`: the query has failed or is running.
    last: Option<(Listed, Instant, Option<Sample>)>,
    /// Each slow statement has a copy. Waiting commits fill a server, which would then refuse a new connection.
    waiting: Arc<()>,
}

/// The check of one command that may commit.
pub(crate) struct Watch<'a> {
    shared: &'a Shared,
    server: &'a Listed,
    credentials: &'a Credentials,
    /// When the statement begins to count as slow; `None`: it is slow.
    pub(crate) due: Option<Instant>,
    before: Option<(Sample, Arc<()>)>,
}

impl<'a> Watch<'a> {
    pub(crate) fn new(
        shared: &'a Shared,
        server: &'a Listed,
        credentials: &'a Credentials,
    ) -> Self {
        Self { shared, server, credentials, due: Some(Instant::now() + SLOW), before: None }
    }

    /// Reads the counters while the statement still runs.
    pub(crate) async fn begin(&mut self) {
        let recent = async {
            let mut reading = self.shared.commit_counts.0.lock().await;
            let sample = match &reading.last {
                Some((server, at, sample)) if server == self.server && at.elapsed() < RECENT => {
                    *sample
                }
                Some(_) | None => self.read(&mut reading).await.ok(),
            };
            sample.map(|it| (it, reading.waiting.clone()))
        };
        let found = timeout(RECENT, recent).await;
        // A refused login is tried again. One that hangs is not, because it keeps its thread on the server.
        self.due = matches!(found, Ok(None)).then(|| Instant::now() + RECENT);
        self.before = found.ok().flatten().filter(|it| it.0.is_semi_sync);
    }

    /// Decides whether the client may get an OK packet that has just arrived.
    pub(crate) async fn check(&mut self) -> Result<(), Refusal> {
        let arrived = Instant::now();
        self.due = Some(arrived + SLOW);
        let Some((before, _waiting)) = self.before.take() else { return Ok(()) };
        let after = async {
            let mut reading = self.shared.commit_counts.0.lock().await;
            match &reading.last {
                Some((server, at, Some(sample))) if server == self.server && *at >= arrived => {
                    Ok(*sample)
                }
                Some(_) | None => self.read(&mut reading).await,
            }
        };
        match Box::pin(timeout(self.shared.settings.wait, after)).await {
            Ok(Ok(after)) if !after.shows_release_since(before) => Ok(()),
            // A server that is full, or has a new password, must not turn every slow write into an error.
            Ok(Err(fault @ Fault::Answered(_))) if !fault.is_outage() => Ok(()),
            Ok(_) | Err(_) => Err(Refusal::Unacknowledged),
        }
    }

    async fn read(&self, reading: &mut Reading) -> Result<Sample, Fault> {
        let began = Instant::now();
        reading.last = Some((self.server.clone(), began, None));
        // A cancelled query drops the connection with its unread reply.
        if let Some(mut backend) = reading.backend.take().filter(|it| it.server == *self.server)
            && let Ok(sample) = ask(&mut backend).await
        {
            reading.backend = Some(backend);
            reading.last = Some((self.server.clone(), began, Some(sample)));
            return Ok(sample);
        }
        let (shared, round) = (self.shared, self.shared.round());
        let mut backend =
            self.credentials.log_in_again(shared, (Port::Writer, self.server), &[], &round).await?;
        // `init_connect` may have begun a transaction.
        backend.query(ROLLBACK).await?;
        let sample = ask(&mut backend).await?;
        reading.last = Some((self.server.clone(), began, Some(sample)));
        // An account with a limit needs its connections for its clients.
        if backend.query("SELECT @@max_user_connections LIMIT 1").await?.value() == b"0" {
            reading.backend = Some(backend);
            tokio::spawn(close_unused(shared.commit_counts.0.clone()));
        } else {
            backend.quit();
        }
        Ok(sample)
    }
}

async fn ask(backend: &mut Backend) -> Result<Sample, Fault> {
    let found = backend.query(ASK).await?;
    let value = |name: &str| {
        found.pairs().find(|it| it.0.eq_ignore_ascii_case(name.as_bytes())).unwrap_or_default().1
    };
    let count = |name: &str| String::from_utf8_lossy(value(name)).parse().unwrap_or(0);
    Ok(Sample {
        kills: count("Com_kill"),
        unacknowledged: count("Rpl_semi_sync_master_no_tx"),
        is_semi_sync: value("Rpl_semi_sync_master_status") == b"ON",
    })
}

async fn close_unused(reading: Arc<Mutex<Reading>>) {
    loop {
        sleep(UNUSED).await;
        let mut reading = reading.lock().await;
        if reading.backend.is_none()
            || Arc::strong_count(&reading.waiting) == 1
                && reading.last.as_ref().is_none_or(|it| it.1.elapsed() >= UNUSED)
        {
            return reading.backend.take().into_iter().for_each(Backend::quit);
        }
    }
}
