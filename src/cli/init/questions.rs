//! The questions of `conclave init`. Their defaults lead to the standard set-up (docs/reference/proved.md).

use conclave_core::model::{Mode, ServerFacts};

use super::{
    Accounts, Args, HEAL_NEEDS_QUORUM, accounts, address::Address, administrator::Administrator,
    ask, draft, login::Login, mode, name, proxy, server, topology::Topology,
};
use crate::{
    adapters::secrets::Secrets,
    cli::{Failure, Output},
    config::modes::{Assessment, Verdict},
};

/// The answer that puts the managers on the database hosts.
const BESIDE_SERVERS: &str = "the database hosts";

impl Args {
    /// Whether the operator wants witnesses for two servers. Without a question, a hint names the flag.
    pub(super) fn offer_witnesses(&self, facts: &[&ServerFacts]) -> Result<bool, Failure> {
        if facts.len() != 2 || self.no_witnesses {
            return Ok(false);
        }
        let has_other_mode = self.mode.is_some_and(|mode| mode != Mode::Quorum);
        if self.check || has_other_mode || !ask::is_possible() {
            if self.output == Output::Table {
                println!("With --witnesses, these two servers can use quorum mode.\n");
            }
            return Ok(false);
        }
        eprintln!(
            "With a witness beside each of three managers, these two servers can use quorum mode.\n\
             Each commit then waits for the witnesses, which store its rows unencrypted."
        );
        ask::yes_or_no("Use witnesses", "--witnesses")
    }

    /// A command that names its mode gets no question, because it may be in a script that runs on a terminal.
    pub(super) fn wants_healing(&self, mode: Mode) -> Result<bool, Failure> {
        if mode != Mode::Quorum {
            return if self.heal { Err(Failure::usage(HEAL_NEEDS_QUORUM)) } else { Ok(false) };
        }
        if self.heal
            || self.no_heal
            || self.lacks_ssh()
            || self.mode.is_some()
            || self.witnesses
            || !ask::is_possible()
        {
            return Ok(self.heal);
        }
        eprintln!(
            "With healing, the managers make a crashed primary a replica again, if that loses no write.\n\
             They then allow the next failover at once, in place of eight hours later."
        );
        ask::yes_or_no("Use healing", "--heal")
    }

    /// Whether a person gets that question, because no flag, file or variable names an account.
    fn offers_account(&self, cluster: &str) -> Result<bool, Failure> {
        let Accounts { user, password_file, imported, create_account, .. } = &self.accounts;
        let secrets = Secrets::load(None).map_err(Failure::usage)?;
        let is_named = user.is_some()
            || password_file.is_some()
            || imported.is_some()
            || secrets.mysql_password(&cluster.into(), "conclave").is_some();
        Ok(ask::is_possible() && !(is_named || *create_account || self.check))
    }

    /// The operator has chosen managers that act without SSH.
    pub(super) fn lacks_ssh(&self) -> bool {
        self.ssh.no_ssh && !self.watch_only
    }

    /// Who creates the managers' account.
    pub(super) fn administrator(&self, cluster: &str) -> Result<Administrator, Failure> {
        match self.accounts.has_no_ssh || self.credentials.are_given() {
            true => self.credentials.read(cluster, &self.ssl),
            false => Ok(Administrator::Ssh(self.ssh.clone())),
        }
    }

    /// Prints a change at once, because a later step may fail.
    pub(super) fn report(&mut self, change: String) {
        match self.output {
            Output::Table => println!("{change}"),
            Output::Json => eprintln!("{change}"),
        }
        self.changes.push(change);
    }

    /// Also returns the administrator who has created the account.
    pub(super) async fn ask_for_login(
        &mut self,
    ) -> Result<(Login, Option<Administrator>), Failure> {
        if self.servers.is_empty() {
            let question = "Address of the primary";
            self.servers.push(ask::until_valid(question, None, "the address of a server", server)?);
        }
        let has_default = self.check || self.orchestrator.is_some();
        let given = self.name.take().or(has_default.then(|| "app1".to_owned()));
        let cluster =
            ask::unless_given(given, "Name for the cluster", Some("app1"), "--name", name)?;
        if self.offers_account(&cluster)? {
            let how = if self.accounts.has_no_ssh { "with root's password" } else { "over SSH" };
            eprintln!(
                "The managers need a MySQL account. This command can create it on the primary, {how}."
            );
            self.accounts.create_account =
                ask::yes_or_no("Create the account conclave", "--create-account")?;
            if self.accounts.create_account {
                self.ssh.ask_for_user()?;
            }
        }
        let administrator =
            self.accounts.create_account.then(|| self.administrator(&cluster)).transpose()?;
        if let Some(administrator) = &administrator {
            let Accounts { user, password_file, account_host, .. } = &mut self.accounts;
            let file = password_file.get_or_insert_with(|| format!("{cluster}.password").into());
            let account = (user.as_deref().unwrap_or("conclave"), account_host.as_str());
            let changes =
                accounts::create(administrator, &self.servers[0], account, file, self.watch_only)
                    .await?;
            changes.into_iter().for_each(|it| self.report(it));
        }
        let cluster = cluster.as_str().into();
        if let Some((user, password)) = self.accounts.imported.take() {
            return Ok((Login { cluster, user, password, ssl: self.ssl.clone() }, administrator));
        }
        let Accounts { user, password_file, .. } = &self.accounts;
        let given = user.clone().or(password_file.as_ref().map(|_| "conclave".to_owned()));
        let question = "MySQL account for the managers";
        let user =
            ask::unless_given(given, question, Some("conclave"), "--user", |it| Ok(it.into()))?;
        let in_environment =
            Secrets::load(None).map_err(Failure::usage)?.mysql_password(&cluster, &user);
        let password = match (password_file, in_environment) {
            (Some(file), _) => ask::password_file(file)?,
            (None, Some(password)) => password,
            (None, None) => ask::password(&format!("Password of {user}"), "--password-file")?,
        };
        Ok((Login { cluster, user, password, ssl: self.ssl.clone() }, administrator))
    }

    /// Returns the managers' addresses, or `None` for the database hosts. `--check` asks for none of this, and a running group needs no addresses.
    pub(super) fn ask_for_managers_and_hosts(
        &mut self,
        has_group: bool,
    ) -> Result<Option<Vec<Address>>, Failure> {
        let managers = match self.managers.is_empty() {
            false => Some(
                draft::manager_addresses(&self.managers.join(","))
                    .map_err(|why| Failure::usage(format!("--managers: {why}")))?,
            ),
            true if self.check || has_group => Some(Vec::new()),
            true => ask::until_valid(
                "Hosts of the three managers",
                ask::proposal(BESIDE_SERVERS),
                "--managers",
                |it| (it != BESIDE_SERVERS).then(|| draft::manager_addresses(it)).transpose(),
            )?,
        };
        if !self.no_http && managers.iter().flatten().any(|it| it.port == self.http_port) {
            return Err(Failure::usage(
                "a manager's port is also the HTTP port; change --http-port",
            ));
        }
        let is_chosen = self.ssh.new_ssh_key || self.ssh.ssh_key.is_some();
        if self.check && !is_chosen {
            return Ok(managers);
        }
        self.ssh.complete()?;
        if self.ssh.no_ssh && (self.vip.is_some() || !self.reader_vip.is_empty()) {
            return Err(Failure::usage("the managers need SSH to move a VIP"));
        }
        if !self.ssh.no_ssh && self.vip.is_none() && self.proxy.is_none() && !self.check {
            if ask::is_possible() {
                let proxy = if has_group {
                    ""
                } else {
                    "  proxy   use Conclave's proxy, which works in any network\n"
                };
                eprintln!(
                    "The applications need a route to the primary:\n{proxy}  \
                     VIP     move an address such as 192.0.2.100/24 between the database hosts\n  \
                     none    use a load balancer or a hook of your own"
                );
            }
            let parse = |answer: &str| match answer {
                "none" => Ok((None, None)),
                "proxy" if !has_group => Ok((None, proxy::WRITER.parse().ok())),
                vip => vip.parse().map(|it| (Some(it), None)),
            };
            let default = match ask::is_possible() {
                true => (!has_group).then_some("proxy"),
                false => Some("none"),
            };
            (self.vip, self.proxy) = ask::until_valid("Route", default, "--vip", parse)?;
        }
        Ok(managers)
    }
}

/// The managers' addresses on the first three database hosts.
pub(super) fn managers_beside(topology: &Topology) -> Result<Vec<Address>, Failure> {
    let hosts: Vec<&str> =
        topology.servers.iter().take(3).map(|it| &*it.seen.address.host).collect();
    draft::manager_addresses(&hosts.join(",")).or_else(|_| {
        eprintln!("The servers are on fewer than three hosts.");
        ask::until_valid(
            "Hosts of the three managers",
            None,
            "--managers",
            draft::manager_addresses,
        )
    })
}

/// On a terminal, `quorum` is proposed if `harden` can provide it. Another mode is proposed only if it is the strongest and ready.
pub(super) fn choose(given: Option<Mode>, modes: &[Assessment]) -> Result<Mode, Failure> {
    let possible = |mode: Mode| {
        let barred = modes.iter().find(|it| it.mode == mode && it.verdict == Verdict::NotPossible);
        barred.map_or(Ok(mode), |barred| {
            let needs: Vec<&str> = barred.needs.iter().map(|it| it.text.as_str()).collect();
            Err(format!("mode {} is not possible; it needs {}", mode.as_str(), needs.join("; ")))
        })
    };
    if let Some(mode) = given {
        return possible(mode).map_err(Failure::refused);
    }
    let strongest = modes.iter().find(|it| it.verdict != Verdict::NotPossible);
    let proposed = strongest.filter(|it| it.verdict == Verdict::Ready || it.mode == Mode::Quorum);
    let default = proposed.and_then(|it| ask::proposal(it.mode.as_str()));
    ask::until_valid("Mode", default, "--mode", |answer| possible(mode(answer)?))
}
