//! A simulated manager's audits of one server, on production's schedule. One loop makes all kinds of audit.

use std::collections::BTreeSet;

use conclave_core::{
    model::{
        Account, Audit, AuditKind, Blockage, Boot, DataReport, HostReport, Lock, LockKind,
        LoginFault, Micros, Mono, NontransactionalTables, Password, Receiver, Rehearsal,
        RouteTrial, Setup, Supervision, Traits,
    },
    observe::schedule::{
        Load, Until, audits,
        durations::{AUDIT_AFTER_ALARM, AUDIT_DEADLINE},
    },
};

use super::alarm::{Bell, Listener};
use crate::{
    gtids::Gtids,
    network::{Ix, Node},
    server::{Server, account},
    sql::Answer,
    world::{Ctx, World},
};

/// When each slower audit is due.
#[derive(Default)]
struct Due {
    /// The definition's version, this manager's role and the server's boot. A change makes every audit due.
    since: (u64, bool, u64),
    round: u64,
    host: Mono,
    data: Mono,
    rehearsal: Mono,
}

impl Ctx {
    pub(super) async fn audit_loop(self, id: u64, ix: Ix) {
        let mut alarm = Listener::new(&self, id, Bell::Alarm);
        let mut leading = Listener::new(&self, id, Bell::Leading);
        let (mut due, mut is_woken) = (Due::default(), false);
        loop {
            let Some(cluster) = self.world().known_to(id) else {
                self.sim.sleep(AUDIT_AFTER_ALARM.0 * 1000).await;
                continue;
            };
            let began = self.world().manager(id).1;
            let ask = move |world: &mut World| Answer::Now(Ok(world.blockages(ix)));
            let until = self.sim.now() + AUDIT_DEADLINE.0;
            let found = self.request(Node::Manager(id), ix, until, ask).await.ok();
            let is_blocked = found.as_ref().is_some_and(|it| !it.is_empty());
            let (pause, load) = {
                let mut world = self.world();
                let (is_leader, load) = (world.manager(id).0.view.term.is_some(), world.load);
                if let Some(found) = found {
                    let since = (cluster.version + world.weeks, is_leader, world.servers[ix].boot);
                    if due.since != since {
                        due = Due { since, ..Due::default() };
                    }
                    let may_inspect = cluster.attempt.is_none();
                    world.audit((id, ix), (began, found), &mut due, may_inspect, load);
                }
                let server = (&*cluster, &world.names[ix]);
                (audits::blockages(server, is_leader, (is_blocked, is_woken), load), load)
            };
            let listener = if pause.until == Until::Leading { &mut leading } else { &mut alarm };
            let has_rung = listener.pause(pause).await && pause.until == Until::Alarm;
            is_woken = has_rung && load.is_large;
            if has_rung && !load.is_large {
                self.sim.sleep(AUDIT_AFTER_ALARM.0 * 1000).await;
            }
        }
    }
}

impl World {
    fn audit(
        &mut self,
        (id, ix): (u64, Ix),
        (began, blockages): (Mono, Vec<Blockage>),
        due: &mut Due,
        may_inspect: bool,
        load: Load,
    ) {
        let (name, server, is_leader) = (self.cluster.clone(), self.names[ix].clone(), due.since.1);
        let mut is_news = !blockages.is_empty();
        let seen = self.manager(id).0.seen(&name);
        let is_wanted = seen.is_asked() || seen.is_setup_outdated(&server);
        let mut audit: Audit = seen.audits.remove(&server).unwrap_or_default();
        if seen.account_changes.call_for_audit(&server, audit.rehearsed_at) {
            due.rehearsal = began;
        }
        audit.record(began, blockages);
        if due.round.is_multiple_of(audits::SETUP_EVERY) || is_wanted {
            let setup = self.setup(ix);
            is_news |= audit.setup.as_ref().is_none_or(|(_, it)| *it != setup);
            audit.setup = Some((began, setup));
        }
        due.round += 1;
        if may_inspect && began >= due.host {
            let host = self.hosts[ix].has_ssh.then(|| self.host_report(ix, &audit));
            due.host = began.plus(audits::host(
                host.as_ref().is_some_and(|it| it.unreachable.is_empty()),
                is_leader,
                load,
            ));
            if host.is_some() {
                is_news |= audit.host != host || host.as_ref().is_some_and(|it| it.lacks_delay);
                (audit.host, audit.host_at) = (host, began);
                audit.succeed(AuditKind::Host);
            } else {
                audit.fail(AuditKind::Host, began, "SSH to it timed out".into());
            }
        }
        if may_inspect && is_leader && began >= due.data {
            let data = self.data_report(ix);
            is_news |= audit.data.as_ref().is_none_or(|(_, it)| *it != data);
            (audit.data, due.data) =
                (Some((began, data)), began.plus(audits::data(Micros(0), load)));
        }
        if may_inspect && is_leader && began >= due.rehearsal {
            (audit.rehearsal, audit.rehearsed_at) = (self.rehearsal(ix), began);
            let Rehearsal { refusal, logins, .. } = &audit.rehearsal;
            let may_wait = refusal.is_none() && logins.values().all(Result::is_ok);
            due.rehearsal = began.plus(audits::rehearsal(may_wait, load));
        }
        let manager = self.manager(id).0;
        manager.is_at_rest &= !is_news;
        manager.seen(&name).audits.insert(server, audit);
    }

    fn blockages(&self, ix: Ix) -> Vec<Blockage> {
        let server = &self.servers[ix];
        let lock = Lock { kind: LockKind::GlobalRead, holder: None };
        let locked = server.config.is_read_locked.then_some(Blockage::Locked { lock });
        locked.into_iter().chain(server.is_full().then_some(Blockage::Connections)).collect()
    }

    fn setup(&self, ix: Ix) -> Setup {
        let server = &self.servers[ix];
        let of_replica = |replica: Ix| Account {
            user: account(replica),
            host: "%".into(),
            may_replicate: true,
            is_locked: server.locked.contains(&replica),
            is_expired: false,
            needs_tls: false,
            password: if self.passwords.0 == self.passwords.1 {
                Password::Right
            } else {
                Password::Wrong
            },
        };
        let is_outdated = |it: &&Server| {
            let is_connected = it.link.as_ref().is_some_and(|link| link.receiver == Receiver::On);
            is_connected
                && ![it.config.stored_password, self.passwords.1].contains(&self.passwords.0)
        };
        Setup {
            accounts: Some(self.replication_clients().map(of_replica).collect()),
            privileged: server.config.is_mariadb.then(|| server.privileged_accounts().collect()),
            has_large_binlog: server.config.has_large_binlog,
            rotated: self.servers.iter().filter(is_outdated).map(|it| account(it.ix)).collect(),
            ..Setup::default()
        }
    }

    fn host_report(&self, ix: Ix, before: &Audit) -> HostReport {
        let (server, config) = (&self.servers[ix], &self.servers[ix].config);
        let unit = Supervision::Unit {
            name: "mysqld".into(),
            kill_signal: "15".into(),
            has_stop_command: false,
            restarts: true,
            lacks_control: false,
            has_old_systemd: false,
        };
        let traits = Traits {
            boot: if server.boots_read_only { Boot::ReadOnly } else { Boot::Open },
            skips_replica_start: Some(!config.replicates_at_boot),
            supervision: Some(if config.has_shipped_unit { unit } else { Supervision::None }),
            ..Traits::default()
        };
        let is_unreachable = |it: &&Server| match it.is_serving() {
            true => self.network.missing.contains(&(Node::Host(ix), Node::Host(it.ix))),
            false => before
                .host
                .as_ref()
                .is_some_and(|host| host.unreachable.contains(&self.names[it.ix])),
        };
        let unreachable =
            self.servers.iter().filter(is_unreachable).map(|it| self.names[it.ix].clone());
        let witnesses = self.witness_nodes().zip(&self.witnesses);
        let witnesses =
            witnesses.filter(|(node, _)| self.network.missing.contains(&(Node::Host(ix), *node)));
        let unreachable = unreachable.chain(witnesses.map(|(_, it)| it.definition.name.clone()));
        let has_service = self.state().is_some_and(|it| {
            it.definition.server(&self.names[ix]).is_some_and(|it| it.service.is_some())
        });
        let files = conclave_core::model::Files {
            data_dir: "/var/lib/mysql".into(),
            log_bin: Some("/var/lib/mysql/binlog".into()),
            pid_file: None,
        };
        let unreachable: BTreeSet<_> = unreachable.collect();
        let peers = self.names.iter().chain(self.witnesses.iter().map(|it| &it.definition.name));
        let working = peers.filter(|it| !unreachable.contains(*it));
        let missing =
            unreachable.iter().map(|it| (it.clone(), RouteTrial::Missing("no answer".into())));
        HostReport {
            traits,
            routes: working.map(|it| (it.clone(), RouteTrial::Works)).chain(missing).collect(),
            unreachable,
            files: has_service.then_some(files),
            lacks_delay: has_service && !self.hosts[ix].delays_start,
            ..HostReport::default()
        }
    }

    /// The first table of each engine that cannot roll back.
    pub(crate) fn nontransactional_tables(&self) -> NontransactionalTables {
        let tables = [("MyISAM", self.tables.myisam), ("MEMORY", self.tables.memory)];
        let present = tables.into_iter().filter(|(_, row)| row.is_some());
        present
            .map(|(engine, _)| (engine.into(), format!("app.{}", engine.to_lowercase())))
            .collect()
    }

    fn data_report(&self, ix: Ix) -> DataReport {
        // A real audit reads only the server's errant transactions.
        let (server, primary) = (&self.servers[ix], &self.servers[self.primary()]);
        let changeless = self.tables.deletes.iter().filter(|(_, rows)| rows.is_empty());
        let errant = |trx: &_| server.executed.has(*trx) && !primary.executed.has(*trx);
        let mut harmless = Gtids::default();
        harmless.extend(changeless.map(|it| *it.0).filter(errant));
        let harmless = Some(harmless.set(&self.servers[ix].uuids));
        let harmless = harmless.filter(|it| !it.is_empty() && it.is_exact());
        DataReport {
            tables: Some(self.nontransactional_tables()),
            harmless,
            examined: self.servers[ix].executed.set(&self.servers[ix].uuids),
            ..DataReport::default()
        }
    }

    fn rehearsal(&self, ix: Ix) -> Rehearsal {
        let (mut found, server) = (Rehearsal::default(), &self.servers[ix]);
        if server.config.takes_no_connections {
            found.refusal = Some("no answer in time".into());
            return found;
        }
        for replica in &self.servers {
            let login = match replica.config.has_expired_password {
                true => Err(LoginFault::Expired),
                false if self.passwords.0 != self.passwords.1 => Err(LoginFault::Denied),
                false => Ok(()),
            };
            found
                .expiring
                .extend(replica.config.has_expired_password.then(|| (account(replica.ix), 0)));
            found.logins.insert(account(replica.ix), login);
        }
        for witness in &self.witnesses {
            let login =
                (self.passwords.0 == self.passwords.1).then_some(()).ok_or(LoginFault::Denied);
            found.logins.insert(witness.definition.replication_account.clone(), login);
        }
        found
    }
}
