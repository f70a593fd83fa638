//! Turns a cluster file such as `app1.toml` into a checked [`ClusterDefinition`].
//!
//! Rules that the replicated state enforces as well are the core's
//! ([`ClusterDefinition::mistakes`]); here they get their lines.

use std::{collections::BTreeMap, path::Path};

use conclave_core::model::{
    Agent, BinlogServer, ClusterDefinition, HookDefinition, HookEvent, HookPassword, KeyKind,
    Layout, MailDefinition, MailTls, MhaHook, MhaScript, Millis, Mode, Policy, PolicyKey,
    PromotionRule, ServerDefinition, ServerName, SshTarget, Vip, WitnessDefinition,
};
use conclave_raft::COMMAND_MAX;
use serde_json::Value;
use toml_edit::{Item, Table};

use super::{
    ConfigError, agent, publisher, read,
    reader::{self, Section},
    writer::{self, nest, sections, table, value},
};
use crate::input::{MAX_SERVERS, quoted};

/// Explains the modes to a user whose file names none.
pub const MODES: &str = "\
There is no default mode, because the mode decides what a failover guarantees. Choose one:

  \"quorum\"       A failover loses no acknowledged write, and two primaries can never both
                 acknowledge writes. Needs semi-synchronous replication with AFTER_SYNC that never
                 falls back to asynchronous, and at least acks + 1 servers with acker = true.
                 With three [[witness]] sections, two servers are enough.
  \"fenced\"       There are never two writable primaries. Writes that no replica has received may
                 be lost. Needs proof that the old primary has stopped, usually over SSH.
  \"best_effort\"  As in MHA: Conclave tries to stop the old primary, and fails over even if it
                 cannot. Writes may be lost, and two writable primaries are possible.

For example, add this line after the cluster's name:  mode = \"quorum\"";

/// The largest definition as JSON. One entry of the managers' log holds it together with its author's name.
pub const MAX_DEFINITION_BYTES: usize = COMMAND_MAX - 1024;

const MODE_WORDS: [(&str, Mode); 3] =
    [("quorum", Mode::Quorum), ("fenced", Mode::Fenced), ("best_effort", Mode::BestEffort)];

const PROMOTION_WORDS: [(&str, PromotionRule); 4] = [
    ("prefer", PromotionRule::Prefer),
    ("allow", PromotionRule::Allow),
    ("avoid", PromotionRule::Avoid),
    ("never", PromotionRule::Never),
];

/// Reads and checks a file.
///
/// # Errors
/// All mistakes at once.
pub fn load(file: &Path) -> Result<ClusterDefinition, ConfigError> {
    parse(&file.display().to_string(), &read(file)?)
}

/// Checks a text; `file` is its name in errors.
///
/// # Errors
/// All mistakes at once; without a mode, with an explanation of the three.
pub fn parse(file: &str, text: &str) -> Result<ClusterDefinition, ConfigError> {
    let mut lacks_mode = false;
    let parsed = reader::parse(file, text, |top| {
        lacks_mode = !top.has("mode");
        definition(top)
    });
    parsed.map_err(|mut error| {
        if lacks_mode {
            error.advice = format!("{}\n\n{MODES}", error.advice).trim_start().to_owned();
        }
        error
    })
}

fn definition(top: &Section<'_, '_>) -> ClusterDefinition {
    let mode = top.choice("mode", &MODE_WORDS);
    top.need("mode", mode.map(|_| ()));
    let mut subjects = vec![
        ("cluster name".to_owned(), top.line_of("name")),
        ("mode quorum".to_owned(), top.line_of(if top.has("acks") { "acks" } else { "mode" })),
    ];
    let defaults = top.section("defaults").map(|section| {
        let found = common(&section);
        section.finish();
        found
    });
    let defaults = defaults.unwrap_or_default();
    let (servers, Apart { layout, fence_agents }) = servers(top, &defaults, &mut subjects);
    let binlog_servers = binlog_servers(top, &defaults, &mut subjects);
    let witnesses = witnesses(top, &mut subjects);
    let usual_acks = if witnesses.is_empty() { 1 } else { 2 };
    let (writer, readers) = vips(top, &mut subjects);
    let publishers = publisher::read(top, &mut subjects);
    let definition = ClusterDefinition {
        name: top.need("name", top.text("name")).as_str().into(),
        mode: mode.unwrap_or(Mode::Quorum),
        acks: u32::try_from(top.number("acks", 0, 1000).unwrap_or(usual_acks)).unwrap_or(1),
        admin_account: top.need("admin_account", top.text("admin_account")),
        servers,
        binlog_servers,
        writer,
        readers,
        hooks: hooks(top, &mut subjects),
        mail: mail(top, &mut subjects),
        policy: Policy {
            layout,
            publishers,
            witnesses,
            fence_agents,
            ..policy(top, &mut subjects)
        },
    };
    if let Some(mistake) = oversize(&definition) {
        top.notes.add(None, mistake);
    } else if mode.is_some() && !definition.name.as_str().is_empty() {
        let lines: BTreeMap<String, usize> = subjects.into_iter().collect();
        for mistake in definition.mistakes() {
            top.notes.add(line_of_subject(&mistake, &lines), mistake);
        }
    }
    definition
}

/// Why the managers cannot store a definition; `None` if it is within the limits.
pub fn oversize(definition: &ClusterDefinition) -> Option<String> {
    too_many(definition.servers.len() + definition.binlog_servers.len()).or_else(|| {
        let bytes = serde_json::to_vec(definition).map_or(0, |json| json.len());
        (bytes > MAX_DEFINITION_BYTES).then(|| {
            format!(
                "the cluster's definition takes {} KiB as JSON; the limit is {} KiB. Remove servers or \
                 hooks, or shorten long values",
                bytes.div_ceil(1024),
                MAX_DEFINITION_BYTES / 1024
            )
        })
    })
}

fn too_many(servers: usize) -> Option<String> {
    (servers > MAX_SERVERS)
        .then(|| format!("the cluster has {servers} servers; the limit is {MAX_SERVERS}"))
}

/// The line of the longest subject that a sentence begins with, as whole words.
fn line_of_subject(sentence: &str, lines: &BTreeMap<String, usize>) -> Option<usize> {
    let start = sentence.char_indices().take(200);
    let ends = start.filter(|(_, c)| !c.is_ascii_alphanumeric() && *c != '_');
    ends.filter_map(|(end, _)| lines.get(&sentence[..end]).copied()).last()
}

/// What `[defaults]` says for all servers.
#[derive(Default)]
struct Defaults {
    port: Option<u64>,
    rack: Option<String>,
    zone: Option<String>,
    promotion: Option<PromotionRule>,
    acker: Option<bool>,
    may_lag: Option<bool>,
    may_be_left_behind: Option<bool>,
    replication_account: Option<String>,
    data_dir: Option<String>,
    log_bin: Option<String>,
    service: Option<String>,
    ssh: Option<Ssh>,
    fence: Option<agent::Fence>,
}

/// The keys of the servers that the definition stores in its policy.
#[derive(Default)]
struct Apart {
    layout: Layout,
    fence_agents: BTreeMap<ServerName, Agent>,
}

/// The keys of an `ssh` table.
#[derive(Clone, Default)]
struct Ssh {
    host: Option<String>,
    port: Option<u64>,
    user: Option<String>,
}

fn servers(
    top: &Section<'_, '_>,
    defaults: &Defaults,
    subjects: &mut Vec<(String, usize)>,
) -> (Vec<ServerDefinition>, Apart) {
    let sections = top.sections("server");
    if sections.is_empty() && !top.has("server") {
        top.notes.add(None, "no server is defined; add at least two [[server]] sections");
    }
    let (mut out, mut apart) = (Vec::new(), Apart::default());
    for section in within_limit(sections) {
        let server = server(&section, defaults, &mut apart);
        subjects.push((format!("server {}", server.name), section.line));
        subjects.push((format!("server name {:?}", server.name.0), section.line));
        section.finish();
        out.push(server);
    }
    (out, apart)
}

/// Each server copies `[defaults]`, so the sections past the limit are not read.
fn within_limit<'a, 't>(mut sections: Vec<Section<'a, 't>>) -> Vec<Section<'a, 't>> {
    if let Some(mistake) = too_many(sections.len()) {
        let first = &sections[MAX_SERVERS];
        first.notes.add(Some(first.line), mistake);
        sections.truncate(2);
    }
    sections
}

fn binlog_servers(
    top: &Section<'_, '_>,
    defaults: &Defaults,
    subjects: &mut Vec<(String, usize)>,
) -> Vec<BinlogServer> {
    let one = |section: Section<'_, '_>| {
        let name = section.need("name", section.text("name"));
        let host = section.need("host", section.text("host"));
        subjects.push((format!("binlog_server {name}"), section.line));
        let found = BinlogServer {
            ssh: ssh(login(&section).unwrap_or_default(), defaults.ssh.as_ref(), &host),
            log_bin: section.need("log_bin", section.text("log_bin")),
            name: name.as_str().into(),
        };
        section.finish();
        found
    };
    within_limit(top.sections("binlog_server")).into_iter().map(one).collect()
}

/// `[defaults]` does not apply to witnesses.
fn witnesses(top: &Section<'_, '_>, subjects: &mut Vec<(String, usize)>) -> Vec<WitnessDefinition> {
    let one = |section: Section<'_, '_>| {
        let name = section.need("name", section.text("name"));
        subjects.push((format!("witness {name}"), section.line));
        // A witness listens on the next port too.
        let port = section.number("port", 1, 65_534).and_then(|it| u16::try_from(it).ok());
        let found = WitnessDefinition {
            host: section.need("host", section.text("host")),
            port: port.unwrap_or(WitnessDefinition::PORT),
            replication_account: section
                .text("replication_account")
                .unwrap_or_else(|| format!("repl_{name}")),
            name: name.as_str().into(),
        };
        section.finish();
        found
    };
    top.sections("witness").into_iter().map(one).collect()
}

/// The keys that `[defaults]` and `[[server]]` share.
fn common(section: &Section<'_, '_>) -> Defaults {
    Defaults {
        port: section.number("port", 1, 65_535),
        rack: section.text("rack"),
        zone: section.text("zone"),
        promotion: section.choice("promotion", &PROMOTION_WORDS),
        acker: section.flag("acker"),
        may_lag: section.flag("may_lag"),
        may_be_left_behind: section.flag("may_be_left_behind"),
        replication_account: section.text("replication_account"),
        data_dir: section.text("data_dir"),
        log_bin: section.text_or_empty("log_bin"),
        service: section.text_or_empty("service"),
        ssh: login(section),
        fence: agent::fence(section),
    }
}

fn login(section: &Section<'_, '_>) -> Option<Ssh> {
    let ssh = section.section("ssh")?;
    let found =
        Ssh { host: ssh.text("host"), port: ssh.number("port", 1, 65_535), user: ssh.text("user") };
    ssh.finish();
    Some(found)
}

fn server(section: &Section<'_, '_>, defaults: &Defaults, apart: &mut Apart) -> ServerDefinition {
    let Apart { layout, fence_agents } = apart;
    let name = section.need("name", section.text("name"));
    let host = section.need("host", section.text("host"));
    let own = common(section);
    let lacks = |key: &str| {
        let text = format!("server {name}: {key} is missing; set it here or in [defaults]");
        section.notes.add(Some(section.line), text);
        String::new()
    };
    let port = own.port.or(defaults.port).unwrap_or(3306);
    let or_default = |mine: Option<String>, common: &Option<String>| mine.or(common.clone());
    let rack = or_default(own.rack, &defaults.rack).unwrap_or_else(|| lacks("rack"));
    let account = or_default(own.replication_account, &defaults.replication_account);
    let has_ssh = own.ssh.is_some() || defaults.ssh.is_some();
    let ssh = has_ssh.then(|| ssh(own.ssh.unwrap_or_default(), defaults.ssh.as_ref(), &host));
    let data_dir = or_default(own.data_dir, &defaults.data_dir).unwrap_or_default();
    let fence = agent::of_server(section, own.fence, defaults.fence.as_ref());
    fence_agents.extend(fence.map(|agent| (name.as_str().into(), agent)));
    let source = section.text("source");
    // A server with a source does not replicate from the primary, so `[defaults]` cannot make it an acker.
    let acker = own.acker.unwrap_or(source.is_none() && defaults.acker.unwrap_or(true));
    layout.sources.extend(source.map(|source| (name.as_str().into(), source.as_str().into())));
    layout
        .zones
        .extend(or_default(own.zone, &defaults.zone).map(|zone| (name.as_str().into(), zone)));
    ServerDefinition {
        port: u16::try_from(port).unwrap_or(3306),
        rack,
        promotion: own.promotion.or(defaults.promotion).unwrap_or_default(),
        may_lag: own.may_lag.or(defaults.may_lag).unwrap_or(false),
        may_be_left_behind: own.may_be_left_behind.or(defaults.may_be_left_behind).unwrap_or(false),
        acker,
        replication_account: account.unwrap_or_else(|| lacks("replication_account")),
        ssh,
        data_dir,
        log_bin: or_default(own.log_bin, &defaults.log_bin).filter(|base| !base.is_empty()),
        service: or_default(own.service, &defaults.service).filter(|unit| !unit.is_empty()),
        admin_account: section.text("admin_account"),
        script_host: section.text("script_host"),
        pid_file: section.text("pid_file"),
        name: name.as_str().into(),
        host,
    }
}

/// The user is empty if the file names none. Each manager then takes it from its `~/.ssh/config`.
fn ssh(own: Ssh, defaults: Option<&Ssh>, server_host: &str) -> SshTarget {
    let common = defaults.cloned().unwrap_or_default();
    let port = own.port.or(common.port).unwrap_or(22);
    SshTarget {
        host: own.host.or(common.host).unwrap_or_else(|| server_host.to_owned()),
        port: u16::try_from(port).unwrap_or(22),
        user: own.user.or(common.user).unwrap_or_default(),
    }
}

fn vips(top: &Section<'_, '_>, subjects: &mut Vec<(String, usize)>) -> (Option<Vip>, Vec<Vip>) {
    let Some(section) = top.section("vip") else { return (None, Vec::new()) };
    let mut one = |section: Section<'_, '_>| {
        let vip = vip(&section);
        subjects.push((format!("vip {}", vip.address), section.line));
        subjects.push((format!("vip {:?}", vip.address), section.line));
        section.finish();
        vip
    };
    let writer = section.section("writer").map(&mut one);
    let readers = section.sections("reader").into_iter().map(&mut one).collect();
    section.finish();
    (writer, readers)
}

fn vip(section: &Section<'_, '_>) -> Vip {
    let written = section.need("address", section.text("address"));
    let (address, prefix) = written.split_once('/').unwrap_or((&written, ""));
    let prefix = prefix.parse::<u8>().ok();
    if prefix.is_none() && !written.is_empty() {
        let text = format!(
            "address must include a prefix length, as in 198.51.100.100/24, but is {}",
            quoted(&written)
        );
        section.blame("address", text);
    }
    Vip {
        address: address.to_owned(),
        prefix: prefix.unwrap_or(32),
        interface: section.need("interface", section.text("interface")),
        agent: agent::of_vip(section),
    }
}

fn hooks(top: &Section<'_, '_>, subjects: &mut Vec<(String, usize)>) -> Vec<HookDefinition> {
    let hook = |section: Section<'_, '_>| {
        let name = section.need("name", section.text("name"));
        subjects.push((format!("hook {name}"), section.line));
        subjects.push((format!("hook {name:?}"), section.line));
        let usual = HookDefinition::DEADLINE.0;
        let mha = mha_hook(&section);
        let is_awaited =
            mha.is_some_and(|it| it.script.moves_address() || it.script == MhaScript::Shutdown);
        let on = section.texts("on").unwrap_or_default();
        let event = |word: &String| {
            let found = HookEvent::ALL.into_iter().find(|event| event.as_str() == word);
            if found.is_none() {
                let all = HookEvent::ALL.map(HookEvent::as_str).join(", ");
                section.blame(
                    "on",
                    format!("on: {} is not an event; the events are {all}", quoted(word)),
                );
            }
            found
        };
        let hook = HookDefinition {
            on: on.iter().filter_map(event).collect(),
            deadline_ms: Millis(section.number("deadline_ms", 0, u64::MAX).unwrap_or(usual)),
            required: section.flag("required").unwrap_or(is_awaited),
            name,
            mha,
        };
        section.finish();
        hook
    };
    top.sections("hook").into_iter().map(hook).collect()
}

/// A script that was written for MHA, if `mha` is there.
fn mha_hook(section: &Section<'_, '_>) -> Option<MhaHook> {
    let words = MhaScript::ALL.map(|script| (script.as_str(), script));
    let script = section.choice("mha", &words);
    let is_trusted = section.flag("trusted").unwrap_or(false);
    let passwords = section.choice("password", &HookPassword::NAMED);
    if !section.has("mha") && (section.has("trusted") || section.has("password")) {
        section.blame("trusted", "trusted and password apply only to a hook that has the key mha");
    }
    Some(MhaHook::new(script?, is_trusted, passwords.unwrap_or_default()))
}

fn mail(top: &Section<'_, '_>, subjects: &mut Vec<(String, usize)>) -> Option<MailDefinition> {
    let section = top.section("mail")?;
    subjects.push(("mail".into(), section.line));
    let server = section.need("server", section.text("server"));
    let (host, port) = mail_server(&server).unwrap_or_else(|text| {
        section.blame("server", text);
        (server.clone(), MailDefinition::PORT)
    });
    let mail = MailDefinition {
        to: section.need("to", section.texts("to")),
        from: section.need("from", section.text("from")),
        tls: section.choice("tls", &MailTls::WORDS).unwrap_or(MailTls::usual(port)),
        user: section.text("user"),
        deadline_ms: section
            .number("deadline_ms", 0, u64::MAX)
            .map_or(MailDefinition::DEADLINE, Millis),
        host,
        port,
    };
    section.finish();
    Some(mail)
}

/// `host` or `host:port`.
pub(super) fn mail_server(text: &str) -> Result<(String, u16), String> {
    let Some((host, port)) = text.rsplit_once(':') else {
        return Ok((text.to_owned(), MailDefinition::PORT));
    };
    let wrong = || {
        format!(
            "server must be HOST or HOST:PORT, as in smtp.example.com:587, not {}",
            quoted(text)
        )
    };
    port.parse().map(|port| (host.to_owned(), port)).map_err(|_| wrong())
}

fn policy(top: &Section<'_, '_>, subjects: &mut Vec<(String, usize)>) -> Policy {
    let usual = Policy::of_empty_file();
    let Some(section) = top.section("policy") else { return usual };
    let read = |key: PolicyKey| {
        let name = key.name;
        subjects.push((format!("policy {name}"), section.line_of(name)));
        let named = |words: Vec<&'static str>| Vec::from_iter(words.into_iter().map(|it| (it, it)));
        let value = match key.kind {
            KeyKind::Flag => section.flag(name).map(Value::from),
            KeyKind::Number { most } => {
                section.number(name, 0, u64::MAX).map(|it| it.min(most).into())
            }
            KeyKind::Word(words) => section.choice(name, &named(words)).map(Value::from),
            KeyKind::Words(words) => section.choices(name, &named(words)).map(Value::from),
            KeyKind::Name => section.text(name).map(Value::from),
            KeyKind::Names => section.texts(name).map(Value::from),
        };
        (name.to_owned(), value.unwrap_or(key.value))
    };
    let values = usual.keys().into_iter().map(read).collect();
    section.finish();
    serde_json::from_value(Value::Object(values)).unwrap_or_else(|error| {
        top.blame("policy", format!("[policy]: {error}"));
        usual
    })
}

/// A definition as a file that [`parse`] reads back to the same.
pub fn to_toml(definition: &ClusterDefinition) -> String {
    // Without these parts, a policy is plain keys and values, so its own form is the file's.
    let plain = Policy {
        layout: Layout::default(),
        publishers: Vec::new(),
        witnesses: Vec::new(),
        fence_agents: BTreeMap::new(),
        ..definition.policy.clone()
    };
    let mut policy = value(&plain).into_table().unwrap_or_default();
    // A stored configuration leaves its own defaults out, and a file has other ones.
    policy.extend(changed_policy(definition));
    with_policy(definition, policy)
}

/// [`to_toml`] without the policy keys that have their defaults.
pub(crate) fn to_toml_without_policy(definition: &ClusterDefinition) -> String {
    let mut policy = changed_policy(definition);
    policy
        .decor_mut()
        .set_prefix("\n# Every key has a default. The sample app1.toml explains them.\n");
    with_policy(definition, policy)
}

fn changed_policy(definition: &ClusterDefinition) -> Table {
    let keys = definition.policy.keys().into_iter().zip(Policy::of_empty_file().keys());
    let changed = keys.filter(|(key, default)| key.value != default.value);
    changed.map(|(key, _)| (key.name, value(&key.value))).collect()
}

fn with_policy(definition: &ClusterDefinition, policy: Table) -> String {
    let mut top = table! {
        name: definition.name,
        mode: definition.mode.as_str(),
        acks: definition.acks,
        admin_account: definition.admin_account,
    };
    top["server"] =
        sections(definition.servers.iter().map(|it| server_table(it, &definition.policy)));
    top["binlog_server"] = sections(definition.binlog_servers.iter().map(|host| {
        let mut table = table! { name: host.name.0, host: host.ssh.host, log_bin: host.log_bin };
        table["ssh"] = ssh_table(&host.ssh);
        table
    }));
    top["witness"] = sections(definition.policy.witnesses.iter().map(|it| {
        table! { name: it.name, host: it.host, port: it.port, replication_account: it.replication_account }
    }));
    nest(
        &mut top,
        &["vip", "writer"],
        definition.writer.as_ref().map_or(Item::None, |it| vip_table(it).into()),
    );
    nest(&mut top, &["vip", "reader"], sections(definition.readers.iter().map(vip_table)));
    top["publisher"] = sections(definition.policy.publishers.iter().map(publisher::to_table));
    top["hook"] = sections(definition.hooks.iter().map(hook_table));
    top.extend(definition.mail.iter().map(|mail| ("mail", mail_table(mail))));
    top["policy"] = policy.into();
    writer::text(top)
}

fn server_table(server: &ServerDefinition, policy: &Policy) -> Table {
    let promotion = PROMOTION_WORDS.iter().find(|(_, rule)| *rule == server.promotion);
    let mut table = table! {
        name: server.name,
        host: server.host,
        port: server.port,
        rack: server.rack,
        promotion: promotion.map(|(word, _)| word),
        acker: server.acker,
        replication_account: server.replication_account,
        zone: policy.layout.zones.get(&server.name),
        source: policy.layout.sources.get(&server.name),
        may_lag: server.may_lag.then_some(true),
        may_be_left_behind: server.may_be_left_behind.then_some(true),
        data_dir: Some(&server.data_dir).filter(|it| !it.is_empty()),
        log_bin: server.log_bin,
        service: server.service,
        admin_account: server.admin_account,
        script_host: server.script_host,
        pid_file: server.pid_file,
    };
    if let Some(agent) = policy.fence_agents.get(&server.name) {
        let mut fence = agent::to_table(agent);
        fence.set_dotted(true);
        table["fence"] = fence.into();
    }
    table.extend(server.ssh.iter().map(|ssh| ("ssh", ssh_table(ssh))));
    table
}

fn ssh_table(ssh: &SshTarget) -> Item {
    let user = Some(&ssh.user).filter(|user| !user.is_empty());
    table! { host: ssh.host, port: ssh.port, user: user }.into_inline_table().into()
}

fn vip_table(vip: &Vip) -> Table {
    let mut table =
        table! { address: format!("{}/{}", vip.address, vip.prefix), interface: vip.interface };
    table.extend(vip.agent.as_deref().map(agent::to_table).unwrap_or_default());
    table
}

fn hook_table(hook: &HookDefinition) -> Table {
    table! {
        name: hook.name,
        on: hook.mha.is_none().then(|| Vec::from_iter(hook.on.iter().map(|event| event.as_str()))),
        mha: hook.mha.map(|it| it.script.as_str()),
        trusted: hook.mha.map(|it| it.is_trusted),
        password: hook.mha.map(MhaHook::password_word),
        deadline_ms: hook.deadline_ms.0,
        required: hook.required,
    }
}

fn mail_table(mail: &MailDefinition) -> Table {
    table! {
        to: mail.to,
        from: mail.from,
        server: format!("{}:{}", mail.host, mail.port),
        tls: mail.tls.as_str(),
        user: mail.user,
        deadline_ms: mail.deadline_ms.0,
    }
}
