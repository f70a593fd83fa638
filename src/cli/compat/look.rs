//! How are the servers of a file now? Looked at once from here and judged by the decisions of every
//! manager, without one: nothing is changed, and nobody has to run.

// Looks take real time, which decisions get as a value.
#![allow(clippy::disallowed_methods)]

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

use conclave_core::{
    decide::{ClusterView, View, rules::status::assess as rules, view::place},
    model::{Actor, ClusterDefinition, Micros, ServerFacts, SshTarget, gtid},
    observe::unwatched,
    ports::{Clock, HookOrder, Mysql, Place},
    state::{Command, GroupState},
};
use futures::future::join_all;
use secrecy::ExposeSecret;

use super::{host_keys, journal::Journal, site::Site};

use crate::{
    adapters::{
        hook::{HookPort, Mail},
        mysql::{MysqlPort, MysqlPortOptions},
        secrets::Secrets,
        ssh::{SshPort, SshPortOptions, Trial},
    },
    api::{
        admission::{self, Entries},
        handle::Tried,
    },
    cli::{Failure, assess, waits::SERVER_ANSWER},
    clock::SystemClock,
    config::{
        mha::{self, Application, Choice, Found, Server, Translation},
        writer::{self, table},
    },
};

/// What the servers say.
pub(super) struct Look {
    /// As a leader would see it.
    pub view: View,
    /// What the file became, with what only the servers could tell.
    pub made: Translation,
    /// How to log in to their hosts, as a file of secrets has it.
    pub ssh: String,
    /// Logins to their hosts.
    pub tried: Tried,
    /// Who may replicate from each.
    pub entries: Entries,
    /// Why no primary was found; `None`: one was.
    pub trouble: Option<String>,
    /// Names that do not lead to the server whose `ip` the file gives, though slaves know it by them.
    pub astray: Vec<String>,
    /// For each `[binlogN]` block, why its binary logs cannot be read. Empty without GTIDs, where none is used.
    pub copies: Vec<Result<(), String>>,
    /// A warning for each readable copy that no program writes while the master is alive.
    pub stopped_copies: Vec<String>,
}

impl Look {
    /// What a server said.
    pub(super) fn facts(&self, server: &str) -> Option<&ServerFacts> {
        let seen = self.view.clusters.get(&self.made.definition.name)?;
        seen.observations.get(&server.into())?.seen.as_ref().ok()
    }

    /// Why a server said nothing.
    pub(super) fn silence(&self, server: &str) -> Option<&str> {
        let seen = self.view.clusters.get(&self.made.definition.name)?;
        seen.observations.get(&server.into())?.seen.as_ref().err().map(String::as_str)
    }

    /// Whether the servers that were reached have GTIDs.
    pub(super) fn has_gtids(&self) -> bool {
        let servers = self.made.definition.servers.iter();
        servers
            .filter_map(|server| self.facts(server.name.as_str()))
            .all(|facts| !facts.has_no_gtids())
    }

    /// Adds the audits of the servers that answer. The findings are then those of a manager's first status.
    pub(super) async fn audit(&mut self, application: &Application) -> Result<(), Failure> {
        let (port, definition) = (connect(&self.made)?, &self.made.definition);
        let (accounts, now) = (definition.replication_accounts(), self.view.now);
        let mut audits = BTreeMap::new();
        for (mut place, block) in
            places(&self.view.group).into_iter().zip(members(application, &self.made).servers)
        {
            if self.facts(place.server.name.as_str()).is_some() {
                place.server.host = block.ip;
                audits.insert(
                    place.server.name.clone(),
                    assess::audit(&port, &place, &accounts, now).await,
                );
            }
        }
        self.view.clusters.entry(definition.name.clone()).or_default().audits = audits;
        Ok(())
    }

    /// The primary, dead or alive.
    pub(super) fn primary(&self) -> Option<&str> {
        let cluster = self.view.group.clusters.get(&self.made.definition.name)?;
        cluster.primary().map(|name| name.as_str())
    }
}

/// Looks at everything. `with_hosts`: logs in to the hosts, too.
pub(super) async fn look(application: &Application, with_hosts: bool) -> Result<Look, Failure> {
    // Where they are is known from the file; what they are then completes it.
    let first = mha::translate(application, &BTreeMap::new(), Choice::AS_MHA);
    let ssh = ssh_secrets(application);
    let text = format!("{}\n{ssh}", first.secrets.expose_secret());
    let known = Arc::new(Secrets::of_text(&text.into()).map_err(Failure::refused)?);
    let mysql = port(&known)?;
    let looks = application.servers.iter().zip(places(&defined(&first.definition)?)).map(
        |(server, mut place)| {
            let mysql = mysql.clone();
            place.server.host.clone_from(&server.ip);
            async move {
                (
                    server.block.clone(),
                    assess::find(&mysql, &place).await.map_err(|error| error.to_string()),
                )
            }
        },
    );
    let mut looks = join_all(looks).await;
    let links = looks
        .iter_mut()
        .filter_map(|(_, found)| found.as_mut().ok()?.facts.as_mut()?.replica.as_mut());
    for link in
        links.filter(|link| application.server(&link.source_host, link.source_port).is_none())
    {
        // A slave may know its master under another name. MHA compares the resolved addresses.
        let addresses =
            crate::adapters::names::resolve(&link.source_host).await.unwrap_or_default();
        let is_known = |address: &String| application.server(address, link.source_port).is_some();
        if let Some(address) = addresses.iter().map(ToString::to_string).find(is_known) {
            link.source_host = address;
        }
    }
    // A dead server is taken to keep its data where all others do: a fence looks before it acts.
    let mut dirs = looks.iter().filter_map(|(_, found)| Some(&found.as_ref().ok()?.data_dir));
    let usual = dirs.next().filter(|first| dirs.all(|dir| dir == *first)).cloned().flatten();
    let found = application.servers.iter().zip(&looks).map(|(server, (block, found))| {
        let data_dir = usual.clone().filter(|_| !application.has_neighbours(server));
        (block.clone(), found.clone().unwrap_or(Found { data_dir, ..Found::default() }))
    });
    let mut found: BTreeMap<String, Found> = found.collect();
    let remote = SshPort::new(known.clone(), &SshPortOptions::default());
    let topology = mha::topology(application, &found);
    if let Ok(Some(topology)) = &topology {
        locate_dead_master(application, (&topology.master, &mut found), &remote).await?;
    }
    let mut made = mha::translate(application, &found, Choice::AS_MHA);
    let application = &members(application, &made);
    looks.retain(|(block, _)| made.blocks.contains(block));
    if let Ok(here) = std::env::current_dir() {
        // Relative paths count from where the command was typed, as with MHA.
        made.scripts.iter_mut().for_each(|script| script.dir = Some(here.clone()));
    }
    let state = defined(&made.definition)?;
    let reporter = Arc::new(|_: &HookOrder| Mail::default());
    let scripts = HookPort::new(PathBuf::new(), known, reporter).with_environment();
    let hosts = places(&state).into_iter().filter(|_| with_hosts);
    let tries = hosts.map(|place| {
        let remote = remote.clone();
        async move {
            let trial = remote.try_login(&place, SystemClock.after(SERVER_ANSWER)).await;
            let patience = Micros(SERVER_ANSWER.as_secs() * 1_000_000);
            let disk = match trial.ended {
                Ok(()) => Some(remote.inspect(&place, patience).await.map_err(|e| e.to_string())),
                Err(_) => None,
            };
            let name = place.server.name;
            ((name.clone(), trial), disk.map(|found| (name, (SystemClock.now(), found))))
        }
    });
    let (logins, disks): (Vec<(_, Trial)>, Vec<_>) = join_all(tries).await.into_iter().unzip();
    let login = |trial: &Trial| trial.ended.clone().map_err(|error| error.to_string());
    let names = made.definition.servers.iter().map(|server| server.name.clone());
    let answers = looks.into_iter().map(|(_, found)| found?.facts.ok_or_else(String::new));
    let seen = ClusterView {
        logins: logins.iter().map(|(name, trial)| (name.clone(), login(trial))).collect(),
        disks: disks.into_iter().flatten().collect(),
        ..unwatched::observations(SystemClock.now(), names.zip(answers))
    };
    let name = made.definition.name.clone();
    let mut view = unwatched::view(made.definition.clone(), seen, None);
    let trouble = topology.err().or_else(|| rules::adopt(&mut view, &name).err());
    let astray = astray(&mysql, application, &view).await;
    let mut reached = view.group.clusters.get(&name).cloned();
    if let Some(cluster) = &mut reached {
        // As above: what is connected to is the address that the file gives.
        let servers = cluster.definition.servers.iter_mut().zip(&application.servers);
        servers.for_each(|(server, block)| server.host.clone_from(&block.ip));
    }
    let entries = match &reached {
        Some(cluster) => admission::ask(&mysql, cluster, SystemClock.after(SERVER_ANSWER)).await,
        None => Entries::new(),
    };
    let mute = scripts.try_mail(&made.definition).await.err();
    let hooks = try_hooks(&view, &made, scripts).await;
    let tried = Tried { logins, hooks, mute };
    let (copies, stopped_copies) = (Vec::new(), Vec::new());
    let mut look =
        Look { view, made, ssh, tried, entries, trouble, astray, copies, stopped_copies };
    if look.has_gtids() {
        let is_master_alive = look.primary().is_some_and(|it| look.facts(it).is_some());
        for found in inspect_copies(&look.view.group, &remote, is_master_alive).await {
            look.copies.push(found.map(|warning| look.stopped_copies.extend(warning)));
        }
    }
    Ok(look)
}

/// Searches the host of a dead master for its data directory, by the uuid that its slaves give it.
async fn locate_dead_master(
    application: &Application,
    (master, found): (&str, &mut BTreeMap<String, Found>),
    remote: &SshPort,
) -> Result<(), Failure> {
    let Some(server) = application.servers.iter().find(|it| it.block == master) else {
        return Ok(());
    };
    let mut links = found.values().filter_map(|it| it.facts.as_ref()?.replica.as_ref());
    let link = links.find(|link| {
        let source = application.server(&link.source_host, link.source_port);
        source.is_some_and(|it| it.block == master) && gtid::is_server_uuid(&link.source_uuid)
    });
    let is_unknown =
        found.get(master).is_some_and(|it| it.facts.is_none() && it.data_dir.is_none());
    let Some(link) = link.filter(|_| is_unknown && server.data_dir.is_none()) else {
        return Ok(());
    };
    let mut dirs = server.master_binlog_dir.clone();
    dirs.extend(found.values().filter_map(|it| it.data_dir.clone()));
    let mut place = place_of(application, server)?.1;
    place.server.ssh = Some(SshTarget {
        host: server.ssh.ip.clone(),
        port: server.ssh.port,
        user: server.ssh.user.clone(),
    });
    let data_dir = remote.locate(&place, &link.source_uuid, &dirs, Micros(3_000_000)).await;
    found.entry(master.to_owned()).or_default().data_dir = data_dir;
    Ok(())
}

/// For each binlog server, the reason why it cannot be read, or else the warning if its copy has stopped. The master's
/// death ends `mysqlbinlog`, so only a living master gets that warning.
async fn inspect_copies(
    state: &GroupState,
    remote: &SshPort,
    is_master_alive: bool,
) -> Vec<Result<Option<String>, String>> {
    let copies = state.clusters.values().flat_map(|cluster| {
        cluster.definition.binlog_servers.iter().filter_map(|host| place(cluster, &host.name))
    });
    let inspected = copies.map(|place| async move {
        let (name, patience) = (&place.server.name, Micros(SERVER_ANSWER.as_secs() * 1_000_000));
        let found = remote.inspect(&place, patience).await;
        found.map_err(|error| format!("Binlog server [{name}] cannot be read: {error}"))?;
        if !is_master_alive {
            return Ok(None);
        }
        let stopped = remote.check_copying(&place, patience).await.err();
        Ok(stopped.map(|error| format!("Binlog server [{name}]: {error}")))
    });
    join_all(inspected).await
}

/// Without replicas of replicas: its servers are those of the definition, in their order.
pub(super) fn members(application: &Application, made: &Translation) -> Application {
    let mut members = application.clone();
    members.servers.retain(|server| made.blocks.contains(&server.block));
    members
}

/// A manager goes by the names that slaves know, where the file may give an address beside them: both have
/// to lead to the same server.
async fn astray(mysql: &MysqlPort, application: &Application, view: &View) -> Vec<String> {
    let blocks = application.servers.iter().zip(places(&view.group));
    let named = blocks.filter(|(block, place)| block.has_own_ip && place.server.host != block.ip);
    let asked = named.map(|(block, place)| async move {
        let seen = view.clusters.get(&place.cluster)?.observations.get(&place.server.name)?;
        let wanted = &seen.seen.as_ref().ok()?.uuid;
        let found = mysql.look(&place, SystemClock.after(SERVER_ANSWER)).await;
        let found = found.map(|facts| facts.uuid).map_err(|error| error.to_string());
        wrong_way(block, wanted, found)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// What is wrong with a name behind which this was found; `None`: nothing.
fn wrong_way(block: &Server, wanted: &str, found: Result<String, String>) -> Option<String> {
    let why = match found {
        Ok(uuid) if uuid == wanted => return None,
        Ok(_) => "another server answers there".to_owned(),
        Err(why) => why,
    };
    let Server { hostname, ip, .. } = block;
    Some(format!(
        "{hostname} does not lead to ip={ip} from here: {why}. Slaves know that server by its name, and a \
         manager goes by the same one. Remedy: \"{ip} {hostname}\" in /etc/hosts"
    ))
}

fn port(known: &Arc<Secrets>) -> Result<MysqlPort, Failure> {
    MysqlPort::new(known.clone(), &MysqlPortOptions::default()).map_err(Failure::refused)
}

/// Leaves dead servers out that may be dead, and looks again; how many. `master`: host or address of one that
/// is to be replaced, and stays.
pub(super) async fn excuse(
    site: &Site,
    with_hosts: bool,
    look: Look,
    journal: &Journal,
    master: Option<&str>,
) -> Result<(Look, usize), Failure> {
    let members = members(&site.application, &look.made);
    let pairs = members.servers.iter().zip(&look.made.definition.servers);
    let is_dead = |name: &str| look.facts(name).is_none() && look.primary() != Some(name);
    let is_master =
        |block: &Server| master.is_some_and(|it| it == block.hostname || it == block.ip);
    let gone = pairs
        .filter(|(block, server)| block.ignore_fail && is_dead(server.name.as_str()))
        .filter(|(block, _)| !is_master(block))
        .map(|(block, _)| block.block.clone())
        .collect::<Vec<_>>();
    if gone.is_empty() {
        return Ok((look, 0));
    }
    let mut application = site.application.clone();
    for server in application.servers.iter().filter(|server| gone.contains(&server.block)) {
        journal.warning(format!("{server} is dead and may be: it is left out."));
    }
    application.servers.retain(|server| !gone.contains(&server.block));
    let look = self::look(&application, with_hosts).await?;
    Ok((look, gone.len()))
}

/// How to ask a server of the file directly, with the file's own account.
pub(super) fn place_of(
    application: &Application,
    block: &Server,
) -> Result<(MysqlPort, Place), Failure> {
    let made = mha::translate(application, &BTreeMap::new(), Choice::AS_MHA);
    let mut places = places(&defined(&made.definition)?).into_iter().zip(&application.servers);
    let found = places.find(|(_, of)| of.block == block.block);
    let (mut place, _) =
        found.ok_or_else(|| Failure::refused(format!("{block} is not in the file")))?;
    place.server.host.clone_from(&block.ip);
    Ok((connect(&made)?, place))
}

/// Connects with the passwords of the file.
pub(super) fn connect(made: &Translation) -> Result<MysqlPort, Failure> {
    port(&Arc::new(Secrets::of_text(&made.secrets).map_err(Failure::refused)?))
}

/// Asks the scripts of the file whether they would work.
async fn try_hooks(
    view: &View,
    made: &Translation,
    scripts: HookPort,
) -> Vec<(String, Result<(), String>)> {
    let lines = made.scripts.iter().map(|script| (script.name.clone(), script.text()));
    let scripts = scripts.with_commands(lines.collect());
    let cluster = view.group.clusters.get(&made.definition.name);
    let primary = cluster.and_then(|cluster| place(cluster, cluster.primary()?));
    let mut out = Vec::new();
    for hook in &made.definition.hooks {
        out.push((hook.name.clone(), scripts.try_out(hook, primary.as_ref()).await));
    }
    out
}

/// Where its servers are.
fn places(state: &GroupState) -> Vec<Place> {
    let clusters = state.clusters.values();
    let all = clusters.flat_map(|cluster| {
        let names = cluster.definition.servers.iter().map(|server| &server.name);
        names.filter_map(|name| place(cluster, name))
    });
    all.collect()
}

/// A group that knows this cluster and nothing else.
fn defined(definition: &ClusterDefinition) -> Result<GroupState, Failure> {
    let mistakes = definition.mistakes();
    if !mistakes.is_empty() {
        return Err(Failure::refused(mistakes.join("\n")));
    }
    let mut state = GroupState { format: GroupState::FORMAT, ..GroupState::default() };
    let definition = Box::new(definition.clone());
    state.apply(1, 1, Command::ApplyDefinition { definition, replaces: None, actor: Actor::Group });
    Ok(state)
}

/// How MHA logs in: with the keys that its options name, or with the user's own ones.
fn ssh_secrets(application: &Application) -> String {
    let home = std::env::var_os("HOME").map(PathBuf::from).unwrap_or_default();
    let keys = keys(application, &home);
    let keys = Vec::from_iter(keys.iter().map(|path| path.to_string_lossy()));
    let hosts = application.servers.iter().chain(&application.binlog_servers);
    let checks = host_keys::Checks::of(&Vec::from_iter(hosts.map(|it| &*it.ssh.options)));
    let ssh = table! {
        key_file: keys.first(),
        more_key_files: keys.get(1..),
        known_hosts: checks.file.as_ref(),
        record_host_keys: checks.records,
        accept_any_host_key: checks.accepts_any
    };
    writer::text([("ssh", ssh)].into_iter().collect())
}

/// The keys that `ssh_options` name, or else every key in `~/.ssh` that needs no passphrase.
fn keys(application: &Application, home: &Path) -> Vec<PathBuf> {
    let mut named: Vec<PathBuf> = Vec::new();
    let hosts = application.servers.iter().chain(&application.binlog_servers);
    for key in hosts.filter_map(|server| named_key(&server.ssh.options)) {
        let below = ["~", "$HOME", "${HOME}", "%d"]
            .into_iter()
            .find_map(|word| key.strip_prefix(word).ok());
        let key = below.map_or_else(|| key.clone(), |rest| home.join(rest));
        if !named.contains(&key) {
            named.push(key);
        }
    }
    if !named.is_empty() {
        return named;
    }
    let files = std::fs::read_dir(home.join(".ssh"))
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let mut all: Vec<PathBuf> = files
        .filter(|path| path.is_file() && russh::keys::load_secret_key(path, None).is_ok())
        .collect();
    let usual = ["id_ed25519", "id_ecdsa", "id_rsa"];
    all.sort_by_key(|path| {
        (usual.iter().position(|name| path.ends_with(name)).unwrap_or(usual.len()), path.clone())
    });
    all
}

/// `-i FILE` or `-o IdentityFile=FILE`.
fn named_key(options: &str) -> Option<PathBuf> {
    let words: Vec<&str> = options.split_whitespace().collect();
    let named = words.iter().enumerate().find_map(|(at, word)| {
        let next = words.get(at + 1).copied();
        match *word {
            "-i" => next,
            word => word
                .strip_prefix("-oIdentityFile=")
                .or_else(|| word.strip_prefix("IdentityFile="))
                .or_else(|| word.strip_prefix("-i")),
        }
    });
    named.map(|path| Path::new(path).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_run_where_the_command_was_typed() {
        let here = tempfile::tempdir().unwrap();
        let here = here.path().join("Ann's own");
        std::fs::create_dir(&here).unwrap();
        std::fs::write(here.join("vip.sh"), "echo moved $1").unwrap();
        let text =
            "[server default]\nreport_script=sh ./vip.sh eth0\n[server1]\nhostname=127.0.0.1\n";
        let made = mha::translate(&application(text), &BTreeMap::new(), Choice::AS_MHA);
        let mut script = made.scripts[0].clone();
        script.dir = Some(here);
        let said = std::process::Command::new("sh").args(["-c", &script.text()]).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&said.stdout), "moved eth0\n");
    }

    #[test]
    fn the_key_is_the_one_that_the_options_name() {
        for options in ["-i /k", "-i/k", "-v -o IdentityFile=/k", "-oIdentityFile=/k -4"] {
            assert_eq!(named_key(options), Some("/k".into()), "{options}");
        }
        assert_eq!(named_key("-o ConnectTimeout=3"), None);
    }

    fn application(text: &str) -> Application {
        let dir = tempfile::tempdir().unwrap();
        let conf = dir.path().join("app1.cnf");
        Application::of_text(&conf, text.as_bytes(), Some(&conf)).unwrap()
    }

    #[test]
    fn the_key_of_each_server_is_there_to_be_tried() {
        let text = "[server default]\nssh_options=-i /all\n[server1]\nhostname=127.0.0.1\n\
                    [server2]\nhostname=127.0.0.2\nssh_options=-i /own\n[server3]\nhostname=127.0.0.3\n";
        let secrets = ssh_secrets(&application(text));
        assert!(secrets.contains("key_file = \"/all\"\nmore_key_files = [\"/own\"]"), "{secrets}");
    }

    #[test]
    fn keys_are_found_under_any_name_and_behind_a_tilde() {
        let home = tempfile::tempdir().unwrap();
        let key = home.path().join(".ssh/failover");
        std::fs::create_dir(home.path().join(".ssh")).unwrap();
        let mut keygen = std::process::Command::new("ssh-keygen");
        assert!(
            keygen
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(&key)
                .status()
                .unwrap()
                .success()
        );
        for options in ["", "ssh_options=-i ~/.ssh/failover"] {
            let file = application(&format!("[server1]\nhostname=127.0.0.1\n{options}\n"));
            assert_eq!(keys(&file, home.path()), std::slice::from_ref(&key), "{options}");
        }
    }

    #[test]
    fn name_that_leads_elsewhere_than_the_address_beside_it_is_told_with_its_remedy() {
        let made = application("[server1]\nhostname=host1\nip=10.0.0.1\n");
        let told = |found| wrong_way(made.wide(), "uuid1", found);
        assert_eq!(told(Ok("uuid1".into())), None);
        for found in [Ok("uuid2".into()), Err("no such host".into())] {
            let told = told(found).unwrap();
            assert!(told.contains("\"10.0.0.1 host1\" in /etc/hosts"), "{told}");
        }
    }
}
