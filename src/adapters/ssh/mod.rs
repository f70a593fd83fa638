//! Database hosts over SSH: standing sessions, checked host keys, commands through a turnstile.
//!
//! ```text
//!   SshPort --run--> session (one per host, kept open) --> sh on the host
//!                                                           turnstile (newest actor only)
//!                                                             command (the script itself)
//!      |---read, carry--> session --> files of dead servers, without a turnstile as nothing changes
//! ```

mod address_agent;
mod backup;
mod boot;
mod carry;
pub(crate) mod command;
mod copy;
mod error_log;
mod exit;
mod files;
mod host;
mod identity;
mod known_hosts;
mod logs;
mod new_login;
mod node;
mod packages;
mod pattern;
mod process;
mod reader;
mod rescue;
mod restart;
mod restricted_start;
mod rewind;
mod route;
mod routine;
mod save;
pub(crate) mod script;
mod server_key;
mod session;
pub(crate) mod shell;
mod standing;
mod traits;
pub(crate) mod turnstile;
mod unit;
mod upload;
mod user_config;
mod wake;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    model::{Epoch, Micros, Mono, SshTarget, Token},
    ports::{Clock, Place, PortError, Remote, RemoteCommand, Trouble},
};
use tokio::time::timeout;

pub(crate) use self::{
    command::{is_down, script},
    host::Scope,
    routine::{OwnOptions, public_keys},
    server_key::key_on_this_host,
};
use self::{
    identity::Keys,
    session::{Exit, KeyRing},
    standing::Slot,
};
use super::secrets::Secrets;
use crate::{
    clock::SystemClock,
    contain::Unpoisoned,
    input::quoted,
    turnstile::{BUSY, HOMES, Request, SUPERSEDED, TIMED_OUT, UNUSABLE},
};
use turnstile::Wait;

/// Settings of this manager's own for SSH.
#[derive(Clone, Debug, Default)]
pub struct SshPortOptions {
    /// Accept whatever host key is shown. Whoever sits in between then gets our commands.
    pub accept_any_host_key: bool,
}

/// A login that was tried, and what with.
#[derive(Clone, Debug)]
pub struct Trial {
    /// `root@10.0.0.1:22`.
    pub login: String,
    /// The key that the host accepted, `ssh-agent` for one of the agent; else the key that the secrets name.
    pub key_file: Option<PathBuf>,
    /// Kind and fingerprint of the host's key; `None`: it did not get so far, or did not like it.
    pub host_key: Option<String>,
    /// How long it took.
    pub took: Micros,
    /// How it ended.
    pub ended: Result<(), PortError>,
}

/// [`Remote`] for real hosts.
#[derive(Clone)]
pub struct SshPort {
    shared: Arc<Shared>,
}

struct Shared {
    ring: Arc<KeyRing>,
    /// One per host that was ever named; bounded by the definitions.
    slots: Mutex<BTreeMap<Key, Arc<Slot>>>,
    starts: address_agent::Starts,
}

/// Host, port, user.
type Key = (String, u16, String);

/// A command that has not begun on the host by then is refused there: whoever sent it may have been
/// overtaken by somebody who never came by.
const START: Duration = Duration::from_secs(2);

impl SshPort {
    /// Prepares for sessions; opens none.
    pub fn new(secrets: Arc<Secrets>, options: &SshPortOptions) -> Self {
        let ring = KeyRing::new(secrets, options.accept_any_host_key);
        Self {
            shared: Arc::new(Shared { ring, slots: Mutex::default(), starts: Default::default() }),
        }
    }

    /// Opens the standing session ahead of need, or finds it open. Keepalives notice a dead host
    /// within six seconds; call this now and then.
    ///
    /// # Errors
    /// As for a command; nothing was done.
    pub async fn warm(&self, place: &Place, deadline: Mono) -> Result<(), PortError> {
        let target = target(place)?;
        let (login, _) = self.shared.login(target, deadline).await?;
        let kept = async {
            login.stand_down().await;
            login.keep_time().await
        };
        match timeout(SystemClock.left(deadline), kept).await {
            Ok(kept) => kept,
            Err(_) => {
                let why = format!("read the clock of {}: no answer", session::label(target));
                Err(PortError::not_done(Trouble::Silent, why))
            }
        }
    }
}

impl SshPort {
    /// A keepalive over the standing session, which ends with its answer or with the session. `None`: no session is
    /// open.
    pub(crate) fn keepalive(&self, place: &Place) -> Option<impl Future<Output = ()> + use<>> {
        let login = self.shared.slot(place.server.ssh.as_ref()?).session()?;
        Some(async move { _ = login.keepalive().await })
    }

    /// Opens a shell for a command that may come within seconds and must not lose time then. It is
    /// closed again if none comes.
    ///
    /// # Errors
    /// As for a command; nothing was done.
    pub(crate) async fn stand_by(
        &self,
        place: &Place,
        wait: Wait,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let target = target(place)?;
        let slot = self.shared.slot(target);
        let _turn = slot.standing_by.lock().await;
        let (login, _) = self.shared.login(target, deadline).await?;
        match timeout(SystemClock.left(deadline), login.stand_by(&target.user, wait)).await {
            Ok(opened) => opened,
            Err(_) => {
                let why = format!("open a shell on {}: no answer", session::label(target));
                Err(PortError::not_done(Trouble::Silent, why))
            }
        }
    }
}

impl SshPort {
    /// Which signal ends a systemd unit, as systemd says it (`9`). Changes nothing, so that it needs no
    /// turnstile.
    ///
    /// # Errors
    /// No login, no systemd, no such unit.
    pub async fn kill_signal(
        &self,
        place: &Place,
        unit: &str,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let what = format!("ask for the KillSignal of {unit}");
        let ask = format!("systemctl show -p KillSignal -- {}", command::quote(unit));
        let found = self.ask(place, &what, ask, deadline).await?.replace("KillSignal=", "");
        match found.is_empty() {
            true => {
                let why = format!("{what} on {}: the command printed nothing", place.server.name);
                Err(PortError::not_done(Trouble::Answered, why))
            }
            false => Ok(found),
        }
    }

    /// Runs something that changes nothing, and returns what it printed.
    async fn ask(
        &self,
        place: &Place,
        what: &str,
        ask: String,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let target = target(place)?;
        let what = format!("{what} on {}", session::label(target));
        let asking = async {
            let (login, _) = self.shared.login(target, deadline).await?;
            let mut channel = login.begin(&target.user, command::in_sh(&ask)).await?;
            Ok(session::read_to_end(&mut channel, 4096).await)
        };
        let exit = match timeout(SystemClock.left(deadline), asking).await {
            Ok(exit) => exit?,
            Err(_) => {
                return Err(PortError::not_done(Trouble::Silent, format!("{what}: no answer")));
            }
        };
        match (exit.status, exit.text.trim()) {
            (Some(0), found) => Ok(found.to_owned()),
            (_, found) => {
                let found = if found.is_empty() { "the command printed nothing" } else { found };
                Err(PortError::not_done(Trouble::Answered, format!("{what}: {found}")))
            }
        }
    }

    /// The highest epoch that the turnstile on a server's host has seen; zero: none came by.
    ///
    /// # Errors
    /// The host could not be asked, or its files make no sense.
    pub async fn seen_epoch(&self, place: &Place, deadline: Mono) -> Result<Epoch, PortError> {
        let what = "read the fencing token";
        let found = self.ask(place, what, turnstile::show(&place.cluster), deadline).await?;
        turnstile::highest(&found).map_err(|line| {
            let why = format!(
                "{what} on {}: the file must hold three numbers, not {}",
                place.server.name,
                quoted(&line)
            );
            PortError::not_done(Trouble::Answered, why)
        })
    }

    /// Leaves a token at the turnstile on a server's host: whoever comes with a lower one is refused from
    /// now on.
    ///
    /// # Errors
    /// As for a command.
    pub async fn leave(
        &self,
        place: &Place,
        token: Token,
        deadline: Mono,
    ) -> Result<(), PortError> {
        self.pass(place, token, ("store a newer fencing token", ":"), deadline).await.map(drop)
    }

    /// Logs in with the present key files and runs a command as root, over a session of its own that is closed again. The
    /// standing session stays.
    pub async fn try_login(&self, place: &Place, deadline: Mono) -> Trial {
        let began = SystemClock.now();
        let ring = &self.shared.ring;
        let (mut login, mut host_key) = (place.server.name.to_string(), None);
        let mut key_file = ring.key_file();
        let trying = async {
            let target = target(place)?;
            login = session::label(target);
            match timeout(SystemClock.left(deadline), ring.log_in(target, Keys::Present)).await {
                Ok(session) => {
                    let session = session?;
                    (login, key_file) = (session.label.clone(), Some(session.key_file.clone()));
                    host_key = Some(session.host_key.clone());
                    let ran = async {
                        Ok(session::read_to_end(
                            &mut session.begin(&target.user, command::in_sh(":")).await?,
                            256,
                        )
                        .await)
                    };
                    let late = || {
                        PortError::not_done(
                            Trouble::Silent,
                            format!("run a command on {login}: no answer in time"),
                        )
                    };
                    let exit: Result<Exit, PortError> =
                        timeout(SystemClock.left(deadline), ran).await.map_err(|_| late())?;
                    judge(&format!("run a command as root on {login}"), exit?).map(drop)
                }
                Err(_) => {
                    let why = format!("log in to {}: no answer in time", session::label(target));
                    Err(PortError::not_done(Trouble::Silent, why))
                }
            }
        };
        let ended = trying.await;
        if let Some(slot) = place.server.ssh.as_ref().map(|it| self.shared.slot(it)) {
            slot.new_logins.lock().unpoisoned().note(ended.as_ref().err(), SystemClock.now());
        }
        Trial { login, key_file, host_key, took: SystemClock.now().since(began), ended }
    }
}

/// Why a file that the secrets name under `[ssh]` cannot be used, one sentence for each. It connects to no host.
pub fn unusable_files(secrets: &Secrets) -> Vec<String> {
    let (settings, local) = (secrets.current_ssh(), user_config::LocalUser::of_process());
    let keys = settings.key_file.iter().chain(&settings.more_key_files);
    let keys = keys.filter_map(|path| identity::load_key(path, &settings).err());
    let is_named = settings.known_hosts.is_some() && !settings.accept_any_host_key;
    keys.chain(is_named.then(|| known_hosts::load(&settings, &local).err()).flatten()).collect()
}

fn target(place: &Place) -> Result<&SshTarget, PortError> {
    place.server.ssh.as_ref().ok_or_else(|| {
        let why = format!(
            "server {} has no ssh setting in the cluster's configuration",
            place.server.name
        );
        PortError::not_done(Trouble::Local, why)
    })
}

impl Remote for SshPort {
    async fn run(
        &self,
        place: &Place,
        token: Token,
        command: &RemoteCommand,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let (about, mut body) = (command::describe(command), command::script(command));
        if matches!(command, RemoteCommand::Fence { .. } | RemoteCommand::FenceServer { .. }) {
            let memory = format!("/run/conclave/turnstile.{}.request", place.cluster);
            body = format!("memory={}\nepoch={}\n{body}", command::quote(&memory), token.epoch);
        }
        if matches!(command, RemoteCommand::Copy { command, .. } if !command.needs_turnstile()) {
            return self.ask(place, &about, body, deadline).await;
        }
        let RemoteCommand::TakeVip { vip, .. } = command else {
            return self.pass(place, token, (&about, &body), deadline).await;
        };
        let starts = &self.shared.starts;
        let body =
            if starts.take(vip, place, token) { format!("is_started=1\n{body}") } else { body };
        self.pass(place, token, (&about, &body), deadline)
            .await
            .inspect(|_| starts.note(vip, place, token))
    }

    async fn back_up(
        &self,
        ends: (&Place, &Place),
        folder: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        self.copy_with_backup(ends, folder, deadline).await
    }
}

impl SshPort {
    /// Runs a script on a server's host, if the turnstile there lets the token through.
    async fn pass(
        &self,
        place: &Place,
        token: Token,
        (about, body): (&str, &str),
        deadline: Mono,
    ) -> Result<String, PortError> {
        let target = target(place)?;
        let start_by = deadline.min(SystemClock.after(START));
        let what = format!("{about} on {}", session::label(target));
        let (login, shell) = self.shared.shell(target, deadline).await?;
        let left = SystemClock.left(deadline);
        let start_by_cs = login.uptime_at(start_by);
        let request = Request {
            homes: HOMES.map(Into::into),
            cluster: place.cluster.0.clone(),
            token,
            what: about.into(),
            limit: left,
            start_by_cs,
            body: format!("{}{body}", command::PLAIN_ECHO),
        };
        match timeout(left, session::execute(shell, &turnstile::wrap(&request))).await {
            Ok(Ok(exit)) => judge(&what, exit),
            Ok(Err(error)) => {
                login.doubt();
                Err(error)
            }
            Err(_) => {
                login.doubt();
                Err(PortError::unknown(
                    Trouble::Silent,
                    format!("{what}: the command did not end in time"),
                ))
            }
        }
    }
}

/// What the exit status of the turnstile means.
fn judge(what: &str, exit: Exit) -> Result<String, PortError> {
    let said = exit.text.trim_end();
    let why = || {
        format!("{what}: {}", if said.is_empty() { "the command printed nothing" } else { said })
    };
    let is_login_refused = said.starts_with("sudo:") || said.starts_with("sudo-rs:");
    match exit.status {
        Some(0) => Ok(said.to_owned()),
        Some(SUPERSEDED) => Err(PortError::not_done(Trouble::Superseded, why())),
        Some(BUSY | UNUSABLE) => Err(PortError::not_done(Trouble::Answered, why())),
        Some(TIMED_OUT) => {
            let why = format!("{}; the command was stopped at its deadline", why());
            Err(PortError::unknown(Trouble::Answered, why))
        }
        Some(_) if is_login_refused => {
            let why = format!("{}; allow the SSH user to run sudo without a password", why());
            Err(PortError::not_done(Trouble::Denied, why))
        }
        Some(status) => {
            Err(PortError::unknown(Trouble::Answered, format!("{} (exit status {status})", why())))
        }
        None => Err(PortError::unknown(
            Trouble::Refused,
            format!("{}; the SSH connection broke before the command ended", why()),
        )),
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::ports::Certainty;

    use super::*;

    fn exit(status: Option<u32>, text: &str) -> Result<String, (Trouble, Certainty)> {
        let exit = Exit { status, text: text.into() };
        judge("fence", exit).map_err(|error| (error.trouble, error.certainty))
    }

    #[test]
    fn only_exit_status_zero_is_success() {
        assert_eq!(exit(Some(0), "fence: gone\n"), Ok("fence: gone".into()));
        assert_eq!(exit(Some(1), "x"), Err((Trouble::Answered, Certainty::Unknown)));
        assert_eq!(exit(Some(124), "x"), Err((Trouble::Answered, Certainty::Unknown)));
        assert_eq!(exit(None, ""), Err((Trouble::Refused, Certainty::Unknown)));
    }

    #[test]
    fn what_the_turnstile_or_sudo_refused_was_not_done() {
        assert_eq!(exit(Some(113), "x"), Err((Trouble::Superseded, Certainty::NotDone)));
        assert_eq!(exit(Some(114), "x"), Err((Trouble::Answered, Certainty::NotDone)));
        let sudo = "sudo: a password is required";
        assert_eq!(exit(Some(1), sudo), Err((Trouble::Denied, Certainty::NotDone)));
        let sudo = "sudo-rs: interactive authentication is required";
        assert_eq!(exit(Some(1), sudo), Err((Trouble::Denied, Certainty::NotDone)));
    }
}
