//! The acts of a story on witnesses. Each witness has a host of its own, and a disk in memory.

use conclave_lab::{Host, Signal, witness::NAMES};
use conclave_search::Fate;

use super::Servers;

pub(super) const DISK_MIB: u32 = 128;

/// A host that is off sends nothing. Its disk keeps every write: tests/cases/witness/disks.rs has disks that do not.
const OFF: &str = "nft 'add table inet off; add chain inet off i { type filter hook input priority 0; policy drop; }; \
                   add chain inet off o { type filter hook output priority 0; policy drop; }'";
const ON: &str = "nft 'add table inet off; delete table inet off'";

/// The witness in a server's rack.
pub(super) fn beside(server: &Host) -> &'static str {
    NAMES[usize::from(server.place().rack - 1)]
}

impl Servers<'_> {
    pub(super) fn befall(
        &mut self,
        name: &'static str,
        fate: Fate,
        server: &str,
    ) -> anyhow::Result<()> {
        let is_lost = self.faults.lost_witnesses.contains(name);
        match fate {
            Fate::Kill => self.group.witness(name)?.kill()?,
            // A witness that is down has nothing to pause.
            Fate::Pause => drop(self.group.witness(name)?.signal(Signal::SIGSTOP)),
            Fate::PowerOff | Fate::Lose => {
                self.faults.lost_witnesses.extend((fate == Fate::Lose).then_some(name));
                self.group.on_witness_host(name, OFF)?;
                self.group.witness(name)?.kill()?;
            }
            Fate::Fill => self.group.fill_witness(name, true)?,
            Fate::Unroute => {
                let host = self.group.witness_host(name)?.name();
                self.lab.split(server, &host)?;
                self.faults.missing_routes.push((server.into(), host));
            }
            Fate::Repair if !is_lost => {
                self.group.fill_witness(name, false)?;
                self.revive(name)?;
            }
            Fate::Wipe | Fate::Repair => {
                self.faults.lost_witnesses.remove(name);
                self.group.fill_witness(name, false)?;
                self.group.on_witness_host(name, ON)?;
                self.group.wipe_witness(name)?;
            }
        }
        Ok(())
    }

    fn revive(&mut self, name: &str) -> anyhow::Result<()> {
        self.group.on_witness_host(name, ON)?;
        match self.group.witness(name)?.is_running() {
            true => self.group.witness(name)?.signal(Signal::SIGCONT)?,
            false => self.group.start_witness(name)?,
        }
        Ok(())
    }

    pub(super) fn mend_witnesses(&mut self) -> anyhow::Result<()> {
        let lost = self.faults.lost_witnesses.clone();
        self.group
            .witness_names()
            .iter()
            .filter(|name| !lost.contains(*name))
            .try_for_each(|name| self.revive(name))
    }
}
