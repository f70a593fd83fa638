//! `conclave group backup` and `conclave group restore`.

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
    host_of, moving,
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
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave group restore conclave.backup --only 3     one manager is lost
  conclave group restore conclave.backup              all managers are lost
  conclave group restore conclave.backup --on m4,m5,m6 --anyway
                                                      their site is lost"
)]
pub struct RestoreArgs {
    /// A file of conclave group backup
    file: PathBuf,
    /// The ID of the one lost manager
    #[arg(long, value_name = "ID")]
    only: Option<u64>,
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
}

const FORMAT: u32 = 1;

fn failed(path: &Path) -> impl Fn(std::io::Error) -> Failure {
    move |error| Failure::refused(format!("{}: {error}", path.display()))
}

pub(in crate::cli) async fn back_up(reach: &Reach, args: BackupArgs) -> Done {
    let (export, json) = rebuild::fetch(reach).await?;
    let dir = authority_dir(args.dir);
    let own = files::walk(&dir).into_iter().filter(|it| it.parent() == Some(&dir));
    let authority = own.map(|it| File::read(&it).map_err(failed(&it))).collect::<Result<_, _>>()?;
    let mut backup =
        Backup { conclave_backup: FORMAT, export: json, managers: BTreeMap::new(), authority };
    for (id, manager) in &export.managers {
        let pack = args.hosts.pack(reach, &manager.addr)?;
        println!("manager {id} on {}: {} files", host_of(&manager.addr), pack.files.len());
        pack.files
            .iter()
            .filter(|_| args.dry_run)
            .for_each(|it| println!("  {}", it.path.display()));
        backup.managers.insert(manager.addr.clone(), pack);
    }
    if !dir.join("ca.key").exists() {
        println!(
            "note: {} has no ca.key, so the backup lacks the CA's key; name its folder with --dir",
            dir.display()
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

fn read(file: &Path) -> Result<Backup, Failure> {
    let backup = serde_json::from_slice::<Backup>(&fs::read(file).map_err(failed(file))?).ok();
    backup.filter(|it| it.conclave_backup == FORMAT).ok_or_else(|| {
        Failure::refused(format!(
            "{} is not a complete file of conclave group backup",
            file.display()
        ))
    })
}

pub(in crate::cli) async fn restore(reach: &Reach, args: RestoreArgs) -> Done {
    let backup = read(&args.file)?;
    let export = match args.only {
        Some(_) => rebuild::fetch(reach).await?.0,
        None => Export::parse(&backup.export).map_err(Failure::refused)?,
    };
    let new_id = args.only.and(export.managers.keys().max()).map(|it| it + 1);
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
    let members =
        if hosts.is_empty() { members } else { hosts.iter().zip(1..).map(member).collect() };
    if members.is_empty() {
        return Err(Failure::refused(
            "the group has no manager with that ID; conclave status lists them",
        ));
    }
    let stored = |member: &Member| {
        let any = backup.managers.values().next().filter(|_| !hosts.is_empty());
        backup.managers.get(&member.address).or(any).cloned().ok_or_else(|| {
            Failure::refused(format!("the backup has no manager at {}", member.address))
        })
    };
    let request = |member: &Member, pack, is_dry| {
        args.hosts.ask(&member.address, &Request::Restore { pack, id: Some(member.id), is_dry })
    };
    for member in &members {
        request(member, stored(member)?, true)?;
        if args.dry_run {
            println!(
                "would: write the missing files on {}, and start manager {}",
                host_of(&member.address),
                member.id
            );
        }
    }
    if args.dry_run {
        return Ok(0);
    }
    let reach = if args.only.is_some() {
        reach.clone()
    } else {
        unpack(&backup, &args.dir)?.unwrap_or_else(|| reach.clone())
    };
    let (config, certificates) = (&args.hosts.manager_config, args.dir.join("tls"));
    let pack = |member: &Member| {
        let pack = stored(member)?;
        let pack = match backup.managers.contains_key(&member.address) {
            _ if hosts.is_empty() => Ok(pack),
            true => moving::with_managers(pack, &hosts, config),
            false => moving::moved(pack, (member, &hosts), config, &certificates),
        };
        pack.map_err(|why| Failure::refused(format!("no host was changed: {why}")))
    };
    let packs = members.iter().map(pack).collect::<Result<Vec<_>, _>>()?;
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
    for (member, pack) in members.iter().zip(packs) {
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
