//! Follows the route: holds a session between two transactions, and restores it on another server.

use std::{sync::atomic::Ordering, time::Duration};

use conclave_core::model::{Listed, UserVariables};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{End, Session, restore, state::State};
use crate::{
    backend::{Backend, Found},
    fault::{Fault, Refusal},
    inquiry::Inquiry,
    login::Dialogue,
    protocol::{ERROR, error_code},
    registry::{Activity, lock},
    route::{Port, Route, Standing},
    shared::Shared,
    sql::{Effects, Unmovable},
};

/// The pause between two tries to connect. A new route ends it.
const RETRY: Duration = Duration::from_millis(100);

/// A session stays on a leaving server for this long if its next command may read the warnings or the row count.
const GRACE: Duration = Duration::from_millis(50);

/// A command that is held for this long may be one that an open transaction waits for.
const NESTED: Duration = Duration::from_millis(200);

/// The managers report a dead server within this time. Otherwise the server has closed the connection on purpose.
const VERDICT: Duration = Duration::from_millis(2_500);

/// A stopping proxy leaves a new session this much time for its first statements.
const YOUNG: Duration = Duration::from_millis(700);

/// Runs `connect` on a server that takes new sessions, and waits for one if necessary.
pub(crate) async fn first_server<T, F: Future<Output = Result<T, Fault>>>(
    shared: &Shared,
    port: Port,
    connect: impl Fn(Listed) -> F,
) -> Result<T, Fault> {
    let (mut routes, end) = (shared.routes.subscribe(), Instant::now() + shared.settings.wait);
    loop {
        let route = shared.route(&mut routes);
        let mut why = route.obstacle().to_owned();
        if let Some(server) = shared.target(&route, port) {
            match attempt(shared, (port, server), end, connect(server.clone())).await {
                Err(fault) if may_try_again(shared, &fault, server, route.targets(port)) => {
                    why = fault.to_string()
                }
                other => return other,
            }
        }
        tokio::select! {
            biased;
            () = sleep_until(end) => return Err(Refusal::NoServer(shared.settings.wait, why).into()),
            _ = routes.changed() => {}
            () = sleep(RETRY) => {}
        }
    }
}

/// Notes a failed connection to `server`. Returns whether another try may succeed.
fn may_try_again(shared: &Shared, fault: &Fault, server: &Listed, targets: &[Listed]) -> bool {
    fault.is_of_one_server() && shared.servers.avoid(server, targets) || fault.is_outage()
}

/// Runs work that opens a connection, until `end` or until the route no longer leads to its server.
pub(super) async fn attempt<T>(
    shared: &Shared,
    (port, server): (Port, &Listed),
    end: Instant,
    work: impl Future<Output = Result<T, Fault>>,
) -> Result<T, Fault> {
    let is_over = |route: &Route| {
        route.standing(port, server) == Standing::Gone && route.next(port) != Some(server)
    };
    let late =
        || Refusal::NoServer(shared.settings.wait, format!("{} does not answer", server.name));
    timeout_at(end, shared.unless(is_over, work))
        .await
        .map_err(|_| late())?
        .unwrap_or(Err(Fault::Replaced))
}

/// Ends when an idle server connection has been closed, or has sent a packet of its own accord.
async fn interrupted(backend: &mut Option<Backend>) {
    match backend {
        Some(backend) if backend.wire.buffered().is_empty() => drop(backend.wire.fill().await),
        Some(_) => {}
        None => std::future::pending().await,
    }
}

impl Session<'_> {
    pub(super) fn activity(&self) -> Activity {
        match self.state.unmovable() {
            Some(why) => Activity::Unmovable(why),
            None if self.state.is_in_transaction() => Activity::Transaction,
            None => Activity::Active,
        }
    }

    pub(super) fn standing(&self, route: &Route) -> Option<Standing> {
        self.backend.as_ref().map(|it| route.standing(self.port, &it.server))
    }

    pub(super) fn is_busy(&self) -> bool {
        self.state.is_in_transaction() || self.statements.is_any_in_use()
    }

    /// Whether a stopping proxy waits for the session. The end of a lock would not stop the client's other sessions.
    pub(super) fn is_at_work(&self) -> bool {
        self.is_busy() || self.state.holds_lock()
    }

    pub(super) fn note_lock(&mut self) {
        let server = self.backend.as_ref().map(|it| &it.server);
        self.entry
            .set_lock(server.filter(|_| self.state.holds_lock() || self.state.may_hide_lock()));
        self.entry.set_uncertain(self.state.may_prove_unmovable());
    }

    /// Waits for the client's next command, and follows the route meanwhile.
    pub(super) async fn idle(&mut self) -> Result<(), End> {
        self.client.trim();
        self.backend.iter_mut().for_each(|it| it.wire.trim());
        let since = Instant::now();
        self.idle_since = since;
        let mut grace = self.state.expects_reader.then(|| since + GRACE);
        while self.client.buffered().is_empty() {
            let route = self.routes.now(self.shared);
            if let Some(epoch) = route.preparation().filter(|it| Some(*it) != self.prepared) {
                Box::pin(self.prepare(&route, epoch)).await?;
                continue;
            }
            let standing = self.standing(&route);
            let is_leaving = standing == Some(Standing::Leaving);
            if standing == Some(Standing::Gone) || is_leaving && grace.is_none() {
                Box::pin(self.leave(&route)).await.map_err(End::without_packet)?;
            }
            let end = self.end_of_idling(&route, since);
            if end.is_some_and(|it| it <= Instant::now()) {
                if self.backend.is_some() && self.state.may_hide_lock() {
                    // If the capture finds a lock, it ends the client's other sessions.
                    drop(Box::pin(self.capture()).await);
                }
                return Err(End::Quietly);
            }
            let (alarm, is_detached) =
                (grace.filter(|_| is_leaving).or(end), self.backend.is_none());
            tokio::select! {
                biased;
                () = interrupted(&mut self.backend) => Box::pin(self.lose_idle()).await?,
                () = self.entry.killed(), if is_detached => return Err(End::Quietly),
                read = self.client.fill() => read.map_err(|_| End::Left)?,
                _ = self.routes.changed() => {}
                () = async { sleep_until(alarm.unwrap_or(since)).await }, if alarm.is_some() => grace = None,
            }
        }
        Ok(())
    }

    /// When the proxy itself closes an idle session. Between two servers, no server applies `wait_timeout`.
    fn end_of_idling(&self, route: &Route, since: Instant) -> Option<Instant> {
        if route.is_stopping && !self.is_at_work() && !self.entry.shares_lock() {
            return Some(self.began + YOUNG);
        }
        let seconds = self.backend.is_none().then(|| self.state.known.get("wait_timeout"))?;
        since.checked_add(Duration::from_secs(str::from_utf8(seconds).ok()?.parse().ok()?))
    }

    /// Whether the session may use the old primary during a hold, because a transaction may wait for it. That ends well before the
    /// leader stops waiting. A session that has ended a transaction during this hold may not begin another one.
    fn passes_hold(&mut self, route: &Route, since: Instant, effects: &Effects) -> bool {
        let limit =
            Duration::from_millis(route.routing.as_ref().map_or(0, |it| it.hold_ms)) * 2 / 3;
        let passes = self.port == Port::Writer
            && !route.is_cut_off
            && route.hold().is_some()
            && (route.hold() != self.transaction_in
                || !self.state.would_begin_transaction(effects))
            && (self.passed == route.hold() || since.elapsed() >= NESTED)
            && lock(&self.shared.held_since).elapsed() < limit
            && self.entry.pass_hold();
        if passes {
            self.passed = route.hold();
        }
        passes
    }

    /// The usual case of [`Session::acquire`], which needs no wait.
    pub(super) fn is_served(&mut self) -> bool {
        // Only a session that is marked as active may send. A hold that begins after this mark waits for it.
        let is_marked =
            self.backend.is_some() && self.entry.set(self.activity()) != Activity::Waiting;
        let route = self.routes.now(self.shared);
        is_marked && self.standing(&route) == Some(Standing::Serving)
    }

    /// Returns once the session has a server that may get its command. A command that reads the warnings or the row count
    /// needs the server that has run the last one.
    pub(super) async fn acquire(
        &mut self,
        effects: &Effects,
        mut spare: Option<Backend>,
    ) -> Result<(), End> {
        let (since, mut has_tried_next) =
            (Instant::now(), !self.is_established || self.state.calls_at_login);
        let end = since + self.shared.settings.wait;
        while !self.is_served() {
            let route = self.routes.now(self.shared);
            match self.standing(&route) {
                Some(Standing::Serving) => continue,
                Some(Standing::Leaving)
                    if !self.is_established
                        || effects.reads_previous && !self.state.is_captured() =>
                {
                    break;
                }
                Some(Standing::Leaving | Standing::Gone) => {
                    Box::pin(self.leave(&route)).await?;
                    if self.backend.is_some() && !self.state.is_captured() {
                        // The session is in a transaction, or cannot move. The route may have changed meanwhile.
                        let route = self.routes.now(self.shared);
                        match self.standing(&route) {
                            Some(Standing::Leaving) => break,
                            _ => continue,
                        }
                    }
                }
                Some(Standing::Unknown) | None => {}
            }
            let (mut why, passes) =
                (route.obstacle().to_owned(), self.passes_hold(&route, since, effects));
            if passes && self.backend.is_some() {
                break;
            }
            let held = route.routing.as_ref().and_then(|it| it.primary.as_ref()).filter(|_| passes);
            let ready = spare
                .as_ref()
                .and_then(|spare| route.targets(self.port).iter().find(|it| **it == spare.server));
            if let Some(server) = held
                .or(ready)
                .or_else(|| self.shared.target(&route, self.port))
                .filter(|_| self.backend.is_none())
            {
                match Box::pin(self.attach((&route, server), spare.take(), end)).await {
                    Ok(()) => continue,
                    Err(fault)
                        if may_try_again(self.shared, &fault, server, route.targets(self.port)) =>
                    {
                        self.entry.set(Activity::Waiting);
                        (why, self.failed) = (fault.to_string(), Some(server.name.clone()))
                    }
                    Err(fault) => return Err(fault.into()),
                }
            } else if let Some(next) =
                route.next(self.port).filter(|_| !std::mem::replace(&mut has_tried_next, true))
            {
                spare = Box::pin(self.open((&route, next), end)).await.ok();
            }
            tokio::select! {
                biased;
                () = interrupted(&mut self.backend) => Box::pin(self.lose_idle()).await?,
                () = self.client.left() => return Err(End::Left),
                () = sleep_until(end) => return Err(Refusal::NoServer(self.shared.settings.wait, why).into()),
                _ = self.routes.changed() => {}
                () = sleep(RETRY) => {}
            }
        }
        spare.into_iter().for_each(Backend::quit);
        Ok(())
    }

    /// A new connection. For a move, it has the session's state.
    async fn open(
        &self,
        (route, server): (&Route, &Listed),
        end: Instant,
    ) -> Result<Backend, Fault> {
        let Self { shared, port, credentials, state, .. } = self;
        let open = async {
            let database = &state.known.database;
            let mut backend = if self.is_established && credentials.secret.is_some() {
                credentials.log_in_again(shared, (*port, server), database, &shared.round()).await?
            } else {
                Backend::open(shared, (*port, server), credentials, database).await?
            };
            if *port == Port::Reader && self.needs_its_rows() {
                let primary = route
                    .routing
                    .as_ref()
                    .and_then(|it| it.primary.as_ref())
                    .ok_or(Fault::Replaced)?;
                if primary != server {
                    let primary = attempt(
                        shared,
                        (Port::Writer, primary),
                        end,
                        Backend::open(shared, (Port::Writer, primary), credentials, &[]),
                    )
                    .await?;
                    restore::catch_up(
                        &mut backend,
                        primary,
                        (end - Instant::now()).saturating_sub(RETRY),
                    )
                    .await?;
                }
            }
            if self.is_established {
                restore::restore(&mut backend, &state.known).await?;
            }
            Ok(backend)
        };
        attempt(shared, (*port, server), end, open).await
    }

    /// A connection up to the server's challenge, which only the client can answer.
    async fn open_first(&mut self, server: &Listed, end: Instant) -> Result<Backend, Fault> {
        let Self { shared, port, credentials, state, client, .. } = self;
        let watch = async {
            client.closed().await;
            credentials.has_left.store(true, Ordering::Relaxed);
            std::future::pending().await
        };
        let open = Backend::open(shared, (*port, server), credentials, &state.known.database);
        tokio::select! {
            biased;
            never = watch => never,
            opened = attempt(shared, (*port, server), end, open) => opened,
        }
    }

    fn needs_its_rows(&self) -> bool {
        self.state.has_worked && !self.shared.settings.allows_stale_moves
    }

    /// Gives the session a connection to this server.
    async fn attach(
        &mut self,
        (route, server): (&Route, &Listed),
        spare: Option<Backend>,
        end: Instant,
    ) -> Result<(), Fault> {
        let last_loss = route.routing.as_ref().and_then(|it| it.last_loss);
        if last_loss > self.last_loss && self.needs_its_rows() {
            return Err(Refusal::Stale.into());
        }
        let mut backend = match spare.filter(|it| it.server == *server) {
            Some(spare) => spare,
            None if !self.is_established && self.credentials.secret.is_none() => {
                self.open_first(server, end).await?
            }
            None => self.open((route, server), end).await?,
        };
        let Self {
            shared, port, client, credentials, state, is_established, writes_at_login, ..
        } = self;
        let may_be_read_only = *port == Port::Writer
            && (route.is_unconfirmed || self.failed.as_ref() == Some(&server.name));
        let mut dialogue = Dialogue { shared, client, backend: &mut backend, credentials };
        let mut end = end;
        if !*is_established {
            // A hold waits for the client's answer, and the client's time does not count as a wait for a server.
            self.entry.set(Activity::Active);
            let began = Instant::now();
            dialogue.authenticate(*port).await?;
            end += began.elapsed();
        }
        let checks = async {
            if may_be_read_only && dialogue.backend.is_read_only().await? {
                return Err(Fault::ReadOnly);
            }
            if !*is_established {
                dialogue.check_transport(*port).await?;
                *writes_at_login = restore::start(dialogue.backend, state, true).await?;
            }
            Ok(())
        };
        match attempt(shared, (*port, server), end, checks).await {
            Err(fault) if fault.is_outage() && credentials.secret.is_none() => {
                return Err(Refusal::Lost(fault.to_string()).into());
            }
            other => other?,
        }
        if self.is_established && self.entry.would_outlive_lock(server) {
            backend.quit();
            self.shared.counters.lost.inc();
            return Err(Refusal::Unmovable(Unmovable::LostLock.words()).into());
        }
        self.idle_since = Instant::now();
        self.state.unmovable =
            self.state.unmovable.or(self.credentials.secret.is_none().then_some(Unmovable::Login));
        self.shared.counters.moved.inc_by(self.is_established.into());
        self.entry.connect(Some((server.clone(), backend.id)));
        (self.backend, self.failed, self.last_loss) = (Some(backend), None, last_loss);
        Ok(())
    }

    /// Runs a command of the proxy's own on the session's connection.
    pub(super) async fn run_own(
        &mut self,
        kind: u8,
        text: &[u8],
        effects: &Effects,
    ) -> Result<Found, Fault> {
        let (backend, state, port) =
            (self.backend.as_mut().ok_or(Fault::Replaced)?, &mut self.state, self.port);
        let server = backend.server.clone();
        let work = backend.run(kind, text, |ok| State::note(state, ok, effects));
        self.shared
            .unless(|route| route.standing(port, &server) == Standing::Gone, work)
            .await
            .unwrap_or(Err(Fault::Replaced))
    }

    /// Takes the session as far off its server as the route and the session's state allow.
    async fn leave(&mut self, route: &Route) -> Result<(), End> {
        let is_usable = self.standing(route) == Some(Standing::Leaving)
            && match self.capture().await {
                Ok(()) => true,
                Err(fault) if fault.is_outage() => false,
                Err(fault) => return Err(fault.into()),
            };
        match (is_usable, self.state.is_captured()) {
            (true, false) => {
                self.transaction_in = route.hold();
                self.entry.set(self.activity());
            }
            // The connection stays, because the switchover may be undone.
            (true, true) if route.targets(self.port).is_empty() => {
                _ = self.entry.set(Activity::Waiting)
            }
            (true, true) | (false, _) => self.detach()?.into_iter().for_each(Backend::quit),
        }
        Ok(())
    }

    pub(super) fn disconnect(&mut self) -> Option<Backend> {
        self.entry.connect(None);
        self.entry.set(Activity::Waiting);
        self.statements.detach();
        self.backend.take()
    }

    /// Takes the connection from a session that can go on without it.
    pub(super) fn detach(&mut self) -> Result<Option<Backend>, Refusal> {
        let is_in_use = self.statements.is_any_in_use();
        let lacks =
            self.state.detach().err().or(is_in_use.then_some("an open cursor or long data"));
        match lacks.filter(|_| self.is_established || self.credentials.secret.is_none()) {
            None => {
                if self.is_established && !self.state.is_captured() {
                    self.entry.survive_crash();
                }
                Ok(self.disconnect())
            }
            Some(words) => {
                self.shared.counters.lost.inc();
                Err(Refusal::Unmovable(words))
            }
        }
    }

    /// The server has closed an idle connection. After `KILL` or `wait_timeout` the session ends, as without a proxy. After a crash
    /// it moves. The managers tell the two apart, because a login with an outdated password could lock the account.
    async fn lose_idle(&mut self) -> Result<(), End> {
        // MySQL explains an expired `wait_timeout` in a packet of its own.
        if let Some([_, _, _, sequence, packet @ ..]) =
            self.backend.as_ref().map(|it| it.wire.buffered())
        {
            let fault = Fault::Answered(packet.to_vec());
            if packet.first() == Some(&ERROR) && error_code(packet) == 4031 {
                self.client.sequence = *sequence;
                return Err(fault.into());
            }
        }
        let route = self.routes.now(self.shared);
        let was_serving = self.standing(&route) == Some(Standing::Serving);
        let Some(Backend { server, .. }) = self.detach().map_err(|_| End::Quietly)? else {
            return Ok(());
        };
        self.failed = Some(server.name.clone());
        let is_lost = |route: &Route| {
            !was_serving
                || route.standing(self.port, &server) == Standing::Gone
                || route.routing.as_ref().is_some_and(|it| it.lost.contains(&server.name))
        };
        // A server that answers a manager's inquiry has not crashed.
        let is_up = async {
            let (reply, answer) = tokio::sync::oneshot::channel();
            if was_serving {
                drop(self.shared.inquiries.send(Inquiry {
                    server: server.name.clone(),
                    since: Instant::now(),
                    reply,
                }));
            }
            if !answer.await.is_ok_and(|it| *it != UserVariables::Unknown) {
                std::future::pending::<()>().await;
            }
        };
        self.shared
            .unless(is_lost, async { drop(timeout_at(Instant::now() + VERDICT, is_up).await) })
            .await
            .map_or(Ok(()), |()| Err(End::Quietly))
    }
}
