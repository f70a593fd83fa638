//! A guard on a database host: what it does next (docs/internals/fence-proofs.md).
//!
//! ```text
//!   hear: what the group says ---.
//!   see: what came of a deed ----+--> Keeper --> due: look, close, kill, publish
//!   the host's clock ------------'          `--> feeds: the watchdog may know that all is well
//! ```
//! A server is opened by the managers alone. A guard closes it once its lease is over, or when it is told
//! that it is being replaced. In `quorum` mode, [`quorum`] decides instead.

use crate::{
    model::{Epoch, Lease, Micros, Mono},
    state::Word,
};

pub mod isolation;
pub mod quorum;
#[cfg(test)]
mod tests;

/// Pause between two looks at a server that is as it should be.
const CALM: Micros = Micros(10_000_000);
/// The same if something is to change.
const BRISK: Micros = Micros(1_000_000);
/// The same while it is to stay closed.
const STRICT: Micros = Micros(500_000);

/// What is done about the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deed {
    /// Look whether it takes writes, and see to it that it starts read-only.
    Look,
    /// Cut its clients, make it read-only, and leave no address of the cluster here.
    Close,
    /// Kill mysqld and keep it from being started, as the managers would over SSH.
    Kill,
    /// Have the writer's address again, as the managers have opened the server again: they may have no
    /// other way to this host.
    Publish,
}

/// What came of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Found {
    /// The server takes no writes.
    pub is_closed: bool,
    /// It took some before.
    pub was_open: bool,
    /// An address of the cluster may still be here.
    pub is_published: bool,
}

/// What a guard knows; all moments are of its host's clock.
#[derive(Clone, Debug)]
pub struct Keeper {
    terms: Lease,
    watch: Watch,
    /// It has closed its server, which nobody has opened since.
    has_closed: bool,
    /// The last probe found the server writable.
    was_open: bool,
    /// A deed is making a writable server read-only.
    is_closing: bool,
    /// It has let go of the addresses, too, since it was last granted a lease.
    is_shut: bool,
    /// What the group said last, and since when.
    heard: Option<(Mono, Word)>,
    /// The last question was not answered.
    is_refused: bool,
    /// The epoch that it was shut out in and has been closed since.
    closed_in: Option<Epoch>,
    /// The managers have opened the server that it had closed.
    is_open_again: bool,
    /// When the last deed ended, and whether it did what it was to do.
    done: Option<(Mono, bool)>,
}

impl Keeper {
    /// One that asks for such a lease. `before`: when the process before it asked for the lease that its
    /// server may still hold; its length is that one's, as the managers count on it.
    pub fn new(terms: Lease, before: Option<(Mono, Lease)>, has_closed: bool) -> Self {
        Self {
            terms: before.map_or(terms, |(_, lease)| lease),
            watch: Watch { lease: before, closed: None },
            has_closed,
            was_open: false,
            is_closing: false,
            is_shut: false,
            heard: None,
            is_refused: false,
            closed_in: None,
            is_open_again: false,
            done: None,
        }
    }

    /// The lease that it asks for.
    pub fn terms(&self) -> Lease {
        self.terms
    }

    /// When it asked for the lease that was granted last, and that; `None`: its server is bound to nothing.
    pub fn lease(&self) -> Option<(Mono, Lease)> {
        self.watch.lease
    }

    /// It has closed its server, which nobody has opened since.
    pub fn has_closed(&self) -> bool {
        self.has_closed || self.is_closing
    }

    /// The epoch that it was shut out in, if its server has been closed since.
    pub fn closed_in(&self) -> Option<Epoch> {
        self.closed_in
    }

    /// What the group said last.
    pub fn word(&self) -> Option<Word> {
        self.heard.map(|(_, word)| word)
    }

    /// The last question was not answered.
    pub fn is_refused(&self) -> bool {
        self.is_refused
    }

    /// Whether the guard may restart the watchdog's timer. Opening the device restarts it too, and so does the end of
    /// a process that has it open.
    pub fn feeds(&self, now: Mono) -> bool {
        !self.is_bound() || self.watch.duty(now).feeds
    }

    /// One that was primary once and waits to be a replica is the managers' business.
    fn is_bound(&self) -> bool {
        self.watch.lease.is_some() && self.word() != Some(Word::Former)
    }

    /// What is to be done about the server now.
    pub fn due(&self, now: Mono) -> Option<Deed> {
        if self.heard.is_none() && !self.is_refused {
            // After a restart the guard hears the group before it changes the server. A probe changes nothing, and
            // permits a keepalive if it finds the server read-only.
            return (self.done.is_none() && !self.feeds(now)).then_some(Deed::Look);
        }
        let duty = self.watch.duty(now);
        let is_shut_out = matches!(self.word(), Some(Word::ShutOut { .. }));
        let is_in_vain = self.done.is_some_and(|(_, is_well)| !is_well);
        if self.is_bound() && (duty.closes || is_shut_out) {
            let is_told = self.closed_in.is_some() || !is_shut_out;
            return match self.watch.closed.filter(|_| is_told && self.is_shut) {
                Some(seen) => (now.since(seen) >= STRICT).then_some(Deed::Look),
                None if duty.kills || is_shut_out && is_in_vain => Some(Deed::Kill),
                None => Some(Deed::Close),
            };
        }
        if self.is_open_again && self.word() == Some(Word::Held) {
            return Some(Deed::Publish);
        }
        let pause = if self.has_closed || is_in_vain { BRISK } else { CALM };
        self.done.is_none_or(|(at, _)| now.since(at) >= pause).then_some(Deed::Look)
    }

    /// The group answered a question. `may_be_open`: the managers have opened the server, or may be about to.
    pub fn hear(&mut self, asked: Mono, now: Mono, word: Word, may_be_open: bool) {
        self.is_refused = false;
        let same = self.heard.filter(|(_, before)| *before == word);
        self.heard = Some(same.unwrap_or((now, word)));
        self.closed_in = self.closed_in.filter(|epoch| word == Word::ShutOut { epoch: *epoch });
        match word {
            Word::Held => {
                self.watch.lease = Some((asked, self.terms));
                self.is_shut = false;
                self.watch.closed = self.watch.closed.filter(|_| !may_be_open);
            }
            // Nothing rests on it: its server may take writes without it.
            Word::Unwanted => self.watch = Watch::default(),
            Word::ShutOut { .. } | Word::Former => {}
        }
    }

    /// A question was not answered.
    pub fn miss(&mut self) {
        self.is_refused = true;
    }

    /// A deed begins. [`Keeper::has_closed`] must be stored before the deed changes the server: a guard that dies in between
    /// would otherwise leave a read-only primary that the managers do not make writable again.
    pub fn begin(&mut self, deed: Deed) {
        self.is_closing = self.was_open && deed == Deed::Close;
    }

    /// A deed ended. `found`: what came of it, `None` if that is not known.
    pub fn see(&mut self, began: Mono, now: Mono, deed: Deed, found: Option<Found>) {
        let closes = matches!(deed, Deed::Close | Deed::Kill);
        self.done = Some((now, found.is_some_and(|found| found.is_closed || !closes)));
        // A statement without an answer may have taken effect.
        self.has_closed |= std::mem::take(&mut self.is_closing) && found.is_none();
        let Some(found) = found else {
            // A server that this guard has closed stays so over a restart: it starts read-only. Any other may have been
            // made writable since its last probe.
            if self.is_shut {
                self.watch.closed = self.watch.closed.map(|_| began);
            }
            return;
        };
        self.was_open = !found.is_closed;
        self.watch.closed = found.is_closed.then_some(began);
        self.is_open_again = deed == Deed::Look && self.has_closed && !found.is_closed;
        match deed {
            Deed::Look => {}
            Deed::Publish => self.has_closed = false,
            Deed::Close | Deed::Kill => {
                self.is_shut = !found.is_published;
                self.has_closed |= found.was_open;
                if let Some((since, Word::ShutOut { epoch })) = self.heard
                    && began >= since
                {
                    self.closed_in = Some(epoch);
                }
            }
        }
    }

    /// Told to stop, it may: the group has let it go, or its server is closed. The managers rely on one of
    /// them.
    pub fn may_leave(&self, is_let_go: bool) -> bool {
        let is_closed = self.is_shut && self.watch.closed.is_some();
        is_let_go || is_closed || self.watch.lease.is_none()
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Watch {
    /// Its lease, and when it asked for it last before it was granted; `None`: it never was.
    lease: Option<(Mono, Lease)>,
    /// When the last look began that found the server closed: read-only, or not running.
    closed: Option<Mono>,
}

/// What it owes its server now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Duty {
    /// The server may take writes no longer.
    closes: bool,
    /// Asking it was in vain for long enough: mysqld is killed.
    kills: bool,
    /// All is well, and the watchdog is told so.
    feeds: bool,
}

impl Watch {
    /// A guard that was never granted a lease does not know since when its server has none.
    fn duty(&self, now: Mono) -> Duty {
        let age = self.lease.map(|(asked, lease)| (now.since(asked), lease));
        let is_within =
            |span: fn(Lease) -> Micros| age.is_some_and(|(age, lease)| age < span(lease));
        let patience = self
            .lease
            .map_or(BRISK, |(_, lease)| Micros(u64::from(lease.watchdog_seconds()) * 1_000_000));
        let is_closed = self.closed.is_some_and(|seen| now.since(seen) < patience);
        Duty {
            closes: !is_within(Lease::holds),
            kills: !is_within(Lease::is_patient) && !is_closed,
            feeds: is_within(Lease::is_patient) || is_closed,
        }
    }
}
