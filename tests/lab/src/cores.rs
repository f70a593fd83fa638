//! Binds processes to cores, so that a benchmark can give a host a processor of its own.

use std::process::Command;
use std::thread::available_parallelism;

use crate::error::{Context, Result};
use crate::host::{Host, Process};
use crate::install::run;
use crate::keeper::malformed;

/// The arguments of `taskset` that bind all threads of a process. `core` wraps around at the number of cores.
fn arguments(core: usize, pid: impl ToString) -> Result<Vec<String>> {
    let cores = available_parallelism().context(|| "count the cores".into())?;
    let options = ["--all-tasks", "--cpu-list", "--pid"].map(String::from);
    Ok(options.into_iter().chain([(core % cores).to_string(), pid.to_string()]).collect())
}

impl Host {
    /// Binds mysqld to one core until it ends.
    ///
    /// # Errors
    /// mysqld does not run, or may not use that core.
    pub fn bind_mysqld(&self, core: usize) -> Result<()> {
        let failed = |found: &str| malformed("bind mysqld to a core", "exit status 0", found);
        let pid = self.mysqld_pid()?.ok_or_else(|| failed("no mysqld"))?;
        let done = self.run("taskset", &arguments(core, pid)?, b"")?;
        match done.status.success() {
            true => Ok(()),
            false => Err(failed(&String::from_utf8_lossy(&done.stderr))),
        }
    }
}

impl Process {
    /// Binds the process to one core.
    ///
    /// # Errors
    /// It does not run, or may not use that core.
    pub fn bind(&self, core: usize) -> Result<()> {
        let mut taskset = Command::new("taskset");
        run("bind a process to a core", taskset.args(arguments(core, self.pid())?)).map(drop)
    }
}
