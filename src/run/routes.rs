//! Tries the connections that a server would make to its next source, one at a time.

use conclave_core::{
    decide::view::place,
    model::{ClusterName, Mono, RouteLogin, RouteTrial, ServerName},
    observe::schedule::{Route, Routes, durations::ROUTE_DEADLINE},
    ports::{Clock, Place},
    state::ClusterState,
};

use super::probe::Supervisor;
use crate::{adapters::mysql::ChannelFiles, clock::SystemClock};

/// Each try starts several processes on a host, and a cluster of ten servers has 81 routes.
static TURNS: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(2);

impl Supervisor {
    /// The last results of a server's routes, each of which is due again.
    pub(super) fn known_routes(&self, cluster: &ClusterName, server: &ServerName) -> Routes {
        let known = self.live.with_probes(cluster, |seen| {
            Some(seen.audits.get(server)?.host.as_ref()?.routes.clone())
        });
        Routes::after(known.unwrap_or_default())
    }

    /// Tries one route if any is due, and notes the results. `None`: the host's audit has not found the server's mysqld.
    pub(super) async fn try_route(
        &self,
        cluster: &ClusterState,
        server: &ServerName,
        routes: &mut Routes,
    ) -> Option<()> {
        let (name, before) = (&cluster.definition.name, routes.results());
        let (data_dir, due) = self.live.with_probes(name, |seen| {
            let files = seen.audits.get(server)?.host.as_ref()?.files.as_ref()?;
            // A failover may need the hosts and the processors.
            let due = routes
                .next(cluster, seen, server, SystemClock.now())
                .filter(|_| seen.doubt.is_none());
            Some((files.data_dir.clone(), due))
        })?;
        if let Some(route) = due
            && let Ok(_turn) = TURNS.try_acquire()
        {
            let (mut from, peer) = (place(cluster, server)?, place(cluster, &route.peer.name)?);
            from.server.data_dir = data_dir;
            let deadline = SystemClock.now().plus(ROUTE_DEADLINE);
            let ended = Box::pin(self.try_one((&from, &peer), &route, deadline)).await;
            let (peer, now) = (&route.peer.name, SystemClock.now());
            let found = ended.err().unwrap_or(RouteTrial::Works);
            if found != RouteTrial::Works && before.get(peer) != Some(&found) {
                tracing::info!(cluster = %name, %server, %peer, ?found, "a route between two servers is not proved");
            }
            // A peer that has died meanwhile shows nothing about the route.
            if self.live.with_probes(name, |seen| {
                seen.answer_if_up(peer).is_some() || seen.witness(peer, now).is_some()
            }) {
                routes.record(&route, found, (self.is_leader(), self.pace.now()), now);
            }
        }
        let results = routes.results();
        if results != before {
            self.live.audited(name, server, |audit| {
                audit.host.get_or_insert_default().set_routes(results)
            });
        }
        Some(())
    }

    async fn try_one(
        &self,
        (from, peer): (&Place, &Place),
        route: &Route,
        deadline: Mono,
    ) -> Result<(), RouteTrial> {
        let connect =
            || self.remote.connect_as_mysqld(from, (&route.peer, route.login.is_some()), deadline);
        let Some(login) = &route.login else { return connect().await.map(drop) };
        let contents = match login {
            RouteLogin::Replication { files, .. } if files.has_files() => {
                self.remote.read_channel_files(from, files, deadline).await?
            }
            _ => ChannelFiles::default(),
        };
        self.mysql.try_route(peer, (login, &contents), connect, deadline).await
    }
}
