//! The probes of one VIP since the primary last changed. A repair does not erase them.

use super::{Micros, Mono};

/// A server counts as a rival for this long after it last answered at the writer VIP.
const RIVAL: Micros = Micros(60_000_000);

/// One manager's probes of one VIP.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VipHistory {
    /// The newest probe if it was bad, and the number of bad probes in a row.
    fault: Option<(Result<String, String>, u32)>,
    rival: Option<Rival>,
    /// The right server has answered at least once.
    has_worked: bool,
}

/// A server that has answered in place of the right one.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Rival {
    uuid: String,
    seen_at: Mono,
    /// When a step first moved the VIP away from it.
    repaired_at: Option<Mono>,
}

impl VipHistory {
    /// Takes a probe that began at `at`. `home` is the only server that may answer; `None`: any server may.
    pub(crate) fn record(&mut self, at: Mono, holder: &Result<String, String>, home: Option<&str>) {
        let other = holder.as_ref().ok().filter(|it| home.is_some_and(|home| home != *it));
        let in_a_row = self.fault.take().map_or(0, |(_, count)| count);
        self.fault = (holder.is_err() || other.is_some())
            .then(|| (holder.clone(), in_a_row.saturating_add(1)));
        self.has_worked |= self.fault.is_none();
        self.rival.take_if(|it| at.since(it.seen_at) > RIVAL);
        if let Some(uuid) = other {
            let repaired_at =
                self.rival.take().filter(|it| it.uuid == *uuid).and_then(|it| it.repaired_at);
            self.rival = Some(Rival { uuid: uuid.clone(), seen_at: at, repaired_at });
        }
    }

    /// A step has moved the VIP to its server.
    pub(crate) fn note_repair(&mut self, at: Mono) {
        if let Some(rival) = &mut self.rival {
            rival.repaired_at.get_or_insert(at);
        }
    }

    /// A server has answered at the VIP with an error, which does not show its identity.
    pub fn note_unknown_holder(&mut self) {
        self.fault = None;
    }

    /// The result of the newest probe, if it was bad.
    pub(crate) fn fault(&self) -> Option<&Result<String, String>> {
        self.fault.as_ref().map(|(holder, _)| holder)
    }

    /// Whether the fault has lasted for longer than its repair usually takes.
    pub(crate) fn is_lasting(&self) -> bool {
        self.fault.as_ref().is_some_and(|(_, count)| *count > 1)
    }

    /// Whether no probe has found the VIP at this primary, and several have missed it.
    pub(crate) fn has_never_arrived(&self) -> bool {
        self.is_lasting() && !self.has_worked
    }

    /// Whether no server has answered the last probes.
    pub(crate) fn is_silent(&self) -> bool {
        self.is_lasting() && self.fault().is_some_and(Result::is_err)
    }

    /// The UUID of a server that keeps taking the VIP.
    pub(crate) fn rival(&self) -> Option<&str> {
        self.rival
            .as_ref()
            .filter(|it| it.repaired_at.is_some_and(|at| at < it.seen_at))
            .map(|it| it.uuid.as_str())
    }
}
