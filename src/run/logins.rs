//! Makes a new SSH login to each host once an hour, and reports a failed one as something that this manager lacks.
//!
//! The login has a connection of its own. Its result changes no decision, because the standing session can still fence.

use std::{sync::Arc, time::Duration};

use conclave_core::{
    decide::view::place,
    ports::{Place, Trouble},
};
use conclave_raft::Node;
use futures::{StreamExt, stream};

use super::live::Live;
use crate::{
    adapters::ssh::{SshPort, Trial},
    clock::SystemClock,
    contain,
};

/// The pause between two checks whether a login is due.
const PAUSE: Duration = Duration::from_secs(5);
/// The deadline of a login, with its command.
const LOGIN: Duration = Duration::from_secs(5);
/// All sessions of a manager begin together, so their hours end together.
const AT_ONCE: usize = 4;

#[derive(Clone)]
pub(super) struct Logins {
    pub(super) remote: Arc<SshPort>,
    pub(super) node: Node,
    pub(super) live: Live,
}

impl Logins {
    /// Runs until it is dropped.
    pub(super) async fn run(self) {
        loop {
            tokio::time::sleep(PAUSE).await;
            let group = self.node.state().borrow().clone();
            let mut due = Vec::new();
            for cluster in group.clusters.values().filter(|it| !it.is_leaving()) {
                let places = cluster.definition.hosts().filter_map(|host| place(cluster, host));
                due.extend(places.filter(|at| self.remote.is_login_due(at)));
            }
            stream::iter(due).for_each_concurrent(AT_ONCE, |at| self.repeat(at)).await;
        }
    }

    /// A failover or a switchover may need the host and its processors. Another cluster may share the login.
    async fn repeat(&self, at: Place) {
        let is_calm =
            self.node.state().borrow().get(&at.cluster).is_some_and(|it| it.attempt.is_none());
        if is_calm
            && self.remote.is_login_due(&at)
            && let Err(panic) = contain::future(Box::pin(self.try_out(&at))).await
        {
            self.live.panicked(&at.cluster, Some(&at.server.name), &panic);
        }
    }

    /// Logs in now. This manager's status has the result when it returns.
    pub(super) async fn try_out(&self, at: &Place) -> Trial {
        let trial = self.remote.try_login(at, SystemClock.after(LOGIN)).await;
        self.report(at);
        trial
    }

    /// A leader without a session has a problem of its own. A follower without one reports only a fault of the keys, and only
    /// for a running server.
    pub(super) fn report(&self, at: &Place) {
        let (cluster, server) = (&at.cluster, &at.server.name);
        let failed = self.remote.failed_login(at).filter(|it| {
            it.has_session
                || matches!(it.error.trouble, Trouble::Denied | Trouble::Local)
                    && !self.node.leadership().borrow().is_me
                    && self.live.uptime(cluster, server).is_some()
        });
        let lack = failed.map(|it| format!("a new SSH login: {}", it.error));
        if self.live.lacks_login(cluster, server, lack.clone())
            && let Some(lack) = lack
        {
            tracing::warn!(%cluster, %server, "this manager lacks {lack}");
        }
    }
}
