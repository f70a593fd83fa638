//! The jobs that change the managers' own files. Those files belong to root, so the commands reach each manager's host with
//! the operator's `ssh`, and run `conclave manager-files` there.

pub(super) mod authority;
pub(super) mod backup;
pub(super) mod files;
pub(super) mod host;
mod moving;
pub(super) mod new_server;
pub(super) mod ssh_key;
pub(super) mod uninstall;

use std::{path::PathBuf, process::Command};

use rustls::pki_types::{CertificateDer, pem::PemObject};

use self::files::{Pack, Request};
use super::{Failure, init::hosts, reach::Reach};
use crate::adapters::ssh::shell::quote;

/// The way to the managers' hosts.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "SSH to the managers' hosts")]
pub(super) struct Hosts {
    /// root, or a user with sudo without a password
    #[arg(long, value_name = "USER", default_value = "root")]
    ssh_user: String,
    /// The manager's configuration file on each host
    #[arg(long, value_name = "FILE", default_value = files::CONFIG)]
    manager_config: PathBuf,
}

/// The host of `HOST:PORT`.
fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

fn address_of(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl Hosts {
    /// For a command without these flags.
    pub(super) fn as_user(ssh_user: &str) -> Self {
        Self { ssh_user: ssh_user.into(), manager_config: files::CONFIG.into() }
    }

    /// Runs a command line as root.
    fn run(&self, host: &str, line: &str, input: &str) -> Result<String, Failure> {
        let user = &self.ssh_user;
        let line = format!("{}{line}", if user == "root" { "" } else { "sudo -n " });
        let mut ssh = Command::new("ssh");
        ssh.args(["-T", "-o", "ConnectTimeout=10", "-l", user, "--", host, &line]);
        hosts::run(&mut ssh, input).map_err(|why| {
            Failure::refused(format!("{user}@{host}: {}", why.trim_start_matches("conclave: ")))
        })
    }

    /// Secrets travel on standard input and output, never in a command line.
    fn ask(&self, address: &str, request: &Request) -> Result<String, Failure> {
        let config = quote(&self.manager_config.to_string_lossy());
        let input = serde_json::to_string(request).map_err(Failure::refused)?;
        self.run(host_of(address), &format!("conclave manager-files --config {config}"), &input)
    }

    /// The files of the first of these managers whose host gives them.
    fn any_pack<'a>(
        &self,
        reach: &Reach,
        managers: &'a [String],
    ) -> Result<(&'a str, Pack), Failure> {
        let mut faults = String::new();
        for address in managers {
            match self.pack(reach, address) {
                Ok(pack) => return Ok((address, pack)),
                Err(failure) => faults += &format!("\n  {}", failure.text()),
            }
        }
        Err(Failure::refused(format!("no manager's files could be read:{faults}")))
    }

    /// The SSH name may lead to a manager of another group. That manager trusts no CA that the operator trusts.
    fn pack(&self, reach: &Reach, address: &str) -> Result<Pack, Failure> {
        let (answer, host) = (self.ask(address, &Request::Pack)?, host_of(address));
        // A login script may print lines first.
        let pack: Option<Pack> =
            answer.lines().next_back().and_then(|it| serde_json::from_str(it).ok());
        let pack = pack.ok_or_else(|| {
            Failure::refused(format!("{host}: its conclave has given no usable answer; upgrade it"))
        })?;
        match is_of_group(reach, &pack)? {
            true => Ok(pack),
            false => Err(Failure::refused(format!(
                "ssh {host} leads to a manager of another group; nothing was changed"
            ))),
        }
    }
}

/// Whether the manager with these files trusts a CA that the operator trusts.
fn is_of_group(reach: &Reach, pack: &Pack) -> Result<bool, Failure> {
    let certificates = |pem: Option<Vec<u8>>| {
        CertificateDer::pem_slice_iter(&pem.unwrap_or_default()).flatten().collect::<Vec<_>>()
    };
    let ours = certificates(reach.managers()?.ca.and_then(|it| std::fs::read(it).ok()));
    let theirs = certificates(
        pack.identities.first().and_then(|[ca, ..]| pack.file(ca)).map(files::File::content),
    );
    Ok(ours == theirs || ours.iter().any(|it| theirs.contains(it)))
}

/// Refuses a folder that cannot sign a certificate for this group. A group without TLS needs none.
fn check_authority(reach: &Reach, dir: &std::path::Path) -> Result<(), Failure> {
    let Some(trusted) = reach.managers()?.ca else { return Ok(()) };
    let certificates = |file: PathBuf| {
        let pem = std::fs::read(file).unwrap_or_default();
        CertificateDer::pem_slice_iter(&pem).flatten().collect::<Vec<_>>()
    };
    let (trusted, own) = (certificates(trusted), certificates(dir.join("ca.pem")));
    match dir.join("ca.key").exists() && own.iter().any(|it| trusted.contains(it)) {
        true => Ok(()),
        false => Err(Failure::refused(format!(
            "the new host needs a certificate, and {} lacks the key of this group's CA; run the command where you ran conclave init, or name the CA's folder with --dir",
            dir.display()
        ))),
    }
}

/// Adds the way without SSH to the error of a login.
fn or_without_ssh(way: &str) -> impl Fn(Failure) -> Failure {
    move |failure| Failure::refused(format!("{}\nWithout SSH, {way}", failure.text()))
}

/// `conclave init` puts the authority into `conclave-NAME/tls`. That folder stands for a missing `tls`, if there is only one.
pub(super) fn authority_dir(given: std::path::PathBuf) -> std::path::PathBuf {
    let entries = std::fs::read_dir(".").into_iter().flatten().flatten();
    let of_init = entries.filter(|it| it.file_name().to_string_lossy().starts_with("conclave-"));
    let found: Vec<std::path::PathBuf> = of_init
        .map(|it| std::path::PathBuf::from(it.file_name()).join("tls"))
        .filter(|it| it.join("ca.key").exists())
        .collect();
    match &found[..] {
        [only] if given.as_os_str() == "tls" && !given.exists() => only.clone(),
        _ => given,
    }
}
