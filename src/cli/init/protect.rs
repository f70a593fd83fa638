//! `conclave cluster protect`, and `conclave init` for a cluster that the group has already.

use std::{fs, os::unix::fs::DirBuilderExt};

use conclave_core::model::{ClusterDefinition, Mode, ServerDefinition};

use super::{
    HEAL_NEEDS_QUORUM,
    accounts::{self, Found},
    address::{Address, Cidr},
    administrator::Administrator,
    draft, further,
    hosts::{Host, Ssh},
};
use crate::{
    api::{pb::ClusterApplyRequest, text::safe},
    cli::{Done, Failure, harden, job, reach::Reach, stored},
    config,
};

/// Protect a cluster that the managers only watch
///
/// With your own SSH login, the command grants the managers' account its privileges, and adds the managers'
/// key to each host. It then removes watch_only from the configuration, and runs conclave cluster harden
/// --apply. The command mysql must work for root on each host. Stop MHA or orchestrator first.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave cluster protect app1 --dry-run
  conclave cluster protect app1 --heal --vip 192.0.2.100/24 --yes"
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// In quorum mode: make a crashed primary a replica again, and then allow the next failover
    #[arg(long)]
    heal: bool,
    /// The VIP that follows the primary
    #[arg(long, value_name = "ADDRESS/PREFIX")]
    vip: Option<Cidr>,
    /// A VIP that stays on a healthy replica; may be repeated
    #[arg(long, value_name = "ADDRESS/PREFIX")]
    reader_vip: Vec<Cidr>,
    /// The interface for the VIPs [default: the one in the VIP's network]
    #[arg(long, value_name = "NAME")]
    interface: Option<String>,
    /// Show the changes of the configuration; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation on a terminal
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    ssh: Ssh,
}

/// The operator's changes of a running cluster. Everything else in its configuration stays.
pub(super) struct Changes<'a> {
    pub mode: Option<Mode>,
    pub heal: bool,
    pub watch_only: Option<bool>,
    pub vips: (Option<Cidr>, &'a [Cidr]),
    pub interface: Option<&'a str>,
    pub ssh: &'a Ssh,
}

/// A changed configuration that is not in force yet.
pub(super) struct Amendment {
    pub definition: ClusterDefinition,
    version: u64,
    hosts: Vec<Host>,
}

pub(in crate::cli) async fn run(reach: &Reach, mut args: Args) -> Done {
    let name = args.cluster.as_str();
    args.ssh.new_ssh_key |= !args.ssh.no_ssh && args.ssh.ssh_key.is_none();
    let changes = Changes {
        mode: None,
        heal: args.heal,
        watch_only: Some(false),
        vips: (args.vip, &args.reader_vip),
        interface: args.interface.as_deref(),
        ssh: &args.ssh,
    };
    let status = stored::status(&reach.managers()?, name).await?;
    if let Some(other) =
        status.problems.iter().find(|it| it.reason.is(crate::api::kind::Reason::OtherManager))
    {
        return Err(Failure::refused(format!(
            "nothing was changed: {}. {}",
            other.reason.sentence, other.reason.remedy
        )));
    }
    let amendment = changes.plan(reach, name).await?;
    let account = amendment.definition.admin_account_on(amendment.primary(reach).await?);
    if args.dry_run {
        println!(
            "would: grant {account} its privileges, apply these changes, and harden the servers; nothing was changed"
        );
        return Ok(0);
    }
    job::confirm(args.yes || !super::ask::is_possible(), name, "protect")?;
    if !args.ssh.no_ssh {
        amendment.grant_all(reach, &Administrator::Ssh(args.ssh.clone())).await?;
    }
    amendment.apply(reach, &args.ssh).await?;
    harden::apply(reach, name).await
}

fn found_on(ssh: &Ssh, host: &str, port: u16, account: &str) -> Result<Found, String> {
    Found::on(ssh, &Address { host: host.into(), port }, account)
}

impl Changes<'_> {
    /// Prints the differences, and changes nothing.
    pub async fn plan(&self, reach: &Reach, name: &str) -> Result<Amendment, Failure> {
        let shown = stored::configuration(reach, name).await?;
        let (mut definition, mut hosts) = (shown.definition.clone(), Vec::new());
        definition.mode = self.mode.unwrap_or(definition.mode);
        definition.policy.watch_only = self.watch_only.unwrap_or(definition.policy.watch_only);
        if self.heal && definition.mode != Mode::Quorum {
            return Err(Failure::usage(HEAL_NEEDS_QUORUM));
        }
        definition.policy.heal |= self.heal;
        definition.policy.end_interval_when_healed |= self.heal;
        let uses_ssh = self.ssh.new_ssh_key || self.ssh.ssh_key.is_some();
        for server in definition.servers.iter_mut().filter(|_| uses_ssh) {
            self.ssh.check(&server.host)?;
            let found =
                found_on(self.ssh, &server.host, server.port, &shown.definition.admin_account);
            let found = found.map_err(|why| {
                Failure::refused(format!(
                    "the command mysql does not work for root on {}: {why}",
                    server.host
                ))
            })?;
            let host = self.ssh.probe(&server.host, &found.pid_file)?;
            server.ssh.get_or_insert_with(|| host.target.clone());
            server.service = server.service.take().or(host.unit.clone());
            hosts.push(host);
        }
        let vip = |cidr: &Cidr| draft::vip(*cidr, self.interface, &hosts);
        definition.writer = self.vips.0.as_ref().map(vip).transpose()?.or(definition.writer.take());
        if !self.vips.1.is_empty() {
            definition.readers = self.vips.1.iter().map(vip).collect::<Result<_, _>>()?;
        }
        let mistakes = definition.mistakes();
        if !mistakes.is_empty() {
            return Err(Failure::refused(format!("nothing was changed: {}", mistakes.join("; "))));
        }
        for line in config::difference::between(&shown.definition, &definition) {
            eprintln!("  {}", safe(&line));
        }
        Ok(Amendment { definition, version: shown.version, hosts })
    }
}

impl Amendment {
    async fn primary(&self, reach: &Reach) -> Result<&ServerDefinition, Failure> {
        let name = self.definition.name.as_str();
        let primary = stored::status(&reach.managers()?, name).await?.primary;
        primary.and_then(|it| self.definition.server(&it.as_str().into())).ok_or_else(|| {
            Failure::refused(format!("{name} has no known primary; see conclave status"))
        })
    }

    /// Gives the managers' account every privilege.
    pub async fn grant_all(
        &self,
        reach: &Reach,
        administrator: &Administrator,
    ) -> Result<(), Failure> {
        let primary = self.primary(reach).await?;
        let account = self.definition.admin_account_on(primary);
        let address = Address { host: primary.host.clone(), port: primary.port };
        accounts::grant_all(administrator, &address, account).await.map_err(|why| {
            Failure::refused(format!(
                "cannot grant the privileges on {}: {why}\nRun the output of conclave grants --all there, and repeat this command.",
                primary.name
            ))
        })
    }

    pub async fn apply(self, reach: &Reach, ssh: &Ssh) -> Result<(), Failure> {
        let name = &self.definition.name;
        if !self.hosts.is_empty() {
            // Only the managers keep a new key.
            let dir = std::env::temp_dir().join(format!("conclave-key-{}", std::process::id()));
            fs::DirBuilder::new().mode(0o700).create(&dir).map_err(|error| {
                Failure::refused(format!("cannot create {}: {error}", dir.display()))
            })?;
            let admitted =
                further::admit_managers(reach, name, (ssh, &self.hosts), Default::default(), &dir)
                    .await;
            fs::remove_dir_all(&dir).ok();
            admitted?;
            ssh.change(&self.hosts).iter().for_each(|it| eprintln!("{it}"));
        }
        let terms = ClusterApplyRequest { replaces: Some(self.version), ..Default::default() };
        stored::deliver(reach, &self.definition, terms).await.map(drop)
    }
}
