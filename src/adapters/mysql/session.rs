//! The cluster's named lock on one server, and who holds it (safety invariant 6).
//!
//! The lock is `conclave.CLUSTER`, taken with `GET_LOCK` on the connection that then acts, so it is
//! held exactly as long as that connection can act. Its holder also shows who it is: for each bit
//! that is set in its epoch and term it holds one more lock, `conclave.CLUSTER.e0` to `.e31` and
//! `.t0` to `.t31`. That needs no table, no write and no performance schema, and anyone can read it
//! back. A holder with a newer epoch and term is left alone; any other is killed. Safety does not
//! rest on that comparison (a newer holder that is killed half-way through showing itself tries
//! again): who has been superseded cannot commit its step. Of another group's managers, which commit in a
//! log of their own, the mark in [`claim`] tells that they have been.

use std::{sync::Arc, time::Duration};

use conclave_core::{
    model::{Channel, Epoch, GtidSet, Mono, ServerFacts, Term, Token, Trail},
    ports::{Clock, Done, Place, PortError, Session, SqlAction, Trouble},
};
use mysql_async::Row;

use super::{
    Held, Shared,
    action::describe,
    claim,
    dialect::{Dialect, Link},
    fault::Fault,
    held_limit, login,
    read::{self, Eye, Sight},
    reply::{Named, Odd},
    standing_deadline, trail,
    wire::Wire,
};
use crate::clock::SystemClock;

/// Bits of the epoch and of the term that a holder shows. Larger numbers are not shown at all.
const BITS: u32 = 32;
/// "No such thread": the holder went by itself.
const NO_SUCH_THREAD: u16 = 1094;

/// The server ends the session of a manager that has vanished after a minute, and the lock with it.
const SETTINGS: &str = "SET SESSION lock_wait_timeout = 2, wait_timeout = 60";

/// Lets all locks of a connection go.
const RELEASE: &str = "SELECT RELEASE_ALL_LOCKS()";
/// A connection that does not let go in this time is closed instead.
const RELEASE_LIMIT: Duration = Duration::from_millis(500);

/// A connection that holds the lock of its cluster on one server. Dropping it lets the lock go.
pub struct MysqlSession {
    pub(super) shared: Arc<Shared>,
    pub(super) place: Place,
    pub(super) wire: Wire,
    pub(super) dialect: Dialect,
    /// The present link, once read.
    pub(super) link: Option<Link>,
    /// The account of that link, by the last look.
    pub(super) link_account: Option<String>,
    /// That link compares its source's certificate with the source's host name.
    pub(super) link_verifies_name: bool,
    /// See [`conclave_core::model::Conditions::rescues_on_own_channel`], by the last look.
    pub(super) rescues_on_own_channel: bool,
    /// The server's outside channels, by the last look.
    pub(super) outside: Vec<Channel>,
    pub(super) eye: Eye,
    /// It keeps the server closed by a lock on its tables, over the end of this step.
    pub(super) is_closing: bool,
    /// What the lock shows; `None`: it holds none.
    shown: Option<(Epoch, Term)>,
    /// [`Session::known`].
    pub(super) known: Option<(Mono, ServerFacts)>,
    /// The last statement has started the receiver, and a brief probe should wait for its login.
    awaits_login: bool,
}

impl MysqlSession {
    /// Over a connection that holds no lock.
    fn over(shared: Arc<Shared>, place: &Place, wire: Wire, eye: Eye) -> Result<Self, Fault> {
        let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
        Ok(Self {
            shared,
            place: place.clone(),
            wire,
            dialect,
            link: None,
            link_account: None,
            link_verifies_name: false,
            rescues_on_own_channel: false,
            outside: Vec::new(),
            eye,
            is_closing: false,
            shown: None,
            known: None,
            awaits_login: false,
        })
    }

    pub(super) async fn unlocked(
        shared: Arc<Shared>,
        place: &Place,
        deadline: Mono,
    ) -> Result<Self, PortError> {
        let target = shared.target(place)?;
        let failed = |fault: Fault| fault.not_done(&format!("connect to {}", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(failed)?;
        wire.run(SETTINGS, deadline).await.map_err(failed)?;
        Self::over(shared, place, wire, Eye::default()).map_err(failed)
    }

    pub(super) async fn lock(
        shared: Arc<Shared>,
        place: &Place,
        token: Token,
        deadline: Mono,
    ) -> Result<Self, PortError> {
        let target = shared.target(place)?;
        let failed = |fault: Fault| fault.not_done(&format!("lock {}", target.label));
        let mut eye = Eye::default();
        let mut begun = None;
        let closing = shared.take_closing(place);
        let mut is_closing = closing.is_some();
        let shown = (token.epoch, token.term);
        if closing.is_none()
            && let Some(held) = shared.take_held(place)
        {
            if held.shown == shown {
                let mut session = Self::over(shared, place, held.wire, held.eye).map_err(failed)?;
                session.shown = Some(shown);
                if let Some((began, facts)) = held.known {
                    session.remember(began, facts);
                }
                return Ok(session);
            }
            release(&shared, place, held).await;
        }
        let idle = || shared.take_idle(place).map(|idle| (idle.wire, idle.eye));
        if let Some((mut wire, known)) = closing.or_else(idle) {
            eye = known;
            let first = standing_deadline(&target, deadline);
            match begin(&mut wire, place, token, first).await {
                Ok(sets) => begun = Some((wire, sets)),
                // Whatever became of it, its connection is gone and the lock with it.
                Err(_) if wire.is_broken() => is_closing = false,
                Err(fault) => return Err(failed(fault)),
            }
        }
        let (mut wire, mut sets) = match begun {
            Some(begun) => begun,
            None => {
                let mut wire = Wire::open(&target, deadline).await.map_err(failed)?;
                let sets = begin(&mut wire, place, token, deadline).await.map_err(failed)?;
                (wire, sets)
            }
        };
        let dialect = Dialect::of(wire.version()).map_err(|why| failed(Fault::Local(why)))?;
        if !is_taken(&sets).map_err(failed)? {
            sets = oust(&mut wire, dialect, place, token, deadline).await?;
        }
        // Asked for behind the lock, so that nobody can have made a newer one and gone on.
        let claim = claim::read(sets.get(1)).map_err(failed)?;
        claim::admit(claim.as_ref(), &place.cluster, &target.label, token)?;
        let mut session = Self::over(shared, place, wire, eye).map_err(failed)?;
        (session.is_closing, session.shown) = (is_closing, Some(shown));
        Ok(session)
    }
}

/// Lets the lock go; the connection goes on as an idle one.
async fn release(shared: &Shared, place: &Place, mut held: Held) {
    if held.wire.run(RELEASE, SystemClock.after(RELEASE_LIMIT)).await.is_ok() {
        shared.put_idle(place, held.wire, held.eye);
    }
}

/// One that is well holds the lock for a moment longer: the next step comes soon, clients may wait for it,
/// and taking a lock takes time.
impl Drop for MysqlSession {
    fn drop(&mut self) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        if self.wire.is_broken() {
            return;
        }
        let (shared, place) = (self.shared.clone(), self.place.clone());
        let eye = std::mem::take(&mut self.eye);
        let wire = self.wire.take();
        if self.is_closing {
            return shared.put_closing(&place, wire, eye);
        }
        let Some(shown) = self.shown else { return shared.put_idle(&place, wire, eye) };
        let (since, known) = (SystemClock.now(), self.known.take());
        let limit = held_limit(wire.target().round_trips(1));
        let before = shared.put_held(&place, Held { wire, eye, shown, known, since });
        runtime.spawn(async move {
            if let Some(before) = before {
                release(&shared, &place, before).await;
            }
            tokio::time::sleep(limit).await;
            if let Some(held) = shared.take_held_back(&place, since) {
                release(&shared, &place, held).await;
            }
        });
    }
}

impl MysqlSession {
    async fn probe(&mut self, sight: Sight, deadline: Mono) -> Result<ServerFacts, PortError> {
        let wanted = || format!("probe {}", self.place.server.name);
        self.known = None;
        if std::mem::take(&mut self.awaits_login)
            && sight == Sight::Brief
            && let Some(link) = &self.link
        {
            let waited = login::wait(&mut self.wire, &link.channel, deadline).await;
            waited.map_err(|fault| fault.not_done(&wanted()))?;
        }
        let began = SystemClock.now();
        let seen = match sight {
            Sight::Whole => self.eye.look(&mut self.wire, deadline).await,
            Sight::Brief => self.eye.glimpse(&mut self.wire, deadline).await,
        };
        let mut facts = seen.map_err(|fault| fault.not_done(&wanted()))?;
        if facts.is_writable() && !self.is_closing {
            let is_locked = read::is_read_locked(&mut self.wire, deadline).await;
            facts.conditions.is_read_locked =
                is_locked.map_err(|fault| fault.not_done(&wanted()))?;
        }
        self.remember(began, facts.clone());
        Ok(facts)
    }

    /// Keeps the facts that the next statements depend on.
    fn remember(&mut self, began: Mono, facts: ServerFacts) {
        self.link_account = facts.replica.as_ref().map(|link| link.account.clone());
        self.link_verifies_name =
            facts.replica.as_ref().is_some_and(|link| link.options.tls_verify);
        self.rescues_on_own_channel = facts.conditions.rescues_on_own_channel;
        self.outside.clone_from(&facts.conditions.outside_channels);
        let old = self.link.take();
        self.link = facts.replica.as_ref().map(|replica| Link::of(&replica.options)).or(old);
        self.known = Some((began, facts));
    }
}

impl Session for MysqlSession {
    async fn look(&mut self, deadline: Mono) -> Result<ServerFacts, PortError> {
        self.probe(Sight::Whole, deadline).await
    }

    async fn glimpse(&mut self, deadline: Mono) -> Result<ServerFacts, PortError> {
        self.probe(Sight::Brief, deadline).await
    }

    fn known(&self) -> Option<(Mono, ServerFacts)> {
        self.known.clone()
    }

    async fn trail(
        &mut self,
        wanted: &GtidSet,
        known: &GtidSet,
        deadline: Mono,
    ) -> Result<Trail, PortError> {
        let read = trail::read(&mut self.wire, self.dialect, (wanted, known), deadline).await;
        let what = || format!("read the logs of {}", self.place.server.name);
        read.map_err(|fault| fault.not_done(&what()))
    }

    async fn act(&mut self, action: &SqlAction, deadline: Mono) -> Result<Done, PortError> {
        let began = SystemClock.now();
        self.known = None;
        // Clients wait for these two, which change neither links nor who is connected.
        if !matches!(action, SqlAction::CloseForWrites { .. } | SqlAction::StopReceiver) {
            self.eye.forget_settled();
        }
        let done = match action {
            SqlAction::CloseForWrites { drain } => self.close_for_writes(*drain, deadline).await,
            SqlAction::CutClients => {
                let cut = self.cut_clients(deadline).await;
                cut.map(|cut| Done { cut, closed_with: None })
            }
            other => self.carry_out_beside_others(other, deadline).await.map(|()| Done::default()),
        };
        // A statement that failed may have taken effect too.
        if matches!(action, SqlAction::Persist { .. }) {
            self.wire.target().cache().seldom.discard(SystemClock.now());
        }
        let (server, took) = (&self.place.server.name, SystemClock.now().since(began));
        tracing::debug!(%server, %took, is_ok = done.is_ok(), "{}", describe(action));
        self.awaits_login = *action == SqlAction::StartReplica
            && matches!(self.dialect, Dialect::Mysql8 { .. })
            && took < login::NEAR;
        done
    }
}

/// Sets the session up, takes the lock if it is free, and asks whose cluster this is.
async fn begin(
    wire: &mut Wire,
    place: &Place,
    token: Token,
    deadline: Mono,
) -> Result<Vec<Vec<Row>>, Fault> {
    let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
    let take = take(&place.cluster.0, shown(dialect, token), 0);
    wire.run(&format!("{SETTINGS}; {take}; {}", claim::ask(&place.cluster)), deadline).await
}

/// Ends the session that holds the lock, unless it is a newer actor's, and goes on as [`begin`].
async fn oust(
    wire: &mut Wire,
    dialect: Dialect,
    place: &Place,
    token: Token,
    deadline: Mono,
) -> Result<Vec<Vec<Row>>, PortError> {
    let (cluster, label) = (&place.cluster.0, wire.target().label.clone());
    let failed = |fault: Fault| fault.not_done(&format!("take lock conclave.{cluster} on {label}"));
    let sets = wire.run(&who(cluster), deadline).await.map_err(failed)?;
    let holder = holder(&sets).map_err(|odd| failed(Fault::Odd(odd.0)))?;
    if let Some(holder) = &holder {
        if let Some(shown) = holder.shown.filter(|shown| *shown > (token.epoch.0, token.term.0)) {
            let why = format!(
                "lock conclave.{cluster} on {label}: held by a newer leader or operation (epoch \
                 {} term {}); this step has epoch {} term {}",
                shown.0, shown.1, token.epoch, token.term
            );
            return Err(PortError::not_done(Trouble::Superseded, why));
        }
        match wire.run(&dialect.kill(holder.connection), deadline).await {
            Ok(_) => {}
            Err(fault) if fault.code() == Some(NO_SUCH_THREAD) => {}
            Err(fault) => return Err(failed(fault)),
        }
    }
    let wait = SystemClock.left(deadline).as_secs().clamp(1, 3600);
    let take = take(cluster, shown(dialect, token), wait);
    let sql = format!("{take}; {}", claim::ask(&place.cluster));
    let sets = wire.run(&sql, deadline).await.map_err(failed)?;
    if is_taken(&sets).map_err(failed)? {
        return Ok(sets);
    }
    let by = holder.map_or_else(
        || "another session".into(),
        |holder| format!("connection {}", holder.connection),
    );
    let why =
        format!("lock conclave.{cluster} on {label}: {by} was killed but still holds the lock");
    Err(PortError::not_done(Trouble::Answered, why))
}

/// Takes the lock, waiting up to `wait` seconds, and with it the locks that show the token. A
/// former holder's end may still be letting go of those one by one, hence the second for each.
fn take(cluster: &str, shown: Option<Vec<String>>, wait: u64) -> String {
    let shown = shown.into_iter().flatten();
    let shown: String =
        shown.map(|mark| format!(", GET_LOCK('conclave.{cluster}.{mark}', 1)")).collect();
    format!(
        "SELECT IF(GET_LOCK('conclave.{cluster}', {wait}) = 1, CONCAT_WS('', 1{shown}), 0) AS held"
    )
}

/// Asks who holds the lock and which of the marks.
fn who(cluster: &str) -> String {
    let marks: String = all_marks()
        .map(|mark| format!(", IS_USED_LOCK('conclave.{cluster}.{mark}') AS {mark}"))
        .collect();
    format!("SELECT IS_USED_LOCK('conclave.{cluster}') AS holder{marks}")
}

fn all_marks() -> impl Iterator<Item = String> {
    ['e', 't'].into_iter().flat_map(|part| (0..BITS).map(move |bit| format!("{part}{bit}")))
}

/// The marks that a session can hold beside the lock.
fn shown(dialect: Dialect, token: Token) -> Option<Vec<String>> {
    marks(token).filter(|_| dialect.has_many_locks())
}

/// The marks of a token; `None` if it is too large to be shown. Epoch zero and term zero have none.
fn marks(token: Token) -> Option<Vec<String>> {
    let (epoch, term) = (token.epoch.0, token.term.0);
    if (epoch | term) >> BITS != 0 {
        return None;
    }
    let of = |part: char, number: u64| {
        (0..BITS).filter(move |bit| number >> bit & 1 == 1).map(move |bit| format!("{part}{bit}"))
    };
    Some(of('e', epoch).chain(of('t', term)).collect())
}

#[derive(Debug, PartialEq, Eq)]
struct Holder {
    connection: u64,
    /// Epoch and term; `None`: it shows nothing.
    shown: Option<(u64, u64)>,
}

/// Reads the reply to [`who`]; `None`: nobody holds the lock any more. Only marks of the same
/// connection count: others belong to a session that is just ending.
fn holder(sets: &[Vec<Row>]) -> Result<Option<Holder>, Odd> {
    let row = sets.first().and_then(|rows| rows.first());
    let row = Named(row.ok_or_else(|| Odd("no reply to IS_USED_LOCK".into()))?);
    let Some(connection) = row.maybe("holder")? else { return Ok(None) };
    let mut numbers = [0_u64; 2];
    for (index, mark) in all_marks().enumerate() {
        if row.maybe(&mark)?.as_ref() == Some(&connection) {
            numbers[index / BITS as usize] |= 1 << (index % BITS as usize);
        }
    }
    let connection = super::reply::parse("IS_USED_LOCK", &connection)?;
    let shown = (numbers != [0, 0]).then_some((numbers[0], numbers[1]));
    Ok(Some(Holder { connection, shown }))
}

fn is_taken(sets: &[Vec<Row>]) -> Result<bool, Fault> {
    let row = sets.first().and_then(|rows| rows.first()).map(Named);
    let held = row.ok_or(Odd("no reply to GET_LOCK".into())).and_then(|row| row.text("held"));
    Ok(held.map_err(|odd| Fault::Odd(odd.0))?.starts_with('1'))
}

#[cfg(test)]
mod tests {
    use conclave_core::model::{Epoch, Term};

    use super::*;

    fn token(epoch: u64, term: u64) -> Token {
        Token { epoch: Epoch(epoch), term: Term(term), seq: 9 }
    }

    #[test]
    fn a_token_is_shown_bit_by_bit() {
        assert_eq!(marks(token(5, 2)), Some(vec!["e0".into(), "e2".into(), "t1".into()]));
        assert_eq!(marks(token(0, 0)), Some(vec![]));
        assert_eq!(marks(token(1 << 32, 1)), None);
        assert_eq!(marks(token(u64::from(u32::MAX), 1)).map(|marks| marks.len()), Some(33));
    }

    #[test]
    fn lock_waits_longer_for_the_next_step_on_a_distant_server() {
        let limit = |ms: u64| held_limit(conclave_core::model::Micros(ms * 1000)).as_millis();
        assert_eq!([0, 4, 32, 300].map(limit), [100, 180, 740, 1100]);
    }

    #[test]
    fn lock_names_fit_into_64_characters() {
        let cluster = "c".repeat(48);
        let longest = all_marks().map(|mark| format!("conclave.{cluster}.{mark}").len()).max();
        assert_eq!(longest, Some(61));
    }

    #[test]
    fn marks_are_taken_only_with_the_lock() {
        assert_eq!(
            take("a", marks(token(1, 2)), 3),
            "SELECT IF(GET_LOCK('conclave.a', 3) = 1, CONCAT_WS('', 1, \
             GET_LOCK('conclave.a.e0', 1), GET_LOCK('conclave.a.t1', 1)), 0) AS held"
        );
        assert_eq!(
            take("a", None, 3),
            "SELECT IF(GET_LOCK('conclave.a', 3) = 1, CONCAT_WS('', 1), 0) AS held"
        );
    }
}
