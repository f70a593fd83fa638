//! What does an application of MHA become here? A definition for all managers; passwords and scripts
//! for each of them; and a word on every parameter.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use conclave_core::model::{
    BinlogServer, ClusterDefinition, HookDefinition, HookPassword, MhaHook, MhaScript, Millis,
    Mode, Policy, PromotionRule, ServerDefinition, ServerFacts, ServerName, SshTarget,
};
use secrecy::{ExposeSecret, SecretString};

use super::{Application, Mail, Server, Topology, fate, topology};
use crate::adapters::ssh::shell::quote;
use crate::config::writer::{self, nest, table};

/// What a running server says of itself beside the file. Nothing is known of one that was not reached.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Found {
    /// Its state.
    pub facts: Option<ServerFacts>,
    /// mysqld's data directory.
    pub data_dir: Option<String>,
    /// Directory and first part of the names of its binary logs.
    pub log_bin: Option<String>,
    /// Account that it replicates with.
    pub replication_account: Option<String>,
    /// Its settings and tables, if they were read.
    pub audit: conclave_core::model::Audit,
}

/// What the operator chose beside the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Choice {
    /// The promise.
    pub mode: Mode,
    /// Exit status 0 of `shutdown_script` proves that a host has no power.
    pub trusts_shutdown: bool,
    /// Scripts are told passwords by environment.
    pub hides_passwords: bool,
}

/// A script that every manager needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Its name for the managers.
    pub name: String,
    /// What it is to MHA.
    pub contract: MhaScript,
    /// Command line for a shell, by the server that it is called for; `None`: it is not.
    lines: Vec<(ServerName, Option<String>)>,
    /// What is added to that, each behind a blank, by the server that is or was primary.
    options: Vec<(ServerName, String)>,
    /// Directory that it is called in; `None`: the manager's.
    pub dir: Option<PathBuf>,
}

impl Script {
    /// Its command lines, for people.
    pub fn lines(&self) -> BTreeSet<String> {
        let pairs = self.lines.iter().zip(&self.options);
        pairs.filter_map(|((_, line), (_, options))| Some(line.clone()? + options)).collect()
    }

    /// A shell script that calls it with its own arguments. It reads `CONCLAVE_SERVER` and
    /// `CONCLAVE_OLD_PRIMARY` where servers differ.
    pub fn text(&self) -> String {
        let quoted = |dir: &PathBuf| quote(&dir.display().to_string());
        // The host's clean-up may have removed the directory, and a script with an absolute path does not need it.
        let enter =
            self.dir.as_ref().map(|dir| format!("cd {} 2>/dev/null || cd /\n", quoted(dir)));
        let set = |options: &String| format!("more={}", options.trim_start());
        let has_options = self.options.iter().any(|(_, options)| !options.is_empty());
        let prepare =
            has_options.then(|| by_server("CONCLAVE_OLD_PRIMARY", &self.options, set) + INSERT);
        // Nothing is proved by what was not called; asked whether it would work, it says yes.
        let without = match self.contract {
            MhaScript::Shutdown => {
                "case \" $* \" in *' --command=status '*) exit 0;; *) exit 10;; esac"
            }
            MhaScript::MasterIpFailover
            | MhaScript::MasterIpOnlineChange
            | MhaScript::Report
            | MhaScript::SecondaryCheck => "exit 0",
        };
        let call = |line: &Option<String>| match line {
            Some(line) => format!("{line} \"$@\""),
            None => without.to_owned(),
        };
        let call = by_server("CONCLAVE_SERVER", &self.lines, call);
        enter.into_iter().chain(prepare).chain([call]).collect()
    }
}

/// Puts `$more` among the arguments where MHA has it: before those that follow it there, or else last.
const INSERT: &str = r#"for arg do
  shift
  case $arg in
  --new_master_ssh_host=*|--new_master_ssh_port=*|--orig_master_is_new_slave|--orig_master_password=*|--new_master_password=*|--subject=*)
    [ -z "$more" ] || set -- "$@" "$more"
    more=
  esac
  set -- "$@" "$arg"
done
[ -z "$more" ] || set -- "$@" "$more"
"#;

/// A line of shell for each server: one for all of them, if they need the same.
fn by_server<T>(variable: &str, each: &[(ServerName, T)], line: impl Fn(&T) -> String) -> String {
    let lines: Vec<(&ServerName, String)> =
        each.iter().map(|(server, of)| (server, line(of))).collect();
    let usual = &lines[0].1;
    let others = lines.iter().filter(|(_, line)| line != usual);
    let arms: String = others.map(|(server, line)| format!("{server}) {line}\n;;\n")).collect();
    match arms.is_empty() {
        true => format!("{usual}\n"),
        false => format!("case \"${variable}\" in\n{arms}*) {usual}\n;;\nesac\n"),
    }
}

/// All that an application becomes.
#[derive(Clone, Debug)]
pub struct Translation {
    /// The blocks that the servers of the definition come from, in their order.
    pub blocks: Vec<String>,
    /// For all managers.
    pub definition: ClusterDefinition,
    /// One sentence for each parameter that was written, in its order: where, and what of it.
    pub parameters: Vec<(String, String)>,
    /// What is assumed, odd or missing.
    pub warnings: Vec<String>,
    /// What only those have to know who give it to several managers.
    pub hints: Vec<String>,
    /// Text of a secrets file for each manager.
    pub secrets: SecretString,
    /// Accounts whose passwords the file does not hold.
    pub missing_passwords: BTreeSet<String>,
    /// For each manager.
    pub scripts: Vec<Script>,
}

/// Time for a script, unless the file says more. MHA waits for ever.
const PATIENCE: Millis = Millis(60_000);
const PATIENCE_OF_CHECK: Millis = Millis(20_000);
/// What an attempt may take longer than one script before it is undone.
const REST: Millis = Millis(30_000);
/// The lag with which `check_repl_delay=1` passes over a slave.
const CANDIDATE_LAG_BYTES: u64 = 100_000_000;

/// Makes all of it. `found` is by block.
pub fn translate(
    application: &Application,
    found: &BTreeMap<String, Found>,
    choice: Choice,
) -> Translation {
    let (managed, warnings) = managed(application, found);
    let (whole, application, hints) = (application, &managed, Vec::new());
    let mut maker =
        Maker { whole, application, found, choice, warnings, hints, names: BTreeMap::new() };
    maker.name_servers();
    let servers: Vec<ServerDefinition> =
        application.servers.iter().map(|server| maker.server(server)).collect();
    let scripts = maker.scripts();
    let definition = ClusterDefinition {
        name: word(&application.name).as_str().into(),
        mode: choice.mode,
        acks: 1,
        admin_account: application.wide().user.clone(),
        hooks: scripts.iter().map(|script| maker.hook(script)).collect(),
        servers,
        binlog_servers: maker.binlog_servers(),
        writer: None,
        readers: Vec::new(),
        mail: application.mail.as_ref().map(|mail| mail.definition.clone()),
        policy: policy(application, choice.mode),
    };
    maker.doubt(&definition);
    let (secrets, missing_passwords) = secrets(application, &definition);
    Translation {
        blocks: application.servers.iter().map(|server| server.block.clone()).collect(),
        parameters: fate::tell(application),
        warnings: maker.warnings,
        hints: maker.hints,
        definition,
        secrets,
        missing_passwords,
        scripts,
    }
}

/// The application without replicas of replicas, which MHA leaves alone where `multi_tier_slave` is set, and a
/// sentence about each of them.
fn managed(
    application: &Application,
    found: &BTreeMap<String, Found>,
) -> (Application, Vec<String>) {
    let (mut managed, mut warnings) = (application.clone(), Vec::new());
    let Ok(Some(Topology { unmanaged, .. })) = topology(application, found) else {
        return (managed, warnings);
    };
    managed.servers.retain(|server| {
        let link = found.get(&server.block).and_then(|it| it.facts.as_ref()?.replica.as_ref());
        let Some(link) = link.filter(|_| unmanaged.contains(&server.block)) else { return true };
        warnings.push(format!(
            "{} replicates from {}:{} instead of the primary, so the managers leave it alone",
            server.hostname, link.source_host, link.source_port
        ));
        false
    });
    (managed, warnings)
}

struct Maker<'a> {
    /// With the slaves that are left alone: they may share a host with a member.
    whole: &'a Application,
    application: &'a Application,
    found: &'a BTreeMap<String, Found>,
    choice: Choice,
    warnings: Vec<String>,
    hints: Vec<String>,
    /// By block.
    names: BTreeMap<&'a str, ServerName>,
}

impl<'a> Maker<'a> {
    /// A server is called as its host, without the domain; by its block if that says nothing or is not
    /// its own.
    fn name_servers(&mut self) {
        let short = |server: &Server| {
            let is_address = server.hostname.parse::<std::net::IpAddr>().is_ok();
            let first = server.hostname.split('.').next().unwrap_or_default();
            if is_address { server.block.clone() } else { first.to_owned() }
        };
        let servers = &self.application.servers;
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        servers.iter().for_each(|server| *counts.entry(short(server)).or_default() += 1);
        for server in servers {
            let mine = short(server);
            let name = if counts[&mine] == 1 { mine } else { server.block.clone() };
            self.names.insert(&server.block, word(&name).as_str().into());
        }
    }

    fn found(&self, server: &Server) -> Found {
        self.found.get(&server.block).cloned().unwrap_or_default()
    }

    /// How the replicas name this server: decisions compare that.
    fn host(&mut self, server: &Server) -> String {
        // Who follows one by address may not know the others' names: MHA keeps to that, too.
        let mut links =
            self.found.values().filter_map(|found| found.facts.as_ref()?.replica.as_ref());
        let is_by_ip = links.any(|link| link.source_host.parse::<std::net::IpAddr>().is_ok());
        if is_by_ip && server.hostname != server.ip {
            self.hints.push(format!(
                "{}: the replicas name their source by IP address, so the cluster file names {}",
                server.hostname, server.ip
            ));
            return server.ip.clone();
        }
        if server.has_own_ip && !is_by_ip && server.hostname != server.ip {
            self.hints.push(format!(
                "{}: managers and replicas connect to that name, not to ip={}; the name must \
                 resolve to that address on every manager",
                server.hostname, server.ip
            ));
        }
        server.hostname.clone()
    }

    /// Its `master_binlog_dir`, without the directories that another server on its host uses or names.
    fn own_log_dirs(&self, server: &Server) -> Vec<String> {
        let neighbours = self
            .whole
            .servers
            .iter()
            .filter(|it| it.block != server.block && it.ssh.ip == server.ssh.ip);
        let of_neighbour = |other: &Server| {
            let Found { data_dir, log_bin, .. } = self.found(other);
            let logs = log_bin.and_then(|base| Some(base.rsplit_once('/')?.0.to_owned()));
            data_dir
                .into_iter()
                .chain(logs)
                .chain(other.master_binlog_dir.clone())
                .collect::<Vec<_>>()
        };
        let plain = |dir: &String| dir.trim_end_matches('/').to_owned();
        let taken: BTreeSet<String> =
            neighbours.flat_map(of_neighbour).map(|dir| plain(&dir)).collect();
        server.master_binlog_dir.iter().map(plain).filter(|dir| !taken.contains(dir)).collect()
    }

    fn server(&mut self, server: &Server) -> ServerDefinition {
        let found = self.found(server);
        let host = self.host(server);
        let name = self.names[server.block.as_str()].clone();
        let known = server.data_dir.clone().or(found.data_dir);
        // The data directory tells it from its neighbours: a wrong one would be a neighbour's.
        let log_dirs = self.own_log_dirs(server);
        let is_lost = known.is_none() && log_dirs.is_empty();
        let what = "did not tell its data directory, which a fence needs in order to find mysqld";
        let data_dir = known.unwrap_or_else(|| {
            let guess = log_dirs.first().cloned();
            self.warnings.push(match &guess {
                Some(guess) => format!("{name} {what}; Conclave assumes {guess}"),
                None => format!(
                    "{name} {what}, and other servers run on its host. Conclave will neither fence it \
                     nor read its binary log. Set data_dir in [{}]",
                    server.block
                ),
            });
            guess.unwrap_or_default()
        });
        let dirs = || log_dirs.iter().map(|dir| format!("{dir}/"));
        let log_bin = server.log_bin.clone().or(found.log_bin).or_else(|| {
            // MySQL 5.5 does not tell.
            let is_silent = found.facts.as_ref().is_none_or(|it| it.release() == (5, 5))
                && !log_dirs.is_empty();
            is_silent.then(|| dirs().collect::<Vec<_>>().join(","))
        });
        let is_inside =
            |base: &String| base.rsplit_once('/').is_some_and(|(dir, _)| dir == data_dir);
        let ssh_host = match &server.ssh {
            ssh if ssh.has_own_ip => &ssh.ip,
            ssh if ssh.host == server.hostname => &host,
            ssh => &ssh.host,
        };
        ServerDefinition {
            port: server.port,
            rack: server.rack.clone().unwrap_or_else(|| name.to_string()),
            promotion: match (server.no_master, server.candidate_master) {
                (true, _) => PromotionRule::Never,
                (false, true) => PromotionRule::Prefer,
                (false, false) => PromotionRule::Allow,
            },
            may_lag: !server.check_repl_delay,
            may_be_left_behind: server.ignore_fail,
            acker: server.acker,
            replication_account: self.replication_account(server),
            admin_account: Some(&server.user)
                .filter(|user| **user != self.application.wide().user)
                .cloned(),
            ssh: (!is_lost).then(|| SshTarget {
                host: ssh_host.clone(),
                port: server.ssh.port,
                user: server.ssh.user.clone(),
            }),
            log_bin: log_bin.filter(|base| !is_inside(base)),
            service: server.service.clone(),
            script_host: Some(server.hostname.clone()).filter(|hostname| *hostname != host),
            pid_file: server.master_pid_file.clone(),
            data_dir,
            name,
            host,
        }
    }

    /// Hosts with a copy of the binary log, by their blocks' names.
    fn binlog_servers(&self) -> Vec<BinlogServer> {
        let one = |host: &Server| {
            let dirs = host.master_binlog_dir.iter().map(|dir| dir.trim_end_matches('/'));
            let dirs: Vec<String> = dirs.map(|dir| format!("{dir}/")).collect();
            let at = if host.ssh.has_own_ip { &host.ssh.ip } else { &host.ssh.host };
            BinlogServer {
                name: word(&host.block).as_str().into(),
                ssh: SshTarget {
                    host: at.clone(),
                    port: host.ssh.port,
                    user: host.ssh.user.clone(),
                },
                log_bin: dirs.join(","),
            }
        };
        self.application.binlog_servers.iter().map(one).collect()
    }

    /// Its own, or the one that it or any other replica uses now.
    fn replication_account(&mut self, server: &Server) -> String {
        let own = server.repl_user.clone().or(self.found(server).replication_account);
        let of_others = || self.found.values().find_map(|found| found.replication_account.clone());
        own.or_else(of_others).unwrap_or_else(|| {
            let text =
                "repl_user is missing and no replica could be asked: account repl is assumed";
            if !self.warnings.iter().any(|warning| warning == text) {
                self.warnings.push(text.into());
            }
            "repl".into()
        })
    }

    fn scripts(&mut self) -> Vec<Script> {
        let ssh = |server: &Server, name: &str| match server.ssh.options.is_empty() {
            true => String::new(),
            false => format!(" --{name}={}", quote(&server.ssh.options)),
        };
        let conf = self.application.file.display().to_string();
        let conf = format!(" --conf={}", quote(&conf));
        let mut out = Vec::new();
        for contract in MhaScript::ALL {
            let line_of = |server: &Server| {
                let scripts = &server.scripts;
                match contract {
                    MhaScript::MasterIpFailover => scripts.master_ip_failover.clone(),
                    MhaScript::MasterIpOnlineChange => scripts.master_ip_online_change.clone(),
                    MhaScript::Shutdown => scripts.shutdown.clone(),
                    MhaScript::Report => scripts.report.clone(),
                    MhaScript::SecondaryCheck => scripts.secondary_check.clone(),
                }
            };
            let what = contract.as_str();
            let servers = &self.application.servers;
            let named: BTreeSet<String> = servers.iter().filter_map(line_of).collect();
            for line in named.iter().filter(|line| !line.starts_with('/') && line.contains('/')) {
                self.hints.push(format!(
                    "{what}_script {line:?} is a relative path, and the managers run it in /"
                ));
            }
            let options = |server: &Server| match contract {
                MhaScript::MasterIpFailover
                | MhaScript::MasterIpOnlineChange
                | MhaScript::Shutdown => ssh(server, "ssh_options"),
                MhaScript::Report => conf.clone(),
                MhaScript::SecondaryCheck => ssh(server, "options"),
            };
            let name_of = |server: &Server| self.names[server.block.as_str()].clone();
            if !named.is_empty() {
                out.push(Script {
                    name: format!("{}.{what}", word(&self.application.name)),
                    contract,
                    lines: servers.iter().map(|it| (name_of(it), line_of(it))).collect(),
                    options: servers.iter().map(|it| (name_of(it), options(it))).collect(),
                    dir: None,
                });
            }
        }
        out
    }

    fn hook(&self, script: &Script) -> HookDefinition {
        let is_shutdown = script.contract == MhaScript::Shutdown;
        HookDefinition {
            name: script.name.clone(),
            on: Vec::new(),
            deadline_ms: match script.contract {
                // The verdict waits for it.
                MhaScript::SecondaryCheck => PATIENCE_OF_CHECK,
                _ => patience(self.application),
            },
            required: is_shutdown || script.contract.moves_address(),
            mha: Some(MhaHook::new(
                script.contract,
                is_shutdown && self.choice.trusts_shutdown,
                match self.choice.hides_passwords {
                    true => HookPassword::Environment,
                    false => self.application.wide().script_password,
                },
            )),
        }
    }

    /// What is to be told once, not for each server.
    fn doubt(&mut self, definition: &ClusterDefinition) {
        let servers = &self.application.servers;
        if servers.iter().all(|server| server.rack.is_none()) {
            self.hints.push(
                "MHA's file names no racks, so each server gets a rack of its own. Give servers that \
                 fail together the same rack in the cluster file"
                    .into(),
            );
        }
        if definition.policy.keep_source
            && servers.iter().any(|it| !it.skip_reset_slave && !it.no_master)
        {
            self.warnings.push(
                "skip_reset_slave=1 is set for only some servers, but applies to every new master"
                    .into(),
            );
        }
        if !definition.policy.keep_source
            && servers.iter().any(|it| it.skip_reset_slave && !it.no_master)
        {
            self.warnings.push("skip_reset_slave=1 has no effect in mode quorum: a new primary must forget its source".into());
        }
        let mut known: BTreeMap<&str, &SecretString> = BTreeMap::new();
        for (server, defined) in servers.iter().zip(&definition.servers) {
            let (account, password) = (&defined.replication_account, server.repl_password.as_ref());
            let Some(password) = password else { continue };
            let first = *known.entry(account).or_insert(password);
            if first.expose_secret() != password.expose_secret() {
                self.warnings.push(format!(
                    "repl_password of {} differs from an earlier one for {account}. All replicas \
                     log in with the first password",
                    server.hostname
                ));
            }
        }
        if let Some(server) = servers.iter().find(|server| server.ssh.user != "root") {
            self.warnings.push(format!(
                "ssh_user={}: to fence a dead primary, this user needs sudo without a password",
                server.ssh.user
            ));
        }
        let has = |contract| {
            let mut hooks = definition.hooks.iter().filter_map(|hook| hook.mha);
            hooks.any(|mha| mha.script == contract)
        };
        if !has(MhaScript::MasterIpFailover) {
            self.hints.push(
                "no script moves an address in a failover. Add [vip.writer] to the cluster file, or \
                 applications must find the new primary themselves"
                    .into(),
            );
        }
        if has(MhaScript::MasterIpFailover) && !has(MhaScript::MasterIpOnlineChange) {
            self.hints.push(
                "master_ip_failover_script is not called in a planned switchover, as with MHA: \
                 master_ip_online_change_script is missing"
                    .into(),
            );
        }
        if has(MhaScript::SecondaryCheck) {
            self.hints.push(
                "every manager runs secondary_check_script before it votes that the primary is down. If \
                 the managers are in several racks, you can remove that [[hook]], and failovers get faster"
                    .into(),
            );
        }
        self.warnings.extend(definition.mistakes());
    }
}

/// More patient than usual only if somebody was more patient than usual with MHA.
fn policy(application: &Application, mode: Mode) -> Policy {
    let wide = application.wide();
    let usual = Policy::of_empty_file();
    let silence_ms = match wide.ping_interval {
        ..=3 => usual.silence_ms,
        seconds => Millis(u64::from(seconds) * 3000),
    };
    let waits = application.servers.iter().any(|server| {
        let scripts = &server.scripts;
        scripts.master_ip_failover.is_some()
            || scripts.master_ip_online_change.is_some()
            || scripts.shutdown.is_some()
    });
    let progress_budget_ms = match waits {
        true => Millis(patience(application).0 + REST.0),
        false => usual.progress_budget_ms,
    };
    Policy {
        ping: wide.ping_type,
        silence_ms,
        progress_budget_ms,
        candidates_in_order: !wide.latest_priority,
        filters_may_differ: !wide.check_repl_filter,
        // There it is known whether a missing replica matters.
        needs_all_replicas: mode != Mode::Quorum,
        candidate_lag_seconds: 0,
        candidate_lag_bytes: CANDIDATE_LAG_BYTES,
        start_appliers: true,
        // MHA promotes the replica that has received most, whatever its backlog is.
        fast_catch_up: false,
        keep_source: mode != Mode::Quorum
            && application.servers.iter().any(|it| it.skip_reset_slave && !it.no_master),
        ..usual
    }
}

/// How long a script may take.
fn patience(application: &Application) -> Millis {
    let named = application.wide().script_timeout;
    named.map_or(PATIENCE, |seconds| Millis(u64::from(seconds.min(600)) * 1000))
}

/// Letters, digits, `_` and `-`; everything else becomes `-`.
fn word(text: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
    text.chars().map(plain).take(48).collect()
}

fn secrets(
    application: &Application,
    definition: &ClusterDefinition,
) -> (SecretString, BTreeSet<String>) {
    let cluster = definition.name.as_str();
    let mut known: BTreeMap<&str, &SecretString> = BTreeMap::new();
    let pairs = || application.servers.iter().zip(&definition.servers);
    for (server, defined) in pairs().rev() {
        let replication = server.repl_password.as_ref();
        known.extend(replication.map(|it| (defined.replication_account.as_str(), it)));
    }
    for server in application.servers.iter().rev() {
        known.insert(&server.user, &server.password);
    }
    let mut top = toml_edit::Table::new();
    let mut add = |path: &[&str], password: &SecretString| {
        let path = [&["cluster", cluster], path].concat();
        nest(&mut top, &path, table! { password: password.expose_secret() });
    };
    for (account, password) in &known {
        add(&["mysql", account], password);
    }
    for (server, defined) in pairs() {
        if known[server.user.as_str()].expose_secret() != server.password.expose_secret() {
            add(&["server", defined.name.as_str(), "mysql", &server.user], &server.password);
        }
    }
    if let Some(Mail { definition, password: Some(password) }) = &application.mail
        && let Some(user) = &definition.user
    {
        add(&["smtp", user], password);
    }
    let text = format!(
        "# Passwords of cluster {cluster}, for this manager alone.\n\n{}",
        writer::text(top)
    );
    let accounts = definition.servers.iter().map(|server| server.replication_account.clone());
    let missing = accounts.filter(|account| !known.contains_key(account.as_str())).collect();
    (text.into(), missing)
}
