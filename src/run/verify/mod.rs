//! The leader's tasks for `conclave verify`, one for each running pass. A task keeps its place in the replicated state, so the
//! next leader goes on from there. docs/internals/comparison.md has the method.

mod book;
mod definition;
mod rows;
mod seen;
mod servers;
mod settle;
mod suspects;
mod walk;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use conclave_core::model::{
    ClusterName, ServerName,
    comparison::{Absence, PassStep},
};
use conclave_raft::Node;
use tokio::{
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};

use self::book::{Book, Halt, PATIENCE};
use super::handle::Office;
use crate::{
    adapters::mysql::compare::{Trouble, TroubleKind},
    contain,
};

const PAUSE: Duration = Duration::from_millis(250);

/// Keeps one task for each running pass while this manager leads. The tasks end with this future.
pub(super) async fn run(node: Node, handle: Arc<Office>) {
    let (mut state, mut leadership) = (node.state(), node.leadership());
    let mut tasks = JoinSet::new();
    let mut running: BTreeMap<(ClusterName, u64, u64), AbortHandle> = BTreeMap::new();
    loop {
        let (group, leader) =
            (state.borrow_and_update().clone(), leadership.borrow_and_update().clone());
        let passes = group.iter().filter(|_| leader.is_me && group.is_supported());
        let due: BTreeSet<_> = passes
            .flat_map(|(name, it)| it.running_passes().map(|it| (name.clone(), it.id, leader.term)))
            .collect();
        drop(group);
        running.iter().filter(|it| !due.contains(it.0)).for_each(|it| it.1.abort());
        running.retain(|key, _| due.contains(key));
        for key in due {
            running
                .entry(key.clone())
                .or_insert_with(|| tasks.spawn(pursue(Book::new(handle.clone(), key.0, key.1))));
        }
        while tasks.try_join_next().is_some() {}
        sleep(PAUSE).await;
        let changed = tokio::select! {
            changed = state.changed() => changed,
            changed = leadership.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Goes on from the recorded place after each interruption. A server that keeps failing leaves the pass.
async fn pursue(mut book: Book) {
    let mut seen = seen::Seen::default();
    let mut failing: Option<(ServerName, Instant)> = None;
    loop {
        let place = book.pass().and_then(|it| it.cursor.clone());
        let (server, why) = match contain::future(Box::pin(walk::run(&mut book, &mut seen))).await {
            Ok(Ok(()) | Err(Halt::Interrupted)) => {
                sleep(PAUSE).await;
                continue;
            }
            Ok(Err(Halt::Behind(server))) => {
                (server, Absence::Failed(Absence::Behind.words().into()))
            }
            Ok(Err(Halt::Trouble(Trouble { server, kind }))) => {
                failing.take_if(|it| {
                    it.0 != server || book.pass().and_then(|it| it.cursor.clone()) != place
                });
                let since = failing.get_or_insert_with(|| (server.clone(), Instant::now())).1;
                tracing::info!(cluster = %book.cluster, %server, ?kind, "conclave verify cannot read a server");
                let why = match kind {
                    TroubleKind::Denied(why) => why,
                    _ if since.elapsed() < PATIENCE => {
                        sleep(PAUSE * 4).await;
                        continue;
                    }
                    TroubleKind::Lost(why) | TroubleKind::Error(why) => {
                        format!("cannot be read: {why}")
                    }
                    TroubleKind::Slow | TroubleKind::Changed => "cannot list its tables".into(),
                };
                (server, Absence::Failed(why))
            }
            Err(panic) => {
                book.stop(format!(
                    "the manager has an internal error ({panic}); report it as a bug"
                ))
                .await;
                sleep(PAUSE).await;
                continue;
            }
        };
        match book.pass().is_some_and(|it| it.primary == server) {
            true => book.stop(format!("{server} {}", why.words())).await,
            false => drop(book.record(PassStep::Leave(server, why)).await),
        }
        sleep(PAUSE).await;
    }
}
