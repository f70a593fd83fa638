//! Managers on a lab's manager hosts: the same commands that a person would type, with the files
//! they need, for tests, benchmarks and the quickstart.

mod adoption;
pub mod witness;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::Value;

use self::witness::Witnessing;
use crate::error::{Context, Error, Result};
use crate::host::Process;
use crate::lab::Lab;
use crate::proxy;
use crate::spec::{READER_VIP, Role, WRITER_VIP};
use crate::template::{ADMIN_PASSWORD, ADMIN_USER, REPL_PASSWORD, repl_user};

/// The managers' port.
pub const PORT: u16 = 7300;

/// Longest time for a command: the longest one hands every server over in turn.
const PATIENCE: Duration = Duration::from_secs(180);

/// What a group on a lab is made of.
#[derive(Debug, Clone)]
pub struct GroupSpec {
    /// The `conclave` program.
    pub program: PathBuf,
    /// Name of the cluster that is applied.
    pub cluster: String,
    /// `quorum`, `fenced` or `best_effort`.
    pub mode: String,
    /// Further lines for `[policy]`.
    pub policy: Vec<String>,
    /// `RUST_LOG`-style level of the managers.
    pub log_level: String,
    /// Mutual TLS; otherwise plain text.
    pub is_tls: bool,
    /// So many managers, the first ones, are started and form the group. `None`: all.
    pub founders: Option<usize>,
    /// The group starts three witnesses, and the cluster file names them.
    pub witnessing: Witnessing,
}

impl GroupSpec {
    /// The defaults of the product, run by this program.
    pub fn new(program: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            cluster: "app1".into(),
            mode: "quorum".into(),
            policy: Vec::new(),
            log_level: "info".into(),
            is_tls: true,
            founders: None,
            witnessing: Witnessing::Off,
        }
    }
}

/// A running group. Dropping it kills its managers.
#[derive(Debug)]
pub struct Group<'a> {
    lab: &'a Lab,
    spec: GroupSpec,
    managers: BTreeMap<String, Process>,
    witnesses: BTreeMap<String, Process>,
    /// The greatest id that a manager ever had here.
    newest_id: u64,
    /// The newest status in which the primary answered, and no attempt was open.
    last_calm: Mutex<Value>,
}

impl<'a> Group<'a> {
    fn without_processes(lab: &'a Lab, spec: GroupSpec) -> Self {
        Self {
            lab,
            spec,
            managers: BTreeMap::new(),
            witnesses: BTreeMap::new(),
            newest_id: 0,
            last_calm: Mutex::default(),
        }
    }

    /// Makes files and certificates, starts the founders and forms the group; no cluster yet.
    ///
    /// # Errors
    /// A manager does not start, or the group is not formed: its log says why.
    pub fn form(lab: &'a Lab, spec: GroupSpec) -> Result<Self> {
        let mut group = Self::without_processes(lab, spec);
        group.write_files()?;
        if group.spec.witnessing != Witnessing::Off {
            group.set_up_witnesses()?;
        }
        let count = group.spec.founders.unwrap_or(usize::MAX);
        let founders: Vec<String> = group.names().into_iter().take(count).collect();
        for name in &founders {
            group.start(name)?;
        }
        group.wait_listening(Duration::from_secs(20))?;
        let mut args = vec!["group".to_owned(), "init".to_owned()];
        args.extend(["--members".to_owned()]);
        for name in &founders {
            args.push(group.member(name)?);
        }
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        group.expect("m1", &args)?;
        Ok(group)
    }

    /// [`Group::form`], then applies the lab's cluster and waits until its primary is adopted and
    /// nothing critical is left to say about it. A stock lab that is not hardened is adopted as the manual describes, with TLS and without witnesses.
    ///
    /// # Errors
    /// As [`Group::form`], or the cluster did not become healthy.
    pub fn start_all(lab: &'a Lab, spec: GroupSpec) -> Result<Self> {
        if lab.spec().needs_adoption() {
            let (group, _) = Self::join_all(lab, spec)?;
            group.expect("m1", &["cluster", "harden", &group.spec.cluster, "--apply"])?;
            return group.wait_healthy(Duration::from_secs(30)).map(|_| group);
        }
        let group = Self::form(lab, spec)?;
        let file = group.write_cluster("", &[])?;
        let file = file.display().to_string();
        group.expect("m1", &["cluster", "apply", &file])?;
        group.wait_healthy(Duration::from_secs(30))?;
        Ok(group)
    }

    /// The names of the manager hosts.
    pub fn names(&self) -> Vec<String> {
        let hosts = self.lab.hosts().into_iter();
        let managers = hosts.filter(|host| host.place().role == Role::Manager);
        let count = self.lab.spec().managers - self.hosts_of_witnesses_alone();
        managers.map(|host| host.name()).take(count).collect()
    }

    /// `ID=HOST:PORT,RACK` of a manager, as `conclave group` wants it.
    ///
    /// # Errors
    /// There is no such host.
    pub fn member(&self, name: &str) -> Result<String> {
        let host = self.lab.host(name)?;
        let place = host.place();
        Ok(format!("{}={}:{PORT},rack{}", place.number, host.ip(), place.rack))
    }

    /// Starts a manager again that is reached at its host's other address from now on, on the segment of the
    /// servers; the group has yet to be told. Returns it as [`Group::member`] does.
    ///
    /// # Errors
    /// It does not run, or its files cannot be written.
    pub fn move_away(&mut self, name: &str) -> Result<String> {
        let place = self.lab.host(name)?.place();
        let (old, new) = (place.ip().to_string(), place.segment_ip().to_string());
        let file = self.config(name);
        let text = fs::read_to_string(&file).context(|| format!("read {}", file.display()))?;
        fs::write(&file, text.replace(&old, &new))
            .context(|| format!("write {}", file.display()))?;
        self.kill(name)?;
        self.start(name)?;
        Ok(self.member(name)?.replace(&old, &new))
    }

    /// Folder of files that all hosts see under the same path.
    pub fn dir(&self) -> PathBuf {
        self.lab.root().join("group")
    }

    fn write_files(&self) -> Result<()> {
        let dir = self.dir();
        fs::create_dir_all(&dir).context(|| format!("make {}", dir.display()))?;
        let secrets = dir.join("secrets.toml");
        let mut text = format!("[mysql.{ADMIN_USER}]\npassword = \"{ADMIN_PASSWORD}\"\n");
        let servers = self.lab.servers().into_iter().map(|it| it.name());
        for name in servers.chain(witness::NAMES.map(String::from)) {
            let account = repl_user(&name);
            text.push_str(&format!("[mysql.{account}]\npassword = \"{REPL_PASSWORD}\"\n"));
        }
        text.push_str(&format!(
            "[ssh]\nkey_file = \"{}\"\nknown_hosts = \"{}\"\n",
            self.lab.ssh_key().display(),
            self.lab.known_hosts().display()
        ));
        write_private(&secrets, &text)?;
        if self.spec.is_tls && !dir.join("tls").exists() {
            let mut args = vec![
                "tls".into(),
                "init".into(),
                "--dir".into(),
                dir.join("tls").display().to_string(),
            ];
            let hosts = self.lab.hosts().into_iter();
            for host in hosts.filter(|host| host.place().role == Role::Manager) {
                let addresses = format!("{},{}", host.ip(), host.place().segment_ip());
                args.extend(["--manager".into(), format!("{}={addresses}", host.name())]);
            }
            let args: Vec<&str> = args.iter().map(String::as_str).collect();
            self.expect("m1", &args)?;
        }
        for host in self.lab.hosts() {
            let place = host.place();
            if place.role == Role::Manager {
                let text = self.manager_toml(&host);
                let path = dir.join(format!("{}.toml", host.name()));
                fs::write(&path, text).context(|| format!("write {}", path.display()))?;
            }
        }
        Ok(())
    }

    fn manager_toml(&self, host: &crate::Host) -> String {
        let (dir, place, name) = (self.dir(), host.place(), host.name());
        let security = match self.spec.is_tls {
            false => "insecure = true\n".to_owned(),
            true => String::new(),
        };
        let tls = match self.spec.is_tls {
            false => String::new(),
            true => {
                let tls = dir.join("tls");
                let tls = tls.display();
                format!(
                    "[tls]\nca = \"{tls}/ca.pem\"\ncert = \"{tls}/{name}.pem\"\nkey = \
                     \"{tls}/{name}.key\"\n"
                )
            }
        };
        format!(
            "id = {}\nrack = \"rack{}\"\nlisten = \"0.0.0.0:{PORT}\"\nadvertise = \
             \"{}:{PORT}\"\ndata_dir = \"/srv/conclave\"\nsecrets = \
             \"{}\"\nhooks_dir = \"{}\"\n{security}{tls}[log]\nlevel = \"{}\"\n",
            place.number,
            place.rack,
            host.ip(),
            dir.join("secrets.toml").display(),
            self.hooks_dir().display(),
            self.spec.log_level
        )
    }

    /// Where all managers look for hooks; it is not made.
    pub fn hooks_dir(&self) -> PathBuf {
        self.dir().join("hooks")
    }

    /// Writes the definition of the lab's cluster; `top` are further lines at its top, `policy`
    /// further ones for `[policy]`. Returns its path.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write_cluster(&self, top: &str, policy: &[&str]) -> Result<PathBuf> {
        let (acks, acker) = match self.spec.witnessing {
            Witnessing::MariaDb => ("acks = 1\n", "acker = false\n"),
            Witnessing::Off | Witnessing::Mysql => ("", ""),
        };
        let mut text = format!(
            "name = \"{}\"\nmode = \"{}\"\nadmin_account = \"{ADMIN_USER}\"\n{acks}{top}\n[defaults]\n{acker}\
             data_dir = \"/srv/data\"\nssh = {{ user = \"root\" }}\n",
            self.spec.cluster, self.spec.mode
        );
        if self.spec.witnessing != Witnessing::Off {
            text.push_str(&self.witness_sections()?);
        }
        for server in self.lab.servers() {
            let (name, place) = (server.name(), server.place());
            text.push_str(&format!(
                "[[server]]\nname = \"{name}\"\nhost = \"{}\"\nrack = \"rack{}\"\n\
                 replication_account = \"{}\"\n",
                server.ip(),
                place.rack,
                repl_user(&name)
            ));
        }
        text.push_str(&format!(
            "[vip.writer]\naddress = \"{WRITER_VIP}/24\"\ninterface = \"eth1\"\n[[vip.reader]]\n\
             address = \"{READER_VIP}/24\"\ninterface = \"eth1\"\n[policy]\n"
        ));
        for line in self.spec.policy.iter().map(String::as_str).chain(policy.iter().copied()) {
            text.push_str(line);
            text.push('\n');
        }
        let path = self.dir().join(format!("{}.toml", self.spec.cluster));
        fs::write(&path, text).context(|| format!("write {}", path.display()))?;
        Ok(path)
    }

    /// Starts a manager that does not run.
    ///
    /// # Errors
    /// Its host is off.
    pub fn start(&mut self, name: &str) -> Result<()> {
        self.start_by(name, &self.program())
    }

    /// The same, run by another program than the others.
    ///
    /// # Errors
    /// As [`Group::start`].
    pub fn start_by(&mut self, name: &str, program: &str) -> Result<()> {
        let host = self.lab.host(name)?;
        let config = self.config(name).display().to_string();
        let log = self.log(name);
        // As its unit has it (deploy/samples/conclave.service).
        let mut args = ["-n", "-10"].map(str::to_owned).to_vec();
        args.extend([program, "manager", "--config", &config].map(str::to_owned));
        let process = host.spawn("nice", &args, &[], &log)?;
        self.managers.insert(name.to_owned(), process);
        Ok(())
    }

    /// The log file of a manager.
    pub fn log(&self, name: &str) -> PathBuf {
        self.dir().join(format!("{name}.log"))
    }

    /// The last lines that each manager logged, for a failure's message.
    pub fn last_words(&self) -> String {
        let mut out = String::new();
        for name in self.names().into_iter().chain(self.witnesses.keys().cloned()) {
            let text = fs::read_to_string(self.log(&name)).unwrap_or_default();
            let lines: Vec<&str> = text.lines().collect();
            let from = lines.len().saturating_sub(60);
            out.push_str(&format!("--- {name}\n{}\n", lines[from..].join("\n")));
        }
        out.extend(
            fs::read_to_string(self.log("proxy")).map(|text| format!("--- proxy\n{text}\n")),
        );
        for server in self.lab.servers() {
            let guard = fs::read_to_string(self.guard_log(&server.name()));
            out.extend(guard.map(|text| format!("--- guard of {}\n{text}\n", server.name())));
        }
        out
    }

    fn program(&self) -> String {
        self.spec.program.display().to_string()
    }

    /// The process of a manager.
    ///
    /// # Errors
    /// It was never started.
    pub fn manager(&mut self, name: &str) -> Result<&mut Process> {
        self.managers.get_mut(name).ok_or_else(|| Error::NoHost {
            name: name.to_owned(),
            known: "managers that were started".into(),
        })
    }

    /// Kills a manager with SIGKILL.
    ///
    /// # Errors
    /// It was never started.
    pub fn kill(&mut self, name: &str) -> Result<()> {
        self.manager(name)?.kill()
    }

    /// Kills a manager, and nothing is left of what it knew.
    ///
    /// # Errors
    /// It was never started, or its folder cannot be removed.
    pub fn wipe(&mut self, name: &str) -> Result<()> {
        self.kill(name)?;
        let dir = self.lab.host(name)?.srv().join("conclave");
        fs::remove_dir_all(&dir).context(|| format!("remove {}", dir.display()))
    }

    /// Sets a manager up again that was wiped, as an operator does: under an id that nobody ever had, in the
    /// place of the old one. Returns the new id.
    ///
    /// # Errors
    /// The group does not take it in within `limit`.
    pub fn renew(&mut self, name: &str, limit: Duration) -> Result<u64> {
        let old = self.id(name)?;
        let ids = self.names().iter().map(|name| self.id(name)).collect::<Result<Vec<_>>>()?;
        let newest = ids.into_iter().chain([self.newest_id]).max().unwrap_or(old);
        self.newest_id = newest + 1;
        let (new, ip) = (self.newest_id, self.lab.host(name)?.ip());
        if self.spec.is_tls {
            let tls = self.dir().join("tls").display().to_string();
            let manager = format!("m{new}={ip}");
            self.expect(name, &["tls", "add", "--dir", &tls, "--manager", &manager])?;
        }
        let file = self.config(name);
        let text = fs::read_to_string(&file).context(|| format!("read {}", file.display()))?;
        let text = text.replace(&format!("id = {old}\n"), &format!("id = {new}\n"));
        let text = text.replace(&format!("/m{old}."), &format!("/m{new}."));
        fs::write(&file, text).context(|| format!("write {}", file.display()))?;
        self.start(name)?;
        let heir = format!("{new}={ip}:{PORT},rack{}", self.lab.host(name)?.place().rack);
        let until = Instant::now() + limit;
        loop {
            let output = self.cli("client", &["group", "replace", &old.to_string(), &heir])?;
            if output.status.success() {
                return Ok(new);
            }
            if Instant::now() > until {
                let hint = format!(": {}", String::from_utf8_lossy(&output.stderr));
                return Err(Error::Deadline { what: format!("taking {name} in"), limit, hint });
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn config(&self, name: &str) -> PathBuf {
        self.dir().join(format!("{name}.toml"))
    }

    /// Under which id a manager was set up last.
    fn id(&self, name: &str) -> Result<u64> {
        let file = self.config(name);
        let text = fs::read_to_string(&file).context(|| format!("read {}", file.display()))?;
        let id = text.lines().find_map(|line| line.strip_prefix("id = ")?.parse().ok());
        id.ok_or_else(|| Error::Malformed {
            what: format!("read {}", file.display()),
            wanted: "an id".into(),
            found: text,
        })
    }

    /// Runs the command line on a host.
    ///
    /// # Errors
    /// The host is off, or the command took longer than 180 s. Its exit status is no error.
    pub fn cli(&self, host: &str, args: &[&str]) -> Result<Output> {
        self.cli_saying(host, args, &[])
    }

    /// As [`Group::cli`], with this on its standard input.
    ///
    /// # Errors
    /// As [`Group::cli`].
    pub fn cli_saying(&self, host: &str, args: &[&str], said: &[u8]) -> Result<Output> {
        self.run_cli(host, &self.addresses(), args, said)
    }

    /// Runs later commands with another program.
    pub fn use_program(&mut self, program: &str) {
        self.spec.program = program.into();
    }

    /// Where all managers listen.
    fn addresses(&self) -> String {
        let managers = self.names().into_iter().filter_map(|name| self.lab.host(&name).ok());
        let addresses: Vec<String> = managers.map(|h| format!("{}:{PORT}", h.ip())).collect();
        addresses.join(",")
    }

    /// As [`Group::cli`], with what this shell script prints, as it does, on its standard input.
    ///
    /// # Errors
    /// As [`Group::cli`].
    pub fn cli_hearing(&self, host: &str, args: &[&str], script: &str) -> Result<Output> {
        let mut all = vec!["-c".to_owned(), format!("{{ {script}; }} | \"$@\""), "sh".to_owned()];
        all.push(self.program());
        all.extend(self.arguments(&self.addresses(), args));
        self.lab.host(host)?.run_within(PATIENCE, "sh", &all, &[])
    }

    /// Runs the command line on a manager's host and asks that manager only.
    ///
    /// # Errors
    /// As [`Group::cli`].
    pub fn cli_of(&self, manager: &str, args: &[&str]) -> Result<Output> {
        let address = format!("{}:{PORT}", self.lab.host(manager)?.ip());
        self.cli_at(manager, &address, args)
    }

    /// As [`Group::cli`], asking these managers.
    ///
    /// # Errors
    /// As [`Group::cli`].
    pub fn cli_at(&self, host: &str, managers: &str, args: &[&str]) -> Result<Output> {
        self.run_cli(host, managers, args, &[])
    }

    /// Starts the command line on a manager's host, asking that manager, and does not wait for it.
    ///
    /// # Errors
    /// The host is off.
    pub fn start_cli(&self, manager: &str, args: &[&str]) -> Result<Process> {
        let host = self.lab.host(manager)?;
        let all = self.arguments(&format!("{}:{PORT}", host.ip()), args);
        host.spawn(self.program(), &all, &[], &host.dir().join("log").join("cli.log"))
    }

    /// Starts the command line on the client's host, asking any manager, and does not wait for it.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start_logged(&self, args: &[&str], log: &std::path::Path) -> Result<Process> {
        let address = |name: &String| Ok(format!("{}:{PORT}", self.lab.host(name)?.ip()));
        let managers = self.names().iter().map(address).collect::<Result<Vec<_>>>()?.join(",");
        self.lab.host("client")?.spawn(self.program(), &self.arguments(&managers, args), &[], log)
    }

    /// Starts the command line on the client's host, and does not wait for it. Its output is the log `terminal`.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start_in_terminal(&self, args: &[&str]) -> Result<Process> {
        self.lab.host("client")?.spawn(
            self.program(),
            &self.arguments(&self.addresses(), args),
            &[],
            &self.log("terminal"),
        )
    }

    /// Starts a guard for a server on its own host, with these further arguments.
    ///
    /// # Errors
    /// The host is off.
    pub fn guard(&self, server: &str, args: &[&str]) -> Result<Process> {
        let host = self.lab.host(server)?;
        let secrets = self.dir().join("secrets.toml").display().to_string();
        let mut all = vec!["guard", &self.spec.cluster, server, "--secrets", &secrets];
        all.extend(args);
        let all = self.arguments(&self.addresses(), &all);
        host.spawn(self.program(), &all, &[], &self.guard_log(server))
    }

    /// Starts `conclave proxy` on the client's host with a proxy's own certificate, and waits until status lists it.
    ///
    /// # Errors
    /// It does not start.
    pub fn proxy(&self, more: &[&str]) -> Result<Process> {
        let process = self.start_proxy(more)?;
        let is_listed = |it: &Value| {
            it["proxies"][0]["primary"].is_string() && it["proxies"][0]["silent_s"].is_null()
        };
        self.wait_cluster("waiting for the proxy", Duration::from_secs(30), is_listed)
            .map(|_| process)
    }

    /// [`Group::proxy`], without a wait for the managers.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start_proxy(&self, more: &[&str]) -> Result<Process> {
        self.start_capped_proxy(None, more)
    }

    /// As [`Group::start_proxy`]. The kernel refuses the proxy more than `bytes` of memory.
    ///
    /// # Errors
    /// As [`Group::start_proxy`].
    pub fn start_capped_proxy(&self, bytes: Option<usize>, more: &[&str]) -> Result<Process> {
        let (tls, cluster) = (self.dir().join("tls").display().to_string(), &self.spec.cluster);
        if self.spec.is_tls && !Path::new(&format!("{tls}/proxy-{cluster}.pem")).exists() {
            self.expect("client", &["tls", "add", "--dir", &tls, "--proxy", cluster])?;
        }
        let [writer, reader] =
            [proxy::WRITER, proxy::READER].map(|it| format!("{it}:{}", crate::MYSQL_PORT));
        let args = [
            &["proxy", cluster, "--writer", &writer, "--reader", &reader, "--http", proxy::HTTP],
            more,
        ]
        .concat();
        let args = self.arguments(&self.addresses(), &args).into_iter();
        let args: Vec<String> =
            args.map(|it| it.replace("/admin.", &format!("/proxy-{cluster}."))).collect();
        let (client, log) = (self.lab.host("client")?, self.log("proxy"));
        let Some(bytes) = bytes else { return client.spawn(self.program(), &args, &[], &log) };
        let cap = [format!("--data={bytes}"), self.program()];
        // Each thread's stack counts too.
        let threads = [("TOKIO_WORKER_THREADS", "2")];
        client.spawn("prlimit", &[&cap[..], &args].concat(), &threads, &log)
    }

    /// The log file of a server's guard.
    pub fn guard_log(&self, server: &str) -> PathBuf {
        self.dir().join(format!("{server}.guard.log"))
    }

    fn run_cli(&self, host: &str, managers: &str, args: &[&str], said: &[u8]) -> Result<Output> {
        let all = self.arguments(managers, args);
        self.lab.host(host)?.run_within(PATIENCE, &self.program(), &all, said)
    }

    fn arguments(&self, managers: &str, args: &[&str]) -> Vec<String> {
        let mut all: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
        let is_local = matches!(
            args.first(),
            Some(&("tls" | "manager" | "--help" | "version" | "grants" | "init" | "join"))
        );
        if !is_local || args.starts_with(&["tls", "revoke"]) {
            all.extend(["--managers".into(), managers.into()]);
            let tls = self.dir().join("tls");
            if self.spec.is_tls {
                let file = |name: &str| tls.join(name).display().to_string();
                all.extend(["--ca".into(), file("ca.pem"), "--cert".into(), file("admin.pem")]);
                all.extend(["--key".into(), file("admin.key")]);
            } else {
                all.push("--insecure".into());
            }
        }
        all
    }

    /// Runs the command line and expects it to end with 0.
    ///
    /// # Errors
    /// As [`Group::cli`], or another exit status: the message holds what it printed.
    pub fn expect(&self, host: &str, args: &[&str]) -> Result<String> {
        let output = self.cli(host, args)?;
        let (stdout, stderr) =
            (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        if output.status.success() {
            return Ok(stdout.into_owned());
        }
        Err(Error::Malformed {
            what: format!("run conclave {}", args.join(" ")),
            wanted: "exit status 0".into(),
            found: format!("{}: {stdout}{stderr}", output.status),
        })
    }

    /// `conclave status -o json`, from whichever manager answers.
    ///
    /// # Errors
    /// None answers, or what it says is no JSON.
    pub fn status(&self) -> Result<Value> {
        self.status_of(&self.names())
    }

    /// As [`Group::status`], asking these managers only.
    ///
    /// # Errors
    /// As [`Group::status`].
    pub fn status_of(&self, managers: &[String]) -> Result<Value> {
        let mut addresses = Vec::new();
        for name in managers {
            addresses.push(format!("{}:{PORT}", self.lab.host(name)?.ip()));
        }
        let output = self.cli_at("client", &addresses.join(","), &["status", "-o", "json"])?;
        let text = String::from_utf8_lossy(&output.stdout);
        serde_json::from_str(&text).map_err(|error| Error::Malformed {
            what: "read conclave status -o json".into(),
            wanted: "a JSON document".into(),
            found: format!("{error}: {text}{}", String::from_utf8_lossy(&output.stderr)),
        })
    }

    /// The status of the lab's cluster.
    ///
    /// # Errors
    /// As [`Group::status`], or the group does not know the cluster.
    pub fn cluster(&self) -> Result<Value> {
        let status = self.status()?;
        let clusters = status["clusters"].as_array();
        let mut named = clusters.into_iter().flatten();
        let mine = named.find(|cluster| cluster["name"] == self.spec.cluster.as_str());
        if let Some(calm) = mine.filter(|it| is_calm(it)) {
            self.last_calm.lock().expect("no holder panics").clone_from(calm);
        }
        mine.cloned().ok_or_else(|| Error::Malformed {
            what: "read conclave status".into(),
            wanted: format!("a cluster {}", self.spec.cluster),
            found: status.to_string(),
        })
    }

    /// The newest result of [`Group::cluster`] in which the primary answered, and no attempt was open.
    pub fn last_calm_status(&self) -> Value {
        self.last_calm.lock().expect("no holder panics").clone()
    }

    /// The host that leads now; `None`: nobody says so.
    ///
    /// # Errors
    /// No manager answers.
    pub fn leader(&self) -> Result<Option<String>> {
        let leader = self.status()?["group"]["leader"].as_u64();
        Ok(self.names().into_iter().find(|name| leader.is_some() && self.id(name).ok() == leader))
    }

    /// Waits until `is_so` holds for the cluster's status.
    ///
    /// # Errors
    /// It did not within `limit`; the message holds the last status.
    pub fn wait_cluster(
        &self,
        what: &str,
        limit: Duration,
        is_so: impl Fn(&Value) -> bool,
    ) -> Result<Value> {
        let until = Instant::now() + limit;
        loop {
            let hint = match self.cluster() {
                Ok(cluster) if is_so(&cluster) => return Ok(cluster),
                Ok(cluster) => format!(": {cluster:#}"),
                Err(error) => format!(": {error}"),
            };
            if Instant::now() > until {
                return Err(Error::Deadline { what: what.into(), limit, hint });
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until the cluster has a primary, no open attempt and no problem at all, and the death
    /// of the primary's process would be answered by a failover, also if the leader died with it:
    /// right after a start the managers have not yet seen the replicas lack nothing, and vouch for
    /// none.
    ///
    /// # Errors
    /// As [`Group::wait_cluster`].
    pub fn wait_healthy(&self, limit: Duration) -> Result<Value> {
        self.wait_cluster("waiting for a healthy cluster", limit, is_healthy)
    }

    /// [`Group::wait_healthy`], with each restart that status asks for. The managers may give a server that was rebuilt by hand
    /// a new identity.
    ///
    /// # Errors
    /// As [`Group::wait_healthy`], or the server does not start.
    pub fn restart_until_healthy(&self, limit: Duration) -> Result<Value> {
        let asked = |cluster: &Value| {
            let mut problems = cluster["problems"].as_array()?.iter();
            let problem = problems.find(|it| it["code"] == "problem.awaits_restart")?;
            problem["server"].as_str().map(str::to_owned)
        };
        let is_due = |it: &Value| asked(it).is_some() || is_healthy(it);
        let cluster = self.wait_cluster("waiting for a healthy cluster", limit, is_due)?;
        let Some(name) = asked(&cluster) else { return Ok(cluster) };
        let server = self.lab.host(&name)?;
        server.kill_mysqld()?;
        server.start_mysqld()?;
        self.wait_healthy(limit)
    }

    fn wait_listening(&mut self, limit: Duration) -> Result<()> {
        let until = Instant::now() + limit;
        let started: Vec<String> = self.managers.keys().cloned().collect();
        for name in started {
            loop {
                if !self.manager(&name)?.is_running() {
                    return Err(Error::Malformed {
                        what: format!("start manager {name}"),
                        wanted: "a running process".into(),
                        found: fs::read_to_string(self.log(&name)).unwrap_or_default(),
                    });
                }
                let log = fs::read_to_string(self.log(&name)).unwrap_or_default();
                if log.contains("running") {
                    break;
                }
                if Instant::now() > until {
                    let what = format!("waiting for manager {name} to listen");
                    return Err(Error::Deadline { what, limit, hint: format!(": {log}") });
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        Ok(())
    }
}

impl Drop for Group<'_> {
    /// A failing test tells how its cluster stands, and what its managers had to say.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let asked = self.cli("client", &["status", "app1"]);
            let told = asked.map(|it| String::from_utf8_lossy(&it.stdout).into_owned());
            eprintln!("{}", told.unwrap_or_else(|error| error.to_string()));
            eprintln!("{}", self.last_words());
        }
    }
}

fn is_calm(cluster: &Value) -> bool {
    let mut problems = cluster["problems"].as_array().into_iter().flatten();
    cluster["attempt"].is_null()
        && !problems.any(|it| {
            it["code"] == "problem.server_unreachable" && it["server"] == cluster["primary"]
        })
}

/// Whether a cluster is as [`Group::wait_healthy`] wants it.
pub fn is_healthy(cluster: &Value) -> bool {
    cluster["primary"].is_string()
        && cluster["attempt"].is_null()
        && cluster["problems"].as_array().is_some_and(Vec::is_empty)
        && is_ready(cluster)
}

/// Whether nothing but an operator's own rule stands against a failover from a dead process, with
/// the leader or without it. A group with a manager down has nobody to spare.
fn is_ready(cluster: &Value) -> bool {
    let rules =
        ["gate.paused", "gate.not_automatic", "gate.last_failover_interval", "gate.no_majority"];
    let is_rule = |refusal: &Value| rules.iter().any(|rule| refusal["code"] == *rule);
    [0, 1].iter().all(|fault| {
        let refusals = cluster["forecasts"][fault]["refusals"].as_array();
        refusals.is_some_and(|refusals| refusals.iter().all(is_rule))
    })
}

fn write_private(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).context(|| format!("write {}", path.display()))?;
    let mode = fs::Permissions::from_mode(0o600);
    fs::set_permissions(path, mode).context(|| format!("protect {}", path.display()))
}
