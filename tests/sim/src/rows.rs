//! The rows on the model servers. A transaction inserts one row, unless it is listed here.

use std::collections::{BTreeMap, BTreeSet};

use crate::{network::Ix, server::Trx, world::World};

/// The transactions that differ from an insert into an InnoDB table.
#[derive(Debug, Default)]
pub struct Tables {
    /// The transactions that insert no row, with the rows that each deletes.
    pub deletes: BTreeMap<Trx, Vec<Trx>>,
    /// The row in a MyISAM table, which a clone does not copy.
    pub myisam: Option<Trx>,
    /// The row in a MEMORY table, which a restart empties.
    pub memory: Option<Trx>,
    /// The transactions that an administrator has skipped on some server.
    pub skipped: BTreeSet<Trx>,
    /// The row that an administrator has inserted last.
    pub last_inserted: Option<Trx>,
    /// The rows that the managers have saved to files.
    pub saved: BTreeSet<Trx>,
}

impl Trx {
    /// The origin that stands for a session with `sql_log_bin = 0`.
    const UNLOGGED: Ix = Ix::MAX;

    /// The id of its row.
    pub fn row(self) -> u64 {
        match self.is_unlogged() {
            true => self.number,
            false => (self.origin as u64 + 1) * 1_000_000 + self.number,
        }
    }

    /// Whether it stands for a row that has no GTID.
    pub fn is_unlogged(self) -> bool {
        self.origin == Self::UNLOGGED
    }

    /// Whether a replication filter drops its row.
    pub(crate) fn is_filtered(self) -> bool {
        self.number.is_multiple_of(3) && !self.is_unlogged()
    }
}

impl World {
    /// The transactions whose rows a server has.
    pub fn rows(&self, ix: Ix) -> Vec<Trx> {
        let (server, deletes) = (&self.servers[ix], &self.tables.deletes);
        let executed = deletes.iter().filter(|(delete, _)| server.executed.has(**delete));
        let deleted: Vec<Trx> = executed.flat_map(|(_, rows)| rows).copied().collect();
        let is_row = |trx: &Trx| {
            !deletes.contains_key(trx)
                && !deleted.contains(trx)
                && !server.without_row.contains(trx)
        };
        server.executed.iter().filter(is_row).chain(server.unlogged.iter().copied()).collect()
    }

    /// Inserts the row with this id, and writes no binlog.
    pub fn insert_unlogged(&mut self, ix: Ix, id: u64) {
        self.servers[ix].unlogged.insert(Trx { origin: Trx::UNLOGGED, number: id });
    }

    /// Commits an empty transaction in place of the one at which the applier has failed, and starts the applier.
    pub fn skip_transaction(&mut self, ix: Ix) {
        let server = &mut self.servers[ix];
        server.config.has_conflict = false;
        let link = server.link.as_mut().filter(|it| it.applier.invites_skip());
        let Some(trx) = link.and_then(|it| it.queue.pop_front()) else { return };
        server.without_row.insert(trx);
        server.apply(trx);
        server.config.were_threads_switched = true;
        self.tables.skipped.insert(trx);
        self.start_applier(ix);
    }

    /// Commits a transaction that deletes these rows, and inserts none.
    pub(crate) fn delete(&mut self, ix: Ix, rows: Vec<Trx>) {
        let trx = self.servers[ix].commit(None);
        self.tables.deletes.insert(trx, rows);
    }

    /// A restarted MySQL server logs the emptying of its MEMORY table under its own GTID. A restarted MariaDB 11.8 replica
    /// went on replicating without such a transaction.
    /// **Source:** MySQL manual, "Replication and MEMORY Tables".
    pub(crate) fn empty_memory_table(&mut self, ix: Ix) {
        let server = &self.servers[ix];
        if let Some(row) =
            self.tables.memory.filter(|row| !server.config.is_mariadb && server.executed.has(*row))
        {
            self.delete(ix, vec![row]);
        }
    }

    /// Replaces a server's data by a copy. mysqld is stopped afterwards.
    pub(crate) fn copy_data(&mut self, from: Ix, to: Ix) {
        let (executed, binlog, link) = self.servers[from].copy();
        self.servers[to].replace_data(executed, binlog, link);
        self.servers[to].without_row = self.servers[from].without_row.clone();
        self.servers[to].unlogged = self.servers[from].unlogged.clone();
    }
}
