//! `conclave manager --check`: tries everything that a start needs, and starts nothing.
//!
//! The check is most useful before a restart, so a manager that already runs with these settings is no fault.

use std::{
    fs::{self, File, TryLockError},
    io::{self, ErrorKind, Write},
    net::{SocketAddr, TcpListener},
    os::unix::fs::MetadataExt,
    path::Path,
    sync::Arc,
};

use conclave_raft::{
    Fatal,
    store::{self, StoreError, engine::Kind, high_water::HighWaterFile},
};
use nix::unistd::geteuid;

use crate::{
    adapters::{mysql::MysqlPort, secrets::Secrets, ssh},
    config::{ManagerConfig, Security},
    input,
    tls::Keyring,
};

/// The result of a check.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Each of these stops a start.
    pub(super) faults: Vec<String>,
    /// The manager would start despite these.
    pub(super) notes: Vec<String>,
}

impl Findings {
    fn take<T>(&mut self, result: Result<T, impl ToString>) -> Option<T> {
        result.map_err(|error| self.faults.push(error.to_string())).ok()
    }
}

pub(super) fn run(config: &ManagerConfig) -> Findings {
    let mut found = Findings::default();
    let secrets = found.take(Secrets::load(Some(&config.secrets))).unwrap_or_default();
    found.notes.extend(secrets.notes());
    found.notes.extend(ssh::unusable_files(&secrets));
    if let Security::Tls(files) = &config.security {
        found.take(Keyring::open(files));
    }
    found.take(MysqlPort::with_tls(Arc::new(secrets), &config.mysql()));
    let is_running = is_locked(&config.data_dir);
    found.take(can_listen(config.listen, is_running));
    if let Some(http) = &config.http {
        found.take(can_listen(http.listen, is_running));
    }
    let note = found.take(data_dir(config, is_running));
    found.notes.extend(note.flatten());
    found
}

fn is_locked(data_dir: &Path) -> bool {
    let lock = File::open(data_dir.join("LOCK"));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

fn can_listen(address: SocketAddr, is_running: bool) -> Result<(), String> {
    let Err(error) = TcpListener::bind(address) else { return Ok(()) };
    let remedy = match error.kind() {
        ErrorKind::AddrInUse if is_running => return Ok(()),
        ErrorKind::AddrInUse => "another process uses this port; ss -ltnp shows it".to_owned(),
        ErrorKind::AddrNotAvailable => "this host does not have that address".to_owned(),
        _ => error.to_string(),
    };
    Err(format!("cannot listen at {address}: {remedy}"))
}

/// Returns a note if a part of the directory was left unchecked.
fn data_dir(config: &ManagerConfig, is_running: bool) -> Result<Option<String>, String> {
    let (dir, wanted) = (&config.data_dir, config.id.0);
    let shown = dir.display();
    can_write(dir).map_err(|error| {
        format!("user {} cannot write to data_dir {shown}: {error}", input::user_name())
    })?;
    let high_water = HighWaterFile::open(dir).map_err(|error| error.to_string())?;
    if let Some(stored) =
        high_water.as_ref().map(|it| it.high_water.manager).filter(|id| *id != wanted)
    {
        return Err(StoreError::WrongManager { dir: dir.clone(), stored, wanted }.to_string());
    }
    let engine = Kind::ALL.into_iter().find(|kind| dir.join("log").join(kind.file()).exists());
    if let Some((found, wanted)) = engine.zip(config.data_engine).filter(|(a, b)| a != b) {
        return Err(StoreError::OtherEngine { dir: dir.clone(), found, wanted }.to_string());
    }
    if is_running {
        return Ok(Some(format!(
            "a manager is running with data_dir {shown}, so the Raft log was not checked"
        )));
    }
    // Opening the log creates files, which the directory's owner could not use afterwards.
    if dir.metadata().is_ok_and(|meta| meta.uid() != geteuid().as_raw()) {
        return Ok(Some(format!(
            "data_dir {shown} belongs to another user, so the Raft log and that user's access to the \
             files were not checked. Run this check as the user that runs the manager"
        )));
    }
    if high_water.is_some() || engine.is_some() {
        let opened = store::open(dir, wanted, config.data_engine, &Fatal::default());
        opened.map_err(|error| error.to_string())?;
    }
    Ok(None)
}

/// Writes and removes a file in the directory, or in the one where a start would create it.
fn can_write(dir: &Path) -> io::Result<()> {
    let nearest = dir.ancestors().find(|it| it.symlink_metadata().is_ok()).unwrap_or(dir);
    let probe = nearest.join(format!(".conclave-check-{}", std::process::id()));
    let written = File::create_new(&probe)?.write_all(b"\n");
    fs::remove_file(&probe).and(written)
}
