//! Binlog witnesses beside a group's managers: `w1` runs on the host `m1`, and so on. In a lab with six manager hosts, the
//! witnesses have the last three to themselves.

use std::fs;
use std::time::Duration;

use serde_json::Value;

use super::Group;
use crate::error::{Context, Error, Result};
use crate::host::{Host, Process};
use crate::template::{REPL_PASSWORD, repl_user};

/// The names of the witnesses.
pub const NAMES: [&str; 3] = ["w1", "w2", "w3"];

/// A witness's data directory, as its host sees it.
pub const DATA_DIR: &str = "/srv/witness";

/// Whether the lab's cluster has witnesses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Witnessing {
    /// It has none.
    #[default]
    Off,
    /// A commit waits for two acknowledgements, from witnesses or replicas.
    Mysql,
    /// A commit waits for one acknowledgement, and no replica acknowledges.
    MariaDb,
}

impl Group<'_> {
    /// Starts the witnesses, and creates their accounts on `db1`.
    pub(super) fn set_up_witnesses(&mut self) -> Result<()> {
        self.newest_id = self.lab.spec().managers as u64;
        for name in NAMES {
            let user = repl_user(name);
            self.lab.host("db1")?.sql(&format!(
                "CREATE USER '{user}'@'%' IDENTIFIED BY '{REPL_PASSWORD}'; GRANT REPLICATION SLAVE ON *.* TO '{user}'@'%'"
            ))?;
            self.start_witness(name)?;
        }
        Ok(())
    }

    /// The `[[witness]]` sections of the cluster file.
    ///
    /// # Errors
    /// The lab has fewer than three manager hosts.
    pub fn witness_sections(&self) -> Result<String> {
        let section = |name: &str| {
            Ok(format!(
                "[[witness]]\nname = \"{name}\"\nhost = \"{}\"\n",
                self.witness_host(name)?.ip()
            ))
        };
        NAMES.into_iter().map(section).collect()
    }

    /// The host of a witness.
    ///
    /// # Errors
    /// There is no such host.
    pub fn witness_host(&self, name: &str) -> Result<Host> {
        let number = NAMES.iter().position(|it| *it == name).map_or(0, |at| at + 1);
        self.lab.host(&format!("m{}", number + self.hosts_of_witnesses_alone()))
    }

    pub(super) fn hosts_of_witnesses_alone(&self) -> usize {
        if self.spec.witnessing != Witnessing::Off && self.lab.spec().managers == 6 {
            NAMES.len()
        } else {
            0
        }
    }

    /// The witnesses of the cluster file.
    pub fn witness_names(&self) -> &'static [&'static str] {
        if self.spec.witnessing == Witnessing::Off { &[] } else { &NAMES }
    }

    /// Starts a witness with the certificate of its host's manager.
    ///
    /// # Errors
    /// Its host is off.
    pub fn start_witness(&mut self, name: &str) -> Result<()> {
        self.start_witness_by(name, &self.program())
    }

    /// The same, with another program than the group's.
    ///
    /// # Errors
    /// As [`Group::start_witness`].
    pub fn start_witness_by(&mut self, name: &str, program: &str) -> Result<()> {
        let host = self.witness_host(name)?;
        let (tls, manager) = (self.dir().join("tls").display().to_string(), host.name());
        let security = match self.spec.is_tls {
            true => format!(
                "[tls]\nca = \"{tls}/ca.pem\"\ncert = \"{tls}/{manager}.pem\"\nkey = \"{tls}/{manager}.key\"\n"
            ),
            false => "insecure = true\n".into(),
        };
        let file = self.config(name);
        let text = format!(
            "listen = \"0.0.0.0:7310\"\ndata_dir = \"{DATA_DIR}\"\n{security}[log]\nlevel = \"{}\"\n",
            self.spec.log_level
        );
        fs::write(&file, text).context(|| format!("write {}", file.display()))?;
        let args = ["witness".into(), "--config".into(), file.display().to_string()];
        let process = host.spawn(program, &args, &[], &self.log(name))?;
        self.witnesses.insert(name.to_owned(), process);
        Ok(())
    }

    /// The process of a witness.
    ///
    /// # Errors
    /// It was never started.
    pub fn witness(&mut self, name: &str) -> Result<&mut Process> {
        self.witnesses.get_mut(name).ok_or_else(|| Error::NoHost {
            name: name.to_owned(),
            known: "witnesses that were started".into(),
        })
    }

    /// Kills a witness, deletes its files, and starts it again.
    ///
    /// # Errors
    /// It was never started, or its host is off.
    pub fn wipe_witness(&mut self, name: &str) -> Result<()> {
        self.witness(name)?.kill()?;
        self.on_witness_host(name, &format!("rm -rf {DATA_DIR}/{}", self.spec.cluster))?;
        self.start_witness(name)
    }

    /// Starts a witness again on an empty disk of so many MiB, which [`Group::fill_witness`] can fill.
    ///
    /// # Errors
    /// As [`Group::wipe_witness`].
    pub fn give_witness_a_small_disk(&mut self, name: &str, mib: u32) -> Result<()> {
        self.witness(name)?.kill()?;
        self.on_witness_host(
            name,
            &format!("mkdir -p {DATA_DIR} && mount -t tmpfs -o size={mib}m witness {DATA_DIR}"),
        )?;
        self.start_witness(name)
    }

    /// Fills a witness's small disk, or frees that space again.
    ///
    /// # Errors
    /// The witness has no small disk.
    pub fn fill_witness(&self, name: &str, is_full: bool) -> Result<()> {
        let filler = format!("{DATA_DIR}/.filler");
        let fill = format!(
            "grep -q '^witness {DATA_DIR} ' /proc/self/mounts && ! head -c 1G /dev/zero >{filler}"
        );
        self.on_witness_host(name, &if is_full { fill } else { format!("rm -f {filler}") })
            .map(drop)
    }

    /// Runs a shell script on a witness's host, and returns its output.
    ///
    /// # Errors
    /// The script has failed.
    pub fn on_witness_host(&self, name: &str, script: &str) -> Result<String> {
        let output = self.witness_host(name)?.run("sh", &["-c", script], b"")?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(crate::keeper::malformed(script, "exit status 0", &format!("{output:?}"))),
        }
    }

    /// Waits until status shows a witness in this state, and returns its part of the status.
    ///
    /// # Errors
    /// As [`Group::wait_cluster`].
    pub fn wait_witness(&self, name: &str, state: &str, limit: Duration) -> Result<Value> {
        let what = format!("waiting for {name} to be {state}");
        self.wait_cluster(&what, limit, |it| status(it, name)["state"] == state)
            .map(|it| status(&it, name))
    }
}

/// A witness's part of a cluster's status.
pub fn status(cluster: &Value, name: &str) -> Value {
    let mut all = cluster["witnesses"].as_array().into_iter().flatten();
    all.find(|it| it["name"] == name).cloned().unwrap_or_default()
}
