//! The jobs that change the managers' own files. Those files belong to root, so the commands reach each manager's host with
//! the operator's `ssh`, and run `conclave manager-files` there.

pub(super) mod authority;
pub(super) mod backup;
pub(super) mod files;
mod moving;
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

impl Hosts {
    /// Secrets travel on standard input and output, never in a command line.
    fn ask(&self, address: &str, request: &Request) -> Result<String, Failure> {
        let (host, user) = (host_of(address), &self.ssh_user);
        let sudo = if user == "root" { "" } else { "sudo -n " };
        let line = format!(
            "{sudo}conclave manager-files --config {}",
            quote(&self.manager_config.to_string_lossy())
        );
        let mut ssh = Command::new("ssh");
        ssh.args(["-T", "-o", "ConnectTimeout=10", "-l", user, "--", host, &line]);
        let input = serde_json::to_string(request).map_err(Failure::refused)?;
        hosts::run(&mut ssh, &input).map_err(|why| {
            Failure::refused(format!("{user}@{host}: {}", why.trim_start_matches("conclave: ")))
        })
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
