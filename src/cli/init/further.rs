//! Adds a further cluster to a running group. The managers store its passwords and its SSH and TLS files themselves.

use std::{fs, os::unix::fs::DirBuilderExt, path::Path};

use conclave_core::model::ClusterName;
use futures::future::join_all;
use secrecy::ExposeSecret;
use tokio::{net::TcpStream, time::timeout};

use super::{
    address::Address,
    bundle::{self, Manager},
    hosts::{Host, Ssh},
    login::SslMode,
    output::Plan,
};
use crate::{
    adapters::secrets::stored::{Entries, Entry, Name},
    api::{
        document::{ManagerDocument, job::SecretsDocument},
        pb::{SecretsRequest, admin_client::AdminClient},
    },
    cli::{
        Failure, import,
        reach::{Reach, caller, read, tell},
        stored,
        waits::POLL,
    },
    config,
};

/// The folder with the imported files that the operator copies to each running manager.
pub(super) const FOR_MANAGERS: &str = "managers";

/// The way to the running group that `named` are the managers of, or that the client configuration names.
pub(super) async fn running_group(
    reach: &Reach,
    named: &[Address],
) -> Result<Option<Reach>, Failure> {
    let reach = reach.with_managers(named.iter().map(ToString::to_string).collect());
    let listens = async |it: &Address| {
        matches!(
            timeout(POLL * 4, TcpStream::connect((it.host.as_str(), it.port))).await,
            Ok(Ok(_))
        )
    };
    if !named.is_empty() && !join_all(named.iter().map(listens)).await.contains(&true) {
        return Ok(None);
    }
    match async { stored::group_status(&reach.managers()?, "").await }.await {
        Ok(status) => Ok((!status.group.managers.is_empty()).then_some(reach)),
        Err(_) if named.is_empty() => Ok(None),
        Err(failure) => Err(Failure::refused(format!(
            "a manager runs on these hosts already, and did not answer: {}\nTo add the cluster to its group, run this command as root on a \
             manager's host, or pass --client-config. To write the bundles of a new group, pass --new-group.",
            failure.text()
        ))),
    }
}

/// The managers of the running group, in the order of their ids.
pub(super) async fn managers(reach: &Reach) -> Result<Vec<Manager>, Failure> {
    let mut all = stored::group_status(&reach.managers()?, "").await?.group.managers;
    all.sort_by_key(|it| it.id);
    let manager = |it: ManagerDocument| {
        Some(Manager { address: Address::parse(&it.address, 0).ok()?, rack: it.rack })
    };
    Ok(all.into_iter().filter_map(manager).collect())
}

pub(in crate::cli) async fn secrets(
    reach: &Reach,
    ask: SecretsRequest,
) -> Result<SecretsDocument, Failure> {
    read(
        &tell(
            reach.managers()?.any().await?,
            SecretsRequest { caller: caller(), ..ask },
            AdminClient::secrets,
        )
        .await?,
    )
}

/// Gives the secrets to every manager, lets them log in to the hosts, and applies the cluster file in `dir`.
pub(super) async fn add(reach: &Reach, plan: &Plan<'_>, dir: &Path) -> Result<(), Failure> {
    let name = &plan.definition.name;
    if stored::has_cluster(reach, name.as_str()).await? {
        return Err(Failure::refused(format!(
            "the group has a cluster {name} already; choose another --name"
        )));
    }
    let entries = entries(plan).map_err(Failure::refused)?;
    fs::DirBuilder::new()
        .mode(0o700)
        .create(dir)
        .map_err(|error| Failure::refused(format!("cannot create {}: {error}", dir.display())))?;
    let added = async {
        admit_managers(reach, name, (plan.ssh, plan.hosts), entries, dir).await?;
        let text = config::cluster::to_toml_without_policy(plan.definition);
        conclave_durable::create(&dir.join(format!("{name}.toml")), &text, 0o600)
            .map_err(Failure::refused)?;
        let (scripts, more) = (&plan.imported.scripts, plan.imported.secrets.expose_secret());
        if !scripts.is_empty() || !more.is_empty() {
            import::write_for_managers(&dir.join(FOR_MANAGERS), name.as_str(), more, scripts)
                .map_err(Failure::refused)?;
        }
        stored::deliver(reach, plan.definition, Default::default()).await.map(drop)
    };
    added.await.inspect_err(|_| drop(fs::remove_dir_all(dir)))
}

/// Gives every manager these secrets, an SSH key and the hosts' keys, and lets the managers log in to the hosts. A new key is made in
/// `dir`.
pub(super) async fn admit_managers(
    reach: &Reach,
    name: &ClusterName,
    (ssh, hosts): (&Ssh, &[Host]),
    mut entries: Entries,
    dir: &Path,
) -> Result<(), Failure> {
    let spread = SecretsRequest { spread: true, ..Default::default() };
    let theirs = secrets(reach, spread.clone()).await?.public_keys;
    // Each further key would be one more try at every login.
    let shared: Option<Vec<&String>> = theirs.iter().map(|keys| keys.first()).collect();
    let shared = shared.filter(|keys| {
        ssh.new_ssh_key && keys.iter().all(|key| hosts.iter().all(|it| it.accepts(key)))
    });
    let key = match shared {
        Some(_) => None,
        None => ssh.key(dir, name.as_str(), hosts).map_err(Failure::refused)?,
    };
    entries.extend(key.iter().map(|it| entry(name, Name::SshKey(&it.private), it.private.clone())));
    entries.extend([entry(
        name,
        Name::KnownHosts,
        hosts.iter().map(|it| it.keys.as_str()).collect(),
    )]);
    let entries = serde_json::to_string(&entries).map_err(Failure::refused)?;
    secrets(reach, SecretsRequest { entries, ..spread }).await?;
    let lines = shared
        .into_iter()
        .flatten()
        .map(|it| format!("{it} conclave-{name}"))
        .chain(key.and_then(|it| it.public));
    for line in lines.collect::<std::collections::BTreeSet<_>>() {
        ssh.authorize(hosts, &line).map_err(Failure::refused)?;
    }
    Ok(())
}

fn entry(cluster: &ClusterName, name: Name<'_>, value: String) -> (String, Entry) {
    (name.key(cluster), Entry { value: Some(value), ..Entry::default() })
}

fn entries(plan: &Plan<'_>) -> Result<Entries, String> {
    let mut all: Vec<(Name<'_>, String)> = plan
        .passwords
        .iter()
        .map(|(account, it)| (Name::Password(account), it.expose_secret().to_owned()))
        .collect();
    all.push((Name::SslMode, serde_json::json!(plan.ssl_mode).to_string()));
    let ca = plan.ssl.ssl_ca.as_ref().filter(|_| plan.ssl_mode >= SslMode::VerifyCa);
    for (name, file) in [
        (Name::SslCa, ca),
        (Name::SslCert, plan.ssl.ssl_cert.as_ref()),
        (Name::SslKey, plan.ssl.ssl_key.as_ref()),
    ] {
        all.extend(file.map(|it| bundle::read(it)).transpose()?.map(|text| (name, text)));
    }
    Ok(all.into_iter().map(|(name, value)| entry(&plan.definition.name, name, value)).collect())
}
