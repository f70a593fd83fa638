//! Two texts to one [`Application`]: checks every entry where it stands, then lets each server look
//! its values up, nearest first.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Read},
    net::{IpAddr, ToSocketAddrs},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Stdio},
    sync::mpsc,
    time::Duration,
};

use conclave_core::model::{MailDefinition, MailTls};

use super::{
    Application, LogLevel, Mail, Parameter, PingType, Remark, Scope, Scripts, Server, Ssh, World,
    Written,
    ini::{Block, Entry, Ini, unquoted},
    parameter,
};
use crate::config::{ConfigError, Mistake, cluster::mail_server};

/// The block whose values others inherit.
const DEFAULTS: &str = "server default";
/// A script that loads settings has so long.
const LOAD_LIMIT: Duration = Duration::from_secs(30);

/// Values by key, quotes removed.
type Values = BTreeMap<&'static str, String>;

/// See [`Application::of_text`].
pub(super) fn load(
    conf: &Path,
    text: &str,
    global: &Path,
    world: &World<'_>,
) -> Result<Application, ConfigError> {
    let mut remarks = Vec::new();
    let common = match crate::input::read_text(global, crate::input::Limit::Config) {
        Ok(text) => Some(text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let name = global.display();
            let text = format!("Global configuration file {name} not found. Skipping.");
            remarks.push(Remark { place: String::new(), text });
            None
        }
        Err(error) => return Err(ConfigError::unreadable(global, &error)),
    };
    for (path, text) in [(conf, Some(text)), (global, common.as_deref())] {
        remarks.extend(text.and_then(|text| exposed(path, text)));
    }
    let global = global.display().to_string();
    let common = common.as_ref().map(|text| (global.as_str(), text.as_str()));
    let mut found = parse(conf, text, common, world)?;
    remarks.append(&mut found.remarks);
    Ok(Application { remarks, ..found })
}

/// Others may read a file with passwords.
fn exposed(path: &Path, text: &str) -> Option<Remark> {
    let mode = path.metadata().ok()?.permissions().mode();
    let ini = Ini::parse(text);
    let mut entries = ini.blocks.iter().flat_map(|block| &block.entries);
    let is_secret = |entry: &Entry| Parameter::find(&entry.key).is_some_and(Parameter::is_secret);
    (mode & 0o044 != 0 && entries.any(is_secret)).then(|| Remark {
        place: path.display().to_string(),
        text: format!(
            "the file has passwords, and other users can read it; run chmod 600 {}",
            path.display()
        ),
    })
}

/// Both texts to an application; `global` with its name.
pub(super) fn parse(
    conf: &Path,
    text: &str,
    global: Option<(&str, &str)>,
    world: &World<'_>,
) -> Result<Application, ConfigError> {
    let mut common = Values::new();
    let mut out = Notes::default();
    if let Some((name, text)) = global {
        out.file = name.to_owned();
        let ini = Ini::parse(text);
        for other in ini.blocks.iter().filter(|block| block.name != DEFAULTS) {
            let text = format!("[{}] has no effect here: only [{DEFAULTS}] is read", other.name);
            out.remark(other.line, text);
        }
        out.lines(&ini);
        common = ini.block(DEFAULTS).map(|block| out.block(block)).unwrap_or_default();
        out.fail()?;
    }
    out.file = conf.display().to_string();
    let ini = Ini::parse(text);
    out.lines(&ini);
    if let Some(defaults) = ini.block(DEFAULTS) {
        common.append(&mut out.block(defaults));
    }
    out.run_load_script(&mut common, world);
    let mut servers = Vec::new();
    let mut binlog_servers = Vec::new();
    for block in ini.blocks.iter().filter(|block| block.name != DEFAULTS) {
        let own = out.block(block);
        let into = match kind_of(&block.name) {
            Some(Role::Server) => &mut servers,
            Some(Role::BinlogServer) => &mut binlog_servers,
            None => {
                out.add(
                    Some(block.line),
                    format!(
                        "Block name \"{}\" is invalid: expected \"{DEFAULTS}\", or server or binlog \
                         with something behind it and no blank in between",
                        block.name
                    ),
                );
                continue;
            }
        };
        into.extend(out.server(block, &Lookup { own: &own, common: &common }, world));
    }
    sort(&mut servers);
    sort(&mut binlog_servers);
    out.rules(&ini, &servers);
    let mail = out.mail(&common);
    out.fail()?;
    let managers = common.get("managers").map(String::as_str).unwrap_or_default();
    Ok(Application {
        name: conf.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
        file: conf.to_owned(),
        servers,
        binlog_servers,
        managers: list(managers),
        mail,
        written: out.written,
        remarks: out.remarks,
    })
}

/// What a block is about.
enum Role {
    Server,
    BinlogServer,
}

fn kind_of(block: &str) -> Option<Role> {
    let has_name = |head: &str| {
        block.strip_prefix(head).is_some_and(|rest| {
            !rest.is_empty() && !rest.contains(|c: char| c.is_ascii_whitespace())
        })
    };
    match (has_name("server"), has_name("binlog")) {
        (true, _) => Some(Role::Server),
        (false, true) => Some(Role::BinlogServer),
        (false, false) => None,
    }
}

/// By name; by number where all have one.
fn sort(servers: &mut [Server]) {
    servers.sort_by(|a, b| a.block.cmp(&b.block));
    let number = |server: &Server| {
        let rest = server.block.strip_prefix("server").or(server.block.strip_prefix("binlog"))?;
        rest.trim_start_matches(|c: char| !c.is_ascii_digit()).parse::<u64>().ok()
    };
    if servers.iter().all(|server| number(server).is_some()) {
        servers.sort_by_key(number);
    }
}

/// A list with commas; blanks mean nothing.
fn list(text: &str) -> Vec<String> {
    let plain: String = text.chars().filter(|c| !c.is_ascii_whitespace()).collect();
    plain.split(',').filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// What was found so far.
#[derive(Default)]
struct Notes {
    file: String,
    mistakes: Vec<Mistake>,
    remarks: Vec<Remark>,
    written: Vec<Written>,
}

impl Notes {
    fn add(&mut self, line: Option<usize>, text: String) {
        self.mistakes.push(Mistake { line, text });
    }

    fn remark(&mut self, line: usize, text: String) {
        self.remarks.push(Remark { place: self.place(line), text });
    }

    fn place(&self, line: usize) -> String {
        format!("{} line {line}", self.file)
    }

    fn fail(&mut self) -> Result<(), ConfigError> {
        let mut mistakes = std::mem::take(&mut self.mistakes);
        if mistakes.is_empty() {
            return Ok(());
        }
        mistakes.sort();
        Err(ConfigError { file: self.file.clone(), mistakes, advice: String::new() })
    }

    /// What is wrong with a file beside its values.
    fn lines(&mut self, ini: &Ini) {
        ini.notes.iter().for_each(|note| self.remark(note.line, note.text.clone()));
        ini.excesses.iter().for_each(|note| self.add(Some(note.line), note.text.clone()));
        for line in &ini.unclear {
            let text = "expected [block], key=value, or a comment that begins with # or ;";
            self.add(Some(*line), text.to_owned());
        }
        for entry in &ini.homeless {
            self.add(Some(entry.line), format!("{} is set before the first [block]", entry.key));
        }
    }

    /// Checks the entries of a block and returns their values.
    fn block(&mut self, block: &Block) -> Values {
        let mut out = Values::new();
        let is_server = block.name != DEFAULTS;
        for entry in &block.entries {
            let Some(parameter) = Parameter::find(&entry.key) else {
                self.add(Some(entry.line), format!("Parameter name {} is invalid!", entry.key));
                continue;
            };
            if block.entry(&entry.key).is_some_and(|last| last.line != entry.line) {
                let text = format!("{} is set again below, and the later value is used", entry.key);
                self.remark(entry.line, text);
                continue;
            }
            if let Some(complaint) = parameter.complaint(&entry.value) {
                self.add(Some(entry.line), complaint);
                continue;
            }
            self.doubts(block, entry, parameter);
            let value = unquoted(&entry.value).to_owned();
            let shown = if parameter.is_secret() { "***".to_owned() } else { value.clone() };
            let (place, block) = (self.place(entry.line), block.name.clone());
            self.written.push(Written { place, block, parameter, value: shown });
            if is_server || parameter.scope == Scope::Any {
                out.insert(parameter.name, value);
            }
        }
        out
    }

    /// Remarks on an entry that is taken.
    fn doubts(&mut self, block: &Block, entry: &Entry, parameter: &Parameter) {
        let (key, value) = (parameter.name, entry.value.as_str());
        if value.contains(char::REPLACEMENT_CHARACTER) {
            self.add(Some(entry.line), format!("{key} {}", crate::input::NOT_UTF8));
        }
        if block.name == DEFAULTS && parameter.scope == Scope::Server {
            let text = format!("{key} has no effect in [{DEFAULTS}]: it belongs to a server");
            self.remark(entry.line, text);
        }
        let is_quote = |c: char| matches!(c, '\'' | '"');
        let (first, last) = (value.chars().next(), value.chars().next_back());
        if first.is_some_and(is_quote) != last.is_some_and(is_quote) {
            let what = match last.is_some_and(is_quote) {
                true => "the quote at its end is dropped",
                false => "the quote at its start is part of the value",
            };
            self.remark(entry.line, format!("{key} has one quote only: {what}, as in MHA"));
        }
    }

    /// The application's own program may know better than its file.
    fn run_load_script(&mut self, common: &mut Values, world: &World<'_>) {
        let Some(script) = common.get("init_conf_load_script").filter(|it| !it.is_empty()) else {
            return;
        };
        let (said, trouble) = (world.run)(script);
        if let Some(trouble) = trouble {
            let text =
                format!("init_conf_load_script {trouble}; its output is used anyway, as in MHA");
            self.remarks.push(Remark { place: self.file.clone(), text });
        }
        for (at, line) in said.lines().enumerate().filter(|(_, line)| !line.trim_ascii().is_empty())
        {
            let place = format!("init_conf_load_script, line {} of its output", at + 1);
            let Some((key, value)) = line.split_once('=') else {
                self.add(None, format!("{place}: expected name=value"));
                continue;
            };
            let Some(parameter) = Parameter::find(key.trim_ascii()) else {
                let text = format!("{place}: Parameter name {} is invalid!", key.trim_ascii());
                self.add(None, text);
                continue;
            };
            match parameter.complaint(value.trim_ascii()) {
                Some(complaint) => self.add(None, format!("{place}: {complaint}")),
                None => {
                    common.insert(parameter.name, unquoted(value.trim_ascii()).to_owned());
                }
            }
        }
    }

    /// Who is told of a failover by mail, if `mail_to` says so.
    fn mail(&mut self, common: &Values) -> Option<Mail> {
        let filled = |key: &str| common.get(key).filter(|value| !value.is_empty());
        let to = list(filled("mail_to")?);
        let mut need = |key: &str| {
            let value = filled(key).cloned();
            if value.is_none() {
                self.add(None, format!("mail_to is set, but {key} is missing"));
            }
            value
        };
        let (from, server) = (need("mail_from"), need("mail_server"));
        // It was checked where it was written.
        let (host, port) = mail_server(&server?).ok()?;
        let tls = filled("mail_tls").and_then(|value| parameter::mail_tls(value));
        let definition = MailDefinition {
            to,
            from: from?,
            tls: tls.unwrap_or(MailTls::usual(port)),
            host,
            port,
            user: filled("mail_user").cloned(),
            deadline_ms: MailDefinition::DEADLINE,
        };
        for mistake in definition.mistakes() {
            self.add(None, mistake);
        }
        Some(Mail { definition, password: filled("mail_password").cloned().map(Into::into) })
    }

    /// Rules about servers together.
    fn rules(&mut self, ini: &Ini, servers: &[Server]) {
        let is_server = |block: &Block| matches!(kind_of(&block.name), Some(Role::Server));
        if !ini.blocks.iter().any(|block| block.name != DEFAULTS && is_server(block)) {
            self.add(None, "no server is defined: add blocks such as [server1]".into());
        }
        let mut places = BTreeSet::new();
        for server in servers {
            if !places.insert((&server.ip, server.port)) {
                let line = ini.block(&server.block).map(|block| block.line);
                let text = format!(
                    "{}: {}:{} is the address of another server, too",
                    server.block, server.ip, server.port
                );
                self.add(line, text);
            }
        }
    }

    /// A server's values; `None`: it cannot be said who it is.
    fn server(&mut self, block: &Block, of: &Lookup<'_>, world: &World<'_>) -> Option<Server> {
        let Some(hostname) = of.own("hostname") else {
            self.add(Some(block.line), format!("{}: hostname is missing", block.name));
            return None;
        };
        let ssh_host = of.own("ssh_host").unwrap_or_else(|| hostname.clone());
        let mut look_up = |host: &str| {
            let found = (world.resolve)(host).map(|ip| ip.to_string());
            if found.is_none() {
                let text = format!("{}: Failed to get IP address on host {host}", block.name);
                self.add(Some(block.line), text);
            }
            found
        };
        let own_ip = of.own("ip");
        let ip = own_ip.clone().or_else(|| look_up(&hostname))?;
        let (ssh_ip, has_own_ssh_ip) = match of.own("ssh_ip") {
            Some(ip) => (ip, true),
            None if ssh_host == hostname => (ip.clone(), own_ip.is_some()),
            None => (look_up(&ssh_host)?, false),
        };
        let ssh = Ssh {
            host: ssh_host,
            ip: ssh_ip,
            has_own_ip: has_own_ssh_ip,
            port: of.port("ssh_port", 22),
            user: of.filled("ssh_user").unwrap_or_else(|| world.user.clone()),
            connection_timeout: of.seconds("ssh_connection_timeout", 5),
            options: of.text("ssh_options").unwrap_or_default().replace(['\'', '"'], ""),
        };
        Some(of.server(&block.name, (hostname, ip, own_ip.is_some()), ssh))
    }
}

/// Where a server's values are looked up.
struct Lookup<'a> {
    own: &'a Values,
    common: &'a Values,
}

impl Lookup<'_> {
    /// A value that is not inherited.
    fn own(&self, key: &str) -> Option<String> {
        self.own.get(key).filter(|value| !value.is_empty()).cloned()
    }

    /// The nearest one; an empty value counts.
    fn text(&self, key: &str) -> Option<String> {
        self.own.get(key).or_else(|| self.common.get(key)).cloned()
    }

    /// The nearest one; `None`, too, if that is empty.
    fn filled(&self, key: &str) -> Option<String> {
        self.text(key).filter(|value| !value.is_empty())
    }

    fn flag(&self, key: &str, usual: bool) -> bool {
        self.text(key).map_or(usual, |value| value.parse::<u64>().is_ok_and(|number| number > 0))
    }

    /// Not inherited.
    fn own_flag(&self, key: &str) -> bool {
        self.own(key).is_some_and(|value| value.parse::<u64>().is_ok_and(|number| number > 0))
    }

    fn port(&self, key: &str, usual: u16) -> u16 {
        self.text(key).and_then(|value| value.parse().ok()).unwrap_or(usual)
    }

    fn seconds(&self, key: &str, usual: u32) -> u32 {
        self.text(key).and_then(|value| value.parse().ok()).unwrap_or(usual)
    }

    fn server(&self, block: &str, who: (String, String, bool), ssh: Ssh) -> Server {
        let (hostname, ip, has_own_ip) = who;
        let or = |key: &str, usual: &str| self.filled(key).unwrap_or_else(|| usual.to_owned());
        let level = self.text("log_level").and_then(|value| parameter::log_level(&value));
        let ping = self.text("ping_type").and_then(|value| parameter::ping_type(&value));
        Server {
            block: block.to_owned(),
            hostname,
            ip,
            has_own_ip,
            port: self.port("port", 3306),
            ssh,
            node_label: self.own("node_label"),
            candidate_master: self.own_flag("candidate_master"),
            no_master: self.own_flag("no_master"),
            ignore_fail: self.own_flag("ignore_fail"),
            skip_init_ssh_check: self.own_flag("skip_init_ssh_check"),
            skip_reset_slave: self.flag("skip_reset_slave", false),
            user: or("user", "root"),
            password: self.text("password").unwrap_or_default().into(),
            repl_user: self.filled("repl_user"),
            repl_password: self.text("repl_password").map(Into::into),
            disable_log_bin: self.flag("disable_log_bin", false),
            handle_raw_binlog: self.flag("handle_raw_binlog", true),
            master_pid_file: self.filled("master_pid_file"),
            master_binlog_dir: list(&or("master_binlog_dir", "/var/lib/mysql,/var/log/mysql")),
            remote_workdir: or("remote_workdir", "/var/tmp"),
            manager_workdir: or("manager_workdir", "/var/tmp"),
            manager_log: self.filled("manager_log"),
            log_level: level.unwrap_or(LogLevel::Info),
            client_bindir: self.filled("client_bindir"),
            client_libdir: self.filled("client_libdir"),
            check_repl_delay: self.flag("check_repl_delay", true),
            check_repl_filter: self.flag("check_repl_filter", true),
            latest_priority: self.flag("latest_priority", true),
            multi_tier_slave: self.flag("multi_tier_slave", false),
            use_gtid_auto_pos: self.flag("use_gtid_auto_pos", true),
            ping_interval: self.seconds("ping_interval", 3),
            ping_type: ping.unwrap_or(PingType::Select),
            scripts: Scripts {
                master_ip_failover: self.filled("master_ip_failover_script"),
                master_ip_online_change: self.filled("master_ip_online_change_script"),
                shutdown: self.filled("shutdown_script"),
                report: self.filled("report_script"),
                secondary_check: self.filled("secondary_check_script"),
            },
            rack: self.filled("rack"),
            data_dir: self.filled("data_dir"),
            log_bin: self.filled("log_bin"),
            service: self.filled("service"),
            acker: self.flag("acker", true),
            script_password: self
                .filled("script_password")
                .and_then(|value| super::parameter::script_password(&value))
                .unwrap_or_default(),
            script_timeout: self.filled("script_timeout").and_then(|value| value.parse().ok()),
        }
    }
}

/// Address of a host, the first that is found.
pub(super) fn resolve(host: &str) -> Option<IpAddr> {
    (host, 0).to_socket_addrs().ok()?.next().map(|address| address.ip())
}

/// Runs a command line in a shell. What it printed, and what went wrong.
pub(super) fn run(line: &str) -> (String, Option<String>) {
    let mut command = Command::new("sh");
    command.args(["-c", line]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = match command.spawn() {
        Ok(child) => child,
        Err(error) => return (String::new(), Some(format!("cannot be run: {error}"))),
    };
    let (tell, heard) = mpsc::channel();
    let mut voice = child.stdout.take().expect("it is piped");
    std::thread::spawn(move || {
        let mut said = Vec::new();
        let ended = voice.read_to_end(&mut said);
        // Nobody listens any more after the deadline.
        let _ = tell.send(ended.map(|_| String::from_utf8_lossy(&said).into_owned()));
    });
    match heard.recv_timeout(LOAD_LIMIT) {
        Ok(Ok(said)) => match child.wait() {
            Ok(status) if status.success() => (said, None),
            Ok(status) => (said, Some(format!("ended with {status}"))),
            Err(error) => (said, Some(error.to_string())),
        },
        Ok(Err(error)) => (String::new(), Some(error.to_string())),
        Err(_) => {
            // It may have ended in this very moment.
            let _ = child.kill();
            let _ = child.wait();
            (String::new(), Some(format!("was killed after {} s", LOAD_LIMIT.as_secs())))
        }
    }
}
