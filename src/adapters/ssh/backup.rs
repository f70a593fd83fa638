//! Copies a MariaDB server with `mariadb-backup`. The stream passes through this manager, so the hosts need no login to each
//! other. The copy is prepared in a folder beside the data of the receiving server, which keeps running.

use conclave_core::{
    model::{Micros, Mono},
    ports::{Place, PortError, Trouble},
};
use russh::ChannelMsg;
use secrecy::ExposeSecret;
use tokio::time::timeout;

use super::script::{Script, script};
use super::{
    SshPort,
    command::quote,
    judge,
    session::{self, Exit},
    target,
};
use crate::clock::SystemClock;

/// The longest wait for a shell.
const SHELL: Micros = Micros(10_000_000);

/// The password arrives on standard input. The SSH login may lead to the wrong host, so the newest binary log there must be one
/// of the server that answers: its first event has the `server_id` at byte 9.
const LOGIN: Script = script!("backup_login.sh");

/// Sends the GTIDs from before the backup as one line, and then the stream.
const SEND: Script = script!("backup_send.sh");

const RECEIVE: Script = script!("backup_receive.sh");

/// MariaDB reads its GTID state from the file `.state` if it has no binary log. The newest GTID of a domain comes last.
const PREPARE: Script = script!("backup_prepare.sh");

impl SshPort {
    pub(super) async fn copy_with_backup(
        &self,
        (donor, to): (&Place, &Place),
        folder: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let what = format!("copy {} to {} with mariadb-backup", donor.server.name, to.server.name);
        let late =
            |_| PortError::not_done(Trouble::Silent, format!("{what}: it did not end in time"));
        let (sent, received) = timeout(SystemClock.left(deadline), self.stream(donor, to, folder))
            .await
            .map_err(late)??;
        // Either end fails when the other one does, so the message has both.
        let troubles: Vec<String> = [(&donor.server.name, sent), (&to.server.name, received)]
            .into_iter()
            .filter_map(|(name, exit)| {
                judge(&format!("on {name}"), exit).err().map(|it| it.to_string())
            })
            .collect();
        if !troubles.is_empty() {
            return Err(PortError::not_done(
                Trouble::Answered,
                format!("{what}: {}", troubles.join("; ")),
            ));
        }
        // The turnstile would hold a fence up for as long as this takes.
        let script = format!("copy={}{PREPARE}", quote(folder));
        self.ask(to, "prepare the copy", script, deadline).await.map(drop)
    }

    async fn stream(
        &self,
        donor: &Place,
        to: &Place,
        folder: &str,
    ) -> Result<(Exit, Exit), PortError> {
        let (mut from, mut into) = (
            self.start_with_login(donor, SEND, "").await?,
            self.start_with_login(to, RECEIVE, folder).await?,
        );
        let (mut status, mut log, mut is_over) = (None, Vec::new(), false);
        while !(is_over && status.is_some()) {
            match from.wait().await {
                Some(ChannelMsg::Data { data }) => {
                    let sent = tokio::time::timeout(
                        std::time::Duration::from(SHELL) * 6,
                        into.data_bytes(data),
                    )
                    .await;
                    if !matches!(sent, Ok(Ok(()))) {
                        break;
                    }
                }
                Some(ChannelMsg::ExtendedData { data, .. }) => {
                    log.extend_from_slice(&data);
                    log.drain(..log.len().saturating_sub(400));
                }
                Some(ChannelMsg::ExitStatus { exit_status }) => status = Some(exit_status),
                Some(ChannelMsg::Eof) => is_over = true,
                Some(ChannelMsg::ExitSignal { .. } | ChannelMsg::Close) | None => break,
                Some(_) => {}
            }
        }
        drop((from, into.eof().await));
        let sent = Exit { status, text: String::from_utf8_lossy(&log).into_owned() };
        Ok((sent, session::read_to_end(&mut into, 400).await))
    }

    /// The stream gets a session of its own, so it delays no command of a failover.
    async fn start_with_login(
        &self,
        place: &Place,
        body: Script,
        folder: &str,
    ) -> Result<Stream, PortError> {
        let (server, ring) = (&place.server, &self.shared.ring);
        let local =
            |why: &str| PortError::not_done(Trouble::Local, format!("{} {why}", server.name));
        let password = ring
            .secrets
            .admin_password(place)
            .ok_or_else(|| local("has no password of the managers' account"))?;
        if server.data_dir.is_empty() {
            return Err(local(
                "has an unknown data directory; set data_dir in the cluster configuration",
            ));
        }
        let values = [
            ("host", server.host.clone()),
            ("port", server.port.to_string()),
            ("user", place.admin_account.clone()),
            ("data_dir", server.data_dir.clone()),
            ("copy", folder.into()),
        ];
        let values = values.map(|(name, value)| format!("{name}={}\n", quote(&value))).concat();
        let opened = async {
            let target = target(place)?;
            let login = ring.log_in(target, super::identity::Keys::AlsoFormer).await?;
            let channel = login
                .begin(&target.user, super::command::in_sh(&format!("{values}{LOGIN}{body}")))
                .await?;
            let line = format!("{}\n", password.expose_secret()).into_bytes();
            channel.data_bytes(line).await.map_err(|_| local("has closed the SSH connection"))?;
            Ok(Stream { channel: channel.into(), _login: login })
        };
        timeout(SHELL.into(), opened).await.map_err(|_| local("does not answer over SSH"))?
    }
}

/// A running script with its session.
struct Stream {
    channel: session::Held,
    _login: session::Login,
}

impl std::ops::Deref for Stream {
    type Target = session::Channel;

    fn deref(&self) -> &Self::Target {
        &self.channel
    }
}

impl std::ops::DerefMut for Stream {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.channel
    }
}
