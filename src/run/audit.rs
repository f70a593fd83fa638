//! The audit loops of one manager. For each server the leader asks for its blockages every second, and for its
//! setup every five seconds. A follower asks less often. [`super::inspect`] has the slower audits.

use conclave_core::{
    decide::view::place,
    model::{AuditKind, ClusterName, Millis, Mono, ServerName},
    observe::schedule::{
        Rank, Until,
        audits::{self, SETUP_EVERY},
        durations::{AUDIT, AUDIT_AFTER_ALARM, AUDIT_DEADLINE},
    },
    ports::Clock,
};

use super::probe::{State, Supervisor};
use crate::clock::SystemClock;

/// The leader of a small group keeps this many connections to each replica. The first step of a failover then finds one
/// beside that of a running poll.
const CONNECTIONS: usize = 2;

impl Supervisor {
    pub(super) async fn audits(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        tokio::join!(
            self.audit_server(state, cluster, server),
            Box::pin(self.inspections(state, cluster, server)),
            Box::pin(self.power_checks(state, cluster, server)),
            Box::pin(self.rehearsals(state, cluster, server))
        );
    }

    async fn audit_server(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        let mut alarm = self.live.alarm(cluster, SystemClock.now());
        let (mut is_woken, mut is_new_leader, mut can_connect) = (false, false, true);
        let (mut setup_due, mut setup_at) = (Mono::default(), Mono::default());
        for round in 0.. {
            self.yield_audit(state, cluster).await;
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let Some(at) = place(&agreed, server) else { return };
            let turn = self.turn(&at).await;
            let began = SystemClock.now();
            let found = Box::pin(self.mysql.blockages(&at, began.plus(AUDIT_DEADLINE))).await;
            let is_blocked = found.as_ref().is_ok_and(|found| !found.is_empty());
            let is_standby =
                found.is_ok() && agreed.attempt.is_none() && !agreed.is_primary(server);
            match found {
                Ok(found) => self.live.audited(cluster, server, |audit| audit.record(began, found)),
                Err(error) => self.inspector().fail(&at, AuditKind::Activity, began, error),
            }
            // A witness is admitted only after an audit has found its account.
            let awaits_accounts =
                agreed.is_primary(server) && agreed.witnesses.values().any(|it| !it.is_admitted);
            // A routine waits until an audit shows the effect of its last step.
            let has_stepped = agreed.running_routine().is_some()
                && agreed.attempt.is_none()
                && self
                    .live
                    .with_probes(cluster, |seen| seen.ended.values().any(|at| *at > setup_at));
            let is_wanted = std::mem::take(&mut is_new_leader)
                || self.live.is_asked(cluster)
                || self.live.with_probes(cluster, |seen| seen.is_setup_outdated(server))
                || awaits_accounts
                || has_stepped;
            if is_wanted || round % SETUP_EVERY == 0 && began >= setup_due {
                setup_at = SystemClock.now();
                Box::pin(self.inspector().setup(&agreed, server)).await;
                setup_due = began.plus(self.mysql.size(&at).between_account_lists());
            }
            let may_connect = !is_blocked && (can_connect || round % SETUP_EVERY == 0);
            if is_standby && may_connect && self.is_leader() && !self.pace.load.is_large() {
                let kept = self.mysql.keep_idle(&at, CONNECTIONS, SystemClock.now().plus(AUDIT));
                can_connect = Box::pin(kept).await.is_ok();
            }
            let (found, load) = ((is_blocked, is_woken), self.pace.now());
            let pause = audits::blockages((&agreed, server), self.is_leader(), found, load);
            let pause = audits::sized(pause, &agreed, is_blocked, self.mysql.size(&at));
            drop((turn, agreed));
            is_woken = false;
            if pause.until == Until::Leading {
                is_new_leader = Box::pin(self.leads_within(pause.span)).await;
            } else if self.pace.pause(pause, &mut alarm).await {
                is_woken = load.is_large;
                match (is_woken, self.pace.now().is_crowded() && !self.is_leader()) {
                    (false, _) => self.pace.rest(AUDIT_AFTER_ALARM).await,
                    (true, true) => self.pace.load.enter(Rank::Spare).await,
                    (true, false) => self.give_way(cluster).await,
                }
            }
        }
    }

    /// A pause that ends early if this manager becomes the leader. Returns whether it has.
    async fn leads_within(&self, pause: Millis) -> bool {
        let mut leadership = self.node.leadership();
        let leads = async { leadership.wait_for(|now| now.is_me).await.is_ok() };
        tokio::select! {
            () = self.pace.routine(pause) => {}
            true = leads => self.pace.first().await,
        }
        self.is_leader()
    }
}
