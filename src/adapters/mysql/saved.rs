//! The leader's own copies of errant transactions, for servers without an `ssh` login.
//!
//! ```text
//!   DATA_DIR/errant/CLUSTER/SERVER-CHECKSUM/binlog.000001
//!                                           SHA256SUMS
//! ```
//! A folder appears under its name once it is verified and on disk. Only an operator deletes it.

use std::{
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use conclave_core::{
    model::{GtidSet, Listed, Saved},
    ports::{Place, PortError, Trouble},
};
use conclave_proxy::link::{LinkError, Upstream};
use conclave_witness::errant::{self, Shown};
use secrecy::ExposeSecret;
use sha2::{Digest, Sha256};
use tempfile::TempDir;
use tokio::{task::spawn_blocking, time::timeout};

use super::{
    LoggedTransaction, MysqlPort,
    errant::{STATEMENTS, printable},
    keys,
};

/// The folder in a manager's data directory.
pub(crate) const FOLDER: &str = "errant";
const BINLOG: &str = "binlog.000001";
const SUMS: &str = "SHA256SUMS";

const ACCESS_DENIED: u16 = 1045;
const LOGIN: Duration = Duration::from_secs(15);

impl MysqlPort {
    /// Fetches the transactions `wanted` from the server with this `server_uuid`, and stores them below `data_dir`.
    pub(crate) async fn save_errant(
        &self,
        (place, uuid): (&Place, &str),
        wanted: &GtidSet,
        data_dir: &Path,
    ) -> Result<Saved, PortError> {
        let server = &place.server;
        let failed = |why: String| {
            let why = format!("save the errant transactions of {}: {why}", server.name);
            PortError::not_done(Trouble::Answered, why)
        };
        let password = self.shared.admin_password(place)?;
        let listed =
            Listed { name: server.name.clone(), host: server.host.clone(), port: server.port };
        let ((mode, authorities), keys) =
            (self.tls_terms(&place.cluster), keys::accepted(&place.cluster));
        let account = (place.admin_account.as_str(), password.expose_secret());
        let opened = timeout(LOGIN, Upstream::open(&listed, account, (mode, &authorities, &keys)));
        let upstream = opened.await.map_err(|_| failed("it does not answer".into()))?;
        let upstream = upstream.map_err(|error| match error {
            LinkError::Answered(ACCESS_DENIED, _) => failed(format!(
                "{error}; this login shows no client certificate, so the managers' account must not require one"
            )),
            _ => failed(error.to_string()),
        })?;

        let parent = data_dir.join(FOLDER).join(place.cluster.as_str());
        let on_disk = |error: io::Error| failed(format!("{}: {error}", parent.display()));
        let (draft, file) = begin(&parent, server.name.as_str()).map_err(on_disk)?;
        errant::fetch(upstream, uuid, wanted, file).await.map_err(failed)?;
        let (name, wanted) = (server.name.to_string(), wanted.clone());
        let finished = spawn_blocking(move || finish(draft, &name, &wanted)).await;
        finished.map_err(|it| failed(it.to_string()))?.map_err(on_disk)
    }
}

/// Makes a folder for the server's next copy, and deletes those that a killed manager has left.
fn begin(parent: &Path, server: &str) -> io::Result<(TempDir, File)> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
    let prefix = format!(".{server}+");
    for entry in fs::read_dir(parent)?.flatten() {
        if entry.file_name().to_string_lossy().starts_with(&prefix) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    let draft = tempfile::Builder::new().prefix(&prefix).tempdir_in(parent)?;
    let path = draft.path().join(BINLOG);
    let file = File::options().write(true).create_new(true).mode(0o600).open(path)?;
    Ok((draft, file))
}

/// Reads the file back, and gives its folder the final name. That name follows from the content.
fn finish(draft: TempDir, server: &str, wanted: &GtidSet) -> io::Result<Saved> {
    let binlog = draft.path().join(BINLOG);
    let missing = wanted.minus(&errant::read(&binlog, |_| ())?);
    if !missing.is_empty() {
        return Err(io::Error::other(format!("the server has not sent {missing}")));
    }
    let sums = format!("{}  {BINLOG}\n", checksum(&binlog)?);
    conclave_durable::replace(&draft.path().join(SUMS), sums.as_bytes(), 0o600, None)?;
    let sha256 = hex::encode(Sha256::digest(&sums));
    let folder = draft.path().with_file_name(format!("{server}-{}", &sha256[..12]));
    if folder.exists() {
        for name in [BINLOG, SUMS] {
            fs::rename(draft.path().join(name), folder.join(name))?;
        }
    } else {
        fs::rename(draft.path(), &folder)?;
    }
    let folder = std::path::absolute(folder)?;
    folder.ancestors().take(4).try_for_each(|it| File::open(it)?.sync_all())?;
    Ok(Saved { path: folder.display().to_string(), sha256 })
}

fn checksum(path: &Path) -> io::Result<String> {
    let (mut file, mut sum, mut part) = (File::open(path)?, Sha256::new(), vec![0; 1 << 16]);
    loop {
        match file.read(&mut part)? {
            0 => return Ok(hex::encode(sum.finalize())),
            count => sum.update(&part[..count]),
        }
    }
}

/// The GTIDs in a saved folder or in a binlog file, and the first `most` transactions.
pub(crate) fn list(path: &Path, most: usize) -> io::Result<(GtidSet, Vec<LoggedTransaction>)> {
    let path: PathBuf = if path.is_dir() { path.join(BINLOG) } else { path.to_owned() };
    let file = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let (mut found, mut statements) = (Vec::new(), Vec::<String>::new());
    let (mut tables, mut begin) = (Vec::new(), 0);
    let all = errant::read(&path, |event| {
        use conclave_binlog::Kind::{Gtid, MariaGtid, TaggedGtid};
        if matches!(event.header.kind(), Gtid | TaggedGtid | MariaGtid) {
            begin = event.position;
            tables.clear();
        }
        let is_new = |it: &String| statements.len() < STATEMENTS && statements.last() != Some(it);
        let next = statement(&event, &mut tables).map(|it| printable(&it)).filter(is_new);
        statements.extend(next);
        if let Some(gtid) = event.ends {
            let (gtid, statements) = (gtid.to_string(), std::mem::take(&mut statements));
            if found.len() < most {
                let file = file.clone();
                found.push(LoggedTransaction { gtid, file, position: begin, statements });
            }
        }
    })?;
    Ok((all, found))
}

/// The line for an event, in the words of `SHOW BINLOG EVENTS`. `tables` has the names that row events refer to by number.
/// **Source:** MySQL source documentation, "Binlog Event".
fn statement(event: &Shown<'_>, tables: &mut Vec<(Vec<u8>, String)>) -> Option<String> {
    let (body, text) = (event.body, |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned());
    let kind = match event.header.code {
        2 => {
            let variables = usize::from(u16::from_le_bytes([*body.get(11)?, *body.get(12)?]));
            let (schema, sql) = body.get(13 + variables..)?.split_at_checked(body[8].into())?;
            let sql = Some(text(sql.get(1..)?)).filter(|it| it != "BEGIN" && it != "COMMIT")?;
            return Some(match schema.is_empty() {
                true => sql,
                false => format!("use `{}`; {sql}", text(schema)),
            });
        }
        19 => {
            let (schema, rest) = body.get(9..)?.split_at_checked(body[8].into())?;
            let table = rest.get(2..2 + usize::from(*rest.get(1)?))?;
            tables.push((body[..6].to_vec(), format!("{}.{}", text(schema), text(table))));
            return None;
        }
        29 => return Some(format!("# {}", text(body.get(1..)?))),
        40 => return Some("Transaction_payload, which mysqlbinlog unpacks".into()),
        23 | 30 => "Write_rows",
        24 | 31 | 39 => "Update_rows",
        25 | 32 => "Delete_rows",
        _ => return None,
    };
    let table = tables.iter().find(|(id, _)| body.starts_with(id));
    Some(format!("{kind} on {}", table.map_or("an unknown table", |(_, name)| name)))
}
