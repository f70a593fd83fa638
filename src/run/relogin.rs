//! Logs in to the host of a former primary as soon as its mysqld answers again. The result decides between a rewind and a demotion.

use std::{collections::BTreeSet, time::Duration};

use conclave_core::{
    decide::{rules::repair::rewind, view::place},
    model::{ClusterName, ServerName},
    ports::{Clock, Place},
};
use futures::{StreamExt, stream::FuturesUnordered};

use super::logins::Logins;
use crate::{clock::SystemClock, contain};

/// The pause between two checks, while a cluster that heals has a former primary.
const PAUSE: Duration = Duration::from_millis(100);

/// Runs until it is dropped.
pub(super) async fn run(logins: Logins) {
    let mut state = logins.node.state();
    let mut running = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    loop {
        let group = state.borrow_and_update().clone();
        let mut has_former = false;
        for cluster in group.clusters.values().filter(|it| it.definition.policy.heal) {
            let name = &cluster.definition.name;
            for server in cluster.formers() {
                has_former = true;
                let is_due = logins.live.with_probes(name, |seen| {
                    rewind::has_outdated_login(seen, server, SystemClock.now())
                });
                if is_due
                    && let Some(at) = place(cluster, server)
                    && busy.insert((name.clone(), server.clone()))
                {
                    running.push(log_in(&logins, at));
                }
            }
        }
        drop(group);
        tokio::select! {
            Some(key) = running.next() => {
                busy.remove(&key);
            }
            () = tokio::time::sleep(PAUSE), if has_former => {}
            changed = state.changed(), if !has_former => {
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}

/// Records the result, and returns the names of the cluster and the server.
async fn log_in(logins: &Logins, at: Place) -> (ClusterName, ServerName) {
    let (cluster, server, began) = (&at.cluster, &at.server.name, SystemClock.now());
    let login = Box::pin(logins.remote.warm(&at, began.plus(rewind::LOGIN_WAIT)));
    match contain::future(login).await {
        Ok(login) => logins.live.saw_host(cluster, server, login, SystemClock.now()),
        Err(panic) => logins.live.panicked(cluster, Some(server), &panic),
    }
    logins.live.with(cluster, |seen| _ = seen.relogins.insert(server.clone(), began));
    (cluster.clone(), server.clone())
}
