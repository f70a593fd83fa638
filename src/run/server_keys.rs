//! Records the servers' TLS keys in the replicated state, and reports the keys that this manager refuses.

use std::{sync::Arc, time::Duration};

use conclave_raft::Node;

use super::live::Live;
use crate::adapters::{
    mysql::{MysqlPort, keys},
    ssh::SshPort,
};

/// A new leader, or a group that has just been upgraded, records its keys within this time.
const PAUSE: Duration = Duration::from_secs(1);

/// Must precede the manager's first login.
pub(super) fn prepare(node: &Node, mysql: &MysqlPort, remote: Arc<SshPort>) {
    let group = node.state().borrow().clone();
    group.clusters.values().for_each(|cluster| mysql.know(cluster));
    keys::check_hosts_with(move |place| {
        let remote = remote.clone();
        Box::pin(async move { remote.key_on_host(&place).await })
    });
}

/// Runs until it is dropped.
pub(super) async fn run(node: Node, live: Live, mysql: Arc<MysqlPort>) {
    loop {
        let _ = tokio::time::timeout(PAUSE, keys::NEWS.notified()).await;
        let group = node.state().borrow().clone();
        for cluster in group.clusters.values().filter(|it| !it.is_leaving()) {
            let name = &cluster.definition.name;
            let refusals = keys::refusals(name);
            refusals.keys().for_each(|server| mysql.check_key(name, server));
            live.refuses_keys(name, refusals);
            for command in keys::unrecorded(cluster) {
                let is_leader = node.leadership().borrow().is_me;
                if is_leader
                    && command.since() <= group.format
                    && let Err(error) = node.propose(command).await
                {
                    tracing::debug!(cluster = %name, %error, "a TLS key is not recorded yet");
                }
            }
        }
    }
}
