//! The part of `conclave init` that assesses the cluster as it runs today. It only reads.

use std::collections::BTreeMap;

use conclave_core::{
    decide::{
        View,
        rules::{server::check::Effect, status::assess},
    },
    model::{Channel, ClusterDefinition, ClusterName, Mode, Mono, ServerFacts, Setting, Source},
    observe::unwatched,
};
use serde::Serialize;

use super::{
    login::{Login, Visit, deadline},
    topology::Topology,
};
use crate::{
    api::text::layout::wrap,
    cli::{Failure, import},
    config::{
        mha,
        modes::{Assessment, Need, Verdict},
    },
};

#[derive(Debug, Default, Serialize)]
pub(super) struct Look {
    /// The writes that the loss of the primary would cost now.
    crash_loses: String,
    /// The faults that only the operator can remove.
    obstacles: Vec<String>,
    /// The subjects that this account or this command could not check.
    unseen: Vec<String>,
    /// The warnings of the first status in the recommended mode, by the code of the check.
    #[serde(skip)]
    warnings: BTreeMap<&'static str, Vec<String>>,
    recommended_mode: Option<Mode>,
    recommends_witnesses: bool,
    /// The operator has chosen to do without SSH.
    #[serde(skip)]
    lacks_ssh: bool,
    /// `vip`, `publisher` or `proxy`.
    recommended_route: &'static str,
}

/// The servers as a manager would see them, without its audits.
pub(super) fn view(topology: &Topology, definition: &ClusterDefinition) -> View {
    let names = definition.servers.iter().map(|it| it.name.clone());
    let visits = || topology.servers.iter().map(|it| &it.seen);
    let source = |it: &Visit| Source {
        host: it.address.host.clone(),
        port: it.address.port,
        uuid: Some(it.facts.uuid.clone()),
    };
    let sources: Vec<Source> = visits().map(source).collect();
    let facts = visits().map(|it| Ok(with_known_source(it.facts.clone(), &sources)));
    let seen = unwatched::observations(Mono::default(), names.zip(facts));
    unwatched::view(definition.clone(), seen, definition.servers.first().map(|it| &it.name))
}

/// As in a manager's probes, the facts name a source by its address in the definition, whatever address the channel has.
fn with_known_source(mut facts: ServerFacts, sources: &[Source]) -> ServerFacts {
    if let Some(link) = &mut facts.replica {
        let channel = Channel {
            host: link.source_host.clone(),
            port: link.source_port,
            source_uuid: link.source_uuid.clone(),
            ..Channel::default()
        };
        if let Some(source) = Source::of(&channel, sources) {
            (link.source_host, link.source_port) = (source.host.clone(), source.port);
        }
    }
    facts
}

/// The same view for the managers' own account. The small account of `--check` must fail no check, and [`Look`] names its privileges.
pub(super) fn with_privileges(mut view: View) -> View {
    for seen in view.clusters.values_mut() {
        let setups = seen.audits.values_mut().filter_map(|it| it.setup.as_mut());
        setups.for_each(|(_, setup)| setup.lacking.clear());
        let answers = seen.observations.values_mut().filter_map(|it| it.seen.as_mut().ok());
        answers.filter_map(|it| it.inbound.as_mut()).for_each(|it| it.lacking.clear());
    }
    view
}

/// [`view`], with the audits that need only SQL.
pub(super) async fn observe(
    login: &Login,
    topology: &Topology,
    definition: &ClusterDefinition,
) -> Result<View, Failure> {
    let (port, mut view) =
        (login.port(topology.ssl_mode()).map_err(Failure::refused)?, view(topology, definition));
    let places = Vec::from_iter(topology.servers.iter().map(|it| login.place(&it.seen.address)));
    let (accounts, now) = (definition.replication_accounts(), view.now);
    let audits = places.iter().map(|at| crate::cli::assess::audit(&port, at, &accounts, now));
    let audits = futures::future::join_all(audits).await;
    for (server, audit) in definition.servers.iter().zip(audits) {
        view.clusters
            .entry(definition.name.clone())
            .or_default()
            .audits
            .insert(server.name.clone(), audit);
    }
    Ok(view)
}

impl Look {
    pub fn of(
        view: &View,
        name: &ClusterName,
        topology: &Topology,
        (has_ssh, lacks_ssh): (bool, bool),
    ) -> Self {
        let primary = &topology.servers[0];
        let audit =
            view.clusters.get(name).and_then(|it| it.audits.get(&primary.name.as_str().into()));
        let setup = audit.and_then(|it| Some(&it.setup.as_ref()?.1));
        let tables = audit.and_then(|it| it.data.as_ref()?.1.tables.as_ref());
        let mut obstacles: Vec<String> = tables.into_iter().flatten().map(|(engine, table)| format!("The table {table} uses {engine}. Run ALTER TABLE ... ENGINE = InnoDB on each such table.")).collect();
        let lacking = setup
            .map(|it| Vec::from_iter(it.lacking.iter().cloned()).join(", "))
            .filter(|it| !it.is_empty());
        obstacles.extend(lacking.map(|it| format!("The managers need an account with the privileges of `conclave grants --all`. This account lacks {it}.")));
        obstacles.extend(assess::obstacles(view, name).into_iter().map(|it| it + "."));
        let unseen = [
            (
                tables.is_none(),
                "The engines of the tables. That needs REFERENCES on *.*, which reads no row.",
            ),
            (
                setup.is_none_or(|it| it.accounts.is_none()),
                "The accounts and their privileges. That needs SELECT on mysql.user.",
            ),
            (
                primary.seen.neighbours.replicas.is_empty(),
                "Replicas on other ports than the primary's. Name them in the command.",
            ),
            (
                !has_ssh && !lacks_ssh,
                "The hosts: systemd units, option files, and the routes between the servers. The managers check them over SSH.",
            ),
            (
                lacks_ssh,
                "The signal that stops mysqld, the option files, and the routes between the servers. Without SSH, the managers cannot check them either.",
            ),
        ];
        let unseen = unseen.into_iter().filter(|it| it.0).map(|it| it.1.into()).collect();
        Self {
            crash_loses: crash_loses(&primary.seen.facts).into(),
            obstacles,
            unseen,
            lacks_ssh,
            ..Self::default()
        }
    }

    /// The strongest mode that needs at most SSH and `harden`. `witnesses`: they would allow `quorum` mode.
    pub fn recommend(&mut self, modes: &[Assessment], witnesses: bool, route: &'static str) {
        let is_possible = |it: &&Assessment| {
            it.verdict != Verdict::NotPossible
                || !self.lacks_ssh && it.needs.iter().all(|it| it.code == Need::Ssh)
        };
        self.recommended_mode = if witnesses {
            Some(Mode::Quorum)
        } else {
            modes.iter().find(is_possible).map(|it| it.mode)
        };
        (self.recommends_witnesses, self.recommended_route) = (witnesses, route);
        let Some(chosen) = modes.iter().find(|it| Some(it.mode) == self.recommended_mode) else {
            return;
        };
        let codes = chosen.unchecked().join(", ");
        self.unseen.extend((!codes.is_empty()).then(|| format!("These checks: {codes}.")));
        for found in chosen
            .findings
            .iter()
            .filter(|it| it.need.is_certain && it.check.effect != Effect::Notes)
        {
            let servers = self.warnings.entry(found.check.code).or_default();
            servers.push(found.server.to_string());
            servers.dedup();
        }
    }

    pub fn text(&self) -> String {
        let section = |title: &str, lines: &[String]| match lines {
            [] => String::new(),
            _ => format!(
                "\n{title}\n{}",
                lines
                    .iter()
                    .map(|it| wrap("  ", 4, &it.replace(char::is_control, " ")))
                    .collect::<String>()
            ),
        };
        let (heal, stop) = match self.lacks_ssh {
            true => ("", ". Give each database container stop_signal: SIGKILL."),
            false => (" --heal", ", and makes systemd stop the primary with SIGKILL."),
        };
        let mode = match self.recommended_mode {
            _ if self.recommends_witnesses => format!(
                "--witnesses{heal}: two servers need witnesses for a failover without loss."
            ),
            Some(Mode::Quorum) => format!(
                "--mode quorum{heal}: `conclave cluster harden` then makes the changes marked with *. It also shortens the replicas' heartbeat{stop}"
            ),
            Some(mode) => {
                format!("--mode {}: these servers allow no stronger mode.", mode.as_str())
            }
            None => "No mode is possible yet; see the needs above.".into(),
        };
        let route = match self.recommended_route {
            "proxy" => {
                "--proxy: the proxy leads the applications to the primary in any network.".into()
            }
            "vip" => "The VIP leads the applications to the primary.".into(),
            other => format!("The imported {other} leads the applications to the primary."),
        };
        [
            section("A crash of the primary today", std::slice::from_ref(&self.crash_loses)),
            section("For you to change", &self.obstacles),
            section(
                "Checks that fail in the recommended mode; `conclave explain CHECK` describes each",
                &Vec::from_iter(
                    self.warnings.iter().map(|(code, on)| format!("{code} on {}", on.join(", "))),
                ),
            ),
            section("Not checked", &self.unseen),
            section("Recommended", &[mode, route]),
        ]
        .concat()
    }
}

fn crash_loses(primary: &ServerFacts) -> &'static str {
    match primary.semi_sync.as_ref().filter(|it| it.source_enabled) {
        None => {
            "Replication is asynchronous. A promoted replica lacks every commit that it had not received."
        }
        Some(it) if it.has_fallen_back => {
            "Semi-sync has timed out. A promoted replica lacks every commit that it had not received."
        }
        Some(_)
            if ![Setting::Timeout, Setting::WaitNoReplica].iter().all(|it| it.is_met(primary)) =>
        {
            "Semi-sync falls back to asynchronous replication. An isolated primary then acknowledges commits that no replica has."
        }
        Some(_) => {
            "Each commit waits for a replica. No acknowledged write is lost if the replica with the newest transactions is promoted."
        }
    }
}

/// The preview of an import from MHA.
pub(super) async fn mha_import(
    login: &Login,
    topology: &Topology,
    application: &mha::Application,
) -> Result<String, Failure> {
    let (port, mut all) =
        (login.port(topology.ssl_mode()).map_err(Failure::refused)?, BTreeMap::new());
    for server in &application.servers {
        let mut visits = topology.servers.iter().map(|it| &it.seen);
        let Some(seen) = visits.find(|it| {
            [&server.ip, &server.hostname].contains(&&it.address.host)
                && it.address.port == server.port
        }) else {
            continue;
        };
        let files = port
            .whereabouts(&login.place(&seen.address), deadline())
            .await
            .map_err(Failure::refused)?
            .files;
        let replication_account = seen.facts.replica.as_ref().map(|it| it.account.clone());
        all.insert(
            server.block.clone(),
            mha::Found {
                facts: Some(seen.facts.clone()),
                data_dir: Some(files.data_dir),
                log_bin: files.log_bin,
                replication_account,
                ..Default::default()
            },
        );
    }
    Ok(import::preview(application, &all))
}
