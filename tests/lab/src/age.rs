//! Lets a long quiet time pass on a running lab.
//!
//! The hosts of a lab with [`crate::LabSpec::can_age`] preload the library of `age.c`, so Conclave itself has no switch for this.
//!
//! | clock | moves in | reason |
//! | --- | --- | --- |
//! | the wall clock, and the times of files | Conclave, mysqld, systemd-tmpfiles | the managers compare a server's `Uptime` with their own clock |
//! | `CLOCK_BOOTTIME` | Conclave, except for guards | the managers decide by it; a guard's lease would expire |
//! | `CLOCK_MONOTONIC`, `/proc/uptime` | no program | timeouts of connections and of Raft would all end at once |

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use nix::mount::{MsFlags, mount};

use crate::error::{Context, Result};
use crate::healing::rotate_error_log;
use crate::host::Host;
use crate::install::run;
use crate::keeper::malformed;
use crate::lab::{Files, Lab, in_parallel};
use crate::ns::Namespaces;

const LIBRARY: &str = "libage.so";

/// The size of a jump in the file `jumps`, and the bytes before the first one. See `struct jumps` in `age.c`.
const JUMP: usize = 16;
const HEAD: usize = 8;

/// The time in which a program can touch the files that it would have kept fresh. MHA's ping interval is 3 s.
const GRACE: Duration = Duration::from_secs(4);

/// The rules of systemd-tmpfiles on RHEL. The lab's own folder is excluded.
const CLEANED: [(&str, &str); 2] = [("/tmp", "10d"), ("/var/tmp", "30d")];
const EXCLUDED: &str = "x /var/tmp/conclave-lab
x /tmp/systemd-private-*
x /var/tmp/systemd-private-*
";

fn folder(files: &Files) -> PathBuf {
    files.root().join("clock")
}

/// Compiles the library, before the first host boots.
pub(crate) fn furnish(files: &Files) -> Result<()> {
    let (folder, what) = (folder(files), || "write the lab's clock".to_owned());
    fs::create_dir(&folder).context(what)?;
    fs::write(folder.join("jumps"), [0; HEAD + JUMP * u8::MAX as usize]).context(what)?;
    fs::write(folder.join("age.c"), include_str!("age.c")).context(what)?;
    let mut cc = Command::new("cc");
    cc.args(["-shared", "-fPIC", "-O2", "-o", LIBRARY, "age.c"]).current_dir(folder);
    run("compile the lab's clock", &mut cc).map(drop)
}

/// Makes a booting host preload the library, and gives it a `/var/tmp` of its own.
pub(crate) fn mounts(files: &Files) -> Result<()> {
    let what = || "prepare the host for ageing".to_owned();
    let (none, bind) = (None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC);
    let lab = Path::new("/run/age").join(files.root().strip_prefix("/").expect("it is absolute"));
    for folder in [Path::new("/run/age/upper"), Path::new("/run/age/work"), &lab] {
        fs::create_dir_all(folder).context(what)?;
    }
    let layers = Some("lowerdir=/etc,upperdir=/run/age/upper,workdir=/run/age/work");
    mount(Some("overlay"), "/etc", Some("overlay"), MsFlags::empty(), layers).context(what)?;
    let library = folder(files).join(LIBRARY);
    fs::write("/etc/ld.so.preload", format!("{}\n", library.display())).context(what)?;
    mount(Some(files.root()), &lab, none, bind, none).context(what)?;
    mount(Some("/run/age/var/tmp"), "/var/tmp", none, bind, none).context(what)?;
    let for_all = std::os::unix::fs::PermissionsExt::from_mode(0o1777);
    fs::set_permissions("/var/tmp", for_all).context(what)
}

impl Lab {
    /// Lets `span` pass, in whole seconds. The clocks jump, each running server rotates its error log once and its binlog twice,
    /// and systemd-tmpfiles cleans the hosts' own temporary folders. The managers see one stall, and recover within seconds.
    ///
    /// # Errors
    /// The lab was made without [`crate::LabSpec::can_age`], a manager is a static program, or a server refuses the rotation.
    pub fn age(&self, span: Duration) -> Result<()> {
        if !self.spec().can_age {
            return Err(malformed("age the lab", "a lab from `up --can-age`", "another lab"));
        }
        let hosts: Vec<Host> = self.hosts().into_iter().filter(Host::is_on).collect();
        hosts.iter().try_for_each(Host::check_preloaded)?;
        self.move_clocks(span)?;
        in_parallel(&hosts, |host| host.beside_systemd()?.rotate_logs())?;
        std::thread::sleep(GRACE);
        in_parallel(&hosts, |host| host.beside_systemd()?.clean_temporary_files())
    }

    fn move_clocks(&self, span: Duration) -> Result<()> {
        let (path, what) = (folder(self.files()).join("jumps"), || "move the clocks".to_owned());
        let file = File::options().write(true).open(&path).context(what)?;
        file.lock().context(what)?;
        let jumps = fs::read(&path).context(what)?;
        let count = jumps[0].checked_add(1);
        let count =
            count.ok_or_else(|| malformed(&what(), "at most 255 jumps", "a further one"))?;
        let end = HEAD + JUMP * usize::from(jumps[0]);
        let before = match count {
            1 => 0,
            _ => u64::from_ne_bytes(jumps[end - 8..end].try_into().expect("eight bytes")),
        };
        let at_ns = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64;
        let jump = [at_ns, before + span.as_secs()].map(u64::to_ne_bytes).concat();
        file.write_all_at(&jump, end as u64).context(what)?;
        file.write_all_at(&[count], 0).context(what)
    }
}

impl Host {
    /// The machine's process ids of the host's programs with one of these names.
    fn processes(&self, names: &[&str]) -> Result<Vec<i32>> {
        let network = |pid: i32| fs::read_link(format!("/proc/{pid}/ns/net")).ok();
        let is_named = |pid: &i32| {
            fs::read_to_string(format!("/proc/{pid}/comm"))
                .is_ok_and(|it| names.contains(&it.trim()))
        };
        let own = network(self.namespaces()?.pid);
        let all = fs::read_dir("/proc").context(|| "list the processes".into())?;
        let pids = all.filter_map(|it| it.ok()?.file_name().to_str()?.parse().ok());
        Ok(pids.filter(is_named).filter(|it| network(*it) == own).collect())
    }

    /// A static program loads no library, and would stay young unnoticed.
    fn check_preloaded(&self) -> Result<()> {
        for pid in self.processes(&["conclave"])? {
            // A process that has just begun has not loaded its libraries yet, and one that has ended has none.
            let lacks = || {
                fs::read_to_string(format!("/proc/{pid}/maps"))
                    .is_ok_and(|it| !it.is_empty() && !it.contains(LIBRARY))
            };
            if (0..100).all(|_| {
                lacks() && {
                    std::thread::sleep(Duration::from_millis(50));
                    true
                }
            }) {
                return Err(malformed(
                    &format!("age {}", self.name()),
                    "a dynamically linked conclave",
                    "a static one",
                ));
            }
        }
        Ok(())
    }

    /// The host as its systemd sees it, which may have a root of its own.
    fn beside_systemd(&self) -> Result<Host> {
        let systemd = self.processes(&["systemd"])?.first().map(|&pid| Namespaces { pid });
        Ok(self.seen_from(systemd))
    }

    fn rotate_logs(&self) -> Result<()> {
        if self.processes(&["mysqld", "mariadbd"])?.is_empty() {
            return Ok(());
        }
        rotate_error_log(self)?;
        self.sql("FLUSH LOCAL BINARY LOGS; FLUSH LOCAL BINARY LOGS").map(drop)
    }

    /// A folder that the host shares with the machine stays untouched.
    fn clean_temporary_files(&self) -> Result<()> {
        let mut rules = EXCLUDED.to_owned();
        for (folder, age) in CLEANED {
            let device = |view: Namespaces| {
                let found = fs::metadata(format!("/proc/{}/root{folder}", view.pid));
                found.map(|it| it.dev()).context(|| format!("find {folder} of {}", self.name()))
            };
            if device(self.namespaces()?)? != device(self.shared().keeper)? {
                rules += &format!("e {folder} - - - {age}\n");
            }
        }
        let output = self.run("systemd-tmpfiles", &["--clean", "-"], rules.as_bytes())?;
        match output.status.success() {
            true => Ok(()),
            false => Err(malformed(
                "clean the temporary files",
                "success",
                &String::from_utf8_lossy(&output.stderr),
            )),
        }
    }
}
