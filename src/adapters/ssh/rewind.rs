//! The commands of a rewind on a database host (docs/internals/rewind.md).

use conclave_core::{
    model::{identity, rewind::Tail},
    ports::RewindCommand,
};

use super::{save, shell::assign, unit::FIND};

const IDENTITY: &str = include_str!("sh/identity.sh");
const WAIT_SCRIPT: &str = include_str!("../../../deploy/wait-by-conclave.sh");

/// The note has the base name of the binlog, the error log and mysqld's process id. A killed wait fails the start, so a fence
/// starts no mysqld. A missing script does not.
const DELAY_START: &str = r#"
find_unit || { echo "systemd has no unit $unit"; exit 1; }
scan
[ -n "$found" ] || { echo "no mysqld runs in $data_dir"; exit 1; }
log=$(readlink "/proc/${found##* }/fd/2")
log=${log% (deleted)}
case $log in /dev/*) log= ;; /*) ;; *) log= ;; esac
umask 022
folder=/etc/systemd/system/$id.d
put() {
  printf %s "$2" | cmp -s - "$folder/$1" && return 0
  mkdir -p "$folder" && printf %s "$2" >"$folder/$1.new" && sync "$folder/$1.new" && mv -f "$folder/$1.new" "$folder/$1" && sync "$folder"
}
rm -f "$folder/primary-by-conclave.since"
put wait-by-conclave.sh "$script" && put wait-by-conclave.conf "[Service]
ExecStartPre=+/bin/sh -c '/bin/sh \"\$\$0\"; exit 0' /etc/systemd/system/%n.d/wait-by-conclave.sh
" && put primary-by-conclave "$log_bin
$log
$found
" || exit 1
is_loaded() { timeout 5 systemctl show -p ExecStartPre -- "$id" | grep -qF wait-by-conclave.sh; }
is_loaded || { timeout 10 systemctl daemon-reload && is_loaded; } || { echo "systemd did not load $folder/wait-by-conclave.conf"; exit 1; }
echo "after a crash, $id waits for the managers for at most 30 s"
"#;

/// The unit deletes the note before it starts mysqld. A crash recovery that has died may have committed the tail, and may have
/// left the binlog as it was. The process that was the primary may still run after a partition; the fence kills it.
const UNSTARTED: &str = r#"
scan
find_unit || { echo "systemd has no unit $unit"; exit 1; }
note=/etc/systemd/system/$id.d/primary-by-conclave
[ -e "$note" ] && { [ -z "$found" ] || [ "$found" = "$(sed -n 3p "$note")" ]; } || { echo "$started"; exit 0; }
"#;

const REPEATED_CUT: &str = r#"
size=$(stat -c %s -- "$file") || exit 1
[ "$size" != "$at" ] || { sync -- "$file" && echo "$cut"; exit; }
"#;

/// The fence's file shows that systemd cannot start mysqld meanwhile. Crash recovery clears the flag in byte 21. The new
/// identity comes first, so no crash leaves a cut binlog with the old one.
const CUT: &str = r#"
[ -z "$found" ] && [ "$size" = "$len" ] && [ $(($(od -An -j21 -N1 -tu1 -- "$file") % 2)) = 1 ] &&
  { [ -e "/etc/systemd/system/$id.d/$held_by" ] || [ -e "/run/systemd/system/$id.d/$held_by" ]; } || { echo "$started"; exit 0; }
is_its_data "$data_dir" || { echo "$data_dir/auto.cnf does not name server $uuid"; exit 1; }
(cd -- "$saved" && sha256sum -c --quiet SHA256SUMS) || { echo "the saved transactions in $saved are damaged"; exit 1; }
renew_identity && truncate -s "$at" -- "$file" && sync -- "$file" && echo "$cut"
"#;

/// `mysqld` has the shell functions that find the server, and `fence` is the script of a fence.
pub(super) fn script(
    (mysqld, fence): (&str, &str),
    (uuid, data_dir, service): (&str, &str, &str),
    command: &RewindCommand,
) -> String {
    let data_dir = data_dir.trim_end_matches('/');
    let server = assign(&[
        ("uuid", uuid),
        ("data_dir", data_dir),
        ("unit", service),
        ("cut", Tail::CUT),
        ("started", Tail::STARTED),
    ]);
    let place = |it: &Tail| {
        assign(&[("file", &it.file), ("at", &it.at.to_string()), ("len", &it.len.to_string())])
    };
    let body = match command {
        RewindCommand::DelayStart { log_bin } => {
            [&assign(&[("log_bin", log_bin), ("script", WAIT_SCRIPT)]), mysqld, FIND, DELAY_START]
                .concat()
        }
        RewindCommand::Hold => [mysqld, FIND, UNSTARTED, fence].concat(),
        RewindCommand::Save { name, tail } => place(tail) + &save::of_tail(data_dir, name, tail),
        RewindCommand::Cut { tail, saved } => [
            &place(tail),
            &assign(&[
                ("saved", &saved.path),
                ("next", &identity::successor(uuid).unwrap_or_default()),
            ]),
            IDENTITY,
            mysqld,
            FIND,
            REPEATED_CUT,
            UNSTARTED,
            CUT,
        ]
        .concat(),
        RewindCommand::RenewIdentity { next } => {
            [&assign(&[("next", next)]), IDENTITY, "renew_identity\n"].concat()
        }
    };
    server + &body
}

pub(super) fn describe(command: &RewindCommand) -> String {
    match command {
        RewindCommand::DelayStart { .. } => "delay the start of mysqld after a crash".into(),
        RewindCommand::Hold => "keep mysqld from starting".into(),
        RewindCommand::Save { tail, .. } => format!("save the end of {}", tail.file),
        RewindCommand::Cut { tail, .. } => format!("cut {}", tail.file),
        RewindCommand::RenewIdentity { next } => format!("write server_uuid {next} to auto.cnf"),
    }
}
