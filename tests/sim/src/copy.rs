//! A copy that waits beside a server's data, and the swap of the two.

use std::collections::BTreeSet;

use conclave_core::ports::{CopyCommand, PortError, Trouble};

use crate::{
    gtids::Gtids,
    network::Ix,
    server::{Link, Trx},
    world::World,
};

/// The files of one server, or of a copy of it.
#[derive(Debug)]
pub struct Data {
    files: (Gtids, Vec<Trx>, Option<Link>),
    without_row: BTreeSet<Trx>,
    unlogged: BTreeSet<Trx>,
    /// Its rows.
    pub rows: Vec<Trx>,
}

/// The folders beside a server's data directory.
#[derive(Debug, Default)]
pub struct Shelf {
    /// The disk has no room for a second copy of the data.
    pub is_full: bool,
    /// mysqld does not start on a copy.
    pub spoils_copies: bool,
    /// The data that copies have replaced.
    pub kept: Vec<Data>,
    /// A copy on which mysqld did not start.
    pub has_failed_copy: bool,
    /// The run that may fill the folder, and its copy.
    waiting: Option<(String, Option<Data>)>,
    /// The old data, while the swap can be undone.
    replaced: Option<Data>,
}

impl Shelf {
    /// Whether mysqld would end at its start.
    pub(crate) fn stops_mysqld(&self) -> bool {
        self.spoils_copies && self.replaced.is_some()
    }
}

impl World {
    fn data_of(&self, ix: Ix) -> Data {
        let server = &self.servers[ix];
        let (without_row, unlogged) = (server.without_row.clone(), server.unlogged.clone());
        Data { files: server.copy(), without_row, unlogged, rows: self.rows(ix) }
    }

    /// Returns the data that the server had.
    fn put_in_place(&mut self, ix: Ix, data: Data) -> Data {
        let (former, (executed, binlog, link)) = (self.data_of(ix), data.files);
        self.servers[ix].replace_data(executed, binlog, link);
        let server = &mut self.servers[ix];
        (server.without_row, server.unlogged) = (data.without_row, data.unlogged);
        former
    }

    /// `CLONE INSTANCE` with `DATA DIRECTORY`.
    pub(crate) fn clone_beside(&mut self, from: Ix, to: Ix) -> Result<(), PortError> {
        let mut data = self.data_of(from);
        data.without_row.extend(self.tables.myisam);
        let gone = || PortError::not_done(Trouble::Answered, "its folder was removed");
        self.hosts[to].shelf.waiting.as_mut().ok_or_else(gone)?.1 = Some(data);
        Ok(())
    }

    pub(crate) fn copy_command(
        &mut self,
        at: Ix,
        command: &CopyCommand,
    ) -> Result<String, PortError> {
        let failed = |why: &str| Err(PortError::unknown(Trouble::Answered, why));
        let (server, shelf) = (&self.servers[at], &mut self.hosts[at].shelf);
        match command {
            CopyCommand::Prepare { run, .. } => {
                shelf.kept.extend(shelf.replaced.take());
                shelf.waiting = None;
                if shelf.has_failed_copy {
                    return failed("mysqld did not start on the copy");
                }
                if shelf.is_full {
                    return Ok(format!("{}its disk is full", CopyCommand::CANNOT_KEEP));
                }
                shelf.waiting = Some((run.clone(), None));
                return Ok(format!("{}/data.extra/copy", CopyCommand::INTO));
            }
            CopyCommand::Keep { .. } => {
                let data = self.data_of(at);
                self.hosts[at].shelf.kept.push(data);
            }
            // No swap of the model can be interrupted.
            CopyCommand::Seal { .. } | CopyCommand::Resume => {}
            CopyCommand::Discard => shelf.waiting = None,
            CopyCommand::Swap { run } => {
                let Some((_, Some(copy))) = shelf.waiting.take_if(|it| it.0 == *run) else {
                    return failed("its folder was removed");
                };
                self.hosts[at].shelf.replaced = Some(self.put_in_place(at, copy));
            }
            CopyCommand::Look => {
                let has_process =
                    server.is_running || self.sim.now() < server.config.recovers_until;
                let process =
                    has_process.then(|| format!("{}{}", CopyCommand::PROCESS, server.boot));
                let unconfirmed = shelf.replaced.as_ref().map(|_| CopyCommand::UNCONFIRMED.into());
                return Ok(Vec::from_iter(process.into_iter().chain(unconfirmed)).join("\n"));
            }
            CopyCommand::SwapBack => {
                let Some(old) = shelf.replaced.take() else { return failed("no copy is in place") };
                shelf.has_failed_copy = true;
                self.put_in_place(at, old);
                return Ok("mysqld did not start on the copy".into());
            }
            CopyCommand::Confirm => shelf.kept.extend(shelf.replaced.take()),
        }
        Ok(String::new())
    }
}
