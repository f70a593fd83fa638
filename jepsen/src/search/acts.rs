//! The acts of a story, on real servers.

use std::{thread::sleep, time::Duration};

use anyhow::bail;
use conclave_lab::{Host, REPL_PASSWORD, Signal};
use conclave_search::{Act, Peer};

use super::{SOON, Servers, witnesses};
use crate::variant::Variant;

/// A statement may wait for acknowledgements that no replica gives. The story then goes on without its answer.
const STATEMENT: Duration = Duration::from_secs(4);
/// The audits that a new definition makes due take this long, and two failed connections take longer.
pub(super) const AUDITS: Duration = Duration::from_secs(4);
const FAILED_CONNECTIONS: Duration = Duration::from_secs(8);
/// Without a new definition, the slowest audit comes within this time.
const SLOWEST_AUDIT: Duration = Duration::from_secs(17);

/// A text in MySQL's syntax, in the syntax of the variant's servers.
pub(super) fn in_dialect(variant: Variant, text: &str) -> String {
    const MARIADB: [(&str, &str); 9] = [
        ("binlog_transaction_compression", "log_bin_compress"),
        ("CHANGE REPLICATION SOURCE TO SOURCE_", "CHANGE MASTER TO MASTER_"),
        (
            "CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (app.w)",
            "SET GLOBAL replicate_ignore_table = 'app.w'",
        ),
        (
            "binlog_group_commit_sync_delay",
            "binlog_commit_wait_count = 100, GLOBAL binlog_commit_wait_usec",
        ),
        ("wait_no_replica", "wait_no_slave"),
        ("rpl_semi_sync_source", "rpl_semi_sync_master"),
        ("rpl_semi_sync_replica", "rpl_semi_sync_slave"),
        ("skip_replica_start", "skip_slave_start"),
        ("log_replica_updates", "log_slave_updates"),
    ];
    let names = MARIADB.iter().filter(|_| variant.is_mariadb);
    names.fold(text.to_owned(), |text, (mysql, mariadb)| text.replace(mysql, mariadb))
}

impl Servers<'_> {
    pub(super) fn act(&mut self, act: Act, at: &str, named: &str) -> anyhow::Result<()> {
        let (host, variant) = (self.host(at)?, self.variant);
        let text = |text: &str| {
            let text = in_dialect(variant, text)
                .replace("SERVER_ID", &named["db".len()..])
                .replace("SERVER", named);
            // MySQL's replication accounts are tied to their hosts.
            let tied = (1..=conclave_lab::MAX_SERVERS).filter(|_| !variant.is_mariadb);
            tied.fold(text, |text, it| {
                text.replace(&format!("repl_db{it} "), &format!("repl_db{it}@db{it} "))
            })
        };
        match act {
            Act::Sql(statements) => self.sql(&host, &text(statements))?,
            Act::Local(statements) if variant.is_mariadb => self.sql(&host, &text(statements))?,
            Act::Local(statements) => {
                self.sql(
                    &host,
                    &format!("SET GLOBAL super_read_only = OFF; {}", text(statements)),
                )?;
                self.sql(&host, "SET GLOBAL super_read_only = ON")?;
            }
            Act::Skip => {
                let status = host.sql("SHOW REPLICA STATUS").unwrap_or_default().concat();
                let failed = "SELECT APPLYING_TRANSACTION FROM performance_schema.replication_applier_status_by_worker \
                    WHERE LAST_ERROR_NUMBER = 1062";
                let skip = match variant.is_mariadb {
                    true => Some("STOP REPLICA; SET GLOBAL sql_slave_skip_counter = 1".to_owned()),
                    false => host.sql_value(failed).ok().map(|gtid| {
                        format!(
                            "SET gtid_next = '{gtid}'; BEGIN; COMMIT; SET gtid_next = AUTOMATIC"
                        )
                    }),
                };
                if let Some(skip) = skip.filter(|_| status.iter().any(|it| it == "1062")) {
                    self.sql(&host, &format!("{skip}; START REPLICA"))?;
                }
            }
            Act::Hold(statements) => self.hold(&host, &text(statements)),
            Act::Release => self.sessions.retain(|(server, _)| server != at),
            Act::OptionFile(lines) => {
                let file = host.srv().join("my.cnf");
                std::fs::write(&file, std::fs::read_to_string(&file)? + &text(lines) + "\n")?;
                // A value that `harden` has persisted would override the line.
                let names = lines
                    .lines()
                    .filter_map(|it| it.trim_start_matches("loose_").split(' ').next());
                for name in names.filter(|_| !variant.is_mariadb) {
                    self.sql(&host, &format!("RESET PERSIST IF EXISTS {name}"))?;
                }
            }
            Act::Kill
            | Act::Stop
            | Act::Start
            | Act::Freeze
            | Act::Thaw
            | Act::PowerOff
            | Act::Destroy => {
                self.switch(act, &host)?;
            }
            Act::Restore => self.restore(&host)?,
            Act::Cut(peer) => {
                let pairs = self.split(at, peer)?;
                self.faults.cuts.extend(pairs);
            }
            Act::Unroute(peer) => {
                let pairs = self.split(at, peer)?;
                self.faults.missing_routes.extend(pairs);
            }
            Act::RepairNetwork => {
                (self.faults.cuts, self.faults.missing_routes) = Default::default();
                self.lab.heal()?;
            }
            Act::Delay if host.is_on() => {
                self.faults.delayed.insert(at.into());
                self.lab.delay(at, 200)?;
            }
            Act::Ssh(works) => {
                self.faults.has_closed_port |= !works;
                firewall(&host, "no_ssh", (!works).then_some("tcp dport 22 reject with tcp reset"))?
            }
            Act::NewConnections(work) => {
                self.faults.has_closed_port |= !work;
                firewall(
                    &host,
                    "no_syn",
                    (!work).then_some("tcp dport 3306 tcp flags & (syn | ack) == syn drop"),
                )?;
            }
            Act::SlowReceiver(is_slow) => {
                let rule = "tcp sport 3306 limit rate over 200 kbytes/second burst 64 kbytes drop";
                firewall(&host, "slow", is_slow.then_some(rule))?;
            }
            Act::Burst => self.insert_megabytes(4)?,
            Act::LargeBinlog => self.insert_megabytes(18)?,
            Act::UnknownAcker(is_there) => {
                let spare = self.host(&format!("db{}", self.names.len() + 1))?;
                self.sql(&spare, if is_there { "START REPLICA" } else { "STOP REPLICA" })?;
            }
            Act::Client(kind) => {
                self.sql(&host, self.clients.account_for(kind))?;
                self.clients.add(kind, self.host("client")?, host);
            }
            Act::Supervisor => self.supervise(&host)?,
            Act::RotateSecrets => self.rotate_secrets()?,
            Act::Define(line) => {
                self.lines.insert(at.into(), line);
                if !self.define()? {
                    self.lines.remove(at);
                }
            }
            Act::LowerAcks => {
                self.lowers_acks = true;
                self.define()?;
            }
            Act::Weeks => {
                let is_due = self.define()?;
                sleep(if is_due { AUDITS } else { SLOWEST_AUDIT });
                let has_failing_connections =
                    self.faults.has_closed_port || !self.faults.missing_routes.is_empty();
                sleep(if is_due && has_failing_connections {
                    FAILED_CONNECTIONS
                } else {
                    Duration::ZERO
                });
            }
            Act::KillManagers(_)
            | Act::FreezeManagers(_)
            | Act::ThawManagers
            | Act::WipeManager
            | Act::RenewManager => {
                self.act_on_managers(act)?;
            }
            Act::Witness(fate) => self.befall(witnesses::beside(&host), fate, at)?,
            Act::Witnesses(fate) => self
                .group
                .witness_names()
                .iter()
                .try_for_each(|name| self.befall(name, fate, at))?,
            Act::Mend => self.mend()?,
            Act::Begin(operation) => self.begin(operation, at)?,
            Act::CloseTerminal => self.terminal = None,
            Act::Systemd | Act::Delay => {}
            act => bail!("real servers cannot perform {act:?}"),
        }
        Ok(())
    }

    /// A server may refuse a statement because of another part of the story, but it must understand the statement.
    fn sql(&mut self, host: &Host, statements: &str) -> anyhow::Result<()> {
        if let Err(error) = host.sql_within(STATEMENT, statements) {
            let text = error.to_string();
            anyhow::ensure!(!["1064", "1193"].iter().any(|code| text.contains(code)), "{text}");
            self.notes.push(text);
        }
        Ok(())
    }

    fn hold(&mut self, host: &Host, statements: &str) {
        match host.session() {
            Ok(mut session) => {
                self.notes
                    .extend(session.sql(STATEMENT, statements).err().map(|it| it.to_string()));
                self.sessions.push((host.name(), session));
            }
            Err(error) => self.notes.push(error.to_string()),
        }
    }

    fn insert_megabytes(&mut self, count: usize) -> anyhow::Result<()> {
        let insert = "; INSERT INTO app.bulk (v) VALUES (REPEAT('x', 1000000))".repeat(count);
        let primary = self.host(&self.primary)?;
        self.sql(
            &primary,
            &format!("CREATE TABLE IF NOT EXISTS app.bulk (n SERIAL, v LONGBLOB){insert}"),
        )
    }

    fn managers(&self, peer: Peer) -> Vec<String> {
        let leader = self.group.leader().ok().flatten().unwrap_or_else(|| "m1".into());
        let mut all = self.group.names();
        all.retain(|name| self.faults.retired_manager.as_ref() != Some(name));
        match peer {
            Peer::Leader => vec![leader],
            Peer::Follower => all.into_iter().filter(|name| *name != leader).take(1).collect(),
            Peer::Managers => all,
            Peer::Primary | Peer::Replicas => Vec::new(),
        }
    }

    fn split(&self, at: &str, peer: Peer) -> anyhow::Result<Vec<(String, String)>> {
        let others = self.names.iter().filter(|name| *name != at).cloned();
        let peers: Vec<String> = match peer {
            Peer::Primary => others.filter(|name| *name == self.primary).collect(),
            Peer::Replicas => {
                let witnesses = self.group.witness_names().iter().filter(|_| at == self.primary);
                let hosts =
                    witnesses.filter_map(|name| Some(self.group.witness_host(name).ok()?.name()));
                others.filter(|name| *name != self.primary).chain(hosts).collect()
            }
            Peer::Leader | Peer::Follower | Peer::Managers => self.managers(peer),
        };
        let pairs: Vec<(String, String)> =
            peers.into_iter().map(|other| (at.to_owned(), other)).collect();
        self.lab.split_all(&pairs)?;
        Ok(pairs)
    }

    fn act_on_managers(&mut self, act: Act) -> anyhow::Result<()> {
        match act {
            Act::KillManagers(peer) => {
                for name in self.managers(peer) {
                    self.group.kill(&name)?;
                    self.faults.killed_managers.insert(name);
                }
            }
            Act::FreezeManagers(peer) => {
                for name in self.managers(peer) {
                    if self.group.manager(&name)?.signal(Signal::SIGSTOP).is_ok() {
                        self.faults.frozen.insert(name);
                    }
                }
            }
            Act::ThawManagers => {
                for name in self.group.names() {
                    if self.faults.frozen.remove(&name) {
                        self.group.manager(&name)?.signal(Signal::SIGCONT)?;
                    }
                }
            }
            Act::WipeManager => {
                self.faults.retired_manager = self.managers(Peer::Follower).pop();
                self.faults.retired_manager.iter().try_for_each(|name| self.group.wipe(name))?;
            }
            _ => {
                // The group takes a new manager only while it has a majority.
                self.mend_managers()?;
                if let Some(name) = self.faults.retired_manager.take() {
                    self.group.renew(&name, SOON)?;
                }
            }
        }
        Ok(())
    }

    fn rotate_secrets(&mut self) -> anyhow::Result<()> {
        let file = self.group.dir().join("secrets.toml");
        std::fs::write(&file, std::fs::read_to_string(&file)?.replace(REPL_PASSWORD, "rotated"))?;
        for name in self.group.names() {
            // A manager that is down reads the file when it starts.
            drop(self.group.manager(&name)?.signal(Signal::SIGHUP));
        }
        Ok(())
    }
}

/// Puts one rule for incoming packets in force, or removes it. A power cut removes it too.
pub(super) fn firewall(host: &Host, name: &str, rule: Option<&str>) -> anyhow::Result<()> {
    let chain = |rule| {
        format!(
            "table inet {name} {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}\n"
        )
    };
    let script = format!(
        "table inet {name} {{}}\ndelete table inet {name}\n{}",
        rule.map(chain).unwrap_or_default()
    );
    if host.is_on() {
        let output = host.run("nft", &["-f", "-"], script.as_bytes())?;
        anyhow::ensure!(
            output.status.success(),
            "nft: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
    Ok(())
}
