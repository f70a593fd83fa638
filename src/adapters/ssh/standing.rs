//! The standing session to each host.
//!
//! A session ends when its keepalives stay unanswered, or when a new login has taken its place. A slow session is never
//! given up before that: the host may refuse every new login, and then only this session can fence.

use std::{
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    model::{Mono, SshTarget},
    ports::{Clock, PortError, Trouble},
};
use tokio::time::timeout;

use super::{
    Shared,
    exit::Watchers,
    identity::Keys,
    new_login::NewLogins,
    session::{self, Channel, Login},
    turnstile::{self, Wait},
};
use crate::{clock::SystemClock, contain::Unpoisoned};

/// A host that does not let us in for so long is not waited for: a fence is tried three times, and all
/// of that within the time that an attempt has.
const LOGIN_LIMIT: Duration = Duration::from_secs(5);
/// A step also tries a new login if the standing session does not open a channel in this time.
const STANDING_LIMIT: Duration = Duration::from_millis(500);
/// A step waits so long for a shell that is being opened for it.
const STANDBY_WAIT: Duration = Duration::from_millis(200);

/// What a manager has of one host.
#[derive(Default)]
pub(super) struct Slot {
    session: Mutex<Option<Arc<Login>>>,
    /// Locked during a login, so that other tasks wait for its session.
    opening: tokio::sync::Mutex<()>,
    /// Locked while a shell is opened in advance, so that a step does not open a second one.
    pub(super) standing_by: tokio::sync::Mutex<()>,
    pub(super) new_logins: Mutex<NewLogins>,
    pub(super) watchers: Watchers,
}

impl Slot {
    pub(super) fn session(&self) -> Option<Arc<Login>> {
        self.session.lock().unpoisoned().clone().filter(|login| login.is_open())
    }
}

/// A session, and whether it was open before it was asked for.
type Found = (Arc<Login>, bool);

impl Shared {
    pub(super) fn slot(&self, target: &SshTarget) -> Arc<Slot> {
        let key = (target.host.clone(), target.port, target.user.clone());
        self.slots.lock().unpoisoned().entry(key).or_default().clone()
    }

    /// The standing session, or a new one. A doubted session must first answer a keepalive.
    pub(super) async fn login(
        &self,
        target: &SshTarget,
        deadline: Mono,
    ) -> Result<Found, PortError> {
        let old = match self.slot(target).session() {
            Some(login) if !login.is_doubted() => return Ok((login, true)),
            old => old,
        };
        let answered = async {
            let old = old.as_ref()?;
            old.keepalive().await.then(|| (old.clone(), true))
        };
        let opening = either(answered, self.replace(target, old.as_ref()));
        let found = timeout(LOGIN_LIMIT.min(SystemClock.left(deadline)), opening).await;
        found.unwrap_or_else(|_| Err(silent("log in to", target)))
    }

    /// Logs in, unless another task has replaced `old` meanwhile.
    async fn replace(
        &self,
        target: &SshTarget,
        old: Option<&Arc<Login>>,
    ) -> Result<Found, PortError> {
        let slot = self.slot(target);
        let opening = async {
            let _turn = slot.opening.lock().await;
            if let Some(other) =
                slot.session().filter(|it| old.is_none_or(|old| !Arc::ptr_eq(old, it)))
            {
                return Ok((other, true));
            }
            let login = Box::pin(self.ring.log_in(target, Keys::AlsoFormer)).await;
            slot.new_logins.lock().unpoisoned().note(login.as_ref().err(), SystemClock.now());
            let login = Arc::new(login?);
            *slot.session.lock().unpoisoned() = Some(login.clone());
            Ok((login, false))
        };
        timeout(LOGIN_LIMIT, opening).await.unwrap_or_else(|_| Err(silent("log in to", target)))
    }

    /// A shell for a step: the one that stands by, or a new one.
    pub(super) async fn shell(
        &self,
        target: &SshTarget,
        deadline: Mono,
    ) -> Result<(Arc<Login>, Channel), PortError> {
        let slot = self.slot(target);
        drop(timeout(STANDBY_WAIT, slot.standing_by.lock()).await);
        let found = self.login(target, deadline).await?;
        if let Some(shell) = found.0.take_standby() {
            return Ok((found.0, shell));
        }
        // All of the script is read before any of it runs, and nothing of it shows in the host's ps.
        let shell = turnstile::waiting_shell(Wait::None);
        self.begin((target, found), shell, STANDING_LIMIT, deadline).await
    }

    /// Begins a command as root. After `patience`, or half of the time, a new login competes with a standing session. Only the
    /// channel that opens first gets the command.
    pub(super) async fn begin(
        &self,
        (target, (login, stood)): (&SshTarget, Found),
        command: String,
        patience: Duration,
        deadline: Mono,
    ) -> Result<(Arc<Login>, Channel), PortError> {
        let left = SystemClock.left(deadline);
        let open = async |login: Arc<Login>| login.channel().await.map(|it| (login, it));
        let opening = async {
            let mut first = pin!(open(login.clone()));
            if !stood {
                return first.await;
            }
            let pending = match timeout(patience.min(left / 2), &mut first).await {
                Ok(Ok(opened)) => return Ok(opened),
                Ok(Err(_)) => None,
                Err(_) => Some(first),
            };
            login.doubt();
            let second = async { open(self.replace(target, Some(&login)).await?.0).await };
            either(async { pending?.await.ok() }, second).await
        };
        let beginning = async {
            let (login, channel) = opening.await?;
            login.execute(&channel, &target.user, command).await?;
            Ok((login, channel))
        };
        let begun = timeout(left, beginning).await;
        let begun = begun.unwrap_or_else(|_| Err(silent("open a shell on", target)));
        begun.inspect_err(|_| self.slot(target).session().iter().for_each(|it| it.doubt()))
    }
}

/// The first result of the old session or of a new login. If the new login fails, the old session is still waited for,
/// unless the host is silent.
async fn either<T>(
    old: impl Future<Output = Option<T>>,
    new: impl Future<Output = Result<T, PortError>>,
) -> Result<T, PortError> {
    let (mut old, mut new) = (pin!(old), pin!(new));
    tokio::select! {
        biased;
        found = &mut old => match found {
            Some(found) => Ok(found),
            None => new.await,
        },
        found = &mut new => match found {
            Err(error) if error.trouble != Trouble::Silent => old.await.ok_or(error),
            found => found,
        },
    }
}

fn silent(wanted: &str, target: &SshTarget) -> PortError {
    let why = format!("{wanted} {}: no answer in time", session::label(target));
    PortError::not_done(Trouble::Silent, why)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use futures::FutureExt;

    use super::*;

    async fn slowly<T>(found: T) -> T {
        tokio::task::yield_now().await;
        found
    }

    fn failure(trouble: Trouble) -> Result<&'static str, PortError> {
        Err(PortError::not_done(trouble, "log in"))
    }

    #[tokio::test]
    async fn slow_session_is_used_if_the_host_refuses_a_new_login() {
        for trouble in [Trouble::Denied, Trouble::Refused, Trouble::Local] {
            assert_eq!(either(slowly(Some("old")), ready(failure(trouble))).await, Ok("old"));
            assert_eq!(either(slowly(None), ready(failure(trouble))).await, failure(trouble));
        }
    }

    #[tokio::test]
    async fn neither_a_hung_session_nor_a_hung_login_delays_the_other() {
        assert_eq!(either(pending(), slowly(Ok("new"))).await, Ok("new"));
        assert_eq!(either(ready(None), slowly(Ok("new"))).await, Ok("new"));
        assert_eq!(either(slowly(Some("old")), pending()).await, Ok("old"));
        let silent = || failure(Trouble::Silent);
        assert_eq!(either(pending(), ready(silent())).now_or_never(), Some(silent()));
    }
}
