//! The files that `conclave cluster harden` puts on a database host, and their removal.

use conclave_core::{
    decide::rules::server::check::Remedy,
    model::{Boot, Mono, Token},
    ports::{Place, PortError},
};

use super::script::{Script, script};
pub(super) use super::shell::assign;
use super::unit::FIND_OPTIONS;
use super::{SshPort, command::MYSQLD, identity, packages, traits, unit};
use crate::{adapters::secrets::Secrets, turnstile::HOMES};

const WRITE_OPTIONS: Script = script!("write_options.sh");

const DROP_IN: &str = "kill-by-conclave.conf";
const STOP_SCRIPT: &str = include_str!("../../../deploy/stop-by-conclave.sh");

const WRITE_DROP_IN: Script = script!("write_drop_in.sh");

/// The settings that `kept` matches protect the data without Conclave too, so they move to a file of their own.
const REMOVE_FILES: Script = script!("remove_files.sh");

/// Only the lines that `conclave init` has written for this group are removed, also those of a discarded run.
const REMOVE_LOGIN: Script = script!("remove_login.sh");

/// The option files of a server without the managers' own file.
pub(crate) struct OwnOptions {
    pub(crate) boots_read_only: bool,
    /// The options that concern plugins, in lower case.
    pub(crate) plugins: String,
}

/// The public halves of this manager's keys, as in `authorized_keys`.
pub(crate) fn public_keys(secrets: &Secrets) -> Vec<String> {
    let settings = secrets.current_ssh();
    let keys = settings.key_file.iter().chain(&settings.more_key_files);
    let keys = keys.filter_map(|path| {
        identity::load_key(path, &settings).ok()?.public_key().to_openssh().ok()
    });
    keys.map(|line| line.split(' ').take(2).collect::<Vec<_>>().join(" ")).collect()
}

impl SshPort {
    /// Adds `name = value` lines to the managers' option file, and returns its path.
    pub(crate) async fn write_options(
        &self,
        place: &Place,
        token: Token,
        lines: &[String],
        deadline: Mono,
    ) -> Result<String, PortError> {
        let values = assign(&[("data_dir", &place.server.data_dir), ("lines", &lines.join("\n"))]);
        self.pass(
            place,
            token,
            ("write an option file", &format!("{values}{MYSQLD}{FIND_OPTIONS}{WRITE_OPTIONS}")),
            deadline,
        )
        .await
    }

    /// Makes systemd stop this unit with SIGKILL unless it runs a replica, and returns the drop-in's path.
    pub(crate) async fn write_drop_in(
        &self,
        place: &Place,
        token: Token,
        (name, only_updates): (&str, bool),
        deadline: Mono,
    ) -> Result<String, PortError> {
        let values = assign(&[
            ("unit", name),
            ("drop_in", DROP_IN),
            ("script", STOP_SCRIPT),
            ("only_updates", if only_updates { "1" } else { "" }),
            ("lines", &Remedy::UNIT.join("\n")),
        ]);
        self.pass(
            place,
            token,
            ("write a systemd drop-in", &format!("{values}{}{WRITE_DROP_IN}", unit::FIND)),
            deadline,
        )
        .await
    }

    /// Deletes the option file and the drop-ins. `None`: the remaining options are unknown.
    pub(crate) async fn remove_files(
        &self,
        place: &Place,
        is_replica: bool,
        deadline: Mono,
    ) -> Result<Option<OwnOptions>, PortError> {
        let server = &place.server;
        let kept = format!(
            "sync_binlog|innodb_flush_log_at_trx_commit|gtid_strict_mode|binlog_format{}",
            if is_replica { "|read_only" } else { "" }
        );
        let values = assign(&[
            ("data_dir", &server.data_dir),
            ("kept", &kept),
            ("unit", server.service.as_deref().unwrap_or_default()),
            ("drop_in", DROP_IN),
        ]);
        let (find, packages, read) = (unit::FIND, packages::REMOVE, traits::READ);
        let script =
            format!("{values}{MYSQLD}{find}{FIND_OPTIONS}{packages}{REMOVE_FILES}{read}true\n");
        let printed = self.ask(place, "delete Conclave's files", script, deadline).await?;
        let lines: Vec<(&str, &str)> =
            printed.lines().map(|line| line.split_once(' ').unwrap_or((line, ""))).collect();
        let plugins = lines
            .iter()
            .filter(|it| it.0 == "plugin_option")
            .map(|it| it.1.to_lowercase())
            .collect();
        let boot = traits::of(&lines, false).boot;
        Ok((boot != Boot::Unknown)
            .then_some(OwnOptions { boots_read_only: boot == Boot::ReadOnly, plugins }))
    }

    /// Deletes the cluster's fencing token. With `is_last`, also the managers' `keys` in `authorized_keys`; returns whether
    /// there was one.
    pub(crate) async fn remove_login(
        &self,
        place: &Place,
        (is_last, keys): (bool, &[String]),
        deadline: Mono,
    ) -> Result<bool, PortError> {
        let keys: Vec<&str> = keys.iter().filter_map(|it| it.split(' ').nth(1)).collect();
        let values = assign(&[
            ("homes", &HOMES.join(" ")),
            ("cluster", place.cluster.as_str()),
            ("is_last", if is_last { "1" } else { "" }),
            ("user", place.server.ssh.as_ref().map_or("", |it| &it.user)),
            ("keys", &keys.join(" ")),
        ]);
        Ok(!self
            .ask(place, "remove the managers' login", format!("{values}{REMOVE_LOGIN}"), deadline)
            .await?
            .is_empty())
    }
}
