//! `conclave server add` and `conclave server remove`.

use std::path::PathBuf;

use clap::{Subcommand, ValueEnum};
use conclave_core::{
    model::{Mode, PromotionRule, ServerDefinition, SshTarget, routine::Kind},
    ports::Place,
};
use secrecy::SecretString;

use super::{
    Done, Failure,
    fleet::{Hosts, authority_dir, new_server},
    job::{self, Job},
    reach::{Managers, Reach},
    rebuild,
    ssl::Ssl,
    stored,
};
use crate::api::pb::JobKind;

#[derive(Debug, Subcommand)]
pub enum Command {
    Add(Box<Args>),
    Accept(super::intervene::AcceptArgs),
    Remove(RemoveArgs),
}

/// Remove a replica from a cluster
///
/// The managers drain the server, and stop its replication. They delete their settings, their
/// drop-in and their SSH key there. The server keeps its data, and stays read-only. The replication
/// account of a server that is down is locked on the primary.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct RemoveArgs {
    /// Cluster name
    cluster: String,
    /// Server name
    server: String,
    /// Remove it even if the other servers are too few for a failover, or if it is an unfenced former primary
    #[arg(long)]
    anyway: bool,
    /// Show the steps and any reasons to refuse; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Add an empty server, a running replica or a restored backup to a cluster
///
/// The managers copy a healthy replica, or else the primary, into an empty server. They use the clone
/// plugin, mariadb-backup on MariaDB, or the policy's rebuild_hook. A server that has the cluster's
/// data needs no copy. Any other server is refused. The managers then add it to the configuration, and
/// wait until it has caught up. They go on if this command is stopped.
///
/// The new server needs the managers' account. --create-account creates it with your own SSH login, adds
/// the managers' key to the host, and creates a replication account in quorum mode. The server's SSH
/// user, systemd unit and paths are taken from the primary's entry in the configuration. If the other
/// servers have guards, the command starts one on the new host too, with your own SSH login.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave server add app1 db4 --host 192.0.2.14 --rack r1 --create-account

The variable CONCLAVE_MYSQL_<ACCOUNT>_PASSWORD gives the password instead of --secrets."
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// The new server's name
    server: String,
    /// The host name or address that managers and replicas connect to
    #[arg(long)]
    host: String,
    /// The MySQL port [default: the primary's]
    #[arg(long)]
    port: Option<u16>,
    /// The server's failure domain
    #[arg(long)]
    rack: String,
    /// Create the MySQL accounts, and let the managers log in to the host
    #[arg(long)]
    create_account: bool,
    /// The account with which the server replicates [default: the primary's, or repl_SERVER with --create-account in quorum mode]
    #[arg(long, value_name = "ACCOUNT")]
    replication_account: Option<String>,
    /// The server's rank as a candidate
    #[arg(long, value_enum, default_value = "allow")]
    promotion: Promotion,
    /// The server acknowledges commits [default: unless acks is 1, and three ackers answer]
    #[arg(long, conflicts_with = "no_acker")]
    acker: bool,
    /// The server does not acknowledge commits
    #[arg(long)]
    no_acker: bool,
    /// The server to clone
    #[arg(long, value_name = "SERVER")]
    donor: Option<String>,
    /// Secrets file with the password of the managers' MySQL account [default: /etc/conclave/secrets.toml, if you can read it]
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,
    /// The CA's folder, for the certificate of the server's guard [default: tls, or the one of conclave init]
    #[arg(long, default_value = "tls", hide_default_value = true)]
    dir: PathBuf,
    /// Show the steps, the donor and any reasons to refuse; change nothing
    #[arg(long)]
    dry_run: bool,
    // The managers connect to the server with their own settings.
    #[command(flatten, next_help_heading = "Accepted for older scripts, without an effect")]
    ssl: Ssl,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Promotion {
    Prefer,
    Allow,
    Avoid,
    Never,
}

pub(super) async fn run(reach: &Reach, command: Command) -> Done {
    match command {
        Command::Add(args) => add(reach, *args).await,
        Command::Remove(args) => remove(reach, args).await,
        Command::Accept(args) => super::intervene::accept(reach, args).await,
    }
}

async fn add(reach: &Reach, args: Args) -> Done {
    if args.ssl.ssl_mode.is_some() || args.ssl.ssl_ca.is_some() || args.ssl.ssl_cert.is_some() {
        println!(
            "note: the --ssl flags have no effect; the managers connect with the cluster's own TLS settings"
        );
    }
    let managers = reach.managers()?;
    let definition = stored::configuration(reach, &args.cluster).await?.definition;
    let status = stored::status(&managers, &args.cluster).await?;
    let primary = status.primary.as_deref().and_then(|name| definition.server(&name.into()));
    let primary =
        primary.ok_or_else(|| refused(["the cluster has no primary; see conclave status"]))?;
    let is_reached = |name: &str| status.servers.iter().any(|it| it.name == name && it.is_reached);
    let ackers = definition.servers.iter().filter(|it| it.acker && is_reached(it.name.as_str()));
    let has_room = !definition.are_too_many_ackers(ackers.count() + 1);
    // On MariaDB with witnesses, no server is an acker.
    let is_usual = has_room && definition.servers.iter().any(|it| it.acker);
    let acker = args.acker || !args.no_acker && is_usual;
    let server = ServerDefinition { acker, ..args.entry(primary, definition.mode) };
    let (export, _) = rebuild::fetch(reach).await?;
    let addresses: Vec<String> = export.managers.values().map(|it| it.addr.clone()).collect();
    let is_guarded = export
        .state
        .get(&definition.name)
        .is_some_and(|it| new_server::needs_guard(it, &server, &addresses));
    let start_guard = async |server: &ServerDefinition| {
        let (cluster, admin_account) =
            (definition.name.clone(), definition.admin_account_on(server).clone());
        let place = Place { cluster, admin_account, server: server.clone() };
        let hosts = Hosts::as_user(server.ssh.as_ref().map_or("root", |it| &it.user));
        if is_guarded {
            hosts.start_guard(reach, &place, (&addresses, &authority_dir(args.dir.clone()))).await;
        }
    };
    if let Some(known) = definition.server(&server.name) {
        if (&known.host, known.port) != (&server.host, server.port) {
            return Err(refused([format!(
                "{} is the name of {}:{}; choose another name",
                known.name, known.host, known.port
            )]));
        }
        println!("{} is in the configuration already", known.name);
        if args.create_account
            && status.servers.iter().any(|it| it.name == args.server && it.source.is_none())
            && known.name != primary.name
        {
            let place = Place {
                cluster: definition.name.clone(),
                admin_account: definition.admin_account_on(known).clone(),
                server: known.clone(),
            };
            super::init::admit(reach, &place, &password(reach, &args, &place).await?, args.dry_run)
                .await?;
        }
        if args.dry_run {
            return Ok(0);
        }
        if status.routine.is_some_and(|it| !it.is_over) {
            Job::new(reach, &args.cluster, JobKind::Show).run(job::say).await?;
        }
        start_guard(known).await;
        return report(&managers, &args).await;
    }
    let admin_account = definition.admin_account_on(&server).clone();
    let new = Place { cluster: definition.name.clone(), admin_account, server: server.clone() };
    if args.create_account && status.routine.is_none_or(|it| it.is_over) {
        let mut wanted = definition.clone();
        wanted.servers.push(server.clone());
        if !wanted.mistakes().is_empty() {
            return Err(refused(wanted.mistakes()));
        }
        super::init::admit(reach, &new, &password(reach, &args, &new).await?, args.dry_run).await?;
        if args.dry_run {
            println!(
                "would: let the managers log in to {} and to its mysqld, as {}",
                server.host, new.admin_account
            );
        }
    }
    if !acker && !args.no_acker && !has_room {
        println!(
            "note: {} does not acknowledge commits, because each further acker can block a failover; pass --acker if it takes the place of an acker",
            server.name
        );
    }
    let argument = job::argument(&Kind::Add {
        server: Box::new(server.clone()),
        donor: args.donor.as_deref().map(Into::into),
        makes_account: args.create_account,
    })?;
    let job = Job::routine(reach, &args.cluster, &argument);
    if args.dry_run {
        job.show().await?;
        if is_guarded {
            println!("would: start the guard on {}", server.host);
        }
        println!("nothing was changed");
        return Ok(0);
    }
    job.run(job::say).await?;
    start_guard(&server).await;
    println!(
        "note: add {} to your copy of the cluster file; conclave cluster show {} prints its entry",
        args.server, args.cluster
    );
    report(&managers, &args).await
}

async fn remove(reach: &Reach, args: RemoveArgs) -> Done {
    let argument =
        job::argument(&Kind::Remove { server: args.server.as_str().into(), anyway: args.anyway })?;
    let job = Job::routine(reach, &args.cluster, &argument);
    if args.dry_run || !args.yes {
        job.show().await?;
    }
    if !args.dry_run {
        job::confirm(args.yes, &args.server, "remove")?;
        job.run(job::say).await?;
        println!("{} is removed. Delete it from your copy of the cluster file too.", args.server);
    }
    Ok(0)
}

async fn password(reach: &Reach, args: &Args, new: &Place) -> Result<SecretString, Failure> {
    new_server::local_password(reach, args.secrets.as_deref(), new).await?.ok_or_else(|| {
        Failure::usage(format!("the password of the account {} is needed; pass the managers' secrets file with --secrets", new.admin_account))
    })
}

impl Args {
    /// The server's entry in the configuration.
    fn entry(&self, primary: &ServerDefinition, mode: Mode) -> ServerDefinition {
        let own =
            (self.create_account && mode == Mode::Quorum).then(|| format!("repl_{}", self.server));
        let account = self
            .replication_account
            .as_ref()
            .or(own.as_ref())
            .unwrap_or(&primary.replication_account);
        ServerDefinition {
            name: self.server.as_str().into(),
            host: self.host.clone(),
            port: self.port.unwrap_or(primary.port),
            rack: self.rack.clone(),
            promotion: match self.promotion {
                Promotion::Prefer => PromotionRule::Prefer,
                Promotion::Allow => PromotionRule::Allow,
                Promotion::Avoid => PromotionRule::Avoid,
                Promotion::Never => PromotionRule::Never,
            },
            replication_account: account.clone(),
            ssh: primary.ssh.clone().map(|ssh| SshTarget { host: self.host.clone(), ..ssh }),
            may_lag: false,
            may_be_left_behind: false,
            script_host: None,
            pid_file: None,
            ..primary.clone()
        }
    }
}

fn refused(reasons: impl IntoIterator<Item = impl ToString>) -> Failure {
    let list: String = reasons.into_iter().map(|it| format!("\n  {}", it.to_string())).collect();
    Failure::refused(format!("the server was not added, and nothing was changed:{list}"))
}

async fn report(managers: &Managers, Args { cluster, server, .. }: &Args) -> Done {
    let status = stored::status(managers, cluster).await?;
    // A lag is known only while both replication threads run.
    match status
        .servers
        .iter()
        .find(|it| it.name == *server)
        .and_then(|it| it.source.as_ref().zip(it.lag_s))
    {
        _ if status.primary.as_ref() == Some(server) => println!("{server} is the primary"),
        Some((source, lag)) => println!("{server} replicates from {source}, with a lag of {lag} s"),
        None => {
            return Err(Failure::refused(format!(
                "{server} does not replicate; conclave status {cluster} shows the reason. If it is empty, run `conclave rejoin {cluster} {server} --discard-all`"
            )));
        }
    }
    Ok(0)
}
