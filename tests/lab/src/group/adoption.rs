//! Adopts a stock lab with the manual's commands: `conclave init`, `join` and `cluster harden --apply`.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use super::{Group, GroupSpec, write_private};
use crate::error::{Context, Result};
use crate::lab::{Lab, in_parallel};
use crate::release::Release;
use crate::spec::{READER_VIP, Role, WRITER_VIP};
use crate::stock::MANAGERS_HOSTS;
use crate::template::{ADMIN_PASSWORD, ADMIN_USER, REPL_PASSWORD};

impl<'a> Group<'a> {
    /// Runs `init` and each `join` on a stock lab, but not `harden`. Also returns the duration of the last `join`.
    ///
    /// # Errors
    /// A command has failed.
    pub fn join_all(lab: &'a Lab, spec: GroupSpec) -> Result<(Self, Duration)> {
        let mut group = Self::without_processes(lab, spec);
        let last_join = group.adopt()?;
        Ok((group, last_join))
    }

    fn adopt(&mut self) -> Result<Duration> {
        let dir = self.dir();
        fs::create_dir_all(&dir).context(|| format!("make {}", dir.display()))?;
        self.grant()?;
        self.init()?;
        fs::rename(dir.join("init/tls"), dir.join("tls"))
            .context(|| "move the certificates".into())?;
        let join = |name: &str| {
            format!(
                "join {0}/init/{name}.bundle --dir {0}/{name} --data-dir /srv/conclave",
                dir.display()
            )
        };
        for name in self.names() {
            self.type_on(&name, &format!("{} --no-start", join(&name)))?;
            // The cases put each hook into one folder for all managers.
            let text = read(&dir.join(&name).join("manager.toml"))?
                .replace(&format!("/{name}/hooks"), "/hooks");
            write_private(
                &self.config(&name),
                &format!("{text}[log]\nlevel = \"{}\"\n", self.spec.log_level),
            )?;
            self.start(&name)?;
        }
        let file = dir.join(format!("m1/clusters/{}.toml", self.spec.cluster));
        write_private(&file, &format!("{}{}\n", read(&file)?, self.spec.policy.join("\n")))?;
        self.wait_listening(Duration::from_secs(20))?;
        let began = Instant::now();
        self.type_on("m1", &join("m1"))?;
        Ok(began.elapsed())
    }

    /// Leaves the managers' account only the privileges that `init --create-account` gives it.
    fn grant(&self) -> Result<()> {
        let release =
            if self.lab.install().release() == Release::EightZero { "8.0" } else { "8.4" };
        let grants = self
            .type_on("m1", &format!("grants --all --server {release} --host {MANAGERS_HOSTS}"))?;
        let sql = format!(
            "SET sql_log_bin = 0; REVOKE ALL, GRANT OPTION FROM {ADMIN_USER}@'{MANAGERS_HOSTS}';\n{grants}"
        );
        in_parallel(&self.lab.servers(), |server| server.sql(&sql).map(drop))
    }

    fn init(&self) -> Result<()> {
        let (dir, hosts) = (self.dir(), self.lab.hosts());
        write_private(&dir.join("admin.password"), ADMIN_PASSWORD)?;
        write_private(&dir.join("repl.password"), REPL_PASSWORD)?;
        let addresses = |role: Role| {
            hosts
                .iter()
                .filter(|it| it.place().role == role)
                .map(|it| it.ip().to_string())
                .collect::<Vec<_>>()
        };
        let racked = hosts.iter().filter(|it| it.place().role != Role::Client);
        let racks: String =
            racked.map(|it| format!(" --rack {}=rack{}", it.ip(), it.place().rack)).collect();
        let command = format!(
            "init {} --managers {} --name {} --mode {} --ssh-key {} --known-hosts {} --new-group --no-http --dir {dir}/init \
             --password-file {dir}/admin.password --replication-password-file {dir}/repl.password \
             --vip {WRITER_VIP}/24 --reader-vip {READER_VIP}/24{racks}",
            addresses(Role::Server).join(" "),
            addresses(Role::Manager).join(","),
            self.spec.cluster,
            self.spec.mode,
            self.lab.ssh_key().display(),
            self.lab.known_hosts().display(),
            dir = dir.display(),
        );
        self.type_on("m1", &command).map(drop)
    }

    /// Runs a command whose words have no spaces.
    fn type_on(&self, host: &str, command: &str) -> Result<String> {
        self.expect(host, &command.split(' ').collect::<Vec<_>>())
    }
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).context(|| format!("read {}", path.display()))
}
