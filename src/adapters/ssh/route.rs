//! Opens a connection from a database host, as its mysqld would, and relays it over SSH.
//!
//! mysqld itself connects only for a replication channel. The end of a second channel's receiver would switch the semi-sync status of the
//! whole replica off. So a shell connects, with mysqld's user and group, and with its SELinux context on the socket.

use conclave_core::{
    model::{ChannelTls, Mono, RouteTrial, ServerDefinition, Unproved},
    ports::Place,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, BufReader},
    time::timeout,
};

use super::script::{Script, script};
use super::{
    SshPort,
    command::{MYSQLD, in_sh, quote},
    session,
    shell::assign,
    target,
};
use crate::{
    adapters::{mysql::ChannelFiles, names},
    clock::SystemClock,
};

/// Runs as root, and becomes mysqld's user. A login script may print other lines than those with `route:`.
const AS_MYSQLD: Script = script!("route_as_mysqld.sh");

/// Bash's own message shows whether it could not make the socket, or could not connect it. A slow name server does not count as a
/// missing route.
pub(super) const CONNECT: Script = script!("route_connect.sh");

/// Copies the bytes in both directions until the server closes the connection.
pub(super) const COPY: Script = script!("route_copy.sh");

/// The most output before the connection's own bytes.
const PREAMBLE: u64 = 16 << 10;

fn unproved(why: impl ToString) -> RouteTrial {
    RouteTrial::Unproved(Unproved::Host(why.to_string()))
}

/// The result that a line of the scripts gives, if any.
fn read(line: &str) -> Option<Result<(), RouteTrial>> {
    if let Some(error) = line.strip_prefix("relay: ") {
        let why = error.rsplit(": ").next()?;
        let is_local = error.contains("socket: ")
            || error.contains("printf: ")
            || error.contains("sockcreate: ");
        // Bash without network redirections looks for a file.
        let is_local = is_local || why == "No such file or directory";
        return Some(Err(if is_local {
            unproved(format!("the host cannot open a socket as mysqld: {why}"))
        } else {
            RouteTrial::Missing(why.into())
        }));
    }
    Some(match line.strip_prefix("route: ")?.split_once(' ') {
        None => Ok(()),
        Some(("missing", why)) => Err(RouteTrial::Missing(why.into())),
        Some((_, why)) => Err(unproved(why)),
    })
}

/// The connection that a script has opened with [`CONNECT`].
pub(super) async fn relayed<S: AsyncRead + Unpin>(script: S) -> Result<BufReader<S>, RouteTrial> {
    let mut preamble = BufReader::new(script).take(PREAMBLE);
    let mut line = Vec::new();
    while preamble.read_until(b'\n', &mut line).await.map_err(unproved)? > 0 {
        if let Some(result) = read(String::from_utf8_lossy(&line).trim_end()) {
            return result.map(|()| preamble.into_inner());
        }
        line.clear();
    }
    Err(unproved("the host cannot run a shell as mysqld's user"))
}

/// The most bytes of a channel's files. A distribution's bundle of authorities has about 200 kB.
const FILES: usize = 2 << 20;

/// No error quotes the output, which holds a private key.
fn channel_files(printed: &str) -> Result<ChannelFiles, RouteTrial> {
    if let Some(path) = printed.lines().find_map(|it| it.strip_prefix("unreadable: ")) {
        return Err(RouteTrial::Refused(format!(
            "mysqld cannot read the channel's certificate or key {path}"
        )));
    }
    let parts: Vec<&str> = printed.split("\npart: ").collect();
    match parts[..] {
        [_, authorities, cert, key, _] => {
            let text = |part: &str| part.split_once('\n').unwrap_or_default().1.to_owned();
            Ok(ChannelFiles {
                authorities: text(authorities),
                cert: text(cert),
                key: text(key).into(),
            })
        }
        _ => Err(unproved("the host has not shown the channel's certificates as mysqld's user")),
    }
}

impl SshPort {
    /// Reads a channel's certificates and its key on the host of `from`.
    ///
    /// # Errors
    /// mysqld could not read them, or the host has not shown them.
    pub(crate) async fn read_channel_files(
        &self,
        from: &Place,
        tls: &ChannelTls,
        deadline: Mono,
    ) -> Result<ChannelFiles, RouteTrial> {
        // OpenSSL looks for a missing one of the two in the file of the other.
        let either =
            |one: &String, other: &String| if one.is_empty() { other } else { one }.clone();
        let values = assign(&[
            ("data_dir", &from.server.data_dir),
            ("ca", &tls.ca),
            ("ca_path", &tls.ca_path),
            ("cert", &either(&tls.cert, &tls.key)),
            ("key_file", &either(&tls.key, &tls.cert)),
        ]);
        let script = format!("{values}{MYSQLD}{}", script!("read_channel_files.sh"));
        let read = async {
            let target = target(from).map_err(unproved)?;
            let (login, _) = self.shared.login(target, deadline).await.map_err(unproved)?;
            let mut channel = login.begin(&target.user, in_sh(&script)).await.map_err(unproved)?;
            channel_files(&session::read_to_end(&mut channel, FILES).await.text)
        };
        timeout(SystemClock.left(deadline), read)
            .await
            .map_err(|_| unproved("the host has not answered in time"))?
    }

    /// A connection from the host of `from` to `peer`. `from` has the data directory that its host's audit has found. Unless `relays`,
    /// the host closes the connection at once.
    ///
    /// # Errors
    /// The host has not connected.
    pub(crate) async fn connect_as_mysqld(
        &self,
        from: &Place,
        (peer, relays): (&ServerDefinition, bool),
        deadline: Mono,
    ) -> Result<impl AsyncRead + AsyncWrite + Unpin + use<>, RouteTrial> {
        let host = names::stand_in(&peer.host).map_or(peer.host.clone(), |it| it.to_string());
        let relay = if relays { format!("{CONNECT}{COPY}") } else { CONNECT.to_string() };
        let values = [
            ("data_dir", &from.server.data_dir),
            ("host", &host),
            ("port", &peer.port.to_string()),
            ("relay", &relay),
        ];
        let values = values.map(|(name, value)| format!("{name}={}\n", quote(value))).concat();
        let connect = async {
            let target = target(from).map_err(unproved)?;
            let (login, _) = self.shared.login(target, deadline).await.map_err(unproved)?;
            let channel = login
                .begin(&target.user, in_sh(&format!("{values}{MYSQLD}{AS_MYSQLD}")))
                .await
                .map_err(unproved)?;
            relayed(channel.into_stream()).await
        };
        timeout(SystemClock.left(deadline), connect)
            .await
            .map_err(|_| unproved("the host has not answered in time"))?
    }
}

#[cfg(test)]
mod tests {
    use std::{net::TcpListener, process::Command};

    use super::*;

    #[test]
    fn closed_port_is_a_missing_route_and_an_open_one_is_none() {
        let tried = |port: u16| {
            let mut bash = Command::new("bash");
            let output = bash
                .args(["--norc", "-c", CONNECT.text, "relay", "127.0.0.1", &port.to_string(), ""])
                .output()
                .unwrap();
            String::from_utf8_lossy(&output.stdout).lines().find_map(read)
        };
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert_eq!(tried(listener.local_addr().unwrap().port()), Some(Ok(())));
        assert_eq!(
            tried(client.local_addr().unwrap().port()),
            Some(Err(RouteTrial::Missing("Connection refused".into())))
        );
    }
}
