//! One process that does it all, as MHA did: a group of one manager inside this process, for one
//! application, as long as the process runs.
//!
//! Its passwords and scripts are only in memory. [`Folder`] has its files.
//! It listens on the loopback interface only.

// It starts within milliseconds, for which somebody waits.
#![allow(clippy::disallowed_methods)]

use std::{
    fs, io,
    net::{SocketAddr, TcpListener},
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use conclave_core::{
    decide::view::place,
    model::{ClusterDefinition, ManagerId},
};
use futures::future::join_all;
use secrecy::ExposeSecret;

use super::{
    folder::{self, Folder, absent},
    journal::Journal,
    look::Look,
    options::Given,
    signals, site,
};
use crate::{
    adapters::{
        secrets::Secrets,
        ssh::{SshPort, SshPortOptions},
    },
    api::pb::{
        ClusterApplyRequest, ClusterRequest, GroupInitRequest, GroupMember,
        admin_client::AdminClient,
    },
    cli::{
        Failure, Start,
        reach::{Managers, Reach, caller, ensure, tell},
        waits::{QUICK_POLL, SERVER_ANSWER},
    },
    clock::SystemClock,
    config::{
        ManagerConfig, Security,
        manager::{LogFormat, Part, RaftTimings},
    },
    tls::{self, TlsFiles},
};

/// Name of its certificate.
const ME: &str = "m1";
/// How long it may take to be ready.
const READY: Duration = Duration::from_secs(30);
/// The pause between two renewals of its files.
const KEEP: Duration = Duration::from_secs(1);
/// How long a host may take to show its fencing token. The master's host may be dead.
const TOKEN: Duration = Duration::from_secs(1);
/// The manager counts up to an epoch one by one, so it ignores a host's token beyond this one.
const MOST_EPOCHS: u64 = 1_000;

/// Where it lives.
pub(super) struct House {
    pub(super) folder: Folder,
    address: SocketAddr,
    part: Part,
}

impl House {
    /// Makes or finds the directory, and locks it.
    ///
    /// # Errors
    /// Another process looks after the application, the directory cannot be used, or the manager would not
    /// find a server that was looked at.
    pub(super) async fn open(workdir: &Path, app: &str, look: &Look) -> Result<Self, Failure> {
        if !look.astray.is_empty() {
            return Err(Failure::refused(look.astray.join("\n")));
        }
        let folder = Folder::open(workdir, app)?;
        let failed = |what: &str| {
            let what = format!("{what} {}", folder.path().display());
            move |error: io::Error| Failure::refused(format!("{what}: {error}"))
        };
        let clear = |name: &str| {
            fs::remove_dir_all(folder.path().join(name)).or_else(absent).map_err(failed("clear"))
        };
        let tls = folder.path().join("tls");
        if [ME, "admin"].iter().any(|name| TlsFiles::of(&tls, name).load().is_err()) {
            clear("tls")?;
            let name = (ME.to_owned(), vec!["127.0.0.1".to_owned()]);
            tls::init(&tls, &[name]).map_err(Failure::refused)?;
        }
        // Version 0.2 has left passwords and scripts there.
        ["secrets.d", "hooks"].into_iter().try_for_each(clear)?;
        if !folder::is_cut_short(workdir, app) {
            // With an earlier process's state the manager would act on an old file and an old primary. The epochs are
            // counted up again to where they were.
            clear("data")?;
            folder.note_acting(false);
        }
        let part = Part {
            secrets: format!("{}\n{}", look.made.secrets.expose_secret(), look.ssh),
            hooks: look.made.scripts.iter().map(|it| (it.name.clone(), it.text())).collect(),
        };
        if folder.epoch().is_none()
            && let Some(epoch) = epoch_of_hosts(look, &part).await?
        {
            folder.note_epoch(epoch)?;
        }
        let port = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let address = port.map_err(failed("find a port for"))?;
        Ok(Self { folder, address, part })
    }

    /// Runs the manager beside `work`, which is handed how to ask it, until that is done.
    ///
    /// # Errors
    /// Those of the work, or the manager could not run.
    pub(super) async fn beside<T>(
        &self,
        start: Start,
        work: impl AsyncFnOnce(&Managers) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let managers = Reach::at(self.address.to_string(), self.files("admin")).managers()?;
        let manager = start(self.config());
        tokio::select! {
            ended = manager => Err(match ended { Ok(()) => signals::ended(), Err(error) => Failure::refused(format!(
                    "the manager inside this process ended: {error:#}. If it does so again, remove {}: that is \
                     made anew then",
                    self.folder.path().join("data").display()
                )), }),
            done = work(&managers) => done,
            never = self.keep_files() => match never {},
        }
    }

    async fn keep_files(&self) -> std::convert::Infallible {
        let mut has_failed = false;
        loop {
            tokio::time::sleep(KEEP).await;
            let kept = self.folder.keep();
            if let (Err(error), false) = (&kept, has_failed) {
                tracing::warn!(
                    "cannot keep the files in {}: {error}",
                    self.folder.path().display()
                );
            }
            has_failed = kept.is_err();
        }
    }

    fn files(&self, name: &str) -> TlsFiles {
        TlsFiles::of(&self.folder.path().join("tls"), name)
    }

    fn config(&self) -> ManagerConfig {
        ManagerConfig {
            id: ManagerId(1),
            rack: "local".into(),
            listen: self.address,
            advertise: self.address.to_string(),
            data_dir: self.folder.path().join("data"),
            data_engine: None,
            part: Some(self.part.clone()),
            secrets: Default::default(),
            hooks_dir: Default::default(),
            security: Security::Tls(self.files(ME)),
            mysql_tls: Default::default(),
            mysql_clusters: Default::default(),
            http: None,
            raft: RaftTimings {
                heartbeat: Duration::from_millis(50),
                election_min: Duration::from_millis(150),
                election_max: Duration::from_millis(300),
            },
            log_format: LogFormat::Text,
            log_level: String::new(),
        }
    }

    /// Makes the manager a group and gives it the definition. `true`: it goes on with a failover that
    /// an earlier process was killed in.
    pub(super) async fn settle(
        &self,
        managers: &Managers,
        definition: &ClusterDefinition,
        journal: &Journal,
    ) -> Result<bool, Failure> {
        let until = Instant::now() + READY;
        while let Err(failure) = managers.any().await {
            if Instant::now() > until {
                return Err(failure);
            }
            tokio::time::sleep(QUICK_POLL).await;
        }
        if site::status(managers).await?.group.id.is_empty() {
            let members = vec![GroupMember {
                id: 1,
                address: self.address.to_string(),
                rack: "local".into(),
            }];
            let there = managers.any().await?;
            tell(there, GroupInitRequest { caller: caller(), members }, AdminClient::group_init)
                .await?;
        }
        let name = definition.name.as_str();
        let status = loop {
            let status = site::status(managers).await?;
            if status.group.leader.is_some() && status.is_complete {
                break status;
            }
            if Instant::now() > until {
                return Err(Failure::refused(
                    "the manager inside this process does not lead itself",
                ));
            }
            tokio::time::sleep(QUICK_POLL).await;
        };
        let known = site::cluster(&status, name);
        if let Some(attempt) = known.and_then(|cluster| cluster.attempt.as_ref()) {
            journal.warning(format!(
                "An earlier process ended in the middle of {}: this one goes on with it.",
                attempt.id
            ));
            return Ok(true);
        }
        // What an earlier process knew of the servers may be wrong by now: it is looked at anew.
        let mut is_known = known.is_some();
        let newest = self.folder.epoch();
        // No failover may begin while the epoch is counted up.
        let mut idle = definition.clone();
        idle.policy.automatic = false;
        loop {
            if is_known {
                let ask = ClusterRequest { caller: caller(), cluster: name.to_owned() };
                tell(managers.any().await?, ask, AdminClient::cluster_remove).await?;
            }
            self.apply(managers, &idle).await?;
            is_known = true;
            let status = site::status(managers).await?;
            let epoch = site::cluster(&status, name).map_or(0, |cluster| cluster.epoch);
            if newest.is_none_or(|newest| epoch > newest) {
                self.folder.note_epoch(epoch)?;
                self.folder.note_acting(false);
                self.apply(managers, definition).await?;
                return Ok(false);
            }
        }
    }

    /// Gives it a definition, or a new version of it.
    pub(super) async fn apply(
        &self,
        managers: &Managers,
        definition: &ClusterDefinition,
    ) -> Result<(), Failure> {
        let definition = serde_json::to_string(definition).map_err(Failure::refused)?;
        let ask = ClusterApplyRequest { caller: caller(), definition, ..Default::default() };
        ensure(managers, ask, AdminClient::cluster_apply).await.map(drop)
    }
}

/// The definition for one process: it changes no server before a failover or a switch, and makes MHA's choices.
pub(super) fn definition(look: &Look, given: &Given) -> ClusterDefinition {
    let mut definition = look.made.definition.clone();
    let policy = &mut definition.policy;
    // MHA's files say how long ago the last failover was.
    policy.last_failover_minutes = 0;
    policy.repair = false;
    policy.stop_on_conflict = true;
    policy.repoint = !given.has("skip_change_master");
    policy.needs_binlog_server = !given.has("ignore_binlog_server_error");
    definition
}

/// The highest epoch among the hosts' fencing tokens; `None`: no host has shown one. The hosts refuse the commands of a lower epoch,
/// also after a clean-up has removed the manager's own record.
async fn epoch_of_hosts(look: &Look, part: &Part) -> Result<Option<u64>, Failure> {
    let secrets = Arc::new(Secrets::load_text(&part.secrets).map_err(Failure::refused)?);
    let remote = &SshPort::new(secrets, &SshPortOptions::default());
    let clusters = look.view.group.clusters.values();
    let places = clusters.flat_map(|it| it.definition.hosts().filter_map(|host| place(it, host)));
    let asked = places.map(|at| async move {
        let is_alive = look.facts(at.server.name.as_str()).is_some();
        remote
            .seen_epoch(&at, SystemClock.after(if is_alive { SERVER_ANSWER } else { TOKEN }))
            .await
    });
    let epochs = join_all(asked).await.into_iter().flatten().map(|it| it.0);
    Ok(epochs.filter(|it| (1..=MOST_EPOCHS).contains(it)).max())
}
