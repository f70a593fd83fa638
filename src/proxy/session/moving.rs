//! Follows the route: holds a session between two transactions, and restores it on another server.

use std::time::Duration;

use conclave_core::model::Listed;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{End, Session, state::State};
use crate::{
    backend::{Backend, Found},
    fault::{Fault, Refusal},
    protocol::{ERROR, command},
    registry::Activity,
    route::{Port, Route, Standing},
    shared::Shared,
    sql::{Effects, Unmovable},
};

/// The pause between two tries to connect. A new route ends it.
const RETRY: Duration = Duration::from_millis(100);

/// A session stays on a leaving server for this long if its next command may read the warnings or the row count.
const GRACE: Duration = Duration::from_millis(50);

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
                Err(fault) if fault.is_outage() => why = fault.to_string(),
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

/// Runs work that opens a connection, until `end` or until the route no longer leads to its server.
async fn attempt<T>(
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

    fn is_busy(&self) -> bool {
        self.state.is_in_transaction() || self.statements.is_any_in_use()
    }

    /// Waits for the client's next command, and follows the route meanwhile.
    pub(super) async fn idle(&mut self) -> Result<(), End> {
        self.client.trim();
        self.backend.iter_mut().for_each(|it| it.wire.trim());
        let mut grace = self.state.expects_reader.then(|| Instant::now() + GRACE);
        while self.client.buffered().is_empty() {
            let route = self.shared.route(&mut self.routes);
            let standing = self.standing(&route);
            let is_leaving = standing == Some(Standing::Leaving);
            if standing == Some(Standing::Gone) || is_leaving && grace.is_none() {
                Box::pin(self.leave(&route)).await.map_err(|_| End::Quietly)?;
            }
            if route.is_stopping && !self.is_busy() {
                return Err(End::Quietly);
            }
            tokio::select! {
                biased;
                () = interrupted(&mut self.backend) => Box::pin(self.lose_idle()).await?,
                read = self.client.fill() => read.map_err(|_| End::Quietly)?,
                _ = self.routes.changed() => {}
                () = async { sleep_until(grace.unwrap_or_else(Instant::now)).await }, if is_leaving && grace.is_some() => grace = None,
            }
        }
        Ok(())
    }

    /// Returns once the session has a server that may get its command. `reads_previous`: the command needs the server that
    /// has run the last one.
    pub(super) async fn acquire(&mut self, reads_previous: bool) -> Result<(), End> {
        let (mut end, mut spare, mut has_tried_next) = (None, None, false);
        loop {
            // Only a session that is marked as active may send. A hold that begins after this mark waits for it.
            let is_marked =
                self.backend.is_some() && self.entry.set(self.activity()) != Activity::Waiting;
            let route = self.shared.route(&mut self.routes);
            match self.standing(&route) {
                Some(Standing::Serving) if is_marked => break,
                Some(Standing::Serving) => continue,
                Some(Standing::Leaving)
                    if !self.is_established || reads_previous && !self.state.is_captured() =>
                {
                    break;
                }
                Some(Standing::Leaving | Standing::Gone) => {
                    Box::pin(self.leave(&route)).await?;
                    if self.backend.is_some() && !self.state.is_captured() {
                        // The session is in a transaction, or cannot move. The route may have changed meanwhile.
                        let route = self.shared.route(&mut self.routes);
                        match self.standing(&route) {
                            Some(Standing::Leaving) => break,
                            _ => continue,
                        }
                    }
                }
                Some(Standing::Unknown) | None => {}
            }
            let end = *end.get_or_insert_with(|| Instant::now() + self.shared.settings.wait);
            let mut why = route.obstacle().to_owned();
            if let Some(server) =
                self.shared.target(&route, self.port).filter(|_| self.backend.is_none())
            {
                match Box::pin(self.attach(server, spare.take(), end)).await {
                    Ok(()) => continue,
                    Err(fault) if fault.is_outage() => {
                        (why, self.failed) = (fault.to_string(), Some(server.name.clone()))
                    }
                    Err(fault) => return Err(fault.into()),
                }
            } else if let Some(next) =
                route.next(self.port).filter(|_| !std::mem::replace(&mut has_tried_next, true))
            {
                spare = Box::pin(self.open(next, end)).await.ok();
            }
            tokio::select! {
                biased;
                () = interrupted(&mut self.backend) => Box::pin(self.lose_idle()).await?,
                _ = self.client.closed() => return Err(End::Quietly),
                () = sleep_until(end) => return Err(Refusal::NoServer(self.shared.settings.wait, why).into()),
                _ = self.routes.changed() => {}
                () = sleep(RETRY) => {}
            }
        }
        spare.into_iter().for_each(Backend::quit);
        Ok(())
    }

    async fn open(&self, server: &Listed, end: Instant) -> Result<Backend, Fault> {
        let open = Backend::open(
            self.shared,
            (self.port, server),
            &self.credentials,
            &self.state.database,
        );
        attempt(self.shared, (self.port, server), end, open).await
    }

    /// Gives the session a connection to this server, with the session's state.
    async fn attach(
        &mut self,
        server: &Listed,
        spare: Option<Backend>,
        end: Instant,
    ) -> Result<(), Fault> {
        let mut backend = match spare.filter(|it| it.server == *server) {
            Some(spare) => spare,
            None => self.open(server, end).await?,
        };
        let may_be_read_only =
            self.port == Port::Writer && self.failed.as_ref() == Some(&server.name);
        let (state, is_move) = (&mut self.state, self.is_established);
        let restore = async {
            if may_be_read_only && backend.is_read_only().await? {
                return Err(Fault::ReadOnly);
            }
            let sql = state.restoration();
            match backend.run(command::QUERY, &sql, |ok| state.note_restoration(ok)).await {
                // The server has no session tracking, or the password has expired.
                Err(fault @ Fault::Answered(_)) if !is_move && !fault.is_outage() => {
                    state.unmovable = Some(Unmovable::UnknownState)
                }
                other => drop(other?),
            }
            Ok(())
        };
        attempt(self.shared, (self.port, server), end, restore).await?;
        self.shared.counters.moved.inc_by(is_move.into());
        self.entry.connect(Some((server.clone(), backend.id)));
        (self.backend, self.failed) = (Some(backend), None);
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
            (true, false) => _ = self.entry.set(self.activity()),
            // The connection stays, because the switchover may be undone.
            (true, true) if route.targets(self.port).is_empty() => {
                _ = self.entry.set(Activity::Waiting)
            }
            (true, true) | (false, _) => self.detach()?.into_iter().for_each(Backend::quit),
        }
        Ok(())
    }

    /// Reads the state that only the server knows, if the session is between two transactions and can move.
    async fn capture(&mut self) -> Result<(), Fault> {
        let unknown = Effects { works: true, ..Effects::default() };
        if self.state.is_uncertain() {
            self.run_own(command::PING, &[], &unknown).await?;
        }
        if self.state.is_captured() || self.state.unmovable().is_some() || self.is_busy() {
            return Ok(());
        }
        if let Some(sql) = self.state.size_query() {
            match self.run_own(command::QUERY, &sql, &Effects::default()).await {
                Ok(found) if found.row == b"\x010" => {}
                Err(fault) if fault.is_outage() => return Err(fault),
                Ok(_) | Err(_) => {
                    self.state.unmovable = Some(Unmovable::Variable);
                    return Ok(());
                }
            }
        }
        // After an EOF packet, only an OK packet brings the last changes.
        if self.backend.as_ref().is_some_and(Backend::has_eof) {
            self.run_own(command::PING, &[], &unknown).await?;
            if self.state.unmovable().is_some() {
                return Ok(());
            }
        }
        match self.run_own(command::QUERY, &self.state.capture_query(), &Effects::default()).await {
            Ok(found) => match self.state.capture(&found) {
                Ok(false) => return Ok(()),
                // The client must not go on in the belief that it holds the lock.
                Ok(true) => self.shared.counters.lost.inc(),
                Err(_) if found.row.starts_with(b"\x010") => {
                    self.state.unmovable = Some(Unmovable::Variable);
                    return Ok(());
                }
                Err(_) => self.shared.counters.lost.inc(),
            },
            Err(fault @ Fault::Answered(_)) if !fault.is_outage() => {
                self.state.unmovable = Some(Unmovable::UnknownState);
                return Ok(());
            }
            Err(fault) => return Err(fault),
        };
        Err(Refusal::Unmovable(Unmovable::Lock.words()).into())
    }

    pub(super) fn disconnect(&mut self) -> Option<Backend> {
        self.entry.connect(None);
        self.entry.set(Activity::Waiting);
        self.statements.detach();
        self.backend.take()
    }

    /// Takes the connection from a session that can go on without it.
    fn detach(&mut self) -> Result<Option<Backend>, Refusal> {
        let is_in_use = self.statements.is_any_in_use();
        let lacks =
            self.state.detach().err().or(is_in_use.then_some("an open cursor or long data"));
        match lacks.filter(|_| self.is_established) {
            None => Ok(self.disconnect()),
            Some(words) => {
                self.shared.counters.lost.inc();
                Err(Refusal::Unmovable(words))
            }
        }
    }

    /// The server has closed an idle connection. After `KILL` or `wait_timeout` the session ends, as without a proxy. After
    /// a crash it moves. A new login tells the two apart.
    async fn lose_idle(&mut self) -> Result<(), End> {
        let route = self.shared.route(&mut self.routes);
        let was_serving = self.standing(&route) == Some(Standing::Serving);
        let Some(backend) = self.detach().map_err(|_| End::Quietly)? else { return Ok(()) };
        self.failed = Some(backend.server.name.clone());
        if !was_serving {
            return Ok(());
        }
        let end = Instant::now() + self.shared.settings.wait;
        let probe = async {
            let mut probe = self.open(&backend.server, end).await?;
            let is_read_only =
                attempt(self.shared, (self.port, &backend.server), end, probe.is_read_only())
                    .await?;
            probe.quit();
            if is_read_only && self.port == Port::Writer { Err(Fault::ReadOnly) } else { Ok(()) }
        };
        if probe.await.is_err_and(|fault| fault.is_outage()) {
            return Ok(());
        }
        // MySQL explains an expired `wait_timeout` in a packet of its own.
        match backend.wire.buffered() {
            [_, _, _, sequence, packet @ ..] if packet.first() == Some(&ERROR) => {
                self.client.sequence = *sequence;
                Err(Fault::Answered(packet.to_vec()).into())
            }
            _ => Err(End::Quietly),
        }
    }
}
