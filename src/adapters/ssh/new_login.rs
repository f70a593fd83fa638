//! The result of the last new login to a host, and the time of the next one.
//!
//! A standing session outlives a withdrawn key, an expired account and a changed host key. Only a new login shows them.

use conclave_core::{
    model::{Micros, Mono},
    ports::{Clock, Place, PortError, Trouble},
};

use super::SshPort;
use crate::{clock::SystemClock, contain::Unpoisoned};

/// The pause after a login that has worked.
const HOURLY: Micros = Micros(3_600_000_000);
/// The pause after a failed one. sshd blocks an address whose logins fail every 5 s (`PerSourcePenalties`).
const AGAIN: Micros = Micros(15_000_000);

#[derive(Default)]
pub(super) struct NewLogins {
    ended_at: Mono,
    failure: Option<PortError>,
    /// A busy host may let one login time out, so only the second timeout in a row counts.
    is_first_timeout: bool,
}

impl NewLogins {
    pub(super) fn note(&mut self, failure: Option<&PortError>, now: Mono) {
        let is_timeout = failure.is_some_and(|it| it.trouble == Trouble::Silent);
        let is_first_timeout = is_timeout && self.failure.is_none();
        *self = Self { ended_at: now, failure: failure.cloned(), is_first_timeout };
    }

    fn is_due(&self, now: Mono) -> bool {
        let pause = if self.failure.is_some() { AGAIN } else { HOURLY };
        self.is_first_timeout || now.since(self.ended_at) >= pause
    }

    fn failure(&self) -> Option<&PortError> {
        self.failure.as_ref().filter(|_| !self.is_first_timeout)
    }
}

/// A new login that has failed.
pub(crate) struct FailedLogin {
    pub(crate) error: PortError,
    /// An earlier session to that host still answers.
    pub(crate) has_session: bool,
}

impl SshPort {
    /// Whether [`SshPort::try_login`] is due. Without a standing session, [`SshPort::warm`] logs in anyway.
    pub(crate) fn is_login_due(&self, place: &Place) -> bool {
        place.server.ssh.as_ref().map(|it| self.shared.slot(it)).is_some_and(|slot| {
            slot.session().is_some()
                && slot.new_logins.lock().unpoisoned().is_due(SystemClock.now())
        })
    }

    /// The last new login to a server's host, if it has failed.
    pub(crate) fn failed_login(&self, place: &Place) -> Option<FailedLogin> {
        let slot = self.shared.slot(place.server.ssh.as_ref()?);
        let error = slot.new_logins.lock().unpoisoned().failure()?.clone();
        Some(FailedLogin { error, has_session: slot.session().is_some_and(|it| !it.is_doubted()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Mono = Mono(9_000_000_000);

    /// The trouble that is shown after these logins, and the seconds until the next one.
    fn after(troubles: &[Option<Trouble>]) -> (Option<Trouble>, Option<u64>) {
        let mut logins = NewLogins::default();
        for trouble in troubles {
            logins.note(trouble.map(|it| PortError::not_done(it, "log in")).as_ref(), NOW);
        }
        let due = (0..7200).find(|seconds| logins.is_due(NOW.plus(Micros(seconds * 1_000_000))));
        (logins.failure().map(|it| it.trouble), due)
    }

    #[test]
    fn login_is_repeated_each_hour_and_soon_after_a_refusal() {
        assert_eq!(after(&[None]), (None, Some(3600)));
        for trouble in [Trouble::Denied, Trouble::Refused, Trouble::Local].map(Some) {
            assert_eq!(after(&[None, trouble]), (trouble, Some(15)));
            assert_eq!(after(&[trouble, None]), (None, Some(3600)));
        }
    }

    #[test]
    fn timeout_counts_only_if_the_next_login_fails_too() {
        let silent = Some(Trouble::Silent);
        assert_eq!(after(&[silent]), (None, Some(0)));
        assert_eq!(after(&[silent, None, silent]), (None, Some(0)));
        assert_eq!(after(&[silent, silent]), (silent, Some(15)));
    }
}
