//! The guard beside a manager. It finds this host's servers in all `quorum` clusters, and guards each of them.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context;
use conclave_core::model::{Charge, Lease};
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};
use tracing::Instrument;

use super::{Connector, Group, Settings, memory::Memory, quorum, stop_on_signal};

/// The pause between two questions for the servers.
const PAUSE: Duration = Duration::from_secs(3);

/// A name that has led to another host is resolved again after this time.
const ELSEWHERE: Duration = Duration::from_secs(300);

/// Begins the name of each memory file.
const PREFIX: &str = "host-guard.";

/// Guards until it is told to stop. `group` names no server.
///
/// # Errors
/// The process cannot listen for signals, or cannot use `state_dir`.
pub async fn run(
    group: Group,
    mysql: Connector,
    lease: Lease,
    state_dir: &Path,
) -> anyhow::Result<()> {
    let mut stop = stop_on_signal()?;
    let _service = crate::run::notify::Service::ready();
    let (mut tasks, mut guarded) = (JoinSet::new(), Vec::<PathBuf>::new());
    let mut elsewhere = BTreeMap::new();
    // An earlier process has found these servers. The managers may be unreachable now.
    let mut found = remembered(state_dir);
    while !*stop.borrow() {
        while let Some(ended) = tasks.try_join_next() {
            let file = ended.context("a guard task panicked")??;
            guarded.retain(|it| *it != file);
        }
        for charge in found {
            let (cluster, server) = (charge.cluster.clone(), charge.server.name.clone());
            let file = state_dir.join(format!("{PREFIX}{cluster}.{server}.json"));
            if guarded.contains(&file) {
                continue;
            }
            Memory { charge: Some(charge), ..Memory::load(&file)? }.save(&file)?;
            guarded.push(file.clone());
            let span = tracing::info_span!("guard", %cluster, %server);
            let group = group.of_host((cluster, server));
            let settings =
                Settings { group, mysql: mysql.clone(), lease, watchdog: None, memory: file };
            let stop = stop.clone();
            let task = async move { quorum::run(&settings, stop).await.map(|()| settings.memory) };
            tasks.spawn(task.instrument(span));
        }
        drop(timeout(PAUSE, stop.changed()).await);
        found = tokio::select! {
            found = discover(&group, &mut elsewhere) => found,
            _ = stop.wait_for(|it| *it) => Vec::new(),
        };
    }
    tasks.join_all().await.into_iter().try_for_each(|it| it.map(drop))
}

fn remembered(state_dir: &Path) -> Vec<Charge> {
    let files = fs::read_dir(state_dir).into_iter().flatten().flatten();
    let files = files.filter(|it| it.file_name().to_string_lossy().starts_with(PREFIX));
    files.filter_map(|it| Memory::load(&it.path()).ok()?.charge).collect()
}

/// `elsewhere` has the names of other hosts, each with the time of its resolution.
async fn discover(group: &Group, elsewhere: &mut BTreeMap<String, Instant>) -> Vec<Charge> {
    elsewhere.retain(|_, at| at.elapsed() < ELSEWHERE);
    let mut found = Vec::new();
    for charge in group.charges(elsewhere.keys().cloned().collect(), PAUSE).await {
        match conclave_proxy::beacon::place::is_this_host(&charge.server.host).await {
            Some(true) => found.push(charge),
            Some(false) => drop(elsewhere.insert(charge.server.host, Instant::now())),
            None => {}
        }
    }
    found
}
