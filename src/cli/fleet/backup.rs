//! `conclave group backup` and `conclave group restore`.

mod empty;
mod local;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{
    Hosts, authority_dir,
    files::{self, File, Pack, Request},
    host_of, moving, or_without_ssh,
};
use crate::{
    api::export::Export,
    cli::{
        Done, Failure, init,
        members::{self, Member},
        reach::Reach,
        rebuild,
        waits::POLL,
    },
    tls::TlsFiles,
};

/// The longest wait for a restored manager to start. Without systemd, the operator starts it meanwhile.
const START: Duration = Duration::from_secs(300);

/// Write everything that the group needs to one file
///
/// The file holds the group's export, each manager's configuration, secrets, certificates and hooks,
/// and the CA's folder. The command reads the managers' files over your own SSH login. The file holds
/// passwords and private keys, so only you can read it. Make a new backup after each rotation.
///
/// Without SSH, run the command on a manager's host or in its container. The file then holds the files
/// of that one manager, and a restore makes those of the others from them.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "Example:\n  conclave group backup /var/backups/conclave.backup"
)]
pub struct BackupArgs {
    /// The file to write; an existing file is replaced
    file: PathBuf,
    /// The CA's folder [default: tls, or the one of conclave init]
    #[arg(long, default_value = "tls", hide_default_value = true)]
    dir: PathBuf,
    /// Read only the manager on this host [default: if SSH reaches no manager]
    #[arg(long)]
    no_ssh: bool,
    /// List the files; write nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    hosts: Hosts,
}

/// Set lost managers up again from a backup
///
/// The hosts need the package and empty data directories. The
/// command writes each manager's missing files over your own SSH login, and starts it. The managers
/// then form a new group and take the clusters over, as in conclave group rebuild.
///
/// With --on, the managers run on other hosts. The command then signs their certificates, and writes a
/// bundle for each cluster's proxies. With --only, one lost manager returns to its running group under a new ID.
///
/// A manager that already runs with an empty data directory needs no SSH. --here writes the files of
/// such a manager on its own host.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave group restore conclave.backup --only 3     one manager is lost
  conclave group restore conclave.backup              all managers are lost
  conclave group restore conclave.backup --on m4,m5,m6 --anyway
                                                      their site is lost
  conclave group restore conclave.backup --here 2     without SSH: write the files of manager 2"
)]
pub struct RestoreArgs {
    /// A file of conclave group backup
    file: PathBuf,
    /// The ID of the one lost manager
    #[arg(long, value_name = "ID")]
    only: Option<u64>,
    /// Only write the missing files of this manager, on this host; with --only, leave the ID out
    #[arg(long, value_name = "ID", conflicts_with = "anyway")]
    here: Option<Option<u64>>,
    /// The hosts of the new managers [default: their former hosts]
    #[arg(long, value_name = "HOST[:PORT],...", value_delimiter = ',', conflicts_with = "only")]
    on: Vec<String>,
    /// The folder for the CA's files and the export
    #[arg(long, default_value = "conclave-restored")]
    dir: PathBuf,
    /// Take a cluster over even if one of its servers or hosts is unreachable
    #[arg(long, conflicts_with = "only")]
    anyway: bool,
    /// Check the backup and the hosts; change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    hosts: Hosts,
}

#[derive(Serialize, Deserialize)]
struct Backup {
    conclave_backup: u32,
    export: String,
    /// By the manager's address.
    managers: BTreeMap<String, Pack>,
    authority: Vec<File>,
    /// The configuration file of the one manager in a backup that was made without SSH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    config: Option<PathBuf>,
}

impl Backup {
    /// A failure of SSH must not cost the files of the other managers. An operator may give those up if the CA's key stays.
    fn may_replace(&self, former: &Self, is_chosen: bool) -> bool {
        let has_all = self.managers.len() >= former.managers.len();
        if self.has_ca_key() { has_all || is_chosen } else { has_all && !former.has_ca_key() }
    }

    fn has_ca_key(&self) -> bool {
        self.authority.iter().any(|it| it.path.ends_with("ca.key"))
    }
}

const FORMAT: u32 = 1;

fn failed(path: &Path) -> impl Fn(std::io::Error) -> Failure {
    move |error| Failure::refused(format!("{}: {error}", path.display()))
}

pub(in crate::cli) async fn back_up(reach: &Reach, args: BackupArgs) -> Done {
    let (export, json) = rebuild::fetch(reach).await?;
    let dir = authority_dir(args.dir.clone());
    let own = files::walk(&dir).into_iter().filter(|it| it.parent() == Some(&dir));
    let authority = own.map(|it| File::read(&it).map_err(failed(&it))).collect::<Result<_, _>>()?;
    let (managers, config) = packs(reach, &export, &args)?;
    let backup = Backup { conclave_backup: FORMAT, export: json, managers, authority, config };
    for (id, manager) in &export.managers {
        let host = host_of(&manager.addr);
        let Some(pack) = backup.managers.get(&manager.addr) else {
            println!(
                "manager {id} on {host}: not read without SSH; a restore makes its files anew"
            );
            continue;
        };
        println!("manager {id} on {host}: {} files", pack.files.len());
        pack.files
            .iter()
            .filter(|_| args.dry_run)
            .for_each(|it| println!("  {}", it.path.display()));
    }
    if !backup.has_ca_key() {
        println!(
            "note: {} has no ca.key, so the backup lacks the CA's key; name its folder with --dir",
            dir.display()
        );
    }
    if backup.config.is_some()
        && let Ok(former) = read(&args.file)
        && !backup.may_replace(&former, args.no_ssh)
    {
        return Err(Failure::refused(format!(
            "{} has keys that this backup lacks, so it was not replaced; name another file",
            args.file.display()
        )));
    }
    if !backup.has_ca_key() && backup.managers.len() < export.managers.len() {
        println!(
            "note: keep the CA's folder or the other managers' certificates elsewhere, because a restore needs them"
        );
    }
    if !args.dry_run {
        conclave_durable::replace(
            &args.file,
            &serde_json::to_vec(&backup).map_err(Failure::refused)?,
            0o600,
            None,
        )
        .map_err(failed(&args.file))?;
        println!(
            "{}: {} cluster(s) and {} managers, with passwords and keys",
            args.file.display(),
            export.state.clusters.len(),
            export.managers.len()
        );
    }
    Ok(0)
}

/// The managers' files by their addresses. Without SSH these are the files of one manager, with the path of its configuration.
fn packs(
    reach: &Reach,
    export: &Export,
    args: &BackupArgs,
) -> Result<(BTreeMap<String, Pack>, Option<PathBuf>), Failure> {
    const WAY: &str =
        "run this command with --no-ssh on a manager's host, as root or as the manager's user.";
    let (mut packs, mut failure) = (BTreeMap::new(), None);
    for manager in export.managers.values().filter(|_| !args.no_ssh) {
        match args.hosts.pack(reach, &manager.addr) {
            Ok(pack) => drop(packs.insert(manager.addr.clone(), pack)),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    if !packs.is_empty() {
        return failure.map(or_without_ssh(WAY)).map_or(Ok((packs, None)), Err);
    }
    let own = local::own(reach, export, &args.hosts.manager_config).map_err(|error| {
        let of_ssh = failure.iter().map(|it| format!("{}\n", it.text())).collect::<String>();
        or_without_ssh(WAY)(Failure::refused(of_ssh + error.text()))
    })?;
    failure.iter().for_each(|it| println!("note: {}", it.text()));
    Ok((BTreeMap::from([(own.address, own.pack)]), Some(own.config)))
}

fn read(file: &Path) -> Result<Backup, Failure> {
    let backup = serde_json::from_slice::<Backup>(&fs::read(file).map_err(failed(file))?).ok();
    backup.filter(|it| it.conclave_backup == FORMAT).ok_or_else(|| {
        Failure::refused(format!(
            "{} is not a complete file of conclave group backup",
            file.display()
        ))
    })
}

pub(in crate::cli) async fn restore(reach: &Reach, mut args: RestoreArgs) -> Done {
    let backup = read(&args.file)?;
    let here = match (args.here, args.only) {
        (None, _) => None,
        (Some(Some(id)), None) | (Some(None), Some(id)) => Some(id),
        _ => return Err(Failure::usage("name the manager once: --here ID, or --only ID --here")),
    };
    if let Some(config) = &backup.config
        && args.hosts.manager_config == Path::new(files::CONFIG)
    {
        args.hosts.manager_config.clone_from(config);
    }
    // A lost manager's host has no certificate of its own.
    let scratch = tempfile::tempdir().ok();
    let of_backup = scratch.as_ref().and_then(|it| credentials(&backup, it.path()).ok()?);
    let former = Export::parse(&backup.export).map_err(Failure::refused)?;
    let addresses = |of: &Export| Vec::from_iter(of.managers.values().map(|it| it.addr.clone()));
    let reach = &match &of_backup {
        Some(it) if reach.managers().is_err() => it.with_managers(addresses(&former)),
        _ => reach.clone(),
    };
    let export = match args.only {
        Some(_) => rebuild::fetch(reach).await?.0,
        None => former,
    };
    let new_id = args.only.map(|_| export.state.unused_manager_id(export.managers.keys().copied()));
    let lost = export.managers.iter().filter(|(id, _)| args.only.is_none_or(|only| only == **id));
    let members: Vec<Member> = lost
        .map(|(id, it)| Member {
            id: new_id.unwrap_or(*id),
            address: it.addr.clone(),
            rack: it.rack.clone(),
        })
        .collect();
    let hosts = match args.on.is_empty() {
        true => Vec::new(),
        false => {
            init::manager_hosts(&args.on).map_err(|why| Failure::usage(format!("--on: {why}")))?
        }
    };
    let member = |(address, id): (&String, u64)| Member {
        id,
        address: address.clone(),
        rack: host_of(address).into(),
    };
    let mut members: Vec<Member> =
        if hosts.is_empty() { members } else { hosts.iter().zip(1..).map(member).collect() };
    members.retain(|it| args.only.is_some() || here.is_none_or(|id| id == it.id));
    if members.is_empty() {
        return Err(Failure::refused(
            "the group has no manager with that ID; conclave status lists them",
        ));
    }
    // Managers that were set up by hand may have another CA than the backup.
    let (mut running, mut is_own_certificate) = (BTreeMap::new(), args.only.is_some());
    if here.is_none() {
        running = empty::among(of_backup.as_ref().unwrap_or(reach), &members).await;
        if running.is_empty() && of_backup.is_some() {
            running = empty::among(reach, &members).await;
            is_own_certificate |= !running.is_empty();
        }
    }
    if let Some((lost, new)) = args.only.zip(new_id)
        && running.values().any(|it| *it == lost)
    {
        return Err(Failure::refused(format!(
            "the empty manager runs with the ID {lost}, which cannot be used again. Stop it, empty its data directory, and set \
             id = {new} in its configuration. Then start it, and repeat this command."
        )));
    }
    members.iter_mut().for_each(|it| it.id = running.get(&it.address).copied().unwrap_or(it.id));
    let (started, unstarted): (Vec<&Member>, Vec<&Member>) =
        members.iter().partition(|it| running.contains_key(&it.address));
    let stored = |member: &Member| {
        let any = backup.managers.values().next();
        let any = any.filter(|_| !hosts.is_empty() || backup.config.is_some());
        backup.managers.get(&member.address).or(any).cloned().ok_or_else(|| {
            Failure::refused(format!("the backup has no manager at {}", member.address))
        })
    };
    let (config, certificates) = (&args.hosts.manager_config, args.dir.join("tls"));
    let request = |member: &Member, pack: Pack, is_dry| match here {
        Some(former) => {
            local::check_host(config, [former, member.id])?;
            files::restore(config, &pack, Some(member.id), is_dry).map(|()| String::new())
        }
        None => {
            let ask = Request::Restore { pack, id: Some(member.id), is_dry };
            args.hosts.ask(&member.address, &ask).map_err(or_without_ssh(
                "start each lost manager with an empty data directory, and repeat this command. If a manager's files are lost too, \
                 first add --here to this command on its host.",
            ))
        }
    };
    let is_unsaved = |it: &&Member| !backup.managers.contains_key(&it.address);
    for member in &unstarted {
        let host = host_of(&member.address);
        let is_copied = is_unsaved(member) && !stored(member)?.identities.is_empty();
        if is_copied && !backup.has_ca_key() && !certificates.join("ca.key").exists() {
            return Err(Failure::refused(format!(
                "the manager on {host} needs a new certificate, and the backup lacks the CA's key; nothing was changed. Copy ca.key \
                 and ca.pem to {}. Or start that manager with its own files and an empty data directory, and repeat this command \
                 without --here.",
                certificates.display()
            )));
        }
        request(member, stored(member)?, true)?;
        if args.dry_run {
            println!("would: write the missing files on {host}, and start manager {}", member.id);
        }
    }
    for member in &started {
        println!("manager {} on {} runs, and is empty", member.id, host_of(&member.address));
    }
    if args.dry_run {
        return Ok(0);
    }
    let needs_files = args.only.is_none() && here.is_none() || unstarted.iter().any(is_unsaved);
    let unpacked = if needs_files { unpack(&backup, &args.dir)? } else { None };
    let reach = unpacked.filter(|_| !is_own_certificate).unwrap_or_else(|| reach.clone());
    let pack = |member: &&Member| {
        let pack = stored(member)?;
        let pack = match (is_unsaved(member), hosts.is_empty()) {
            (false, true) => Ok(pack),
            (false, false) => moving::with_managers(pack, &hosts, config),
            (true, false) => moving::moved(pack, (member, &hosts), config, &certificates),
            // The host is the former one, so the cluster file still names its witness.
            (true, true) => {
                let (has_witness, all) = (pack.has_witness, addresses(&export));
                moving::moved(pack, (member, &all), config, &certificates).map(|mut pack| {
                    pack.has_witness = has_witness;
                    moving::drop_host_files(&mut pack, config);
                    pack
                })
            }
        };
        pack.map_err(|why| Failure::refused(format!("no host was changed: {why}")))
    };
    let packs = unstarted.iter().map(pack).collect::<Result<Vec<_>, _>>()?;
    if let (Some(_), [member], [pack]) = (here, &unstarted[..], &packs[..]) {
        request(member, pack.clone(), false)?;
        println!(
            "manager {} has its files. Once each lost manager runs, repeat this command on one host without --here",
            member.id
        );
        return Ok(0);
    }
    for name in export
        .state
        .clusters
        .keys()
        .filter(|_| !hosts.is_empty() && certificates.join("ca.key").exists())
    {
        let file = args.dir.join(format!("proxy-{name}.bundle"));
        init::write_proxy_bundle(name.as_str(), &hosts, &certificates, &file)
            .map_err(Failure::refused)?;
        println!(
            "{} gives each proxy of {name} its new managers, with conclave join",
            file.display()
        );
    }
    // The manager of a running group gets the stored secrets from the others.
    for member in started.into_iter().filter(|_| args.only.is_none()) {
        empty::give_secrets(&reach, &backup, member).await;
    }
    for (member, pack) in unstarted.into_iter().zip(packs) {
        println!("starting manager {} on {}", member.id, host_of(&member.address));
        let client =
            pack.file(&config.with_file_name("client.toml")).filter(|_| !hosts.is_empty()).cloned();
        print!("{}", request(member, pack, false)?);
        let (there, until) =
            (reach.with_managers(vec![member.address.clone()]).managers()?, Instant::now() + START);
        while let Err(failure) = there.any().await {
            if Instant::now() > until {
                return Err(failure);
            }
            sleep(POLL).await;
        }
        // A surviving host has kept its list of the lost managers.
        if let Some(client) = client.filter(|_| backup.managers.contains_key(&member.address)) {
            args.hosts.ask(&member.address, &Request::Reload { files: vec![client] })?;
        }
    }
    match (args.only, members.first()) {
        (Some(lost), Some(by)) => members::replace(&reach, lost, by.clone()).await,
        _ => {
            let export = args.dir.join("export.json");
            let listed: Vec<String> =
                members.iter().map(|it| format!("{}={},{}", it.id, it.address, it.rack)).collect();
            let again = format!(
                "conclave group rebuild {} --members {}",
                export.display(),
                listed.join(" ")
            );
            let ended = rebuild::run(
                &reach,
                rebuild::Args { files: vec![export], members, anyway: args.anyway },
            )
            .await;
            ended.map_err(|it| {
                Failure::refused(format!(
                    "{}\nThe managers run. The command to repeat is: {again}",
                    it.text()
                ))
            })
        }
    }
}

/// Writes the export and the CA's folder. Returns the way to the managers with an admin certificate of the backup.
fn unpack(backup: &Backup, dir: &Path) -> Result<Option<Reach>, Failure> {
    let tls = dir.join("tls");
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&tls).map_err(failed(dir))?;
    let write = |path: PathBuf, content: &[u8]| {
        conclave_durable::replace(&path, content, 0o600, None).map_err(failed(dir)).map(|()| path)
    };
    write(dir.join("export.json"), backup.export.as_bytes())?;
    for (file, name) in backup.authority.iter().filter_map(|it| Some((it, it.path.file_name()?))) {
        write(tls.join(name), &file.content())?;
    }
    println!("{} has the export and the CA's files", dir.display());
    credentials(backup, dir)
}

/// Writes an admin certificate of the backup, and returns the way to a manager with it.
fn credentials(backup: &Backup, dir: &Path) -> Result<Option<Reach>, Failure> {
    let write = |path: PathBuf, content: &[u8]| {
        conclave_durable::replace(&path, content, 0o600, None).map_err(failed(dir)).map(|()| path)
    };
    let Some((address, pack, paths)) =
        backup.managers.iter().find_map(|(at, it)| Some((at, it, it.identities.last()?)))
    else {
        return Ok(None);
    };
    let copy = |at: usize, name: &str| {
        write(dir.join(name), &pack.file(&paths[at]).map(File::content).unwrap_or_default())
    };
    Ok(Some(Reach::at(
        address.clone(),
        TlsFiles {
            ca: copy(0, "ca.pem")?,
            cert: copy(1, "admin.pem")?,
            key: copy(2, "admin.key")?,
        },
    )))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::{config, golden};

    #[test]
    fn backup_of_each_release_opens_whole_and_has_the_files_of_each_manager() {
        opens_whole("6dd8e95", 19);
        opens_whole("a6fe361", 20);
        opens_whole("3d66bb3", 21);
        opens_whole("4472b27a", 22);
    }

    #[test]
    fn backup_of_one_manager_replaces_a_whole_one_only_on_request_and_with_the_key_of_the_ca() {
        let open = || read(&golden::path("released/4472b27a/group.backup")).unwrap();
        let (whole, mut one) = (open(), open());
        one.managers.pop_last();
        one.managers.pop_last();
        assert!(!one.may_replace(&whole, false) && one.may_replace(&whole, true));
        assert!(one.may_replace(&one, false));
        one.authority.clear();
        assert!(!one.may_replace(&whole, true) && one.may_replace(&one, false));
    }

    fn opens_whole(commit: &str, format: u32) {
        let file = golden::path(&format!("released/{commit}/group.backup"));
        let value = |text: &str| serde_json::from_str::<Value>(text).unwrap();
        let backup = read(&file).unwrap();
        assert_eq!(json!(backup), value(&fs::read_to_string(file).unwrap()));
        let export = Export::parse(&backup.export).unwrap();
        assert_eq!(json!(export), value(&backup.export));
        assert_eq!((export.state.format, export.managers.len()), (format, 3));

        let dir = tempfile::tempdir().unwrap();
        assert!(unpack(&backup, dir.path()).unwrap().is_some());
        assert!(dir.path().join("tls/ca.key").exists());
        for (id, manager) in &export.managers {
            let stored = backup.managers[&manager.addr].file(Path::new(files::CONFIG)).unwrap();
            let path = dir.path().join("manager.toml");
            fs::write(&path, stored.content()).unwrap();
            assert_eq!(
                config::load_with_notes(&path, config::ManagerConfig::parse).unwrap().0.id.0,
                *id
            );
        }
    }
}
