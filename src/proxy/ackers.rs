//! Finds out whether the primary is cut off from its ackers, while no majority of the managers answers.
//!
//! The proxy has no account of its own. An acker whose port it cannot reach therefore counts as lost to the primary too.

use std::{collections::BTreeSet, time::Duration};

use conclave_core::{
    guard::isolation::{Ackers, Isolation},
    model::{AckerPorts, Listed, Mono, ServerName},
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::backend::{dial, knock};

/// The pause between two counts.
const PAUSE: Duration = Duration::from_secs(1);

/// The limit for a connection to an acker.
const PATIENCE: Duration = Duration::from_secs(2);

/// The pause between two tries to reach a witness for the first time.
const RETRY: Duration = Duration::from_secs(60);

/// `known` gives the ackers, and whether the route depends on them now. `tell` gets each verdict.
pub(crate) async fn watch(known: impl Fn() -> (AckerPorts, bool), tell: impl Fn(bool)) {
    let started = Instant::now();
    let now = || Mono(u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX));
    let mut isolation = Isolation::since(now());
    // A firewall may keep the proxy from the witnesses. One that it has never reached counts as live.
    let (mut once_reached, mut tried) = (BTreeSet::new(), None::<(Instant, Vec<Listed>)>);
    loop {
        let (AckerPorts { needed, servers, witnesses }, is_needed) = known();
        if is_needed {
            let (servers, reached) = tokio::join!(reach(&servers, true), reach(&witnesses, false));
            once_reached.extend(reached.iter().cloned());
            let unknown = witnesses.iter().filter(|it| !once_reached.contains(&it.name)).count();
            let live = u32::try_from(servers.len() + reached.len() + unknown).unwrap_or(u32::MAX);
            isolation.count(now(), Some(Ackers { live, needed }));
            tell(isolation.is_isolated());
            if live >= needed {
                // Each count leaves a failed login in the replicas' logs.
                sleep(PATIENCE).await;
            }
        } else {
            isolation = Isolation::since(now());
            tell(false);
            let mut new = witnesses.clone();
            new.retain(|it| !once_reached.contains(&it.name));
            if tried.as_ref().is_none_or(|(at, all)| at.elapsed() >= RETRY || *all != witnesses) {
                tried = Some((Instant::now(), witnesses));
                once_reached.extend(reach(&new, false).await);
            }
        }
        sleep(PAUSE).await;
    }
}

/// The ackers that accept a connection.
async fn reach(ackers: &[Listed], are_servers: bool) -> Vec<ServerName> {
    let mut tries = JoinSet::new();
    for acker in ackers.iter().cloned() {
        tries.spawn(async move {
            let stream = timeout(PATIENCE, dial(&acker, PATIENCE)).await.ok()?.ok()?;
            if are_servers {
                tokio::spawn(timeout(5 * PATIENCE, knock(stream, acker.clone())));
            }
            Some(acker.name)
        });
    }
    tries.join_all().await.into_iter().flatten().collect()
}
