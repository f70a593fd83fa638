//! The files that `conclave cluster harden` puts on a database host, and their removal.

use conclave_core::{
    decide::requirement::Remedy,
    model::{Boot, Mono, Token},
    ports::{Place, PortError},
};

pub(super) use super::shell::assign;
use super::{SshPort, command::MYSQLD, identity, packages, traits, unit};
use crate::{adapters::secrets::Secrets, turnstile::HOMES};

/// Sets `options` to the managers' option file: the last file in the last folder that the server's option file includes.
const FIND_OPTIONS: &str = r#"
scan
pid=${found##* } options=
named=$(tr '\0' '\n' <"/proc/$pid/cmdline" | sed -n 's/^--defaults-file=//p')
for file in ${named:-/etc/my.cnf /etc/mysql/my.cnf}; do
  folder=$(sed -n 's/^[[:space:]]*!includedir[[:space:]]*//p' "$file" 2>/dev/null | tail -n 1)
  [ ! -d "$folder" ] || options=${folder%/}/zz-conclave.cnf
done
"#;

/// A later line of the file replaces an earlier one with the same name.
const WRITE_OPTIONS: &str = r#"
[ -n "$found" ] || { echo "no mysqld runs in $data_dir"; exit 1; }
[ -n "$named" ] || [ -z "$others" ] || { echo "another mysqld on this host may read the same option files"; exit 1; }
[ -n "$options" ] || { echo "the server's option file has no !includedir line; add one, or put these lines into it: $lines"; exit 1; }
umask 022
{
  printf '%s\n' '# conclave cluster harden writes this file, and conclave cluster remove --purge deletes it.' '[mysqld]'
  { grep -s = "$options"; echo "$lines"; } | tac | awk '!seen[$1]++' | tac
} >"$options.new" && sync "$options.new" && mv -f "$options.new" "$options" && sync "${options%/*}" && echo "$options"
"#;

const DROP_IN: &str = "kill-by-conclave.conf";
const STOP_SCRIPT: &str = include_str!("../../../deploy/stop-by-conclave.sh");

const WRITE_DROP_IN: &str = r#"
find_unit || { echo "systemd has no unit $unit"; exit 1; }
file=/etc/systemd/system/$id.d/$drop_in
umask 022
stop=${file%/*}/stop-by-conclave.sh
[ -z "$only_updates" ] || { [ -e "$file" ] && ! printf %s "$script" | cmp -s - "$stop"; } || exit 0
mkdir -p "${file%/*}" && printf %s "$script" >"$stop.new" && sync "$stop.new" && mv -f "$stop.new" "$stop" || exit
printf '%s\n' "$lines" 'ExecStop=-+/bin/sh /etc/systemd/system/%n.d/stop-by-conclave.sh $MAINPID' >"$file.new" &&
  sync "$file.new" && mv -f "$file.new" "$file" && sync "${file%/*}" && timeout 10 systemctl daemon-reload && echo "$file"
"#;

/// The settings that `kept` matches protect the data without Conclave too, so they move to a file of their own.
const REMOVE_FILES: &str = r#"
lines=$(grep -sE "^($kept) " "$options")
if [ -n "$lines" ]; then
  file=${options%/*}/zz-replication.cnf
  (umask 022; printf '[mysqld]\n%s\n' "$lines" >>"$file") && sync "$file" || exit
fi
[ -z "$options" ] || rm -f "$options"
[ -n "$unit" ] || unit=$(sed -n 's|.*/\([^/]*\.service\).*|\1|p' "/proc/$pid/cgroup" | tail -n 1)
if [ -n "$unit" ] && [ -d /run/systemd/system ] && find_unit; then
  for folder in /etc/systemd/system/"$id".d /run/systemd/system/"$id".d; do
    rm -f "$folder/$drop_in" "$folder/$held_by" "$folder/stop-by-conclave.sh" "$folder"/wait-by-conclave.* "$folder"/primary-by-conclave*
    rmdir "$folder" 2>/dev/null
  done
  remove_for_packages
  timeout 10 systemctl daemon-reload
fi
found=/proc/$pid scans_tables=
"#;

/// Only the lines that `conclave init` has written for this group are removed, also those of a discarded run.
const REMOVE_LOGIN: &str = r#"
for home in $homes; do rm -f "$home/turnstile.$cluster" "$home/turnstile.$cluster".*; done
[ -n "$is_last" ] || exit 0
rm -f /run/conclave/announcing.* /run/conclave/killed.* /var/lib/conclave/turnstile.lock
rmdir /run/conclave 2>/dev/null
getent passwd conclave >/dev/null || rmdir /var/lib/conclave 2>/dev/null
file=$(getent passwd "$user" | cut -d : -f 6)/.ssh/authorized_keys
for key in $keys; do
  comment=$(grep -s -m 1 "^no-port-forwarding,.* $key conclave-" "$file") || continue
  rest=$(awk -v comment="${comment##* }" '!(/^no-port-forwarding,/ && $NF == comment)' "$file") || exit
  echo "$rest" >"$file" || exit
  echo removed
done
"#;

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
            "sync_binlog|innodb_flush_log_at_trx_commit|gtid_strict_mode{}",
            if is_replica { "|read_only" } else { "" }
        );
        let values = assign(&[
            ("data_dir", &server.data_dir),
            ("kept", &kept),
            ("unit", server.service.as_deref().unwrap_or_default()),
            ("drop_in", DROP_IN),
        ]);
        let script = [
            &values,
            MYSQLD,
            unit::FIND,
            FIND_OPTIONS,
            packages::REMOVE,
            REMOVE_FILES,
            traits::READ,
            "true\n",
        ]
        .concat();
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
