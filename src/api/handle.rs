//! What the services need from the running manager. `run` sits behind this handle; a test can sit
//! there as well.

use std::{collections::BTreeMap, future::Future, sync::Arc};

use conclave_core::{
    decide::{
        ClusterView, OperatorRequest, View,
        rules::{
            failover::request,
            server::harden::Admission,
            status::{
                forecast::{self, DryRun, Forecast},
                problem,
            },
        },
    },
    model::{ClusterName, Epoch, Problem, Ranked, Refusal, ServerName},
    ports::ProposeError,
    state::{Command, GroupState, Reply, Word},
};
use tokio::sync::{mpsc, oneshot};

use super::admission::Entries;
use crate::{adapters::ssh::Trial, contain};

/// All that this manager knows at one moment.
#[derive(Clone, Debug)]
pub struct Snapshot {
    /// What decisions look at.
    pub view: View,
    /// The Raft group.
    pub raft: conclave_raft::Status,
}

/// The running manager.
pub trait ManagerHandle: Send + Sync + 'static {
    /// What this manager knows now. Must not wait.
    fn snapshot(&self) -> Snapshot;

    /// A snapshot that may lack the observations of all other clusters. Must not wait.
    fn snapshot_of(&self, _cluster: &ClusterName) -> Snapshot {
        self.snapshot()
    }

    /// This manager's pace of probes, and on the leader that of the others. Must not wait.
    fn pacing(&self) -> BTreeMap<u64, Pacing> {
        BTreeMap::new()
    }

    /// The Raft group alone, which costs less than a snapshot. Must not wait.
    fn raft(&self) -> conclave_raft::Status {
        self.snapshot().raft
    }

    /// This manager's certificate, and on the leader those of the others. Must not wait.
    fn certificates(&self) -> BTreeMap<u64, ManagerCertificate> {
        BTreeMap::new()
    }

    /// The URL of each manager's web page. Must not wait.
    fn pages(&self) -> BTreeMap<u64, String> {
        BTreeMap::new()
    }

    /// Who leads, as far as it knows. Must not wait.
    fn leader(&self) -> Option<conclave_raft::Leader>;

    /// This manager's id.
    fn me(&self) -> u64;

    /// The agreed state. Must not wait.
    fn group(&self) -> Arc<GroupState>;

    /// Returns `true` once [`ManagerHandle::group`] holds every entry that was committed before this call.
    fn catch_up(&self, _within: std::time::Duration) -> impl Future<Output = bool> + Send {
        async { false }
    }

    /// Reads this manager's probes of one cluster. Must not wait.
    fn with_probes<T>(&self, cluster: &ClusterName, read: impl FnOnce(&ClusterView) -> T) -> T {
        read(&self.snapshot().view.clusters.remove(cluster).unwrap_or_default())
    }

    /// Whether another group has taken the cluster over. Must not wait.
    fn is_taken_over(&self, _cluster: &ClusterName) -> bool {
        false
    }

    /// Commits a command; on the leader only. A rejection by the state is an error.
    fn propose(&self, command: Command)
    -> impl Future<Output = Result<Reply, ProposeError>> + Send;

    /// Hands in an operator's request; on the leader only. Sentences about it follow, and the channel
    /// closes once it is answered.
    ///
    /// # Errors
    /// One sentence; nothing was done. Another operator's request is waiting, for example.
    fn submit(
        &self,
        cluster: &ClusterName,
        request: OperatorRequest,
    ) -> Result<mpsc::UnboundedReceiver<String>, String>;

    /// [`ManagerHandle::submit`]. If the request is refused, `refusals` gets the reasons before the sentence about them is sent.
    ///
    /// # Errors
    /// As [`ManagerHandle::submit`].
    fn request(
        &self,
        cluster: &ClusterName,
        request: OperatorRequest,
        refusals: oneshot::Sender<Vec<Refusal>>,
    ) -> Result<mpsc::UnboundedReceiver<String>, String> {
        drop(refusals);
        self.submit(cluster, request)
    }

    /// Asks the primary who is busy on it, on the leader only, and waits a moment for the answer: a
    /// later snapshot has it.
    fn survey(&self, cluster: &ClusterName) -> impl Future<Output = ()> + Send;

    /// Grants a server's guard its lease for now, on the leader only, if the group does: a majority of the
    /// managers has said after this was asked that it still leads.
    ///
    /// # Errors
    /// That cannot be shown; no lease is granted.
    fn grant(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
    ) -> impl Future<Output = Result<Word, String>> + Send;

    /// Logs in to the primary with an account and this manager's own password for it.
    fn try_account(
        &self,
        cluster: &ClusterName,
        account: &str,
    ) -> impl Future<Output = Admission> + Send;

    /// Audits each server's setup, host and data now, so that the next snapshot shows an operator's latest changes.
    fn audit_now(&self, _cluster: &ClusterName) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Audits the hosts that may get the writer VIP now, because a switchover must not rest on an older finding.
    fn audit_vip_hosts(&self, _cluster: &ClusterName) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Tells the audits that an account has a new password.
    fn note_rotation(&self, _cluster: &ClusterName, _account: &str) {}

    /// Asks the host of each server that has a service unit which signal ends it (`KillSignal`).
    fn kill_signals(
        &self,
        cluster: &ClusterName,
    ) -> impl Future<Output = BTreeMap<ServerName, Result<String, String>>> + Send;

    /// Its connections to the database servers.
    fn mysql(&self) -> Option<&crate::adapters::mysql::MysqlPort> {
        None
    }

    /// Its connections to the database hosts, and its hooks.
    fn hosts(&self) -> Option<(&crate::adapters::ssh::SshPort, &crate::adapters::hook::HookPort)> {
        None
    }

    /// Notes a proxy's report. `None`: this manager takes no further proxy of the cluster.
    fn proxy_port(
        &self,
        _cluster: &ClusterName,
        _report: conclave_core::model::ProxyReport,
    ) -> Option<ProxyPort> {
        None
    }

    /// Lets the proxies try their sessions' logins on this server, and waits for their reports.
    fn try_proxy_logins(
        &self,
        _cluster: &ClusterName,
        _server: conclave_core::model::Listed,
    ) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Asks each server for the accounts that would replicate from it.
    fn entries(&self, cluster: &ClusterName) -> impl Future<Output = Entries> + Send;

    /// Tries anew what this manager needs on its own host and on the servers' hosts.
    fn try_out(&self, cluster: &ClusterName) -> impl Future<Output = Tried> + Send;

    /// Goes on with a cluster whose former managers are lost, on the leader only: tells its servers and
    /// hosts, and returns the epoch to agree on, above `above`, with who does not know of it.
    ///
    /// # Errors
    /// Who is missing, unless `anyway`; another group was faster.
    fn take_over(
        &self,
        cluster: &ClusterName,
        above: Epoch,
        anyway: bool,
    ) -> impl Future<Output = Result<Told, String>> + Send;

    /// Makes this manager and the others a group, and returns its id.
    ///
    /// # Errors
    /// One sentence.
    fn init_group(
        &self,
        members: BTreeMap<u64, conclave_raft::MemberNode>,
    ) -> impl Future<Output = Result<String, String>> + Send;

    /// Changes who is a manager of the group, on the leader only, and returns the voters afterwards.
    ///
    /// # Errors
    /// Every reason against it, or what was left undone.
    fn change_group(
        &self,
        change: conclave_raft::Change,
    ) -> impl Future<
        Output = Result<BTreeMap<u64, conclave_raft::MemberNode>, conclave_raft::FormError>,
    > + Send;
}

/// The sources of a manager's answer to a proxy.
pub struct ProxyPort {
    pub state: tokio::sync::watch::Receiver<Arc<GroupState>>,
    pub cut_off: conclave_core::balancer::CutOff,
    pub is_cut_off_set: bool,
}

/// How far a manager's routine probes are from the configured intervals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pacing {
    /// How much longer the pauses are, in percent.
    pub stretch_percent: u32,
    /// How late the probes are after those pauses, in microseconds; zero: the manager keeps up.
    pub delay_us: u64,
}

/// The certificate that a manager uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagerCertificate {
    /// When it or its authority expires, in seconds since 1970.
    pub expires_s: u64,
    /// Its fingerprint.
    pub sha256: String,
}

/// What came of taking a cluster over.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Told {
    /// The epoch to go on with.
    pub epoch: Epoch,
    /// Who could not be asked or does not know of it, a sentence each.
    pub missed: Vec<String>,
}

/// What one manager tried out for a cluster.
#[derive(Clone, Debug, Default)]
pub struct Tried {
    /// A login to the host of each server that has one.
    pub logins: Vec<(ServerName, Trial)>,
    /// Its scripts, and what is wrong with them.
    pub hooks: Vec<(String, Result<(), String>)>,
    /// Why it cannot send the mail that is to follow a failover; `None`: it can, or there is none.
    pub mute: Option<String>,
}

/// What the decisions say of one cluster, looking at a [`View`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// What is wrong.
    pub problems: Vec<Problem>,
    /// What would happen now, per fault.
    pub forecasts: Vec<Forecast>,
    /// All servers but the primary, best first.
    pub ranking: Vec<Ranked>,
    /// Everything that the gate refuses with right now.
    pub refusals: Vec<Refusal>,
}

impl Findings {
    /// Asks the decisions.
    pub fn of(view: &View, cluster: &ClusterName) -> Self {
        Self::contained(|| Self {
            ranking: forecast::rank(view, cluster, None).map(|it| it.ranking).unwrap_or_default(),
            refusals: once(request::refusals(view, cluster, None)),
            ..Self::for_status(view, cluster)
        })
    }

    /// The problems and the forecasts, and in an outage the refusals. Status shows no more.
    pub(super) fn for_status(view: &View, cluster: &ClusterName) -> Self {
        Self::contained(|| {
            let problems = problem::list(view, cluster);
            let is_down = problems.iter().any(|it| matches!(it, Problem::PrimaryDown { .. }));
            let refusals =
                if is_down { once(request::refusals(view, cluster, None)) } else { Vec::new() };
            let forecasts = forecast::list(view, cluster);
            let forecasts =
                if is_down { forecast::of_outage(forecasts, &refusals) } else { forecasts };
            Self { problems, forecasts, refusals, ..Self::default() }
        })
    }

    /// A panic in the rules for one cluster must not hide the other clusters.
    fn contained(find: impl FnOnce() -> Self) -> Self {
        contain::call(find).unwrap_or_else(|panic| {
            let problem = Problem::InternalError { server: None, why: panic.to_string() };
            Self { problems: vec![problem], ..Self::default() }
        })
    }
}

/// What a failover by this request would refuse or do.
pub fn rehearse(view: &View, cluster: &ClusterName, request: &OperatorRequest) -> DryRun {
    let run = forecast::dry_run(view, cluster, request);
    DryRun { refusals: once(run.refusals), ..run }
}

/// Each reason once: several rules may refuse with the same.
fn once(mut refusals: Vec<Refusal>) -> Vec<Refusal> {
    let mut seen: Vec<Refusal> = Vec::new();
    refusals.retain(|refusal| {
        let is_new = !seen.contains(refusal);
        seen.extend(is_new.then(|| refusal.clone()));
        is_new
    });
    refusals
}

/// A sentence if one rack holds a majority: what stands there dies together.
pub fn crowded_rack<'a>(racks: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut all = 0;
    for rack in racks {
        *counts.entry(rack).or_default() += 1;
        all += 1;
    }
    let crowded = counts.into_iter().find(|(_, count)| all > 1 && *count > all / 2);
    crowded.map(|(rack, count)| {
        format!(
            "rack {rack:?} holds {count} of {all} managers: the group stops if that rack is lost"
        )
    })
}
