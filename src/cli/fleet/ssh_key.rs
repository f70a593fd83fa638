//! `conclave group rotate-ssh-key`.
//!
//! ```text
//!   the hosts accept the new key -> the managers offer it first -> each manager logs in with it -> the hosts drop the former keys
//! ```
//! Each key that a manager offers first is authorized on every host, so a fence can log in after any step. A repeated command
//! makes another key, and treats that of the interrupted one as a former key.

use std::collections::BTreeSet;

use conclave_core::model::{ClusterName, ServerName, SshTarget};

use super::{
    Hosts,
    files::{File, Request},
};
use crate::{
    adapters::secrets::stored::{Entries, Entry, Name, digest},
    api::{pb::SecretsRequest, text::safe},
    cli::{
        Done, Failure, check,
        init::{
            hosts::{self, Ssh},
            secrets,
        },
        reach::Reach,
        stored,
    },
};

/// Replace the managers' SSH key on every host
///
/// With your own SSH login, the command adds a new key to authorized_keys on the hosts of all clusters.
/// Every manager then logs in to every host with it. Only then does the command remove the former keys.
/// It also replaces the key file that conclave join has installed, because hooks may use that file.
/// It refuses if a host or a manager does not answer. After an interruption, run it again.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct Args {
    /// Make an ECDSA key [default: only if a host refuses Ed25519, as under a FIPS policy]
    #[arg(long)]
    ecdsa: bool,
    /// Check the hosts and the managers, and show the steps; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Leave the managers' key files alone; no hook uses them
    #[arg(long)]
    keep_files: bool,
    #[command(flatten)]
    hosts: Hosts,
}

/// One account on one host, as the operator's `ssh` reaches it.
struct Login {
    ssh: Ssh,
    name: String,
}

/// The hosts with an SSH login, each with its cluster and its address as a server.
type Targets = Vec<(ClusterName, ServerName, String, SshTarget)>;

pub(in crate::cli) async fn run(reach: &Reach, args: Args) -> Done {
    let unchanged = |why: &str| Failure::refused(format!("nothing was changed: {why}"));
    let targets = targets(reach).await?;
    if targets.is_empty() {
        return Err(unchanged("no server of this group has an SSH login"));
    }
    let former = store(reach, Entries::new()).await.map_err(|it| unchanged(it.text()))?;
    let (mut logins, mut needs_ecdsa) = (Vec::new(), args.ecdsa);
    for (at, (_, _, alias, target)) in targets.iter().enumerate() {
        if targets[..at].iter().all(|it| it.3 != *target) {
            let (ssh, name) = Ssh::reaching(target, alias);
            needs_ecdsa |= ssh.refuses_ed25519(&name).map_err(|why| {
                unchanged(&format!(
                    "SSH to {name} failed: {why}\nEvery host must be up. Make \"{} true\" work from this host.",
                    ssh.as_root(&name)
                ))
            })?;
            logins.push(Login { ssh, name });
        }
    }
    let files = key_files(reach, &args).await.map_err(|it| unchanged(it.text()))?;
    let names = Vec::from_iter(logins.iter().map(|it| it.name.as_str())).join(", ");
    if args.dry_run {
        let kind = if needs_ecdsa { "ECDSA" } else { "Ed25519" };
        println!("would: add a new {kind} key to authorized_keys on {names}");
        println!("would: let every manager log in to these hosts with it");
        for (manager, found) in &files {
            found.iter().for_each(|it| {
                println!("would: replace {} of the manager {manager}", it.path.display())
            });
        }
        println!("would: remove the managers' former keys there\nnothing was changed");
        return Ok(0);
    }

    // The comment tells this group's lines from those of another group on the same host.
    let group = stored::group_status(&reach.managers()?, "").await?.group.id;
    let (private, public) = new_key(needs_ecdsa).map_err(|why| unchanged(&why))?;
    let line = format!("{public} conclave-{group}");
    let introduced = async {
        for login in &logins {
            login.ssh.authorize_on(&login.name, &line, &former)?;
        }
        println!("The new key is in authorized_keys on {names}.");
        let stored = store(reach, [entry(&public, Some(private.clone()))].into()).await;
        stored.map_err(|it| it.text().to_owned())?;
        prove(reach, &targets, &public).await
    };
    if let Err(why) = introduced.await {
        // A manager that has not learnt of the deletion falls back to its former key.
        store(reach, [entry(&public, None)].into()).await.ok();
        for login in &logins {
            login.ssh.withdraw(&login.name, &[public.clone()].into(), "").ok();
        }
        return Err(Failure::refused(format!("{why}\nThe managers keep their former key.")));
    }
    println!("Every manager has logged in to every host with the new key.");

    for (manager, found) in files.iter().filter(|it| !it.1.is_empty()) {
        let files = found.iter().map(|it| it.with_content(private.as_bytes())).collect();
        args.hosts.ask(manager, &Request::Reload { files }).map_err(|failure| {
            Failure::refused(format!(
                "the hosts accept both keys, because a key file was not replaced: {}\nRun this command again.",
                failure.text()
            ))
        })?;
    }
    for login in &logins {
        let name = &login.name;
        let printed = login.ssh.withdraw(name, &former, &line).map_err(|why| {
            Failure::refused(format!(
                "the managers use the new key, but the former key stays on {name}: {why}\nRun this command again."
            ))
        })?;
        match (printed.contains("foreign"), printed.contains("removed")) {
            (true, _) => println!(
                "warning: {name} still accepts a former key, from a line of authorized_keys that Conclave has not written. The \
                 managers no longer need it. Remove that line unless somebody else uses the key."
            ),
            (false, true) => println!("The former key is removed from {name}."),
            (false, false) => println!(
                "warning: ~/.ssh/authorized_keys on {name} has no former key. If another file there has one, remove it."
            ),
        }
    }
    store(reach, former.iter().map(|it| entry(it, None)).collect()).await.map_err(|failure| {
        Failure::refused(format!(
            "the managers use the new key, but still store the former one: {}\nRun this command again.",
            failure.text()
        ))
    })?;
    println!("The key is replaced. An older backup lacks it, so run conclave group backup now.");
    Ok(0)
}

async fn targets(reach: &Reach) -> Result<Targets, Failure> {
    let mut all = Targets::new();
    for cluster in stored::group_status(&reach.managers()?, "").await?.clusters {
        let definition = stored::configuration(reach, &cluster.name).await?.definition;
        let copies = definition.binlog_servers.iter().map(|it| it.as_server());
        for server in definition.servers.iter().cloned().chain(copies) {
            all.extend(
                server.ssh.map(|ssh| (definition.name.clone(), server.name, server.host, ssh)),
            );
        }
    }
    Ok(all)
}

/// Each manager's address, and its files with a key that Conclave has made. Only hooks need them, so a group without hooks may run
/// on hosts that the operator cannot log in to.
async fn key_files(reach: &Reach, args: &Args) -> Result<Vec<(String, Vec<File>)>, Failure> {
    let status = stored::group_status(&reach.managers()?, "").await?;
    let mut has_hooks = false;
    for cluster in &status.clusters {
        let definition = stored::configuration(reach, &cluster.name).await?.definition;
        has_hooks |= !definition.hooks.is_empty() || definition.policy.rebuild_hook.is_some();
    }
    let is_own_key = |file: &File| {
        let key = russh::keys::PrivateKey::from_openssh(file.content());
        key.is_ok_and(|it| it.comment().to_string().starts_with("conclave-"))
    };
    let mut all = Vec::new();
    for manager in status.group.managers.into_iter().filter(|_| !args.keep_files) {
        match args.hosts.pack(reach, &manager.address) {
            Ok(pack) => {
                let files = Vec::from_iter(pack.own_files().filter(|it| is_own_key(it)).cloned());
                if has_hooks && files.is_empty() {
                    return Err(Failure::refused(format!(
                        "manager {} has no key file that Conclave has made, and a hook may log in with its present key. If one \
                         does, give that key a line of your own in authorized_keys on each host. Then pass --keep-files.",
                        manager.id
                    )));
                }
                all.push((manager.address, files));
            }
            Err(failure) if has_hooks => {
                return Err(Failure::refused(format!(
                    "cannot read the key file of manager {}: {}\nIf no hook uses that file, pass --keep-files.",
                    manager.id,
                    failure.text()
                )));
            }
            Err(failure) => {
                println!(
                    "note: manager {} keeps its former key file as a spare: {}",
                    manager.id,
                    failure.text()
                );
            }
        }
    }
    Ok(all)
}

/// The private key, and the public one without a comment. Only the managers keep them.
fn new_key(needs_ecdsa: bool) -> Result<(String, String), String> {
    let dir =
        tempfile::tempdir().map_err(|it| format!("cannot create a temporary folder: {it}"))?;
    let (private, line) = hosts::generate(dir.path(), "conclave-rotated", needs_ecdsa)?;
    Ok((private, line.split_whitespace().take(2).collect::<Vec<_>>().join(" ")))
}

fn entry_name(public: &str) -> String {
    Name::RotatedSshKey(public).key(&"".into())
}

fn entry(public: &str, private: Option<String>) -> (String, Entry) {
    (entry_name(public), Entry { value: private, ..Entry::default() })
}

/// Gives the entries to every manager, and returns the managers' public keys.
async fn store(reach: &Reach, entries: Entries) -> Result<BTreeSet<String>, Failure> {
    let entries = serde_json::to_string(&entries).map_err(Failure::refused)?;
    let ask = SecretsRequest { entries, spread: true, ..Default::default() };
    Ok(secrets(reach, ask).await?.public_keys.into_iter().flatten().collect())
}

/// Every manager opens a new session to every host, and names the key that the host has accepted.
async fn prove(reach: &Reach, known: &Targets, public: &str) -> Result<(), String> {
    let (file, text) = (digest(&entry_name(public)), |it: Failure| it.text().to_owned());
    let managers = reach.managers().map_err(text)?;
    for cluster in known.iter().map(|it| &it.0).collect::<BTreeSet<_>>() {
        for found in check::hosts(&managers, cluster.as_str()).await.map_err(text)? {
            for (_, server, ..) in known.iter().filter(|it| it.0 == *cluster) {
                let why = match found.logins.iter().find(|it| it.server == server.as_str()) {
                    None => "that manager does not answer".into(),
                    Some(login) => match (&login.trouble, &login.key_file) {
                        (Some(trouble), _) => safe(trouble),
                        (None, Some(used)) if used.ends_with(&file) => continue,
                        (None, _) => "it has used a former key. Either that manager is older than this command, or sshd does not \
                                      read ~/.ssh/authorized_keys, or sshd refuses this type of key; try --ecdsa"
                            .to_owned(),
                    },
                };
                return Err(format!(
                    "manager {} has not logged in to the host of {server} with the new key: {why}",
                    found.manager
                ));
            }
        }
    }
    match targets(reach).await.map_err(text)? == *known {
        true => Ok(()),
        false => Err("the group's hosts have changed meanwhile; run this command again".into()),
    }
}
