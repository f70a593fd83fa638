//! Asks a database host for the TLS key of its own mysqld, over a connection that does not leave the host.
//!
//! A certificate file would not do: a renewal may change its path, and MariaDB 11.4 makes a key in memory at each start.

use std::{process::Stdio, time::Duration};

use conclave_core::{
    model::{RouteTrial, Unproved},
    ports::Place,
};
use conclave_proxy::server_key::shown_key;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    process::Command,
};

use super::{
    SshPort,
    command::{MYSQLD, in_sh},
    route::{CONNECT, COPY, relayed},
    script::script,
    shell::assign,
    target,
};
use crate::{adapters::mysql::keys::Shown, clock::SystemClock};

const LOGIN: Duration = Duration::from_secs(4);

fn own_listener(Place { server, .. }: &Place) -> String {
    let values = assign(&[
        ("data_dir", &server.data_dir),
        ("host", &server.host),
        ("port", &server.port.to_string()),
        ("relay", &format!("{CONNECT}{COPY}")),
    ]);
    format!("{values}{MYSQLD}{}", script!("own_listener.sh"))
}

async fn ask(script: impl AsyncRead + AsyncWrite + Unpin) -> Shown {
    let stream = relayed(script).await.map_err(|trial| match trial {
        RouteTrial::Missing(why) | RouteTrial::Unproved(Unproved::Host(why)) => why,
        _ => "it cannot connect to its mysqld".to_owned(),
    })?;
    shown_key(stream).await
}

/// For a guard, which runs on the server's host.
pub(crate) async fn key_on_this_host(place: Place) -> Shown {
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(own_listener(&place)).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut child = shell.kill_on_drop(true).spawn().map_err(|error| format!("run sh: {error}"))?;
    let (output, input) = child.stdout.take().zip(child.stdin.take()).ok_or("sh has no pipes")?;
    ask(tokio::io::join(output, input)).await
}

impl SshPort {
    pub(crate) async fn key_on_host(&self, place: &Place) -> Shown {
        let target = target(place).map_err(|error| error.to_string())?;
        let login = self.shared.login(target, SystemClock.after(LOGIN)).await;
        let (login, _) = login.map_err(|error| error.to_string())?;
        let channel = login.begin(&target.user, in_sh(&own_listener(place))).await;
        ask(channel.map_err(|error| error.to_string())?.into_stream()).await
    }
}
