//! The commands of a copy on the recipient's host (docs/internals/copy.md).

use conclave_core::{
    model::{Copier, KeptData, gtid::is_server_uuid},
    ports::CopyCommand,
};

use super::script::script;
use super::{restart::NOTE, shell::assign, unit::MYSQLD};

pub(super) fn script((uuid, data_dir): (Option<&str>, &str), command: &CopyCommand) -> String {
    let (run, body) = match command {
        CopyCommand::Prepare { run, copier, variables, bytes, repeats } => {
            let tool = match copier {
                Copier::Clone => "clone",
                Copier::Backup => "backup",
                Copier::Hook(_) => "hook",
            };
            let lines = variables.iter().map(|(name, value)| format!("{name}={value}"));
            let values = assign(&[
                ("tool", tool),
                ("variables", &Vec::from_iter(lines).join("\n")),
                ("bytes", &bytes.map(|it| it.to_string()).unwrap_or_default()),
                ("repeats", if *repeats && tool == "hook" { "1" } else { "" }),
                ("into", CopyCommand::INTO),
                ("is_kept", CopyCommand::IS_KEPT),
            ]);
            (&**run, format!("{values}{}", script!("copy_prepare.sh")))
        }
        CopyCommand::Keep { run } => (&**run, script!("copy_keep.sh").to_string()),
        CopyCommand::Seal { run } => (&**run, script!("copy_seal.sh").to_string()),
        CopyCommand::Discard => ("", "discard".into()),
        CopyCommand::Swap { run } => (&**run, "swap".into()),
        CopyCommand::Resume => ("", "resume".into()),
        CopyCommand::Look => ("", "look".into()),
        CopyCommand::SwapBack => ("", "swap_back".into()),
        CopyCommand::Confirm => ("", "confirm && forget_hook".into()),
    };
    let values = assign(&[
        ("uuid", uuid.filter(|it| is_server_uuid(it)).unwrap_or_default()),
        ("data_dir", data_dir),
        ("run", run),
        ("cannot_keep", CopyCommand::CANNOT_KEEP),
        ("process", CopyCommand::PROCESS),
        ("unconfirmed", CopyCommand::UNCONFIRMED),
    ]);
    let (job, files) = (script!("copy_job.sh"), script!("copy_files.sh"));
    format!("{values}{MYSQLD}{NOTE}{job}{files}{}{body}\n", script!("swap_data.sh"))
}

pub(super) fn describe(command: &CopyCommand) -> &'static str {
    match command {
        CopyCommand::Prepare { .. } => "make a folder for the copy",
        CopyCommand::Keep { .. } => "keep the old data",
        CopyCommand::Seal { .. } => "write the copy to disk",
        CopyCommand::Discard => "delete the unfinished copy",
        CopyCommand::Swap { .. } => "put the copy in place",
        CopyCommand::Resume => "complete an interrupted swap",
        CopyCommand::Look => "look for mysqld",
        CopyCommand::SwapBack => "put the old data back",
        CopyCommand::Confirm => "confirm the copy",
    }
}

/// Reads the file `kept` of a finished copy: its kind, its bytes and its folders. Status advises to delete those folders, so
/// each must have the name that a copy gives.
pub(super) fn kept(line: &str) -> Option<KeptData> {
    let (kind, rest) = line.split_once(' ')?;
    let (bytes, folders) = rest.split_once(' ')?;
    let is_of_copy = |folder: &str| {
        folder.rsplit_once("/data-").is_some_and(|(root, time)| {
            (root.ends_with(".extra") || root.ends_with("/.conclave")) && !time.contains('/')
        })
    };
    folders.split('\t').all(is_of_copy).then_some(KeptData {
        folders: folders.split('\t').map(str::to_owned).collect(),
        bytes: bytes.parse().ok()?,
        is_failed_copy: kind == "failed",
    })
}

#[cfg(test)]
#[path = "copy_tests.rs"]
mod tests;
