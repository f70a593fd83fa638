//! sysbench's `oltp_write_only`, run from the client's host through the writer VIP.

use std::time::Duration;

use crate::error::{Error, Result};
use crate::host::Process;
use crate::lab::Lab;
use crate::spec::WRITER_VIP;
use crate::template::{APP_PASSWORD, APP_USER};

/// sysbench's tables in a lab.
pub struct Sysbench<'a> {
    lab: &'a Lab,
    command: String,
}

impl<'a> Sysbench<'a> {
    /// Creates the tables on the primary.
    ///
    /// # Errors
    /// sysbench is not installed, or the primary takes no writes.
    pub fn prepare(lab: &'a Lab, tables: u32, rows: u32) -> Result<Self> {
        let command = format!(
            "sysbench oltp_write_only --mysql-host={WRITER_VIP} --mysql-user={APP_USER} \
             --mysql-password={APP_PASSWORD} --mysql-db=app --tables={tables} --table-size={rows}"
        );
        let sysbench = Self { lab, command };
        sysbench.run("prepare", Duration::from_secs(120))?;
        Ok(sysbench)
    }

    /// Runs for `length`, and returns the transactions per second.
    ///
    /// # Errors
    /// sysbench fails.
    pub fn measure(&self, threads: u32, length: Duration) -> Result<f64> {
        let args = format!("--threads={threads} --time={} run", length.as_secs());
        self.rate(&args, length)
    }

    /// As [`Sysbench::measure`], with `oltp_read_write` through another address.
    ///
    /// # Errors
    /// sysbench fails.
    pub fn measure_read_write(
        &self,
        address: std::net::Ipv4Addr,
        threads: u32,
        length: Duration,
    ) -> Result<f64> {
        self.through(address, "read_write").measure(threads, length)
    }

    /// The same tables through another address, with the load `oltp_LOAD`.
    pub fn through(&self, address: std::net::Ipv4Addr, load: &str) -> Self {
        let command = self
            .command
            .replace("write_only", load)
            .replace(&WRITER_VIP.to_string(), &address.to_string());
        Self { lab: self.lab, command }
    }

    fn rate(&self, args: &str, length: Duration) -> Result<f64> {
        let text = self.run(args, length + Duration::from_secs(60))?;
        let line = text.lines().find(|line| line.trim_start().starts_with("transactions:"));
        let rate = line.and_then(|line| line.split_once('(')?.1.split(' ').next()?.parse().ok());
        rate.ok_or_else(|| malformed("transactions per second", text.clone()))
    }

    /// Writes `rate` transactions per second until the result is dropped. sysbench exits when its server dies, so it
    /// is started again, at most 10,000 times.
    ///
    /// # Errors
    /// The client's host is off.
    pub fn keep_running(&self, threads: u32, rate: u32) -> Result<Process> {
        let run = format!("{} --threads={threads} --rate={rate} --time=3600 run", self.command);
        let script = format!("for _ in $(seq 10000); do {run}; sleep 0.2; done");
        let args = ["--pid", "--fork", "--kill-child", "sh", "-c", &script];
        self.lab.host("client")?.spawn("unshare", &args, &[], &self.lab.root().join("sysbench.log"))
    }

    fn run(&self, args: &str, limit: Duration) -> Result<String> {
        // The client stands for a host of its own, so it must not share the managers' scheduling group (sched(7)).
        let script = format!("exec setsid --wait {} {args}", self.command);
        let output = self.lab.host("client")?.run_within(limit, "sh", &["-c", &script], &[])?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(malformed("exit status 0", format!("{output:?}"))),
        }
    }
}

fn malformed(wanted: &str, found: String) -> Error {
    Error::Malformed { what: "run sysbench".into(), wanted: wanted.into(), found }
}
