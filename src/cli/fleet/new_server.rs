//! Gives the host of a new server the two things that come from the managers' own files: their password, and a guard.

use std::{fs, path::Path};

use conclave_core::{model::ServerDefinition, ports::Place, state::ClusterState};
use secrecy::SecretString;

use super::{
    Hosts,
    files::{self, Request},
    is_of_group,
};
use crate::{
    adapters::{secrets::Secrets, ssh::shell::assign},
    api::{pb::SecretsRequest, text::safe},
    cli::{
        Failure,
        init::{
            self,
            late_guard::{ManagersLogin, has_manager},
        },
        reach::Reach,
        token,
    },
    tls::{Holder, TlsFiles},
};

/// Starts the guard with the files that the host has, and prints `runs`. It prints nothing if the host needs a bundle.
const START_GUARD: &str = include_str!("start_guard.sh");

/// The password of the managers' account, from the local secrets or as the managers have stored it.
pub(in crate::cli) async fn local_password(
    reach: &Reach,
    file: Option<&Path>,
    new: &Place,
) -> Result<Option<SecretString>, Failure> {
    let usual =
        Some(Path::new("/etc/conclave/secrets.toml")).filter(|it| fs::File::open(it).is_ok());
    let secrets = Secrets::load(file.or(usual)).map_err(Failure::usage)?;
    let ask = SecretsRequest { cluster: new.cluster.to_string(), ..Default::default() };
    // A manager without TLS has stored no password.
    if let Ok(stored) = init::secrets(reach, ask).await {
        secrets.stored().merge(stored.entries).map_err(Failure::refused)?;
    }
    Ok(secrets.admin_password(new))
}

/// Whether a new server needs a guard of its own. In `quorum` mode the guard beside a manager finds its servers by itself.
pub(in crate::cli) fn needs_guard(
    cluster: &ClusterState,
    server: &ServerDefinition,
    managers: &[String],
) -> bool {
    let definition = &cluster.definition;
    let is_wanted = match definition.mode.counts_acks() {
        true => !definition.policy.watch_only && !has_manager(server, managers),
        false => cluster.members.values().any(|it| it.guard.is_some()),
    };
    is_wanted && server.ssh.is_some()
}

impl Hosts {
    /// Asks the manager on this host, or else the first of `managers` whose host answers.
    pub(super) fn login(
        &self,
        reach: &Reach,
        managers: &[String],
        place: &Place,
    ) -> Result<ManagersLogin, Failure> {
        let config = &self.manager_config;
        if files::pack(config).and_then(|it| is_of_group(reach, &it)).unwrap_or(false) {
            return ManagersLogin::of(&files::load(config)?, place).map_err(Failure::refused);
        }
        let (address, _) = self.any_pack(reach, managers)?;
        let request = Request::Login {
            cluster: place.cluster.clone(),
            account: place.admin_account.clone(),
            server: Box::new(place.server.clone()),
        };
        let answer = self.ask(address, &request)?;
        let login = answer.lines().next_back().and_then(|it| serde_json::from_str(it).ok());
        login.ok_or_else(|| Failure::refused(format!("{address} has given no usable answer")))
    }

    /// The server works without its guard, so a failure becomes a note.
    pub(in crate::cli) async fn start_guard(
        &self,
        reach: &Reach,
        place: &Place,
        (managers, certificates): (&[String], &Path),
    ) {
        let name = &place.server.name;
        match self.install_guard(reach, place, (managers, certificates)).await {
            Ok(()) => println!("the guard of {name} runs"),
            Err(failure) => println!(
                "note: {name} has no guard yet: {}\nRemove the cause, and run this command again.",
                safe(failure.text())
            ),
        }
    }

    async fn install_guard(
        &self,
        reach: &Reach,
        place: &Place,
        (managers, certificates): (&[String], &Path),
    ) -> Result<(), Failure> {
        let Place { cluster, server, .. } = place;
        let (user, host) = match &server.ssh {
            Some(ssh) => (ssh.user.clone(), &ssh.host),
            None => (self.ssh_user.clone(), &server.host),
        };
        let there = Self { ssh_user: user, ..self.clone() };
        let names = assign(&[("cluster", cluster.as_str()), ("server", server.name.as_str())]);
        if there.run(host, "sh", &format!("{names}{START_GUARD}"))?.lines().next_back()
            == Some("runs")
        {
            return Ok(());
        }
        super::check_authority(reach, certificates)?;
        let login = self.login(reach, managers, place)?;
        // A lost host of the same name could ask for this server's lease.
        let old = TlsFiles::of(certificates, &format!("guard-{cluster}-{}", server.name));
        if let Ok(holder) = Holder::of_file(&old.cert) {
            token::revoke(reach, holder).await?;
            fs::remove_file(&old.key).and(fs::remove_file(&old.cert)).map_err(Failure::refused)?;
        }
        let bundle = login.guard_bundle(place, managers, certificates).map_err(Failure::refused)?;
        there.run(host, "conclave join -", &bundle).map(drop)
    }
}
