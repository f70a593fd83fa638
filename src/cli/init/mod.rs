//! `conclave init` and `conclave join`: from running replication to a watched cluster.
//!
//! ```text
//!   init: login -> topology -> accounts, hosts -> draft -> modes -> output: one bundle per manager
//!   join: bundle -> files of one manager -> its service -> the group and the cluster, once all answer
//! ```

mod accounts;
mod address;
mod administrator;
mod ask;
mod bundle;
mod draft;
mod further;
mod guard;
mod hiding;
pub(super) mod hosts;
mod join;
pub(super) mod late_guard;
mod login;
mod look;
mod newcomer;
mod orchestrator;
mod output;
mod protect;
mod proved;
mod proxy;
mod questions;
mod show;
#[cfg(test)]
mod tests;
mod topology;
pub(super) mod witnesses;

use std::path::PathBuf;

use conclave_core::model::{ClusterDefinition, Mode, Note};
use secrecy::SecretString;

use self::{
    address::{Address, Cidr},
    draft::Rack,
    hosts::{Host, Ssh},
    login::{Login, Ssl, deadline},
    orchestrator::Import,
    output::Plan,
    show::Findings,
    topology::{Avoid, Topology},
};
pub(super) use self::{
    further::secrets,
    join::{Args as JoinArgs, run as join},
    newcomer::{admit, admit_to_host},
    protect::{Args as ProtectArgs, run as protect},
    proxy::write_bundle as write_proxy_bundle,
};
use super::{
    Done, Failure, Output,
    reach::Reach,
    waits::{POLL, SERVER_ANSWER},
};
use crate::config::{
    mha,
    modes::{self, Verdict},
};

/// Set up managers for servers that already replicate
///
/// Finds the primary and its replicas from any one server, and shows which modes they allow. Then
/// writes the cluster's definition, the certificates and one bundle per manager. conclave join installs
/// a bundle. Nothing is changed in MySQL, unless you let the command create the managers' account.
///
/// If the managers run already, the command adds the cluster to their group instead. They then get
/// its passwords and host keys directly, and no bundle is needed. If the group has this cluster already,
/// the command changes its mode, its SSH logins, its VIPs, --heal, --proxy and --watch-only as the flags say.
///
/// For a cluster of two servers it offers witnesses, which allow quorum mode without a third server.
///
/// On a terminal it asks for each missing value, and its proposals give the standard set-up. In a script,
/// give --managers, --mode, the passwords, and one of --new-ssh-key, --ssh-key and --no-ssh. The standard
/// set-up also needs --heal, and --vip or --proxy.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave init                           ask for everything
  conclave init db1 --check               only assess the cluster
  conclave init db1 --managers m1,m2,m3 --mode quorum --heal --vip 192.0.2.100/24 --new-ssh-key \\
      --create-account --replication-password-file repl.password
  conclave init db1 --managers m1,m2,m3 --witnesses --heal --proxy --new-ssh-key --create-account \\
      --replication-password-file repl.password       two servers in quorum mode
  conclave init db1 --managers m1,m2,m3 --mode quorum --proxy --no-ssh --create-account \\
      --admin-password-file root.password --replication-password-file repl.password       containers
  conclave init db4 --name app2 --mode quorum --heal --vip 192.0.2.101/24 --new-ssh-key \\
      --create-account --replication-password-file repl.password       add a cluster to the running group
  conclave init db1 --orchestrator /etc/orchestrator.conf.json --check

The variable CONCLAVE_MYSQL_<ACCOUNT>_PASSWORD gives the password of one account, also an administrator's.
conclave grants prints the privileges that the managers' account needs."
)]
pub struct Args {
    /// Any server of the cluster; add the replicas that are not connected at the moment
    #[arg(value_name = "HOST[:PORT]", value_parser = server)]
    servers: Vec<Address>,
    /// The hosts of the new managers, usually three; the default port is 7300
    #[arg(long, value_name = "HOST[:PORT],...", value_delimiter = ',')]
    managers: Vec<String>,
    /// Import orchestrator's JSON file: the account, the managers' hosts, the name, the rules, Consul and the hooks
    #[arg(long, value_name = "FILE")]
    orchestrator: Option<PathBuf>,
    /// The cluster's name [default: app1]
    #[arg(long, value_parser = name)]
    name: Option<String>,
    /// quorum, fenced or best_effort; --check shows what each one promises and needs
    #[arg(long, value_parser = mode)]
    mode: Option<Mode>,
    /// Run a binlog witness beside three of the managers; implies --mode quorum. Witnesses store the rows of each commit
    #[arg(long)]
    witnesses: bool,
    /// Do not offer witnesses
    #[arg(long, conflicts_with = "witnesses")]
    no_witnesses: bool,
    /// In quorum mode: make a crashed primary a replica again, and then allow the next failover
    #[arg(long)]
    heal: bool,
    /// Do not offer healing
    #[arg(long, conflicts_with = "heal")]
    no_heal: bool,
    /// The VIP that follows the primary
    #[arg(long, value_name = "ADDRESS/PREFIX")]
    vip: Option<Cidr>,
    /// A VIP that stays on a healthy replica; may be repeated
    #[arg(long, value_name = "ADDRESS/PREFIX")]
    reader_vip: Vec<Cidr>,
    /// The interface for the VIPs [default: the one in the VIP's network]
    #[arg(long, value_name = "NAME")]
    interface: Option<String>,
    /// The rack of a server or manager; may be repeated [default: each host is a rack]
    #[arg(long, value_name = "HOST=RACK")]
    rack: Vec<Rack>,
    /// The managers' port for the web page, the HTTP API and the metrics
    #[arg(long, value_name = "PORT", default_value_t = 7380)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    http_port: u16,
    /// The managers serve no HTTP
    #[arg(long, conflicts_with = "http_port")]
    no_http: bool,
    /// The new directory for the files [default: conclave-NAME]
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Write the bundles of a new group, although managers run already
    #[arg(long)]
    new_group: bool,
    /// Only assess the cluster; an account with PROCESS and REPLICATION CLIENT is enough, without SSH
    #[arg(long)]
    check: bool,
    /// With --check: preview the import of MHA's file. As MHA does, this runs its init_conf_load_script
    #[arg(long, value_name = "APP.CNF", requires = "check", conflicts_with = "orchestrator")]
    mha: Option<PathBuf>,
    /// With --mha: MHA's file with the defaults of all clusters
    #[arg(long, value_name = "FILE", requires = "mha", default_value = mha::GLOBAL_CONF)]
    global_conf: PathBuf,
    /// The managers only watch and report, and change no server
    #[arg(long, conflicts_with_all = ["witnesses", "new_ssh_key"])]
    watch_only: bool,
    /// Write a bundle for conclave proxy, which then listens at this address [default: 127.0.0.1:3306]
    #[arg(long, value_name = "IP:PORT", num_args = 0..=1, require_equals = true, default_missing_value = proxy::WRITER)]
    proxy: Option<std::net::SocketAddr>,
    /// The output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
    #[command(flatten)]
    accounts: Accounts,
    #[command(flatten)]
    credentials: administrator::Credentials,
    #[command(flatten)]
    ssh: Ssh,
    #[command(flatten)]
    ssl: Ssl,
    /// A sentence for each change so far.
    #[arg(skip)]
    changes: Vec<String>,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "MySQL accounts")]
struct Accounts {
    /// The managers' account, which exists on every server [default: conclave]
    #[arg(long)]
    user: Option<String>,
    /// A file with the password of that account
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Create that account on the first server, which must be the primary: over SSH, or with an administrator's password. With --watch-only it can only read. A missing password file gets a new password [default file: NAME.password]
    #[arg(long, conflicts_with = "check")]
    create_account: bool,
    /// The host pattern of the created account
    #[arg(long, value_name = "PATTERN", default_value = "%", requires = "create_account")]
    account_host: String,
    /// A file with the password of the replication accounts
    #[arg(long, value_name = "FILE")]
    replication_password_file: Option<PathBuf>,
    /// The account that today's primary will use as a replica [default: repl_SERVER, or a replica's]
    #[arg(long, value_name = "USER")]
    primary_replication_user: Option<String>,
    /// The account and the password of an imported file, in place of `user` and `password_file`.
    #[arg(skip)]
    imported: Option<(String, SecretString)>,
    /// The command has `--no-ssh`. `--watch-only` implies that flag only for the managers.
    #[arg(skip)]
    has_no_ssh: bool,
}

const HEAL_NEEDS_QUORUM: &str = "--heal needs quorum mode; choose that mode, or leave --heal out";

const HEAL_NEEDS_SSH: &str = "Without SSH, --heal starts no server and copies none. After a crash, start mysqld, and run the \
    conclave rejoin command that status prints.";

/// The hosts of a new group's managers, each as `HOST:PORT`.
pub(super) fn manager_hosts(named: &[String]) -> Result<Vec<String>, String> {
    Ok(draft::manager_addresses(&named.join(","))?.iter().map(ToString::to_string).collect())
}

/// A host name or an IP address.
pub(super) fn host(text: &str) -> Result<String, String> {
    Address::new(text, 1)
        .map(|it| it.host)
        .ok_or_else(|| "expected a host name or an IP address, without a port".into())
}

fn server(text: &str) -> Result<Address, String> {
    Address::parse(text, 3306)
}

fn name(text: &str) -> Result<String, String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    match (1..=48).contains(&text.len()) && text.chars().all(is_plain) {
        true => Ok(text.to_owned()),
        false => Err("a name has 1 to 48 letters, digits, '-' and '_'".into()),
    }
}

fn mode(text: &str) -> Result<Mode, String> {
    let all = [Mode::Quorum, Mode::Fenced, Mode::BestEffort];
    let found = all.into_iter().find(|mode| mode.as_str() == text);
    found.ok_or_else(|| "the modes are quorum, fenced and best_effort".into())
}

pub(super) async fn run(reach: &Reach, mut args: Args) -> Done {
    if args.witnesses && args.mode.is_some_and(|mode| mode != Mode::Quorum) {
        return Err(Failure::usage("--witnesses needs quorum mode; leave --mode out"));
    }
    if args.heal && args.mode.is_some_and(|mode| mode != Mode::Quorum) {
        return Err(Failure::usage(HEAL_NEEDS_QUORUM));
    }
    let mha = args.take_mha()?;
    args.accounts.has_no_ssh = args.ssh.no_ssh;
    if args.watch_only {
        (args.no_witnesses, args.ssh.no_ssh) = (true, args.ssh.ssh_key.is_none());
    }
    let file = args.orchestrator.clone();
    let mut import = file.map(|file| Import::begin(&file, &mut args)).transpose()?;
    let named = draft::manager_addresses(&args.managers.join(",")).unwrap_or_default();
    let is_new = args.check || args.new_group || named.is_empty() && !args.managers.is_empty();
    let group = if is_new { None } else { further::running_group(reach, &named).await? };
    if let Some(group) = &group
        && let Some(name) = args.known_cluster(group).await?
    {
        return args.amend(group, &name).await;
    }
    if group.is_some() && args.proxy.is_some() {
        return Err(Failure::usage(
            "--proxy cannot serve a further cluster of a running group; make the proxy's certificate with conclave tls add --proxy",
        ));
    }
    let takes_alias = import.is_some() && args.name.is_none();
    let (mut login, administrator) = args.ask_for_login().await?;
    if !takes_alias {
        args.new_dir(&login)?;
    }
    let managers = args.ask_for_managers_and_hosts(group.is_some())?;
    for Address { host, port } in managers.iter().flatten() {
        if tokio::net::lookup_host((host.as_str(), *port)).await.is_err() {
            eprintln!("warning: the manager's host {host} has no address here; check its name");
        }
    }
    let common =
        args.accounts.replication_password_file.as_deref().map(ask::password_file).transpose()?;

    let is_remote = managers.as_ref().is_none_or(|it| !it.iter().all(Address::is_local));
    let mut clients = Vec::from_iter(managers.iter().flatten().map(|it| it.host.clone()));
    if let Some(group) = &group {
        clients.extend(further::managers(group).await?.into_iter().map(|it| it.address.host));
    }
    let administrator = administrator.as_ref().map(|it| (it, args.accounts.account_host.as_str()));
    let survey = hiding::Survey { login: &login, administrator, clients };
    let (topology, hiding, of_names) = Box::pin(args.explore(survey, is_remote)).await?;
    let managers = managers.map_or_else(|| questions::managers_beside(&topology), Ok)?;
    if let Some(import) = &mut import {
        import.ask(&login, &topology).await?;
        if let Some(name) = import.name().filter(|_| takes_alias) {
            login.cluster = name.as_str().into();
        }
    }
    let dir = args.new_dir(&login)?;
    let (mut definition, hosts) = args.draft(&login, &topology).await?;
    let imported = import.map(|it| it.finish(&mut definition)).unwrap_or_default();
    let facts: Vec<_> = topology.servers.iter().map(|server| &server.seen.facts).collect();
    let view = look::observe(&login, &topology, &definition).await?;
    let modes = match args.check {
        true => modes::assess(&look::with_privileges(view.clone()), &definition.name),
        false => modes::assess(&view, &definition.name),
    };
    let mut findings = Findings::new(&topology, &definition, modes);
    findings.hiding_accounts = hiding;
    findings.notes.extend(of_names);
    findings.notes.extend((args.heal && args.lacks_ssh()).then(|| HEAL_NEEDS_SSH.to_owned()));
    findings.notes.extend_from_slice(&imported.notes);
    let notes = conclave_core::decide::rules::status::note::of_definition(&definition)
        .into_iter()
        .filter(|it| !args.check && (args.proxy.is_none() || *it != Note::NoClientRoute));
    findings.notes.extend(notes.map(|it| {
        format!("{}. {}", it.sentence(), it.remedy().on(it.server()).text(&definition.name))
    }));
    findings.ignored_keys.clone_from(&imported.ignored_keys);
    let managers =
        draft::managers(managers, &definition, if args.check { &[] } else { &args.rack })?;
    let witness_hosts = match &group {
        Some(group) => further::managers(group).await?,
        None => managers.clone(),
    };
    let obstacle = witnesses::obstacle(&facts, Some(witness_hosts.len()).filter(|it| *it > 0));
    let obstacle = obstacle.or_else(|| witnesses::encryption(&view, &definition));
    let with_witnesses = modes::with_witnesses(&findings.modes[0]);
    if args.witnesses {
        if let Some(why) = obstacle {
            return Err(Failure::refused(why.replace("CLUSTER", login.cluster.as_str())));
        }
        findings.modes[0] = with_witnesses.clone();
    }
    let are_possible = obstacle.is_none() && with_witnesses.verdict != Verdict::NotPossible;
    let route = match (&definition.writer, &definition.policy.publishers[..]) {
        (Some(_), _) => "vip",
        (None, [_, ..]) => "publisher",
        (None, []) => "proxy",
    };
    findings.look =
        look::Look::of(&view, &definition.name, &topology, (!hosts.is_empty(), args.lacks_ssh()));
    findings.look.recommend(&findings.modes, are_possible && facts.len() == 2, route);
    if let Some(application) = &mha {
        findings.import = Some(look::mha_import(&login, &topology, application).await?);
    }
    let is_text = args.output == Output::Table;
    if is_text {
        print!("{}", findings.text());
    }
    let has_witnesses = args.witnesses || are_possible && args.offer_witnesses(&facts)?;

    if !args.check {
        if has_witnesses {
            findings.modes[0] = with_witnesses;
            witnesses::add(&mut definition, &witness_hosts, facts[0].family());
            findings.witnesses = definition.policy.witnesses.clone();
        }
        definition.mode = questions::choose(
            args.mode.or(has_witnesses.then_some(Mode::Quorum)),
            &findings.modes,
        )?;
        definition.policy.watch_only = args.watch_only;
        let mistakes = definition.mistakes();
        if !mistakes.is_empty() {
            return Err(Failure::refused(format!("nothing was written: {}", mistakes.join("; "))));
        }
        let passwords = accounts::passwords(&login, &topology, &definition, common).await?;
        if args.wants_healing(definition.mode)? {
            (definition.policy.heal, definition.policy.end_interval_when_healed) = (true, true);
        }
        let plan = Plan {
            definition: &definition,
            managers: &managers,
            guards: &guard::needed(&definition, &managers),
            passwords: &passwords,
            ssh: &args.ssh,
            hosts: &hosts,
            ssl: &login.ssl,
            ssl_mode: topology.ssl_mode(),
            http_port: (!args.no_http).then_some(args.http_port),
            imported: &imported,
            proxy: args.proxy,
        };
        let set_up = proved::SetUp::of(&definition, &facts, args.proxy.is_some());
        (findings.mode, findings.set_up) = (Some(definition.mode), Some(set_up));
        findings.set_up_lacks = proved::lacks(&definition, &facts, args.proxy.is_some());
        findings.proxy_bundle = args.proxy.map(|_| dir.join(proxy::NAME));
        match &group {
            None => findings.bundles = plan.write(&dir)?,
            Some(group) => further::add(group, &plan, &dir).await?,
        }
        let next = set_up.text(&findings.set_up_lacks) + &findings.next_steps(&dir, &plan);
        if let Some(change) = args.ssh.change(&hosts) {
            args.report(change);
        }
        if is_text {
            print!("{next}");
        }
    }
    findings.changes = args.changes;
    if !findings.hiding_accounts.is_empty() {
        eprint!("\nwarning: {}", hiding::text(&login.user, &findings.hiding_accounts));
    }
    if !is_text {
        println!("{}", serde_json::to_string_pretty(&findings).map_err(Failure::refused)?);
    }
    Ok(0)
}

impl Args {
    /// The name of the group's cluster, if the command names that cluster and one of its servers.
    async fn known_cluster(&self, group: &Reach) -> Result<Option<String>, Failure> {
        let Some((name, named)) = self.name.as_ref().zip(self.servers.first()) else {
            return Ok(None);
        };
        if self.witnesses || !super::stored::has_cluster(group, name).await? {
            return Ok(None);
        }
        let servers = super::stored::configuration(group, name).await?.definition.servers;
        let is_named = |it: &conclave_core::model::ServerDefinition| {
            it.port == named.port && (it.host == named.host || it.name.as_str() == named.host)
        };
        Ok(servers.iter().any(is_named).then(|| name.clone()))
    }

    async fn amend(&self, group: &Reach, name: &str) -> Done {
        let changes = protect::Changes {
            mode: self.mode,
            heal: self.heal,
            watch_only: (self.watch_only || self.heal).then_some(self.watch_only),
            vips: (self.vip, &self.reader_vip),
            interface: self.interface.as_deref(),
            ssh: &self.ssh,
        };
        let dir = self.dir.clone().unwrap_or_else(|| format!("conclave-{name}").into());
        if self.proxy.is_some() && !dir.join("tls/ca.key").is_file() {
            return Err(Failure::usage(format!(
                "--proxy needs the group's certificate authority, and {} lacks it; name the directory of the first conclave init with --dir",
                dir.display()
            )));
        }
        let amendment = changes.plan(group, name).await?;
        if self.accounts.create_account && !amendment.definition.policy.watch_only {
            amendment.grant_all(group, &self.administrator(name)?).await?;
        }
        let next = match amendment.definition.policy.watch_only {
            true => format!("It stays watch-only until you run: conclave cluster protect {name}"),
            false => format!("Next, run: conclave cluster harden {name} --apply"),
        };
        amendment.apply(group, &self.ssh).await?;
        eprintln!("The group has {name} already, and its configuration is amended. {next}");
        if let Some(writer) = self.proxy {
            let (managers, file) = (further::managers(group).await?, dir.join(proxy::NAME));
            proxy::ProxyBundle::make(name, writer, &managers, &dir.join("tls"))
                .and_then(|it| it.write(&file))
                .map_err(Failure::refused)?;
            eprintln!("Start a proxy on each application's host: conclave join {}", file.display());
        }
        Ok(0)
    }

    /// Reads MHA's file, and takes the servers and the account from it unless flags name them.
    fn take_mha(&mut self) -> Result<Option<mha::Application>, Failure> {
        let Some(file) = &self.mha else { return Ok(None) };
        let application = mha::Application::load(file, Some(&self.global_conf))?;
        if self.servers.is_empty() {
            self.servers =
                application.servers.iter().filter_map(|it| Address::new(&it.ip, it.port)).collect();
        }
        if self.accounts.user.is_none() && self.accounts.password_file.is_none() {
            self.accounts.imported =
                application.servers.first().map(|it| (it.user.clone(), it.password.clone()));
        }
        Ok(Some(application))
    }

    /// The directory for the files, which must not exist yet.
    fn new_dir(&self, login: &Login) -> Result<PathBuf, Failure> {
        let dir = self.dir.clone().unwrap_or_else(|| format!("conclave-{}", login.cluster).into());
        if !self.check && dir.symlink_metadata().is_ok() {
            let dir = dir.display();
            return Err(Failure::refused(format!(
                "{dir} exists already. Remove it, or choose another --dir"
            )));
        }
        Ok(dir)
    }

    /// The servers, the accounts on them that hide the managers' account, and the notes on their names.
    async fn explore(
        &self,
        mut survey: hiding::Survey<'_>,
        is_remote: bool,
    ) -> Result<(Topology, Vec<hiding::Hiding>, Vec<String>), Failure> {
        let login = survey.login;
        let mut topology = match self.discover(login, is_remote).await {
            Ok(topology) => topology,
            Err(topology::Fault::Unreached(error)) => {
                let (user, denied) = (&login.user, hiding::denied_host(&error.why));
                let mut hint = String::new();
                if let Some(host) = denied {
                    hint = format!(
                        "An anonymous or more specific account for {host} would hide {user}; see mysql.user."
                    );
                    survey.clients.push(host);
                    let replicas = survey.replicas_of(&self.servers[0]).await;
                    let all = survey.of(&[&self.servers[..], &replicas].concat()).await;
                    if !all.is_empty() {
                        let text = hiding::text(user, &all);
                        return Err(Failure::refused(format!(
                            "{text}The login has failed: {error}"
                        )));
                    }
                }
                let fault = topology::Fault::Unreached(error);
                return Err(Failure::refused(
                    format!("as account {user}: {fault} {hint}").trim_end(),
                ));
            }
            Err(fault) => return Err(Failure::refused(fault)),
        };
        let mut notes = Vec::new();
        if self.accounts.has_no_ssh || self.lacks_ssh() {
            let visit = async |at: &Address| login.visit(at, self.check).await;
            notes = topology::prefer_names(&mut topology, &self.servers, visit).await;
        }
        let mut servers = Vec::from_iter(topology.servers.iter().map(|it| it.seen.address.clone()));
        // A replica may be left out because it refuses the login from this host.
        if !topology.left_out.is_empty() {
            let primary = &topology.servers[0].seen;
            let hosts = primary.neighbours.dump_hosts.iter();
            servers.extend(hosts.filter_map(|it| Address::new(it, primary.address.port)));
        }
        Ok((topology, survey.of(&servers).await, notes))
    }

    /// A new account needs a moment to reach the replicas. With `is_remote`, the managers cannot use a loopback address.
    async fn discover(&self, login: &Login, is_remote: bool) -> Result<Topology, topology::Fault> {
        let until = tokio::time::Instant::now() + SERVER_ANSWER;
        loop {
            let vips = self.vip.iter().chain(&self.reader_vip).map(|vip| vip.ip).collect();
            let found = topology::discover(
                &self.servers,
                Avoid { vips, loopback: is_remote, allows_writable: self.check },
                async |at| login.visit(at, self.check).await,
            )
            .await;
            if !self.accounts.create_account
                || found.as_ref().is_ok_and(|it| it.left_out.is_empty())
                || tokio::time::Instant::now() > until
            {
                return found;
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// The definition except for its mode, and the hosts of its servers.
    async fn draft(
        &self,
        login: &Login,
        topology: &Topology,
    ) -> Result<(ClusterDefinition, Vec<Host>), Failure> {
        let chosen = self.accounts.primary_replication_user.clone();
        let accounts =
            accounts::of_servers(login, topology, chosen, self.check || self.watch_only).await?;
        let mut definition = draft::definition(login, topology, accounts, &self.rack);
        let mut hosts = Vec::new();
        if !self.ssh.new_ssh_key && self.ssh.ssh_key.is_none() {
            return Ok((definition, hosts));
        }
        let port = login.port(topology.ssl_mode()).map_err(Failure::refused)?;
        for (server, found) in definition.servers.iter_mut().zip(&topology.servers) {
            let place = login.place(&found.seen.address);
            let files = port.whereabouts(&place, deadline()).await.map_err(Failure::refused)?.files;
            let host = self.ssh.probe(&server.host, &files.pid_file.unwrap_or_default())?;
            if found.seen.ips.iter().any(|it| host.has_as_second(*it)) {
                let address = &found.seen.address;
                let text = format!(
                    "{address} is a second address in its network on the host of {}, as a VIP is",
                    server.name
                );
                if !self.servers.contains(address) {
                    return Err(Failure::refused(format!(
                        "{text}. Add the server's own address to the command"
                    )));
                }
                eprintln!(
                    "warning: {text}. If it moves between the hosts, name the server's own address instead."
                );
            }
            (server.ssh, server.service) = (Some(host.target.clone()), host.unit.clone());
            hosts.push(host);
        }
        let vip = |cidr: &Cidr| draft::vip(*cidr, self.interface.as_deref(), &hosts);
        definition.writer = self.vip.as_ref().map(vip).transpose()?;
        definition.readers = self.reader_vip.iter().map(vip).collect::<Result<_, _>>()?;
        Ok((definition, hosts))
    }
}
