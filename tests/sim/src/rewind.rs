//! A host's part in a rewind. An offset in the binlog is the number of transactions before it.

use conclave_core::{
    model::{
        Known, Saved, Trail,
        rewind::{Miss, Tail},
    },
    ports::RewindCommand,
};

use crate::{gtids::Gtids, network::Ix, server::Trx, world::World};

impl World {
    /// Whether the unit waits for the managers. Without [`Self::run_unit`] the scenario ends that wait.
    pub(crate) fn waits_at_boot(&self, at: Ix) -> bool {
        self.hosts[at].delays_start && self.servers[at].ends.last().is_some_and(|end| !end.1)
    }

    /// systemd starts a mysqld that no operator has stopped. `waited_ms` is the time for which the unit has waited for the managers.
    pub(crate) fn run_unit(&mut self, at: Ix, waited_ms: u64) {
        const PAUSE_MS: u64 = 200;
        self.later(PAUSE_MS, PAUSE_MS, move |world| {
            let (host, server) = (&world.hosts[at], &world.servers[at]);
            let is_due =
                host.is_up && !host.is_masked && !server.is_running && !server.config.is_stopped;
            let waits = is_due && world.waits_at_boot(at) && waited_ms < 30_000;
            if is_due && !waits {
                world.start_server(at);
            }
            world.run_unit(at, if waits { waited_ms + PAUSE_MS } else { 0 });
        });
    }

    pub(crate) fn rewind(&mut self, at: Ix, command: &RewindCommand) -> String {
        let (host, server) = (&mut self.hosts[at], &mut self.servers[at]);
        match command {
            RewindCommand::DelayStart { .. } => host.delays_start = true,
            RewindCommand::Cut { tail, .. } if server.binlog.len() as u64 == tail.at => {
                return Tail::CUT.into();
            }
            RewindCommand::Hold if host.delays_start => {
                host.is_masked = true;
                server.crash();
            }
            RewindCommand::Save { name, tail } => {
                self.tables.saved.extend(server.binlog.iter().skip(tail.at as usize));
                return format!("{} {} /data.extra/{name}", Saved::WORD, "00".repeat(32));
            }
            RewindCommand::Cut { tail, next, .. }
                if host.is_masked
                    && host.delays_start
                    && !server.is_running
                    && server.binlog.len() as u64 == tail.len =>
            {
                server.next_uuid = Some(next.clone());
                server.cut_binlog(tail.at as usize);
                return Tail::CUT.into();
            }
            RewindCommand::RenewIdentity { next } if *next == server.uuid => {}
            RewindCommand::RenewIdentity { next } => server.next_uuid = Some(next.clone()),
            RewindCommand::Hold | RewindCommand::Cut { .. } => return Tail::STARTED.into(),
        }
        String::new()
    }

    /// A starting mysqld reads `auto.cnf`. Its further transactions get a new origin.
    pub(crate) fn read_identity(&mut self, at: Ix) {
        let Some(uuid) = self.servers[at].next_uuid.take() else { return };
        let origin = self.servers[at].origin + Trx::AUTHORS;
        for server in self.servers.iter_mut().chain(self.away.values_mut()) {
            server.uuids.resize(server.uuids.len().max(origin + 1), String::new());
            server.uuids[origin].clone_from(&uuid);
        }
        let server = &mut self.servers[at];
        // MariaDB goes on counting in its domain.
        let next = if server.config.is_mariadb { server.next } else { 1 };
        (server.uuid, server.origin, server.next) = (uuid, origin, next);
    }

    pub(crate) fn read_tail(&self, at: Ix, known: &Known) -> Result<(Tail, Trail), Miss> {
        let server = &self.servers[at];
        let set = |from: usize, to: usize| {
            let mut all = Gtids::default();
            server.binlog[from..to].iter().for_each(|trx| all.add(*trx));
            all.set(&server.uuids)
        };
        let len = server.binlog.len();
        let first = (0..len)
            .rev()
            .take_while(|it| !set(*it, it + 1).is_subset(&known.gtids))
            .last()
            .ok_or(Miss::NothingToCut)?;
        match server.ends[..] {
            [.., (_, true)] => Err(Miss::ShutDown),
            [.., (earlier, _), _] if earlier >= first => Err(Miss::NotAtEnd),
            _ => Ok((
                Tail {
                    gtids: set(first, len),
                    file: "binlog".into(),
                    at: first as u64,
                    len: len as u64,
                },
                Trail::default(),
            )),
        }
    }
}
