//! Says which modes some servers allow, and which changes each mode needs. The findings come from the managers' table of checks.

use conclave_core::{
    decide::{
        View,
        rules::{
            server::{check::Finding, mariadb},
            status::assess,
        },
    },
    model::{ClusterName, Family, Guarantee, Mode, ServerFacts, Setting, Syntax},
};
use serde::Serialize;

/// Something that a mode needs and a server lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Need {
    BinaryLog,
    Gtids,
    AutoPosition,
    /// The same, where `conclave cluster harden` can switch it on.
    #[serde(rename = "auto_position")]
    OnlineAutoPosition,
    Ssh,
    Mysql57,
    ThreeServers,
    StaysDown,
    SemiSync,
    OwnAccount,
    StrictGtids,
    WitnessAccounts,
    /// `conclave cluster harden` can switch them on.
    #[serde(rename = "gtids")]
    OnlineGtids,
    #[serde(untagged)]
    Setting(Setting),
    /// The code of a check that has no older name here.
    #[serde(untagged)]
    Check(&'static str),
}

impl Need {
    /// The need behind a failed check; `None`: the check only warns, and no guarantee rests on it.
    fn of(found: &Finding, mode: Mode, facts: &ServerFacts) -> Option<Self> {
        let is_too_old = match facts.family() {
            Family::Mysql => !facts.has_super_read_only(),
            Family::MariaDb => !mariadb::is_new_enough(facts),
        };
        Some(match found.check.code {
            "quorum_support" if is_too_old => Self::Mysql57,
            "quorum_support" if facts.has_no_gtids() && facts.has_persist() => Self::OnlineGtids,
            "quorum_support" if facts.has_no_gtids() => Self::Gtids,
            "read_only_boot" if mode == Mode::Fenced => Self::StaysDown,
            "read_only_boot" => Self::Setting(Setting::BootReadOnly),
            "skip_replica_start" => Self::Setting(Setting::SkipReplicaStart),
            "semi_sync_plugins" => Self::Setting(Setting::Plugins),
            "wait_point" => Self::Setting(Setting::WaitPoint),
            "wait_no_replica" => Self::Setting(Setting::WaitNoReplica),
            "wait_timeout" => Self::Setting(Setting::Timeout),
            "sync_binlog" => Self::Setting(Setting::SyncBinlog),
            "flush_log" => Self::Setting(Setting::FlushLog),
            "sync_relay_log" => Self::Setting(Setting::SyncRelayLog),
            "source_off" => Self::Setting(Setting::SourceOff),
            "stop_timeout" => Self::Setting(Setting::StopTimeout),
            "semi_sync_enabled" | "semi_sync_active" | "acknowledging" => Self::SemiSync,
            "own_account" => Self::OwnAccount,
            "strict_gtids" => Self::StrictGtids,
            code => {
                return found
                    .check
                    .stake
                    .iter()
                    .any(|it| Guarantee::of(mode).contains(it))
                    .then_some(Self::Check(code));
            }
        })
    }

    /// The mode cannot be chosen without it. The other needs can be met while the managers watch.
    fn is_precondition(self) -> bool {
        matches!(
            self,
            Self::BinaryLog
                | Self::Gtids
                | Self::AutoPosition
                | Self::Ssh
                | Self::Mysql57
                | Self::ThreeServers
                | Self::Check("quorum_support")
        )
    }

    /// `conclave cluster harden` provides it, except on MySQL before 8.0.26.
    fn is_by_harden(self, facts: &ServerFacts) -> bool {
        !self.is_precondition()
            && !matches!(self, Self::StaysDown | Self::Check(_))
            && (facts.has_persist() || facts.family() == Family::MariaDb)
    }

    fn text(self, syntax: Syntax) -> String {
        let text = match self {
            Self::BinaryLog => {
                return format!("log_bin and {}", syntax.name("log_replica_updates"));
            }
            Self::StrictGtids => "gtid_strict_mode = ON",
            Self::Gtids | Self::OnlineGtids => "gtid_mode = ON",
            Self::AutoPosition | Self::OnlineAutoPosition => {
                return format!("{}_AUTO_POSITION = 1", syntax.source());
            }
            Self::Ssh => "SSH (--new-ssh-key or --ssh-key)",
            Self::Mysql57 => "MySQL 5.7, MariaDB 10.11.9 or MariaDB 11.4.3, or a newer release",
            Self::ThreeServers => {
                "a third server, so that the new primary has a semi-sync replica, or witnesses (--witnesses)"
            }
            Self::WitnessAccounts => "a replication account for each witness",
            Self::StaysDown => "a systemd unit for mysqld, or super_read_only = ON at startup",
            Self::SemiSync => "semi-synchronous replication",
            Self::Check(code) => code,
            Self::OwnAccount => "a separate replication account for each server",
            Self::Setting(Setting::Plugins) => "the semi-sync source and replica plugins",
            Self::Setting(setting) => {
                let when = if setting.is_of_boot() { " at startup" } else { "" };
                return syntax.assignments(setting).join(" and ") + when;
            }
        };
        text.to_owned()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Lack {
    pub code: Need,
    pub text: String,
    /// Empty if the cluster as a whole lacks it.
    pub servers: Vec<String>,
    pub is_by_harden: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    Ready,
    /// The managers can watch the cluster, and status warns until the changes are made.
    NeedsChanges,
    NotPossible,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Assessment {
    pub mode: Mode,
    pub verdict: Verdict,
    pub needs: Vec<Lack>,
    /// The findings that the first status would have, with the checks that this account could not make.
    #[serde(skip)]
    pub findings: Vec<Finding>,
}

impl Assessment {
    fn new(mode: Mode, needs: Vec<Lack>, findings: Vec<Finding>) -> Self {
        let verdict = match needs.iter().any(|it| it.code.is_precondition()) {
            true => Verdict::NotPossible,
            false if needs.is_empty() => Verdict::Ready,
            false => Verdict::NeedsChanges,
        };
        Self { mode, verdict, needs, findings }
    }

    /// The codes of the checks whose result is not known.
    pub fn unchecked(&self) -> Vec<&'static str> {
        let codes = self.findings.iter().filter(|it| !it.need.is_certain).map(|it| it.check.code);
        std::collections::BTreeSet::from_iter(codes).into_iter().collect()
    }
}

impl Lack {
    /// The text, and the servers that lack it.
    pub fn clause(&self) -> String {
        let on = if self.servers.is_empty() { "" } else { " on " };
        format!("{}{on}{}", self.text, self.servers.join(", "))
    }
}

/// All modes, the strongest first.
pub(crate) fn assess(view: &View, name: &ClusterName) -> Vec<Assessment> {
    let Some((cluster, seen)) = view.cluster(name) else { return Vec::new() };
    let servers = &cluster.definition.servers;
    let answers: Vec<_> =
        servers.iter().filter_map(|it| Some((it, seen.last_answer(&it.name)?))).collect();
    let has_candidate =
        answers.iter().any(|(it, facts)| !cluster.is_primary(&it.name) && facts.can_be_followed());
    let has_gtids = answers.iter().any(|(_, facts)| !facts.has_no_gtids());
    let assess = |mode| {
        let (findings, mut needs) = (assess::findings(view, name, mode), Vec::new());
        if mode == Mode::Quorum && servers.len() < 3 {
            needs.push(of_cluster(Need::ThreeServers));
        }
        for (server, facts) in &answers {
            let is_replica = !cluster.is_primary(&server.name);
            let is_by_position = facts.replica.as_ref().is_some_and(|it| !it.auto_position);
            // These decide whether the mode can be chosen at all.
            let conditions = [
                (
                    Need::BinaryLog,
                    is_replica && !has_candidate
                        || mode == Mode::Quorum && facts.not_logging().is_some(),
                ),
                (
                    Need::Gtids,
                    facts.has_no_gtids()
                        && (has_gtids
                            || mode == Mode::Quorum
                                && !facts.has_persist()
                                && facts.has_super_read_only()),
                ),
                (
                    Need::OnlineGtids,
                    facts.has_no_gtids() && mode == Mode::Quorum && facts.has_persist(),
                ),
                (
                    if facts.has_persist() { Need::OnlineAutoPosition } else { Need::AutoPosition },
                    is_replica
                        && is_by_position
                        && facts.family() == Family::Mysql
                        && facts.gtid_mode,
                ),
                (Need::Ssh, mode == Mode::Fenced && server.ssh.is_none()),
            ];
            let failed =
                findings.iter().filter(|it| it.server == server.name && it.need.is_certain);
            let failed =
                failed.filter_map(|it| Some((Need::of(it, mode, facts)?, Some(&it.need.what))));
            for (code, what) in
                conditions.into_iter().filter(|it| it.1).map(|it| (it.0, None)).chain(failed)
            {
                let text = what
                    .filter(|_| matches!(code, Need::Check(_)))
                    .cloned()
                    .unwrap_or_else(|| code.text(Syntax::of(facts)));
                let name = server.name.to_string();
                match needs.iter_mut().find(|it| {
                    it.code == code && (it.text == text || !matches!(code, Need::Check(_)))
                }) {
                    Some(known) if known.servers.contains(&name) => {}
                    Some(known) => known.servers.push(name),
                    None => needs.push(Lack {
                        code,
                        text,
                        servers: vec![name],
                        is_by_harden: code.is_by_harden(facts),
                    }),
                }
            }
        }
        Assessment::new(mode, needs, findings)
    };
    [Mode::Quorum, Mode::Fenced, Mode::BestEffort].map(assess).into()
}

fn of_cluster(code: Need) -> Lack {
    Lack {
        code,
        text: code.text(Syntax::default()),
        servers: Vec::new(),
        is_by_harden: !code.is_precondition(),
    }
}

/// The assessment of `quorum` mode for the same servers with witnesses.
pub(crate) fn with_witnesses(quorum: &Assessment) -> Assessment {
    let mut needs = quorum.needs.clone();
    needs.retain(|it| it.code != Need::ThreeServers);
    needs.push(of_cluster(Need::WitnessAccounts));
    Assessment::new(quorum.mode, needs, quorum.findings.clone())
}
