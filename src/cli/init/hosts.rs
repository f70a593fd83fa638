//! The database hosts, through the user's own `ssh`: it knows their agent, their `~/.ssh/config` and
//! their known hosts, and it asks about an unknown host key.

use std::{
    io::Write,
    net::{IpAddr, Ipv4Addr},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use conclave_core::model::SshTarget;

use super::{address::Cidr, ask, bundle::read};
use crate::{
    adapters::ssh::{
        script::{Script, script},
        shell::quote,
    },
    cli::Failure,
};

/// Prints the unit of the mysqld with `$pid_file`, and the host's IPv4 networks. A unit with another
/// name may be a container runtime or a login session, which a fence must not stop.
const PROBE: Script = script!("probe_host.sh");

/// Adds `$key` to the login's authorized keys. The first echo ends a last line that has no line end.
const AUTHORIZE: Script = script!("authorize_key.sh");

/// The user's choices for SSH.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "SSH to the database hosts")]
pub(super) struct Ssh {
    /// Add the managers' key to authorized_keys on each host, with your own SSH login; a new group gets a new key
    #[arg(long, conflicts_with_all = ["ssh_key", "no_ssh"])]
    pub new_ssh_key: bool,
    /// Give the managers this private key; the hosts accept it already, and it has no passphrase
    #[arg(long, value_name = "FILE", conflicts_with = "no_ssh")]
    pub ssh_key: Option<PathBuf>,
    /// Do without SSH: no fencing, no VIP, no recovery of a dead primary's binary log
    #[arg(long, conflicts_with_all = ["vip", "reader_vip", "ssh_user", "known_hosts"])]
    pub no_ssh: bool,
    /// root, or a user with sudo without a password [default: root]
    #[arg(long, value_name = "USER")]
    pub ssh_user: Option<String>,
    /// The file with the hosts' keys [default: the files that your ssh reads]
    #[arg(long, value_name = "FILE")]
    pub known_hosts: Option<PathBuf>,
}

/// One database host.
#[derive(Clone, Debug)]
pub(super) struct Host {
    /// Its name on the command line of `ssh`.
    name: String,
    pub target: SshTarget,
    /// Its lines for a known_hosts file.
    pub keys: String,
    /// The systemd unit of its mysqld.
    pub unit: Option<String>,
    /// Its interfaces, each with a network.
    networks: Vec<(String, Cidr)>,
}

/// The managers' key.
pub(super) struct Key {
    pub private: String,
    /// `None` for a key that the hosts accept already.
    pub public: Option<String>,
}

impl Ssh {
    /// Asks for the choices that no flag has made.
    pub fn complete(&mut self) -> Result<(), Failure> {
        if !(self.new_ssh_key || self.no_ssh || self.ssh_key.is_some()) {
            if ask::is_possible() {
                eprintln!(
                    "The managers fence a primary and move the VIP over SSH. Choose their key:\n  \
                     new     make a key, and add it to authorized_keys on each database host\n  \
                     FILE    copy a private key that the hosts accept already\n  \
                     none    do without SSH"
                );
            }
            let flags = "one of --new-ssh-key, --ssh-key and --no-ssh";
            let is_valid = |answer: &str| match answer {
                "new" | "none" => Ok(answer.to_owned()),
                file if in_home(file).is_file() => Ok(answer.to_owned()),
                _ => Err("answer new, none, or the path of a private key".to_owned()),
            };
            match &*ask::until_valid("SSH key", ask::proposal("new"), flags, is_valid)? {
                "new" => self.new_ssh_key = true,
                "none" => self.no_ssh = true,
                file => self.ssh_key = Some(in_home(file)),
            }
        }
        if let Some(file) = &self.ssh_key {
            run(Command::new("ssh-keygen").args(["-y", "-P", "", "-f"]).arg(file), "").map_err(
                |why| {
                    Failure::usage(format!(
                        "{} is not a private key without a passphrase ({why}). Use --new-ssh-key",
                        file.display()
                    ))
                },
            )?;
        }
        self.ask_for_user()
    }

    pub fn ask_for_user(&mut self) -> Result<(), Failure> {
        if !self.no_ssh && self.ssh_user.is_none() {
            let question = "SSH user: root, or a user with sudo";
            self.ssh_user =
                Some(ask::until_valid(question, Some("root"), "--ssh-user", |it| Ok(it.into()))?);
        }
        Ok(())
    }

    /// Logs in to a host and changes nothing there.
    pub fn probe(&self, name: &str, pid_file: &str) -> Result<Host, Failure> {
        let failed = |why: String| {
            Failure::refused(format!(
                "SSH to {user}@{name} failed: {why}\nMake \"ssh {user}@{name}\" work from this host, with \
                 sudo unless the user is root. Or use --no-ssh.",
                user = self.user()
            ))
        };
        let shell = if self.user() == "root" { "sh" } else { "sudo -n sh" };
        let script = format!("pid_file={}{PROBE}", quote(pid_file));
        let printed = run(self.ssh().args(["--", name, shell]), &script).map_err(failed)?;
        let settings = run(self.ssh().args(["-G", "--", name]), "").map_err(failed)?;
        let setting = |key| values(&settings, key).next();
        let target = SshTarget {
            host: setting("hostname").unwrap_or(name).to_owned(),
            port: setting("port").and_then(|port| port.parse().ok()).unwrap_or(22),
            user: self.user().to_owned(),
        };
        let files = ["userknownhostsfile", "globalknownhostsfile"].into_iter().filter_map(setting);
        let files = files.flat_map(str::split_whitespace).map(in_home);
        let keys = host_keys(&target, self.known_hosts.iter().cloned().chain(files));
        if keys.is_empty() {
            return Err(Failure::refused(format!(
                "your known_hosts files have no key of {}, and the managers need it. Name a file \
                 that has it with --known-hosts",
                target.host
            )));
        }
        let network = |line: &str| {
            let (interface, network) = line.split_once(' ')?;
            Some((interface.to_owned(), network.parse().ok()?))
        };
        Ok(Host {
            name: name.to_owned(),
            target,
            keys,
            unit: values(&printed, "unit").next().map(Into::into),
            networks: values(&printed, "network").filter_map(network).collect(),
        })
    }

    /// Reads the chosen key, or makes a new one in `dir`.
    pub fn key(&self, dir: &Path, cluster: &str) -> Result<Option<Key>, String> {
        if !self.new_ssh_key {
            let private = self.ssh_key.as_deref().map(read).transpose()?;
            return Ok(private.map(|private| Key { private, public: None }));
        }
        let (file, comment) = (dir.join("id_ed25519"), format!("conclave-{cluster}"));
        let mut keygen = Command::new("ssh-keygen");
        run(keygen.args(["-q", "-t", "ed25519", "-N", "", "-C", &comment, "-f"]).arg(&file), "")?;
        Ok(Some(Key { private: read(&file)?, public: Some(read(&file.with_extension("pub"))?) }))
    }

    /// Adds a new key to the authorized keys of each host.
    pub fn authorize(&self, hosts: &[Host], public: &str) -> Result<(), String> {
        let script = format!("key={}{AUTHORIZE}", quote(public.trim()));
        for (at, host) in hosts.iter().enumerate() {
            run(self.ssh().args(["--", &host.name, "sh"]), &script).map_err(|why| {
                let done =
                    hosts[..at].iter().map(|it| format!(" The unused key stays on {}.", it.name));
                let done: String = done.collect();
                format!("cannot add the new key to authorized_keys on {}: {why}.{done}", host.name)
            })?;
        }
        Ok(())
    }

    /// Runs statements with the host's own client program, as root. Returns the rows.
    pub fn sql(&self, host: &str, statements: &str) -> Result<String, String> {
        let sudo = if self.user() == "root" { "" } else { "sudo -n -H " };
        run(
            self.ssh().args([
                "--",
                host,
                &format!("{sudo}sh -c 'exec $(command -v mariadb || echo mysql) -NB'"),
            ]),
            statements,
        )
    }

    /// The start of a command line that runs as root on this host.
    pub fn as_root(&self, host: &str) -> String {
        format!(
            "ssh {}@{host}{}",
            quote(self.user()),
            if self.user() == "root" { "" } else { " sudo" }
        )
    }

    /// Tries the login, so that its failure is not taken for one of a later command.
    pub fn check(&self, host: &str) -> Result<(), Failure> {
        let command = if self.user() == "root" { "true" } else { "sudo -n true" };
        run(self.ssh().args(["--", host, command]), "").map(drop).map_err(|why| {
  Failure::refused(format!("SSH to {host} failed: {why}\nMake \"{} true\" work from this host, or name another user with --ssh-user.", self.as_root(host)))
 })
    }

    fn user(&self) -> &str {
        self.ssh_user.as_deref().unwrap_or("root")
    }

    fn ssh(&self) -> Command {
        let mut ssh = Command::new("ssh");
        ssh.args([
            "-T",
            "-l",
            self.user(),
            "-o",
            "ConnectTimeout=10",
            "-o",
            "ServerAliveInterval=5",
        ]);
        if !ask::is_possible() {
            ssh.args(["-o", "BatchMode=yes"]);
        }
        if let Some(file) = &self.ssh_key {
            ssh.args(["-o", "IdentitiesOnly=yes", "-i"]).arg(file);
        }
        if let Some(file) = &self.known_hosts {
            ssh.arg("-o").arg(format!("UserKnownHostsFile=\"{}\"", file.display()));
        }
        ssh
    }
}

/// The first host's interface in the VIP's network, if every host has one. Its name may differ from host to host.
pub(super) fn interface_of(hosts: &[Host], vip: Ipv4Addr) -> Option<String> {
    let on = |host: &Host| {
        let own = host.networks.iter().find(|(_, it)| it.ip != vip && it.contains(vip));
        own.map(|(interface, _)| interface.clone())
    };
    hosts.iter().map(on).collect::<Option<Vec<String>>>()?.into_iter().next()
}

impl Host {
    /// Whether the host has this address beside an earlier one in whose network it lies, as it has a VIP.
    pub fn has_as_second(&self, address: IpAddr) -> bool {
        let at = self.networks.iter().position(|(_, it)| address == it.ip);
        at.is_some_and(|at| {
            self.networks[..at].iter().any(|it| it.1.contains(self.networks[at].1.ip))
        })
    }
}

fn host_keys(target: &SshTarget, files: impl Iterator<Item = PathBuf>) -> String {
    let name = match target.port {
        22 => target.host.clone(),
        port => format!("[{}]:{port}", target.host),
    };
    // ssh-keygen fails for a file that is missing or lacks the host.
    let find = |file| run(Command::new("ssh-keygen").args(["-F", &name, "-f"]).arg(file), "").ok();
    let found: String = files.filter_map(find).collect();
    let mut lines: Vec<&str> = found.lines().filter(|line| !line.starts_with('#')).collect();
    lines.sort_unstable();
    lines.dedup();
    lines.into_iter().flat_map(|line| [line, "\n"]).collect()
}

/// The rest of each line that begins with the word `key`.
fn values<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(' '))
}

fn in_home(path: &str) -> PathBuf {
    match (path.strip_prefix("~/"), std::env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => path.into(),
    }
}

/// Runs a program with `input`. Returns its output, or the last line of its errors.
pub(in crate::cli) fn run(command: &mut Command, input: &str) -> Result<String, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let failed = |error| format!("cannot run {program}: {error}");
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().map_err(failed)?;
    // A program that fails early closes the pipe, and its own error says more.
    child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output().map_err(failed)?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let lines: Vec<&str> = errors.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let text = match lines[..] {
        [] => format!("{program} ended with {}", output.status),
        [.., cause, place] if place.starts_with("failed at ") => format!("{cause}; {place}"),
        [.., last] => last.to_owned(),
    };
    Err(text.replace(char::is_control, " "))
}
