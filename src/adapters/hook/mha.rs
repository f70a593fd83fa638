//! What is a script told that was written for MHA? Its arguments, exactly.
//!
//! ```text
//!   stop     --orig_master_host=db1 --orig_master_ip=10.0.0.1 --orig_master_port=3306 --command=stop
//!   start    --command=start --ssh_user=root --orig_master_host=... --new_master_host=db2 ...
//! ```
//! Its exit status 0 means that it worked, 10 that it did not and that this holds nothing up; anything
//! else stops what can still be stopped.

use std::time::Duration;

use conclave_core::{
    model::{HookEvent, MhaHook, MhaScript, escape},
    ports::Place,
};
use secrecy::{ExposeSecret, SecretString};
use tokio::{io::AsyncReadExt, net::TcpStream, time::timeout};

/// How long a name may take to be looked up.
const LOOK_UP: Duration = Duration::from_secs(2);
/// How long a host may take to greet over SSH, before it counts as out of reach.
const GREET: Duration = Duration::from_secs(3);
/// No more is told of an attempt: a system limits how long an argument may be.
const BODY: usize = 60_000;

/// What `report_script` is told beside the names of hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mail {
    /// One line.
    pub subject: String,
    /// The report.
    pub body: String,
    /// Hosts of the replicas that follow the new primary.
    pub new_replicas: Vec<String>,
}

/// A server as scripts know it.
#[derive(Clone, Debug)]
pub(super) struct Party {
    pub(super) host: String,
    pub(super) ip: String,
    pub(super) port: u16,
    pub(super) ssh_host: String,
    pub(super) ssh_ip: String,
    pub(super) ssh_port: u16,
    pub(super) ssh_user: String,
    /// Only `shutdown_script` is told.
    pub(super) pid_file: Option<String>,
    /// Account of the managers there.
    pub(super) user: String,
    pub(super) password: Option<SecretString>,
}

impl Party {
    /// Looks up what scripts are told of a server; the password is that of the managers' account.
    pub(super) async fn of(place: &Place, password: Option<SecretString>) -> Self {
        let server = &place.server;
        let ip = address(&server.host, server.port).await;
        let host = server.script_host.as_ref().unwrap_or(&server.host).clone();
        let ssh = server.ssh.as_ref();
        let ssh_port = ssh.map_or(22, |ssh| ssh.port);
        // Who is known by name may be logged in to by address: that is the same place.
        let is_same = |ssh_host: &String| *ssh_host == server.host || *ssh_host == ip;
        let apart = ssh.map(|ssh| &ssh.host).filter(|ssh_host| !is_same(ssh_host));
        Self {
            ssh_ip: match apart {
                None => ip.clone(),
                Some(ssh_host) => address(ssh_host, ssh_port).await,
            },
            ssh_host: apart.unwrap_or(&host).clone(),
            host,
            ip,
            port: server.port,
            pid_file: server.pid_file.clone(),
            ssh_port,
            ssh_user: ssh
                .filter(|ssh| !ssh.user.is_empty())
                .map_or_else(|| "root".to_owned(), |ssh| ssh.user.clone()),
            user: place.admin_account.clone(),
            password,
        }
    }

    /// Whether somebody speaks SSH there. A host that hangs takes a connection and says nothing.
    pub(super) async fn greets(&self) -> bool {
        let greeted = async {
            let mut stream = TcpStream::connect((self.ssh_ip.as_str(), self.ssh_port)).await?;
            let mut head = [0; 4];
            stream.read_exact(&mut head).await?;
            Ok::<_, std::io::Error>(head == *b"SSH-")
        };
        matches!(timeout(GREET, greeted).await, Ok(Ok(true)))
    }

    /// Host, address and port, each behind `--` and `role`.
    fn place(&self, role: &str) -> Vec<String> {
        vec![
            format!("--{role}host={}", self.host),
            format!("--{role}ip={}", self.ip),
            format!("--{role}port={}", self.port),
        ]
    }

    fn user(&self, role: &str) -> String {
        format!("--{role}user={}", escape::for_script(&self.user))
    }

    fn password(&self, role: &str) -> Option<String> {
        let password = escape::for_script(self.password.as_ref()?.expose_secret());
        Some(format!("--{role}password={password}"))
    }

    /// Where its host answers over SSH, if that is another place than one would think.
    fn ssh(&self, role: &str) -> Vec<String> {
        let mut out = Vec::new();
        if self.ssh_host != self.host || self.ssh_ip != self.ip {
            out.push(format!("--{role}ssh_host={}", self.ssh_host));
            out.push(format!("--{role}ssh_ip={}", self.ssh_ip));
        }
        if self.ssh_port != 22 {
            out.push(format!("--{role}ssh_port={}", self.ssh_port));
        }
        out
    }
}

/// The first address of a host; its name if it has none now.
async fn address(host: &str, port: u16) -> String {
    let found = timeout(LOOK_UP, tokio::net::lookup_host((host, port))).await;
    let first = found.ok().and_then(Result::ok).and_then(|mut all| all.next());
    first.map_or_else(|| host.to_owned(), |address| address.ip().to_string())
}

/// What a call needs to know.
pub(super) struct Call {
    pub(super) hook: MhaHook,
    pub(super) event: HookEvent,
    pub(super) old: Party,
    pub(super) new: Option<Party>,
    /// The old primary's host can be logged in to.
    pub(super) is_greeted: bool,
    pub(super) old_follows: bool,
    pub(super) mail: Mail,
}

impl Call {
    /// The arguments, in MHA's order.
    pub(super) fn arguments(&self) -> Vec<String> {
        let is_start = matches!(self.event, HookEvent::Promoting | HookEvent::Undone);
        let mut out = Vec::new();
        let (old, new) = (&self.old, self.new.as_ref());
        match (self.hook.script, is_start) {
            (MhaScript::MasterIpFailover, false) => {
                out.extend(old.place("orig_master_"));
                out.extend(self.stop(old));
                out.extend(old.ssh("orig_master_"));
            }
            (MhaScript::MasterIpFailover, true) => {
                let user = new.unwrap_or(old).ssh_user.as_str();
                out.extend(["--command=start".into(), format!("--ssh_user={user}")]);
                out.extend(old.place("orig_master_"));
                if let Some(new) = new {
                    out.extend(new.place("new_master_"));
                    out.push(new.user("new_master_"));
                }
                out.extend(old.ssh("orig_master_"));
                out.extend(new.into_iter().flat_map(|new| new.ssh("new_master_")));
                out.extend(self.password("new_master_", new.unwrap_or(old)));
            }
            (MhaScript::Shutdown, _) => {
                out.extend(self.stop(old));
                out.extend(old.place(""));
                out.extend(old.pid_file.iter().map(|file| format!("--pid_file={file}")));
                out.extend(old.ssh(""));
            }
            (MhaScript::MasterIpOnlineChange, is_start) => {
                out.push(format!("--command={}", if is_start { "start" } else { "stop" }));
                let parties = [("orig_master_", Some(old)), ("new_master_", new)];
                let parties = parties.iter().filter_map(|(role, party)| Some((*role, (*party)?)));
                for (role, party) in parties.clone() {
                    out.extend(party.place(role));
                    out.push(party.user(role));
                }
                for (role, party) in parties.clone() {
                    out.push(format!("--{role}ssh_user={}", party.ssh_user));
                }
                out.extend(parties.clone().flat_map(|(role, party)| party.ssh(role)));
                out.extend(self.old_follows.then(|| "--orig_master_is_new_slave".to_owned()));
                out.extend(parties.filter_map(|(role, party)| self.password(role, party)));
            }
            (MhaScript::Report, _) => {
                out.push(format!("--orig_master_host={}", old.host));
                if let Some(new) = new {
                    out.push(format!("--new_master_host={}", new.host));
                    out.push(format!("--new_slave_hosts={}", self.mail.new_replicas.join(",")));
                }
                out.push(format!("--subject={}", self.mail.subject));
                let body = &self.mail.body;
                let end = (0..=BODY.min(body.len())).rev().find(|at| body.is_char_boundary(*at));
                out.push(format!("--body={}", &body[..end.unwrap_or(0)]));
            }
            (MhaScript::SecondaryCheck, _) => {}
        }
        out
    }

    fn stop(&self, old: &Party) -> Vec<String> {
        match self.is_greeted {
            true => vec!["--command=stopssh".into(), format!("--ssh_user={}", old.ssh_user)],
            false => vec!["--command=stop".into()],
        }
    }

    fn password(&self, role: &str, party: &Party) -> Option<String> {
        party.password(role).filter(|_| !self.hook.hides_passwords)
    }
}

/// Arguments of a check before the fact: would the script work?
pub(super) fn status(script: MhaScript, primary: &Party) -> Vec<String> {
    let mut out = vec!["--command=status".into(), format!("--ssh_user={}", primary.ssh_user)];
    match script {
        MhaScript::Shutdown => {
            out.extend([format!("--host={}", primary.host), format!("--ip={}", primary.ip)]);
            out.extend(primary.ssh(""));
        }
        MhaScript::MasterIpFailover
        | MhaScript::MasterIpOnlineChange
        | MhaScript::Report
        | MhaScript::SecondaryCheck => {
            out.extend(primary.place("orig_master_"));
            out.extend(primary.ssh("orig_master_"));
        }
    }
    out
}

/// Arguments of the question whether the primary can be reached from elsewhere.
pub(super) fn secondary_check(primary: &Party, hides_passwords: bool, ping: &str) -> Vec<String> {
    let mut out = vec![format!("--user={}", primary.ssh_user)];
    out.extend(primary.place("master_"));
    out.push(primary.user("master_"));
    out.extend(primary.password("master_").filter(|_| !hides_passwords));
    out.push(format!("--ping_type={ping}"));
    out
}
