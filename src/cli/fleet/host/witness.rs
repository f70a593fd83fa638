//! Starts the witness on the new host. Beside a manager it uses that manager's certificate.

use std::{fs, path::Path};

use conclave_core::{model::replacement::Replacement, state::ClusterState};
use tokio::{net::TcpStream, time::timeout};

use crate::{
    cli::{
        Failure,
        fleet::{
            Hosts, address_of, check_authority,
            files::{File, Request},
            host_of, or_without_ssh,
        },
        init::witnesses,
        reach::Reach,
        waits::POLL,
    },
    tls::{self, TlsFiles},
};

/// The directory of the packaged unit.
const DATA_DIR: &str = "/var/lib/conclave-witness";

pub(super) struct Start {
    pub host: String,
    pub port: u16,
    has_manager: bool,
}

impl Start {
    /// `None`: the lost host had no witness, or the new one runs.
    pub async fn of(
        clusters: &[&ClusterState],
        request: &Replacement,
        managers: &[String],
    ) -> Option<Self> {
        let mut all = clusters.iter().flat_map(|it| &it.definition.policy.witnesses);
        let witness = all.find(|it| {
            request.addresses.contains(&it.host) || request.host.as_ref() == Some(&it.host)
        })?;
        let (host, port) = (request.host_after(&witness.host), witness.port);
        let runs = matches!(timeout(POLL * 8, TcpStream::connect((host, port))).await, Ok(Ok(_)));
        let has_manager = managers.iter().any(|it| host_of(it) == host);
        (!runs).then(|| Self { host: host.into(), port, has_manager })
    }

    pub fn check(&self, reach: &Reach, hosts: &Hosts, certificates: &Path) -> Result<(), Failure> {
        if !self.has_manager {
            check_authority(reach, certificates)?;
        }
        let way = "start an empty witness on the new host, and repeat this command.";
        hosts.run(&self.host, "conclave version", "").map(drop).map_err(or_without_ssh(way))
    }

    pub fn make(&self, reach: &Reach, hosts: &Hosts, certificates: &Path) -> Result<(), Failure> {
        let files = match self.has_manager {
            true => Vec::new(),
            false => {
                let authority = reach.managers()?.ca.map(|_| certificates);
                self.files(&hosts.manager_config, authority).map_err(Failure::refused)?
            }
        };
        println!("starting the witness on {}", self.host);
        print!("{}", hosts.ask(&address_of(&self.host, self.port), &Request::Witness { files })?);
        Ok(())
    }

    /// The files of a witness without a manager. `certificates` is `None` in a group without TLS.
    fn files(&self, config: &Path, certificates: Option<&Path>) -> Result<Vec<File>, String> {
        let any = if self.host.contains(':') { "::" } else { "0.0.0.0" };
        let mut table = toml::Table::new();
        table.insert("listen".into(), address_of(any, self.port).into());
        table.insert("data_dir".into(), DATA_DIR.into());
        let mut files = Vec::new();
        if let Some(certificates) = certificates {
            let name = format!("witness-{}", self.host.replace(':', "-"));
            let made = TlsFiles::of(certificates, &name);
            if !made.key.exists() {
                let holder = (name, vec![self.host.clone()]);
                tls::add(certificates, &[holder]).map_err(|it| it.to_string())?;
            }
            let mut paths = toml::Table::new();
            for (key, source, mode, owner) in [
                ("ca", made.ca, 0o644, "root"),
                ("cert", made.cert, 0o644, "root"),
                ("key", made.key, 0o600, "conclave"),
            ] {
                let content =
                    fs::read(&source).map_err(|it| format!("{}: {it}", source.display()))?;
                let path =
                    config.with_file_name("witness").join(source.file_name().unwrap_or_default());
                paths.insert(key.into(), path.display().to_string().into());
                files.push(File::new(path, (mode, owner), &content));
            }
            table.insert("tls".into(), paths.into());
        } else {
            table.insert("insecure".into(), true.into());
        }
        let path = config.with_file_name(witnesses::CONFIG);
        files.push(File::new(path, (0o644, "root"), table.to_string().as_bytes()));
        Ok(files)
    }
}
