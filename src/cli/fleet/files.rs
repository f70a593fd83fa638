//! `conclave manager-files`: reads, writes or deletes the files of the manager on this host.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, Read, stdin},
    os::unix::fs::{MetadataExt, PermissionsExt, chown},
    path::{Path, PathBuf},
    process::Command,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use conclave_core::{
    model::{ClusterName, ServerDefinition},
    ports::Place,
};
use nix::{
    sys::signal::{Signal, kill},
    unistd::{Pid, Uid, User},
};
use serde::{Deserialize, Serialize};

use crate::{
    adapters::{
        mysql::saved,
        secrets::{Secrets, stored},
    },
    cli::{
        Done, Failure, guard,
        init::{hosts, late_guard::ManagersLogin, witnesses},
    },
    config::{self, ClientConfig, ManagerConfig, Security, witness::WitnessConfig},
    tls::TlsFiles,
};

/// The configuration that the packaged unit reads.
pub(super) const CONFIG: &str = "/etc/conclave/manager.toml";

/// The largest file in a backup.
const MOST_BYTES: u64 = 64 << 20;

#[derive(Debug, clap::Args)]
pub struct Args {
    #[arg(long)]
    config: PathBuf,
}

/// It arrives on standard input. It has no `Debug`, because files hold secrets.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Prints a [`Pack`].
    Pack,
    /// Replaces files, and makes the manager and the witness beside it read them.
    Reload { files: Vec<File> },
    /// Writes the missing files of a manager without data, and starts it. `id` replaces the one in its configuration.
    Restore { pack: Pack, id: Option<u64>, is_dry: bool },
    /// Writes these files unless the host has a witness's configuration, and starts the witness.
    Witness { files: Vec<File> },
    /// Prints the manager's [`ManagersLogin`] for this server.
    Login { cluster: ClusterName, account: String, server: Box<ServerDefinition> },
    /// Stops the manager and an unused witness, and deletes their files.
    Remove,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct File {
    pub path: PathBuf,
    mode: u32,
    /// A name, because another host may number its users differently.
    owner: String,
    base64: String,
}

/// Every file that a manager and the witness beside it need, but for the Raft log and the witness's directory.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Pack {
    pub files: Vec<File>,
    /// The CA, the certificate and the key: first the manager's, then those of the command line on its host.
    pub identities: Vec<[PathBuf; 3]>,
    data_dir: PathBuf,
    /// The witness was running.
    #[serde(default)]
    pub has_witness: bool,
}

impl File {
    pub fn new(path: PathBuf, (mode, owner): (u32, &str), content: &[u8]) -> Self {
        Self { path, mode, owner: owner.into(), base64: STANDARD.encode(content) }
    }

    pub fn read(path: &Path) -> io::Result<Self> {
        let meta = fs::metadata(path)?;
        if meta.len() > MOST_BYTES {
            return Err(io::Error::other("it is larger than 64 MiB"));
        }
        let owner = User::from_uid(Uid::from_raw(meta.uid()))
            .ok()
            .flatten()
            .map_or("root".into(), |it| it.name);
        Ok(Self {
            path: path.into(),
            mode: meta.mode() & 0o777,
            owner,
            base64: STANDARD.encode(fs::read(path)?),
        })
    }

    pub fn content(&self) -> Vec<u8> {
        STANDARD.decode(&self.base64).unwrap_or_default()
    }

    pub fn at(self, path: PathBuf) -> Self {
        Self { path, ..self }
    }

    pub fn with_content(&self, content: &[u8]) -> Self {
        Self { base64: STANDARD.encode(content), ..self.clone() }
    }

    /// A new folder in `data_dir` belongs to the file's owner.
    fn write(&self, data_dir: &Path) -> io::Result<()> {
        let user = User::from_name(&self.owner)?.ok_or_else(|| {
            io::Error::other(format!(
                "this host has no user {}; install the package first",
                self.owner
            ))
        })?;
        let missing: Vec<&Path> =
            self.path.ancestors().skip(1).take_while(|it| !it.exists()).collect();
        for dir in missing.into_iter().rev() {
            fs::create_dir(dir)?;
            let is_private = dir.starts_with(data_dir);
            fs::set_permissions(
                dir,
                fs::Permissions::from_mode(if is_private { 0o700 } else { 0o755 }),
            )?;
            chown(
                dir,
                is_private.then(|| user.uid.as_raw()),
                is_private.then(|| user.gid.as_raw()),
            )?;
        }
        let owner = fs::metadata(&self.path)
            .map_or((user.uid.as_raw(), user.gid.as_raw()), |it| (it.uid(), it.gid()));
        conclave_durable::replace(&self.path, &self.content(), self.mode, Some(owner))
    }
}

impl Pack {
    pub fn replace(&mut self, path: &Path, content: &[u8]) {
        for file in self.files.iter_mut().filter(|it| it.path == path) {
            *file = file.with_content(content);
        }
    }

    /// The files outside the manager's data directory.
    pub fn own_files(&self) -> impl Iterator<Item = &File> {
        self.files.iter().filter(|it| !it.path.starts_with(&self.data_dir))
    }

    pub fn file(&self, path: &Path) -> Option<&File> {
        self.files.iter().find(|it| it.path == path)
    }
}

fn failed(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::refused(format!("{}: {error}", path.display()))
}

pub(in crate::cli) fn run(Args { config }: &Args) -> Done {
    match serde_json::from_reader(stdin().lock())
        .map_err(|_| Failure::usage("the request is from another version of conclave"))?
    {
        Request::Pack => {
            println!("{}", serde_json::to_string(&pack(config)?).map_err(Failure::refused)?)
        }
        Request::Reload { files } => {
            let data_dir = load(config)?.data_dir;
            files.iter().try_for_each(|it| it.write(&data_dir).map_err(failed(&it.path)))?;
            processes("manager", config)
                .into_iter()
                .chain(witness_processes(config))
                .try_for_each(|pid| kill(pid, Signal::SIGHUP))
                .map_err(Failure::refused)?;
        }
        Request::Restore { pack, id, is_dry } => restore(config, &pack, id, is_dry)?,
        Request::Witness { files } => {
            let is_new = !config.with_file_name(witnesses::CONFIG).exists();
            for file in files.iter().filter(|_| is_new) {
                // No folder is below the manager's file, so each new folder is public.
                file.write(config).map_err(failed(&file.path))?;
            }
            start_witness(config)?;
        }
        Request::Login { cluster, account, server } => {
            let place = Place { cluster, admin_account: account, server: *server };
            let login = ManagersLogin::of(&load(config)?, &place).map_err(Failure::refused)?;
            println!("{}", serde_json::to_string(&login).map_err(Failure::refused)?)
        }
        Request::Remove => remove(config)?,
    }
    Ok(0)
}

pub(super) fn load(config: &Path) -> Result<ManagerConfig, Failure> {
    Ok(config::load_with_notes(config, ManagerConfig::parse)?.0)
}

/// The regular files at or below a path.
pub(super) fn walk(path: &Path) -> Vec<PathBuf> {
    match fs::read_dir(path).ok().filter(|_| !path.is_symlink()) {
        Some(entries) => entries.flatten().flat_map(|it| walk(&it.path())).collect(),
        None => path.is_file().then(|| path.to_owned()).into_iter().collect(),
    }
}

pub(super) fn pack(config: &Path) -> Result<Pack, Failure> {
    let manager = load(config)?;
    let client = config.with_file_name("client.toml");
    let of_client =
        config::load_with_notes(&client, ClientConfig::parse).ok().map(|(it, _)| it.security);
    let identity = |security: Security| match security {
        Security::Tls(TlsFiles { ca, cert, key }) => Some([ca, cert, key]),
        Security::Insecure => None,
    };
    let identities: Vec<[PathBuf; 3]> = [Some(manager.security.clone()), of_client]
        .into_iter()
        .flatten()
        .filter_map(identity)
        .collect();
    let ssh = Secrets::load(Some(&manager.secrets)).map_err(Failure::refused)?.current_ssh();
    let mut paths = vec![
        config.into(),
        client,
        config.with_file_name(witnesses::CONFIG),
        manager.secrets.with_extension("d"),
        manager.data_dir.join(stored::FOLDER),
    ];
    paths.extend(own_folder(config).map(Into::into));
    paths.extend(
        ssh.key_file
            .iter()
            .chain(&ssh.more_key_files)
            .chain(&ssh.known_hosts)
            .chain(identities.iter().flatten())
            .cloned(),
    );
    for tls in manager.mysql().clusters.into_values().chain([(&manager.mysql_tls).into()]) {
        paths.extend(
            tls.ca.into_iter().chain(tls.identity.into_iter().flat_map(<[PathBuf; 2]>::from)),
        );
    }
    paths.extend([manager.secrets, manager.hooks_dir]);
    let paths: BTreeSet<PathBuf> = paths.iter().flat_map(|it| walk(it)).collect();
    let files =
        paths.iter().map(|it| File::read(it).map_err(failed(it))).collect::<Result<_, _>>()?;
    let has_witness = !witness_processes(config).is_empty();
    Ok(Pack { files, identities, data_dir: manager.data_dir, has_witness })
}

/// The packaged folder holds only Conclave's files. Any other folder may hold other files too.
fn own_folder(config: &Path) -> Option<&Path> {
    config.parent().filter(|_| config == Path::new(CONFIG))
}

/// The running witnesses beside the manager with this configuration.
fn witness_processes(config: &Path) -> Vec<Pid> {
    processes("witness", &config.with_file_name(witnesses::CONFIG))
}

/// The processes that run this subcommand with this configuration.
fn processes(command: &str, config: &Path) -> Vec<Pid> {
    let of_entry = |entry: fs::DirEntry| {
        let line = fs::read_to_string(entry.path().join("cmdline")).ok()?;
        let words: Vec<&str> = line.split('\0').collect();
        let is_it = matches!(words[..], [_, run, "--config", named, ..] if run == command && Path::new(named) == config);
        entry.file_name().to_str()?.parse().ok().filter(|_| is_it).map(Pid::from_raw)
    };
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(of_entry).collect()
}

/// Returns whether systemd runs this manager.
fn systemctl(config: &Path, verb: &str, unit: &str) -> Result<bool, Failure> {
    if own_folder(config).is_none() || !Path::new("/run/systemd/system").is_dir() {
        return Ok(false);
    }
    hosts::run(Command::new("systemctl").args([verb, "--now", unit]), "")
        .map(|_| true)
        .map_err(Failure::refused)
}

pub(super) fn restore(
    config: &Path,
    pack: &Pack,
    id: Option<u64>,
    is_dry: bool,
) -> Result<(), Failure> {
    let data = fs::read_dir(&pack.data_dir).into_iter().flatten().flatten();
    if data
        .into_iter()
        .any(|it| it.file_name() != stored::FOLDER && it.file_name() != saved::FOLDER)
        || !processes("manager", config).is_empty()
    {
        return Err(Failure::refused(format!(
            "this host has a manager, so nothing was changed. If that manager is lost, stop it and empty {}",
            pack.data_dir.display()
        )));
    }
    if is_dry {
        return Ok(());
    }
    // A file that is still there may be newer than the backup.
    for file in pack.files.iter().filter(|it| !it.path.exists()) {
        file.write(&pack.data_dir).map_err(failed(&file.path))?;
    }
    if let Some(id) = id {
        let file = File::read(config).map_err(failed(config))?;
        let text = crate::input::decode(&file.content()).0.into_owned();
        let old =
            text.lines().find(|line| line.split('=').next().is_some_and(|key| key.trim() == "id"));
        let old = old.ok_or_else(|| {
            Failure::refused(format!("{} has no line with the id", config.display()))
        })?;
        file.with_content(text.replacen(old, &format!("id = {id}"), 1).as_bytes())
            .write(&pack.data_dir)
            .map_err(failed(config))?;
    }
    if !systemctl(config, "enable", "conclave")? {
        println!("start its manager now: conclave manager --config {}", config.display());
    }
    if !config.with_file_name(guard::ENV).exists()
        && let Err(failure) = systemctl(config, "enable", guard::UNIT)
    {
        println!("its guard did not start: {}", failure.text());
    }
    if pack.has_witness { start_witness(config) } else { Ok(()) }
}

/// A witness with an empty directory gets new copies from the managers.
fn start_witness(config: &Path) -> Result<(), Failure> {
    if !systemctl(config, "enable", witnesses::UNIT)? {
        let file = config.with_file_name(witnesses::CONFIG);
        println!("start its witness too: conclave witness --config {}", file.display());
    }
    Ok(())
}

/// Hooks are the operator's own work, and files elsewhere may serve other programs. Both stay.
fn remove(config: &Path) -> Result<(), Failure> {
    let (pack, hooks) = (pack(config)?, load(config)?.hooks_dir);
    // A host that was set up without the package may lack this unit.
    systemctl(config, "disable", guard::UNIT).ok();
    systemctl(config, "disable", "conclave")?;
    if !processes("manager", config).is_empty() {
        return Err(Failure::refused(
            "the manager does not run as the unit conclave; stop it, and delete its files by hand",
        ));
    }
    remove_data(&pack.data_dir).map_err(failed(&pack.data_dir))?;
    let folder = config.parent().unwrap_or(config);
    let kept = remove_witness(config)?;
    for File { path, .. } in pack.files.iter().filter(|it| it.path.exists()) {
        if !path.starts_with(folder) || path.starts_with(&hooks) || kept.contains(path) {
            println!("stays: {}", path.display());
            continue;
        }
        fs::remove_file(path).map_err(failed(path))?;
        // Only an empty folder is removed.
        path.ancestors()
            .skip(1)
            .take_while(|it| *it != folder)
            .for_each(|it| drop(fs::remove_dir(it)));
    }
    Ok(())
}

/// Saved errant transactions stay, because no server may have them any more.
fn remove_data(data_dir: &Path) -> io::Result<()> {
    let saved = data_dir.join(saved::FOLDER);
    if walk(&saved).is_empty() {
        return fs::remove_dir_all(data_dir)
            .or_else(|it| if data_dir.exists() { Err(it) } else { Ok(()) });
    }
    println!("stays: {}, with saved errant transactions", saved.display());
    for entry in fs::read_dir(data_dir)?.flatten().map(|it| it.path()).filter(|it| *it != saved) {
        if entry.is_dir() { fs::remove_dir_all(&entry) } else { fs::remove_file(&entry) }?;
    }
    Ok(())
}

/// Stops the witness beside a manager, and empties its directory. Returns the files that must stay.
///
/// A witness with a copy stays, because the commits of a cluster that was removed without a purge still wait for it.
fn remove_witness(config: &Path) -> Result<Vec<PathBuf>, Failure> {
    let file = config.with_file_name(witnesses::CONFIG);
    if !file.exists() {
        return Ok(Vec::new());
    }
    let witness = config::load_with_notes(&file, WitnessConfig::parse)?.0;
    let has_copy = has_binlog(&witness.data_dir);
    if !has_copy && !witness_processes(config).is_empty() {
        systemctl(config, "disable", witnesses::UNIT)?;
    }
    if has_copy || !witness_processes(config).is_empty() {
        let why = if has_copy { "holds a cluster's binlog" } else { "does not run as a unit" };
        println!(
            "stays: the witness, which {why}, and its directory {}",
            witness.data_dir.display()
        );
        return Ok(match witness.security {
            Security::Tls(TlsFiles { ca, cert, key }) => vec![file, ca, cert, key],
            Security::Insecure => vec![file],
        });
    }
    for entry in fs::read_dir(&witness.data_dir).into_iter().flatten().flatten().map(|it| it.path())
    {
        let removed =
            if entry.is_dir() { fs::remove_dir_all(&entry) } else { fs::remove_file(&entry) };
        removed.map_err(failed(&entry))?;
    }
    // The directory may be a mount point.
    fs::remove_dir(&witness.data_dir).ok();
    Ok(Vec::new())
}

/// Whether a file below this directory is a binlog. A file that cannot be opened counts as one.
fn has_binlog(dir: &Path) -> bool {
    walk(dir).iter().any(|path| {
        let mut magic = [0; 4];
        fs::File::open(path)
            .map_or(true, |mut it| it.read_exact(&mut magic).is_ok() && magic == *b"\xfebin")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_directory_is_removed_but_for_saved_errant_transactions() {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("data");
        let (log, binlog) = (data.join("raft/log"), data.join("errant/app1/db1-0/binlog.000001"));
        for file in [&log, &binlog] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "x").unwrap();
        }
        remove_data(&data).unwrap();
        assert_eq!(walk(&data), std::slice::from_ref(&binlog));
        fs::remove_file(binlog).unwrap();
        remove_data(&data).unwrap();
        assert!(!data.exists());
    }

    #[test]
    fn witness_is_removed_only_if_it_holds_no_binlog() {
        let root = tempfile::tempdir().unwrap();
        let (file, data) = (root.path().join(witnesses::CONFIG), root.path().join("data"));
        let text = format!("listen = '127.0.0.1:7310'\ndata_dir = {data:?}\ninsecure = true\n");
        fs::write(&file, text).unwrap();
        fs::create_dir_all(data.join("app1")).unwrap();
        fs::write(data.join("app1/orders"), "{}").unwrap();
        let binlog = data.join("app1/binlog.000001");
        fs::write(&binlog, b"\xfebin").unwrap();
        let remove = || remove_witness(&root.path().join("manager.toml")).unwrap();
        assert_eq!((remove(), binlog.exists()), (vec![file], true));
        fs::remove_file(binlog).unwrap();
        assert_eq!((remove(), data.exists()), (Vec::new(), false));
    }
}
