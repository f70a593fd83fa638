//! The database hosts, through the user's own `ssh`: it knows their agent, their `~/.ssh/config` and
//! their known hosts, and it asks about an unknown host key.

use std::{
    collections::BTreeSet,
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
    cli::{Failure, waits::announce},
};

/// Prints the unit of the mysqld with `$pid_file`, and the host's IPv4 networks. A unit with another
/// name may be a container runtime or a login session, which a fence must not stop.
const PROBE: Script = script!("probe_host.sh");

const KEY_TYPES: Script = script!("key_types.sh");
const AUTHORIZE: Script = script!("authorize_key.sh");
const WITHDRAW: Script = script!("withdraw_keys.sh");

/// The user's choices for SSH.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "SSH to the database hosts")]
pub(in crate::cli) struct Ssh {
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
    /// `None`: the port of the user's SSH configuration.
    #[arg(skip)]
    pub port: Option<u16>,
}

/// One database host.
#[derive(Clone, Debug)]
pub(in crate::cli) struct Host {
    /// Its name on the command line of `ssh`.
    name: String,
    pub target: SshTarget,
    /// Its lines for a known_hosts file.
    pub keys: String,
    /// The systemd unit of its mysqld.
    pub unit: Option<String>,
    /// Its sshd takes no Ed25519 key, as under a FIPS policy.
    refuses_ed25519: bool,
    /// Its interfaces, each with a network.
    networks: Vec<(String, Cidr)>,
}

/// The managers' key.
pub(in crate::cli) struct Key {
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
        announce(&format!("Checking the host {name} over SSH"));
        let script = format!("pid_file={}{KEY_TYPES}{PROBE}", quote(pid_file));
        let printed = self.script_as_root(name, &script).map_err(failed)?;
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
            refuses_ed25519: values(&printed, "refuses").next().is_some(),
            networks: values(&printed, "network").filter_map(network).collect(),
        })
    }

    /// The user's login to a host of the configuration, and its name for `ssh`. The user's SSH configuration may know it as `alias`.
    pub fn reaching(target: &SshTarget, alias: &str) -> (Self, String) {
        let ssh_user = Some(target.user.clone()).filter(|it| !it.is_empty());
        let port = Some(target.port).filter(|it| *it != 22);
        let ssh = Self { ssh_user, port, ..Self::default() };
        let settings = run(ssh.ssh().args(["-G", "--", alias]), "").unwrap_or_default();
        let is_it = values(&settings, "hostname").any(|it| it == target.host);
        (ssh, if is_it { alias } else { target.host.as_str() }.into())
    }

    pub fn refuses_ed25519(&self, name: &str) -> Result<bool, String> {
        let printed = self.script_as_root(name, &KEY_TYPES.to_string())?;
        Ok(values(&printed, "refuses").next().is_some())
    }

    fn script_as_root(&self, name: &str, script: &str) -> Result<String, String> {
        let shell = if self.user() == "root" { "sh" } else { "sudo -n sh" };
        run(self.ssh().args(["--", name, shell]), script)
    }

    /// Reads the chosen key, or makes one in `dir` that these hosts accept.
    pub fn key(&self, dir: &Path, cluster: &str, hosts: &[Host]) -> Result<Option<Key>, String> {
        if !self.new_ssh_key {
            let private = self.ssh_key.as_deref().map(read).transpose()?;
            return Ok(private.map(|private| Key { private, public: None }));
        }
        let needs_ecdsa = hosts.iter().any(|it| it.refuses_ed25519);
        let (private, public) = generate(dir, &format!("conclave-{cluster}"), needs_ecdsa)?;
        Ok(Some(Key { private, public: Some(public) }))
    }

    /// Adds a new key to the authorized keys of each host.
    pub fn authorize(&self, hosts: &[Host], public: &str) -> Result<(), String> {
        if let Some(host) = hosts.iter().find(|it| !it.accepts(public)) {
            return Err(format!(
                "{} refuses the managers' Ed25519 key, as under a FIPS policy. Run conclave group rotate-ssh-key --ecdsa first",
                host.name
            ));
        }
        for (at, host) in hosts.iter().enumerate() {
            announce(&format!("Adding the managers' key on {}", host.name));
            self.authorize_on(&host.name, public, &BTreeSet::new()).map_err(|why| {
                let done =
                    hosts[..at].iter().map(|it| format!(" The unused key stays on {}.", it.name));
                format!("{why}.{}", done.collect::<String>())
            })?;
        }
        Ok(())
    }

    /// The new line gets the options of a `former` key's line.
    pub fn authorize_on(
        &self,
        name: &str,
        public: &str,
        former: &BTreeSet<String>,
    ) -> Result<(), String> {
        run(self.ssh().args(["--", name, "sh"]), &authorize_script(public, former))
            .map(drop)
            .map_err(|why| format!("cannot add the new key to authorized_keys on {name}: {why}"))
    }

    /// Removes Conclave's lines with these keys, if the line `kept` is there or empty. Returns the script's output.
    pub fn withdraw(
        &self,
        name: &str,
        keys: &BTreeSet<String>,
        kept: &str,
    ) -> Result<String, String> {
        run(self.ssh().args(["--", name, "sh"]), &withdraw_script(keys, kept))
    }

    /// The sentence for the change that --new-ssh-key has made on these hosts.
    pub fn change(&self, hosts: &[Host]) -> Option<String> {
        let names = Vec::from_iter(hosts.iter().map(|it| it.name.as_str())).join(", ");
        (self.new_ssh_key && !hosts.is_empty()).then(|| {
            format!("Added the managers' key to ~{}/.ssh/authorized_keys on {names}.", self.user())
        })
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
        if let Some(port) = self.port {
            ssh.arg("-p").arg(port.to_string());
        }
        if let Some(file) = &self.known_hosts {
            ssh.arg("-o").arg(format!("UserKnownHostsFile=\"{}\"", file.display()));
        }
        ssh
    }
}

/// Makes a key in `dir`, and returns the texts of its private and its public file. Every FIPS policy accepts ECDSA with 384 bits,
/// and under such a policy `ssh-keygen` makes no Ed25519 key.
pub(in crate::cli) fn generate(
    dir: &Path,
    comment: &str,
    needs_ecdsa: bool,
) -> Result<(String, String), String> {
    let make = |kind: &str, more: &[&str]| {
        let (file, mut keygen) = (dir.join(format!("id_{kind}")), Command::new("ssh-keygen"));
        run(
            keygen
                .args(["-q", "-t", kind, "-N", "", "-C", comment])
                .args(more)
                .arg("-f")
                .arg(&file),
            "",
        )?;
        Ok::<_, String>((read(&file)?, read(&file.with_extension("pub"))?))
    };
    let ecdsa = || make("ecdsa", &["-b", "384"]);
    if needs_ecdsa { ecdsa() } else { make("ed25519", &[]).or_else(|_| ecdsa()) }
}

fn authorize_script(public: &str, former: &BTreeSet<String>) -> String {
    format!("key={}\n{}{AUTHORIZE}", quote(public.trim()), assign_former(former))
}

fn withdraw_script(keys: &BTreeSet<String>, kept: &str) -> String {
    format!("kept={}\n{}{WITHDRAW}", quote(kept), assign_former(keys))
}

fn assign_former(keys: &BTreeSet<String>) -> String {
    format!("former={}", quote(&Vec::from_iter(keys.iter().cloned()).join("\n")))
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
    /// Whether its sshd takes the type of this public key.
    pub fn accepts(&self, public: &str) -> bool {
        !(self.refuses_ed25519 && public.starts_with("ssh-ed25519 "))
    }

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

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn new_key_keeps_the_options_and_only_conclaves_lines_go() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join(".ssh/authorized_keys");
        let sh = |script: String| run(Command::new("sh").env("HOME", home.path()), &script);
        let own = "from=\"10.0.0.*\",no-pty";
        let people = "# ssh-ed25519 OLD conclave-app1\nssh-rsa SHARED ann@desk\nssh-rsa OTHER conclave-app9\n";
        fs::create_dir(home.path().join(".ssh")).unwrap();
        let before =
            format!("{people}{own} ssh-ed25519 OLD conclave-app2\nssh-ed25519 STRAY conclave-app1");
        fs::write(&file, &before).unwrap();
        let former = BTreeSet::from(["ssh-ed25519 OLD".into(), "ssh-rsa SHARED".into()]);
        let new = "ssh-ed25519 NEW conclave-app1";

        assert!(sh(withdraw_script(&former, new)).is_err(), "the new key is not there yet");
        assert_eq!(fs::read_to_string(&file).unwrap(), before);
        for _ in 0..2 {
            sh(authorize_script(new, &former)).unwrap();
        }
        assert_eq!(sh(withdraw_script(&former, new)).unwrap(), "foreign\nremoved\nremoved\n");
        assert_eq!(fs::read_to_string(&file).unwrap(), format!("{people}{own} {new}\n"));
    }

    #[test]
    fn host_that_refuses_ed25519_gets_an_ecdsa_key() {
        for (types, is_refused) in [
            ("ssh-ed25519,rsa-sha2-512", false),
            ("ecdsa-sha2-nistp384,sk-ssh-ed25519@openssh.com", true),
        ] {
            let script = format!("sshd() {{ echo pubkeyacceptedalgorithms {types}; }}{KEY_TYPES}");
            assert_eq!(
                run(&mut Command::new("sh"), &script).unwrap().contains("refuses"),
                is_refused
            );
        }
        let dir = tempfile::tempdir().unwrap();
        assert!(generate(dir.path(), "c", true).unwrap().1.starts_with("ecdsa-sha2-nistp384 "));
    }
}
