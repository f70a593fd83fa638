//! A real systemd on a database host, with mysqld as its unit `mysql`.

use std::time::Duration;

use crate::error::{Context, Error, Result};
use crate::host::{Host, Process};
use crate::late::wait;

/// Longest wait for systemd or mysqld to start.
const BOOT: Duration = Duration::from_secs(60);

/// What `/etc/systemd/system` of the host is, over power cuts: the unit of its mysqld, which comes back
/// at once however it ended, and what a boot starts. systemd answers nobody outside its own process-id
/// namespace: its systemctl is called there.
const UNITS: &str = r#"
units=/srv/units
if [ ! -d "$units" ]; then
  mkdir "$units"
  cat >"$units/mysql.service" <<END
[Unit]
DefaultDependencies=no
[Service]
ExecStart=$1 --defaults-file=/srv/my.cnf
Restart=always
RestartSec=100ms
END
  printf '[Unit]\nDefaultDependencies=no\nWants=mysql.service\n' >"$units/boot.target"
fi
mount --bind "$units" /etc/systemd/system
mount -t tmpfs tmpfs /usr/local/sbin
cat >/usr/local/sbin/systemctl <<'END'
#!/bin/sh
exec nsenter -p -t "$(grep -lsx systemd /proc/[0-9]*/comm | head -n 1 | cut -d/ -f3)" /usr/bin/systemctl "$@"
END
chmod 755 /usr/local/sbin/systemctl
"#;

/// The machine's own systemd, first process of a process-id namespace, with nothing to start but that.
const SYSTEMD: &str = "mount -t tmpfs tmpfs /sys/fs/cgroup && \
    mount -t cgroup2 cgroup2 /sys/fs/cgroup && \
    exec /lib/systemd/systemd --system --unit=boot.target --show-status=no";

impl Host {
    /// The program of the running mysqld.
    ///
    /// # Errors
    /// The host is off.
    pub fn mysqld_program(&self) -> Result<String> {
        let path =
            self.run("sh", &["-c", "readlink /proc/$(cat /run/mysqld/mysqld.pid)/exe"], b"")?;
        Ok(String::from_utf8_lossy(&path.stdout).trim().to_owned())
    }

    /// Boots systemd, which starts the program `mysqld` unless a fence holds the unit. Dropping the result ends both.
    ///
    /// # Errors
    /// The host is off, or systemd is not installed.
    pub fn boot_systemd(&self, mysqld: &str) -> Result<Process> {
        let made = self.run("sh", &["-c", UNITS, "sh", mysqld], b"")?;
        if !made.status.success() {
            let (what, wanted) = ("write the units".into(), "success".into());
            return Err(Error::Malformed { what, wanted, found: format!("{made:?}") });
        }
        let mut args =
            vec!["--pid", "--mount", "--cgroup", "--fork", "--kill-child", "--mount-proc"];
        args.extend(["sh", "-c", SYSTEMD]);
        let log = self.dir().join("log/systemd.log");
        let systemd = self.spawn("unshare", &args, &[("container", "lxc")], &log)?;
        let is_booted =
            || self.systemctl(&["is-active", "boot.target"]).is_ok_and(|it| it == "active");
        wait("systemd to boot", BOOT, Duration::from_millis(20), is_booted);
        Ok(systemd)
    }

    /// Kills the running mysqld, and starts it again under systemd.
    ///
    /// # Errors
    /// As [`Host::boot_systemd`].
    pub fn move_to_systemd(&self) -> Result<Process> {
        let program = self.mysqld_program()?;
        self.kill_mysqld()?;
        let systemd = self.boot_systemd(&program)?;
        wait("systemd to start mysqld", BOOT, Duration::from_millis(20), || {
            self.sql("SELECT 1").is_ok()
        });
        Ok(systemd)
    }

    /// Gives mysqld's unit the kill signal that `quorum` mode needs.
    ///
    /// # Errors
    /// The host is off, or the file cannot be written.
    pub fn stop_unit_with_sigkill(&self) -> Result<()> {
        let folder = self.srv().join("units/mysql.service.d");
        let write =
            |()| std::fs::write(folder.join("kill.conf"), "[Service]\nKillSignal=SIGKILL\n");
        std::fs::create_dir_all(&folder).and_then(write).context(|| "write a drop-in".into())?;
        self.systemctl(&["daemon-reload"]).map(drop)
    }

    /// The output of `systemctl`.
    ///
    /// # Errors
    /// The host is off.
    pub fn systemctl(&self, args: &[&str]) -> Result<String> {
        let output = self.run("/usr/local/sbin/systemctl", args, b"")?;
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}
