//! Lets the managers log in to an empty server and to its host, for `conclave server add --create-account` and `conclave host replace`.

use std::collections::BTreeSet;

use conclave_core::{model::ServerDefinition, ports::Place};
use secrecy::SecretString;

use super::{accounts::Found, address::Address, further::secrets, hosts::Ssh};
use crate::{
    adapters::secrets::stored::{Entries, Entry, Name},
    api::pb::SecretsRequest,
    cli::{Failure, reach::Reach},
};

/// A server with data stays untouched. It may be the copy that an interrupted command has made.
pub(in crate::cli) async fn admit(
    reach: &Reach,
    new: &Place,
    password: &SecretString,
    is_dry: bool,
) -> Result<(), Failure> {
    let (server, user) = (&new.server, new.admin_account.as_str());
    let ssh = login_to(server);
    let failed = |why: String| {
        Failure::refused(format!(
            "cannot create the managers' account on {}: {why}\nYour SSH login to that host must work, and the command mysql must \
             work there for root, without options. Without SSH, create the account there with sql_log_bin = 0 and the statements of \
             conclave grants --all. In quorum mode, create its replication account on the primary. Then repeat the command, without --create-account if you have given it.",
            server.host
        ))
    };
    let found = Found::on(&ssh, &Address { host: server.host.clone(), port: server.port }, user)
        .map_err(failed)?;
    let has_data = found.has_source || found.has_schemas;
    if has_data && !found.has_account {
        return Err(Failure::refused(format!(
            "nothing was changed: {} has schemas or a replication channel, so it is not empty",
            server.name
        )));
    }
    admit_to_host(reach, new, true).await?;
    if is_dry {
        return Ok(());
    }
    // Setting read_only ends super_read_only too, which only MySQL has.
    let first = "SET sql_log_bin = 0; SET @was = @@global.read_only; SET GLOBAL read_only = OFF;\n";
    if !has_data {
        found
            .create(
                &ssh,
                &server.host,
                (first, "\nSET GLOBAL read_only = @was;\n"),
                ((user, "%"), &crate::adapters::mysql::privilege::Purpose::granted(true)),
                password,
            )
            .map_err(failed)?;
    }
    // The managers would try to start the mysqld of a lost member whose host they reach, while they cannot log in to that mysqld.
    admit_to_host(reach, new, false).await
}

fn login_to(server: &ServerDefinition) -> Ssh {
    Ssh { ssh_user: server.ssh.as_ref().map(|it| it.user.clone()), ..Ssh::default() }
}

/// Gives the managers the host's keys, and the host the managers' key.
pub(in crate::cli) async fn admit_to_host(
    reach: &Reach,
    new: &Place,
    is_dry: bool,
) -> Result<(), Failure> {
    let (server, ssh) = (&new.server, login_to(&new.server));
    let host = server.ssh.as_ref().map(|it| ssh.probe(&it.host, "")).transpose()?;
    let Some(host) = host.filter(|_| !is_dry) else { return Ok(()) };
    let keys = Entry { value: Some(host.keys.clone()), ..Entry::default() };
    let entries = Entries::from([(Name::HostKeys(&server.host).key(&new.cluster), keys)]);
    let entries = serde_json::to_string(&entries).map_err(Failure::refused)?;
    let theirs = secrets(
        reach,
        SecretsRequest { entries, spread: true, to_majority: true, ..Default::default() },
    )
    .await?
    .public_keys;
    for key in theirs.iter().filter_map(|keys| keys.first()).collect::<BTreeSet<_>>() {
        ssh.authorize(std::slice::from_ref(&host), &format!("{key} conclave-{}", new.cluster))
            .map_err(Failure::refused)?;
    }
    Ok(())
}
