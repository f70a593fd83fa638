//! `conclave install-mha-names DIR`.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use super::Name;
use crate::cli::{Done, Failure};

/// Make this program callable by the names of MHA's commands
///
/// Puts links to this program into a directory: masterha_manager, masterha_check_status,
/// masterha_master_switch, save_binary_logs and so on, thirteen in all. They take MHA's options and
/// files. Nothing that is there already is replaced, unless it is such a link.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave install-mha-names /usr/local/bin
  masterha_check_status --conf=/etc/app1.cnf

docs/operating/from-mha.md walks from MHA to three managers."
)]
pub(in crate::cli) struct Args {
    /// Where they are made
    dir: PathBuf,
}

pub(in crate::cli) fn run(args: &Args) -> Done {
    let program = std::env::current_exe()
        .map_err(|error| Failure::refused(format!("find this program: {error}")))?;
    let taken: Vec<String> = Name::ALL
        .into_iter()
        .map(|name| args.dir.join(name.as_str()))
        .filter(|path| is_taken(path, &program))
        .map(|path| path.display().to_string())
        .collect();
    if !taken.is_empty() {
        return Err(Failure::refused(format!(
            "nothing was made, as these are there: {}; move them away, or name another directory \
             that comes first in PATH",
            taken.join(", ")
        )));
    }
    for name in Name::ALL {
        let path = args.dir.join(name.as_str());
        make(&path, &program)
            .map_err(|error| Failure::refused(format!("make {}: {error}", path.display())))?;
        println!("{} -> {}", path.display(), program.display());
    }
    Ok(0)
}

/// Something else than a link to a program of ours has that name.
fn is_taken(path: &Path, program: &Path) -> bool {
    let is_ours = |to: PathBuf| to == program || to.file_name() == program.file_name();
    match fs::read_link(path) {
        Ok(to) => !is_ours(to),
        Err(_) => path.symlink_metadata().is_ok(),
    }
}

/// One that is there already is replaced, as it may lead to an older version.
fn make(path: &Path, program: &Path) -> io::Result<()> {
    if path.symlink_metadata().is_ok() {
        fs::remove_file(path)?;
    }
    symlink(program, path)
}
