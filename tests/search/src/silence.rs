//! Judges that status prints no command during an event that ends without a person. The search and the simulator share it.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Action, Status};

/// Status has shown a person's act after this time, in microseconds.
const NOTICE_US: u64 = 3_000_000;

/// Watches the samples of status. An event ends when status is at rest again.
#[derive(Debug, Default)]
pub struct Silence {
    /// The commands that status had at rest before any event, such as a first `conclave verify`.
    standing: Option<BTreeSet<Action>>,
    /// The other commands, each with the code of its reason and the time of its first sample.
    printed: BTreeMap<Action, (String, u64)>,
    /// If a person has acted in this event: the time of that act, or of the last later sample that was not at rest.
    attended_at: Option<u64>,
    /// The last sample offers a failover, because the managers cannot end an outage.
    offers_failover: bool,
    /// A host or a network has returned during such an offer.
    is_relieved: bool,
    /// The last sample was not at rest.
    is_eventful: bool,
    /// The events that have ended without a person.
    pub events: usize,
}

impl Silence {
    /// A person acts.
    pub fn attend(&mut self, now: u64) {
        self.attended_at = Some(now);
    }

    /// A host or a network returns. The managers cannot foresee that, so a failover that status offers now was not needless.
    pub fn relieve(&mut self) {
        self.is_relieved |= self.offers_failover;
    }

    /// Whether an event runs, and no person has acted in it.
    pub fn is_waiting(&self) -> bool {
        self.is_eventful && self.attended_at.is_none() && self.standing.is_some()
    }

    /// Takes a sample.
    ///
    /// # Errors
    /// The commands that status has printed and then withdrawn, although no person has acted.
    pub fn see(&mut self, status: &Status, now: u64) -> Result<(), String> {
        // A routine is a person's command that is still running.
        if status.has_routine {
            self.attend(now);
        }
        for (code, action) in &status.commands {
            self.printed.entry(action.clone()).or_insert_with(|| (code.clone(), now));
        }
        let was_eventful = std::mem::replace(&mut self.is_eventful, !status.is_at_rest);
        self.offers_failover = status.commands.iter().any(|it| it.1.kind == "failover");
        if self.is_eventful {
            self.attended_at = self.attended_at.map(|_| now);
            return Ok(());
        }
        if std::mem::take(&mut self.is_relieved) {
            self.printed.retain(|it, _| !["failover", "abandon"].contains(&&*it.kind));
        }
        let present: BTreeSet<Action> = status.commands.iter().map(|it| it.1.clone()).collect();
        let mut withdrawn = std::mem::take(&mut self.printed);
        let Some(standing) = self.standing.as_ref().filter(|_| self.attended_at.is_none()) else {
            self.attended_at.take_if(|at| now >= *at + NOTICE_US);
            self.standing = Some(present);
            return Ok(());
        };
        self.events += usize::from(was_eventful);
        self.printed = withdrawn.clone();
        self.printed.retain(|it, _| present.contains(it));
        withdrawn.retain(|it, _| !present.contains(it) && !standing.contains(it));
        let told = withdrawn.iter().map(|(it, (code, at))| {
            let server = it.server.as_deref().unwrap_or("-");
            format!("{code} at {} ms: {} {server} {}", at / 1000, it.kind, it.command)
        });
        match withdrawn.is_empty() {
            true => Ok(()),
            false => {
                Err(format!("no person was needed, and status printed {:?}", Vec::from_iter(told)))
            }
        }
    }
}
