//! The findings of `conclave init`, as text and as JSON.

use std::path::{Path, PathBuf};

use conclave_core::model::{ClusterDefinition, Mode, WitnessDefinition};
use serde::Serialize;

use super::{
    bundle::Manager, login::SslMode, look::Look, output::Plan, topology::Topology, witnesses::UNIT,
};
use crate::adapters::ssh::shell::quote;
use crate::api::{
    build::finding,
    document::{CheckFinding, FORMAT},
    text::layout::{columns, wrap},
};
use crate::config::modes::{Assessment, Need, Verdict};
use std::collections::BTreeMap;

/// The document of `-o json`.
#[derive(Debug, Serialize)]
pub(super) struct Findings {
    format: u32,
    cluster: String,
    servers: Vec<Server>,
    ssl_mode: SslMode,
    #[serde(flatten)]
    pub look: Look,
    /// The values that an import takes over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub import: Option<String>,
    pub modes: Vec<Assessment>,
    /// For each mode, the findings that the first status would have.
    findings: BTreeMap<&'static str, Vec<CheckFinding>>,
    pub notes: Vec<String>,
    /// The accounts that hide the managers' account.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hiding_accounts: Vec<super::hiding::Hiding>,
    /// The changes that the command has made on servers and hosts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<String>,
    /// The keys of orchestrator's file that have no effect.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored_keys: Vec<String>,
    /// The chosen mode; `None` with `--check`.
    pub mode: Option<Mode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub set_up: Option<super::proved::SetUp>,
    /// The differences from the standard set-up.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set_up_lacks: Vec<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub witnesses: Vec<WitnessDefinition>,
    pub bundles: Vec<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy_bundle: Option<PathBuf>,
}

#[derive(Debug, Serialize)]
struct Server {
    name: String,
    address: String,
    role: &'static str,
    version: String,
    rack: String,
    replication_account: String,
    service: Option<String>,
}

impl Findings {
    pub fn new(
        topology: &Topology,
        definition: &ClusterDefinition,
        modes: Vec<Assessment>,
    ) -> Self {
        let servers = topology.servers.iter().zip(&definition.servers).enumerate();
        let servers = servers.map(|(at, (found, defined))| Server {
            name: found.name.clone(),
            address: found.seen.address.to_string(),
            role: if at == 0 { "primary" } else { "replica" },
            version: found.seen.facts.product(),
            rack: defined.rack.clone(),
            replication_account: defined.replication_account.clone(),
            service: defined.service.clone(),
        });
        Self {
            format: FORMAT,
            cluster: definition.name.to_string(),
            servers: servers.collect(),
            ssl_mode: topology.ssl_mode(),
            look: Look::default(),
            import: None,
            proxy_bundle: None,
            findings: modes
                .iter()
                .map(|it| {
                    (
                        it.mode.as_str(),
                        it.findings
                            .iter()
                            .map(|it| finding::document(definition.name.as_str(), it))
                            .collect(),
                    )
                })
                .collect(),
            modes,
            notes: topology.left_out.iter().map(ToString::to_string).collect(),
            hiding_accounts: Vec::new(),
            changes: Vec::new(),
            ignored_keys: Vec::new(),
            mode: None,
            set_up: None,
            set_up_lacks: Vec::new(),
            witnesses: Vec::new(),
            bundles: Vec::new(),
        }
    }

    /// The servers, the modes and the notes so far.
    pub fn text(&self) -> String {
        let head = ["name", "role", "address", "version", "rack", "replication account", "unit"];
        let row = |it: &Server| {
            let unit = it.service.as_deref().unwrap_or("-");
            [&it.name, it.role, &it.address, &it.version, &it.rack, &it.replication_account, unit]
                .map(|cell| cell.replace(char::is_control, " "))
                .to_vec()
        };
        let rows =
            [head.map(String::from).to_vec()].into_iter().chain(self.servers.iter().map(row));
        let table = columns(2, &rows.collect::<Vec<_>>()).join("\n");
        let mut out = format!("\nServers\n{table}\n\nModes\n");
        for Assessment { mode, verdict, needs, .. } in &self.modes {
            let verdict = match verdict {
                Verdict::Ready => "ready",
                Verdict::NeedsChanges => "needs changes",
                Verdict::NotPossible if needs.iter().all(|it| it.code == Need::Ssh) => "needs SSH",
                Verdict::NotPossible => "not possible",
            };
            out += &wrap(&format!("  {:<13}{verdict:<15}", mode.as_str()), 30, promise(*mode));
            for need in needs {
                out += &wrap(
                    if need.is_by_harden { "    * needs " } else { "      needs " },
                    12,
                    &need.clause(),
                );
            }
        }
        let tls = match self.ssl_mode {
            SslMode::Disabled => "Connections are not encrypted.",
            SslMode::Preferred => "Connections to a server without usable TLS are not encrypted.",
            SslMode::Required => {
                "The managers record each server's key. With --ssl-ca, they verify the certificates instead."
            }
            SslMode::VerifyCa => "The managers verify the certificates, but not the names in them.",
            SslMode::VerifyIdentity => {
                "The managers verify the certificates and the names in them."
            }
        };
        out += &self.look.text();
        out.extend(self.import.iter().map(|it| format!("\nThe import\n{it}")));
        if !self.ignored_keys.is_empty() {
            out += "\nIgnored keys of orchestrator's file\n";
            out += &wrap("  ", 2, &self.ignored_keys.join(", "));
        }
        out + &format!("\nTLS to MySQL\n  {}. {tls}\n", self.ssl_mode.as_str())
            + &notes(&self.notes)
            + "\n"
    }

    /// The connections that a firewall must allow for the witnesses; empty without witnesses.
    fn witness_ports(&self) -> String {
        let Some(first) = self.witnesses.first() else { return String::new() };
        let hosts: Vec<&str> = self.witnesses.iter().map(|it| &*it.host).collect();
        let text = format!(
            "The witnesses run on {}. The managers and the other witnesses must reach port {} there, and the \
             database hosts must reach port {}.",
            hosts.join(", "),
            first.port,
            first.mysql_port()
        );
        format!("\n{}", wrap("", 0, &text))
    }

    /// The commands that are left to run.
    pub fn next_steps(&self, dir: &Path, plan: &Plan<'_>) -> String {
        let Plan { managers, http_port, ssh, .. } = *plan;
        let harden = format!(
            "  conclave cluster harden {0}            show the changes\n  conclave cluster harden {0} --apply    make them\n",
            self.cluster
        );
        let harden = match plan.definition.policy.watch_only {
            true => format!(
                "  conclave cluster harden {}            show the changes; watch_only in the cluster file forbids them\n",
                self.cluster
            ),
            false => harden,
        };
        let lacks_ssh = ssh.no_ssh && !plan.definition.policy.watch_only;
        let harden = match lacks_ssh && plan.definition.mode == Mode::Quorum {
            true => format!(
                "  conclave set {} 'assume=[\"kill_signal\"]'    once each container has stop_signal: SIGKILL\n{harden}",
                self.cluster
            ),
            false => harden,
        };
        let join = |host: &str, bundle: &str| match lacks_ssh {
            true => format!("  on {host}: conclave join - <{bundle}\n"),
            false => format!("  {} conclave join - <{bundle}\n", ssh.as_root(host)),
        };
        let ports = self.witness_ports();
        if self.bundles.is_empty() {
            let start = |it: &WitnessDefinition| {
                format!("  {} systemctl enable --now {UNIT}\n", ssh.as_root(&it.host))
            };
            let start = match self.witnesses.iter().map(start).collect::<String>() {
                none if none.is_empty() => none,
                all => format!("Start the witnesses, unless they run already:\n{all}{ports}\n"),
            };
            let files = dir.join(super::further::FOR_MANAGERS);
            let copy = files.exists().then(|| crate::cli::print::copy_to_managers(&files));
            let copy = copy.unwrap_or_default();
            return format!(
                "{start}The running group watches {} now, and {} has its cluster file. Set its servers up:\n{harden}{copy}",
                self.cluster,
                dir.display()
            );
        }
        let mut out = format!(
            "Wrote {}: the cluster file, the certificates and one bundle per manager.\n\
             The directory holds passwords and the CA's key, so keep it private.\n\n\
             Install and start each manager. The last one also starts watching the cluster:\n",
            dir.display()
        );
        for (manager, bundle) in managers.iter().zip(&self.bundles) {
            let bundle = quote(&bundle.to_string_lossy());
            out += &join(&manager.address.host, &bundle);
        }
        out += &ports;
        let place = if lacks_ssh { "where a manager runs" } else { "as root on a manager's host" };
        out += &format!("\nThen set the servers up, {place}:\n{harden}");
        if lacks_ssh && !plan.guards.is_empty() {
            out += "\nIf a server has a host of its own, install its guard's bundle there with conclave join.\n";
        }
        for (at, server) in plan.guards.iter().filter(|_| !lacks_ssh).enumerate() {
            if at == 0 {
                out += "\nStart the guard on each database host without a manager, which needs the package too:\n";
            }
            let bundle = quote(&dir.join(super::guard::file_name(&server.name)).to_string_lossy());
            out += &join(&server.host, &bundle);
        }
        if let Some(bundle) = &self.proxy_bundle {
            out += &format!(
                "\nStart a proxy on each application's host, which needs the package too:\n{}",
                join("HOST", &quote(&bundle.to_string_lossy()))
            );
        }
        out.extend(managers.first().zip(http_port).map(|(manager, port)| {
            let address = |it: &Manager| {
                format!("https://{}/", super::address::Address { port, ..it.address.clone() })
            };
            let others: Vec<String> = managers.iter().skip(1).map(address).collect();
            format!(
                "\n{}\nThe other managers serve it too: {}\n",
                page(manager, port),
                others.join(" ")
            )
        }));
        out
    }
}

pub(super) fn page(manager: &Manager, port: u16) -> String {
    let address = super::address::Address { port, ..manager.address.clone() };
    format!(
        "The web page is https://{address}/. Sign in with the output of: conclave token create NAME --role operator"
    )
}

pub(super) fn notes(notes: &[String]) -> String {
    let all: String = notes.iter().map(|note| wrap("note: ", 6, note)).collect();
    if all.is_empty() { all } else { format!("\n{all}") }
}

fn promise(mode: Mode) -> &'static str {
    match mode {
        Mode::Quorum => "A failover loses no committed write, and only one server can commit.",
        Mode::Fenced => {
            "Only one server is writable. The last writes may be lost. If the primary's host is \
             unreachable, the failover waits for a guard or for you."
        }
        Mode::BestEffort => "As MHA. Writes may be lost, and two servers may be writable.",
    }
}
