//! Relays one command and its reply. A command is sent once at most.

use std::sync::Arc;

use tokio::time::{Instant, sleep_until};

use super::{
    End, Session, restore,
    snapshot::spelled,
    state::{State, TRACK, is_copied},
    statements::Statement,
};
use crate::{
    backend::{Backend, Found},
    fault::{Fault, Refusal},
    memory,
    protocol::{
        FULL_FRAME, Reader, command,
        handshake::{Login, MULTI_STATEMENTS, SESSION_TRACK},
        ok::{Change, OkPacket},
        reply::{Packet, Reply},
        status::{CURSOR_EXISTS, LAST_ROW_SENT},
    },
    registry::Victim,
    released::Watch,
    route::{Port, Route, Standing},
    sql::{Effects, Unmovable},
    wire::Wire,
};

/// The changes of session state that the client gets. The others are reported only at the proxy's request.
pub(super) fn wanted(login: &Login, state: &State) -> impl Fn(&Change<'_>) -> bool + use<> {
    let (is_capable, tracks) = (login.has(SESSION_TRACK), state.tracks);
    move |change| {
        is_capable
            && match change {
                Change::Variable { name, .. } => is_copied(name),
                Change::Database(_) | Change::Other => true,
                Change::Something | Change::Characteristics(_) | Change::TablesLocked(_) => tracks,
            }
    }
}

/// A row with the single value 0: as text, and as the two sizes of a binary number.
const ZEROS: [&[u8]; 3] = [b"\x010", &[0; 6], &[0; 10]];

/// The end of a reply.
#[derive(Default)]
struct Outcome {
    has_failed: bool,
    status: u16,
    /// A row has had the single value 0.
    has_zero: bool,
    /// The server's id of a prepared statement, and the number of its parameters.
    prepared: Option<(u32, u16)>,
}

impl Session<'_> {
    pub(super) async fn command(&mut self, mut packet: Vec<u8>) -> Result<(), End> {
        let kind = *packet.first().ok_or(Fault::Malformed)?;
        let names_statement =
            [command::EXECUTE, command::LONG_DATA, command::CLOSE, command::RESET, command::FETCH]
                .contains(&kind);
        let id = names_statement.then(|| self.statements.id_in(&packet)).flatten();
        let mut effects = match kind {
            command::QUIT => return Err(End::Left),
            command::CHANGE_USER => return Box::pin(self.change_user(&packet[1..])).await,
            command::CLOSE => return self.close_statement(id).await,
            command::QUERY => Arc::new(self.state.scan(&packet[1..])),
            command::EXECUTE => {
                self.statements.get(id).map(|it| it.effects.clone()).unwrap_or_default()
            }
            _ if Reply::to(&packet, true).is_none() => {
                return Ok(self.client.send(&Refusal::Command(kind).packet()).await?);
            }
            _ => Arc::default(),
        };
        if let Some((victim, _)) = effects.kill {
            self.shared.registry.cancel(victim, &self.credentials.login.user);
        }
        if !self.is_served() {
            Box::pin(self.acquire(&effects, None)).await.map_err(End::without_packet)?;
            if self.entry.is_cancelled() {
                return Err(Refusal::Cancelled.into());
            }
        }
        if self.entry.is_ended() {
            self.shared.counters.lost.inc();
            return Err(End::Lost(Refusal::Unmovable(Unmovable::LostLock.words()).into()));
        }
        if effects.reads_connection_id {
            self.entry.tell_id();
        }
        if let Some(soft) = self.with_soft_kills(&packet, &effects) {
            packet = soft;
            if packet[0] == command::QUERY {
                effects = Arc::new(self.state.scan(&packet[1..]));
            }
        }
        let relayed = self.relay(&mut packet, (names_statement, id), &effects).await;
        self.note_lock();
        if effects.uses_database
            || effects.assigned.iter().any(|it| it != "autocommit")
            || [command::INIT_DB, command::RESET_CONNECTION].contains(&kind)
        {
            self.note_login();
        }
        let Err(fault) = relayed else {
            self.entry.set(self.activity());
            return Ok(());
        };
        let is_in_doubt =
            matches!(fault, Fault::Refused(Refusal::Lost(_) | Refusal::Unacknowledged));
        self.shared.counters.lost.inc_by((fault.is_outage() || is_in_doubt).into());
        let is_lost = fault.is_outage() || matches!(fault, Fault::Refused(Refusal::Forgotten(_)));
        Err(if is_lost { End::Lost(fault) } else { End::Failed(fault) })
    }

    /// The form of a command that releases no waiting commit of MariaDB; `None`: the command needs no change.
    fn with_soft_kills(&self, packet: &[u8], effects: &Effects) -> Option<Vec<u8>> {
        self.backend.as_ref().filter(|it| it.is_mariadb)?;
        let (&kind, text) = packet.split_first()?;
        let (kind, text) = match kind {
            command::QUERY if effects.may_kill => (kind, self.state.softened(text)),
            command::PREPARE if self.state.scan(text).may_kill => (kind, self.state.softened(text)),
            command::PROCESS_KILL => {
                (command::QUERY, format!("KILL SOFT {}", Reader(text).u32().ok()?).into_bytes())
            }
            _ => return None,
        };
        Some([&[kind][..], &text].concat())
    }

    async fn relay(
        &mut self,
        packet: &mut Vec<u8>,
        (names_statement, id): (bool, Option<u32>),
        effects: &Effects,
    ) -> Result<(), Fault> {
        let kind = packet[0];
        self.state.admit(effects)?;
        if names_statement {
            // The client counts the types as sent, even if the statement cannot be prepared again.
            self.statements
                .get(id)
                .filter(|_| kind == command::EXECUTE)
                .into_iter()
                .for_each(|it| it.complete(packet));
            // The server itself refuses an unknown statement, because no statement has the id zero.
            let server_id = match self.server_id(id).await {
                Err(Fault::Answered(error)) if kind != command::LONG_DATA => {
                    return self.client.send(&error).await;
                }
                Err(Fault::Answered(error)) => return Err(Fault::Answered(error)),
                other => other?,
            };
            packet.get_mut(1..5).ok_or(Fault::Malformed)?.copy_from_slice(&server_id.to_le_bytes());
        }
        if (effects.kill.is_some() || kind == command::PROCESS_KILL)
            && Box::pin(self.translate_kill(packet, effects)).await?
        {
            return Ok(());
        }
        let own_id = if kind == command::PREPARE { self.statements.next_id() } else { 0 };
        let runs_statements = !matches!(
            kind,
            command::PING | command::PREPARE | command::RESET | command::STATISTICS
        );
        let is_in_transaction = self.state.is_in_transaction();
        if runs_statements {
            self.state.begin(effects);
        }
        // A ping may bring the changes of the statement before it.
        let unknown = Effects { works: true, ..Effects::default() };
        let outcome = match self
            .exchange(packet, own_id, if runs_statements { effects } else { &unknown })
            .await
        {
            Err(fault)
                if fault.is_outage()
                    && runs_statements
                    && effects.may_commit(is_in_transaction) =>
            {
                return Err(Refusal::Lost(fault.to_string()).into());
            }
            other => other?,
        };
        if runs_statements {
            self.state.end(effects, outcome.has_failed);
            if effects.returns_lock && outcome.has_zero {
                self.state.miss_lock();
            }
            self.note_lock();
        }
        // The client gets its reply before the proxy sends commands of its own.
        self.client.flush().await?;
        if let Some(statement) = self.statements.get(id) {
            statement.is_in_use = kind == command::LONG_DATA
                || outcome.status & (CURSOR_EXISTS | LAST_ROW_SENT) == CURSOR_EXISTS;
        }
        if let Some((server_id, parameters)) = outcome.prepared {
            let (sql, database) = (packet.split_off(1), self.state.known.database.clone());
            let effects = Arc::new(self.state.scan(&sql));
            let mut share = self.memory.take().unwrap_or_else(|| self.shared.memory.share());
            let has_room = sql.len() <= memory::SMALL || share.keep(sql.len());
            self.statements.insert(Statement {
                sql: has_room.then_some(sql),
                database,
                parsing: self.state.parsing(),
                effects,
                parameters,
                server_id: Some(server_id),
                _memory: has_room.then_some(share),
                ..Statement::default()
            });
        }
        match kind {
            command::SET_OPTION if !outcome.has_failed => {
                let flags = &mut self.credentials.login.capabilities;
                *flags = if packet.get(1) == Some(&0) {
                    *flags | MULTI_STATEMENTS
                } else {
                    *flags & !MULTI_STATEMENTS
                };
                Ok(())
            }
            command::RESET_CONNECTION if !outcome.has_failed => {
                self.statements.clear();
                self.state.reset();
                // MySQL resets the character set to the server's default, and a new login would not.
                let backend = self.backend.as_mut().ok_or(Fault::Replaced)?;
                let server = backend.server.clone();
                let is_gone = |route: &Route| route.standing(self.port, &server) == Standing::Gone;
                let start = restore::start(backend, &mut self.state, false);
                let started = Box::pin(self.shared.unless(is_gone, start)).await;
                started.unwrap_or(Err(Fault::Replaced)).map(drop)
            }
            // An error packet carries no changes. MySQL reports those of a procedure in its next OK packet, and MariaDB does not.
            _ if effects.calls
                && outcome.has_failed
                && self.backend.as_ref().is_none_or(|it| it.is_mariadb) =>
            {
                self.state.unmovable.get_or_insert(Unmovable::UnknownState);
                Ok(())
            }
            _ if effects.calls && outcome.has_failed && !effects.changes_tracking => {
                Box::pin(self.run_own(command::PING, &[], effects)).await.map(drop)
            }
            _ if effects.changes_tracking
                || !effects.unreported.is_empty() && !outcome.has_failed =>
            {
                Box::pin(self.track(effects)).await
            }
            _ => Ok(()),
        }
    }

    /// Sends the command, and queues the reply for the client. It ends at once if the managers replace the server.
    async fn exchange(
        &mut self,
        packet: &[u8],
        own_id: u32,
        effects: &Effects,
    ) -> Result<Outcome, Fault> {
        let Backend { wire, server, is_mariadb, .. } =
            self.backend.as_mut().ok_or(Fault::Replaced)?;
        let is_watched = *is_mariadb
            && self.port == Port::Writer
            && self.credentials.secret.is_some()
            && (effects.writes || effects.calls_function || effects.ends_transaction);
        let server = &*server;
        let watch = is_watched.then(|| Watch::new(self.shared, server, &self.credentials));
        let has_eof = !self.credentials.login.has(crate::protocol::handshake::DEPRECATE_EOF);
        let reply = Reply::to(packet, has_eof).ok_or(Fault::Malformed)?;
        let (port, is_wanted) = (self.port, wanted(&self.credentials.login, &self.state));
        let note = |ok: &OkPacket<'_>| {
            self.state.note(ok, effects);
            ok.packet(&is_wanted)
        };
        let work = async {
            wire.command(packet).await?;
            forward((wire, &mut self.client), reply, (own_id, watch), note).await
        };
        let is_gone = |route: &Route| route.standing(port, server) == Standing::Gone;
        tokio::select! {
            biased;
            done = work => done,
            () = self.routes.until(is_gone) => Err(Fault::Replaced),
        }
    }

    /// Switches the session's tracking on again after these statements, and makes the server report their variables.
    async fn track(&mut self, last: &Effects) -> Result<(), Fault> {
        let names = &last.unreported;
        let effects =
            Effects { assigned: names.to_vec(), changes_tracking: true, ..Effects::default() };
        let has_old_names = self.backend.as_ref().is_some_and(|it| it.has_old_names);
        let names = names
            .iter()
            .filter(|name| is_copied(name.as_bytes()))
            .map(|it| spelled(it, has_old_names));
        let assignments: Vec<String> =
            names.map(|name| format!("@@session.{name} = @@session.{name}")).collect();
        // A variable is reported only if tracking was on before the statement.
        let again = (!assignments.is_empty()).then(|| format!("SET {}", assignments.join(", ")));
        // After `SET NAMES`, MariaDB 11.8 reports `collation_connection` under another name until tracking is set again.
        let is_mariadb = self.backend.as_ref().is_some_and(|it| it.is_mariadb);
        for sql in (last.changes_tracking || is_mariadb)
            .then_some(TRACK)
            .into_iter()
            .chain(again.as_ref().map(String::as_bytes))
        {
            match self.run_own(command::QUERY, sql, &effects).await {
                Err(Fault::Answered(_)) => self.state.unmovable = Some(Unmovable::UnknownState),
                other => drop(other?),
            }
        }
        Ok(())
    }

    /// Runs a command of the proxy's own before a client's command. It may take long, so the route is checked again after it.
    async fn prepare_way(&mut self, kind: u8, text: &[u8]) -> Result<Found, Fault> {
        let found = self.run_own(kind, text, &Effects::default()).await?;
        let route = self.routes.now(self.shared);
        matches!(self.standing(&route), Some(Standing::Serving | Standing::Leaving))
            .then_some(found)
            .ok_or(Fault::Replaced)
    }

    /// A statement's id on the server connection. After a move, this prepares the statement again.
    async fn server_id(&mut self, id: Option<u32>) -> Result<u32, Fault> {
        let (sql, database) = match self.statements.get(id) {
            None => return Ok(0),
            Some(Statement { server_id: Some(id), .. }) => return Ok(*id),
            Some(statement) if statement.parsing != self.state.parsing() => {
                return Err(Refusal::Forgotten(
                    "a statement that it had prepared under another sql_mode or character set",
                )
                .into());
            }
            Some(statement) => (
                statement.sql.clone().ok_or(Refusal::Forgotten(
                    "a prepared statement for which --max-memory had no room",
                ))?,
                statement.database.clone(),
            ),
        };
        let present = self.state.known.database.clone();
        let is_elsewhere = !database.is_empty() && database != present;
        if is_elsewhere {
            Box::pin(self.prepare_way(command::INIT_DB, &database)).await?;
        }
        let prepared = Box::pin(self.prepare_way(command::PREPARE, &sql)).await;
        if is_elsewhere && !prepared.as_ref().is_err_and(Fault::is_outage) {
            let back = Box::pin(self.prepare_way(command::INIT_DB, &present)).await;
            back.map_err(|_| Refusal::Forgotten("its default database"))?;
        }
        let server_id = prepared?.id;
        self.statements.get(id).into_iter().for_each(|it| it.server_id = Some(server_id));
        Ok(server_id)
    }

    /// Closing a statement needs no server, and has no reply.
    async fn close_statement(&mut self, id: Option<u32>) -> Result<(), End> {
        let server_id = self.statements.remove(id).and_then(|it| it.server_id);
        if let Some((backend, id)) = self.backend.as_mut().zip(server_id) {
            // A broken connection shows again while the session is idle.
            drop(backend.wire.command(&[&[command::CLOSE][..], &id.to_le_bytes()].concat()).await);
        }
        Ok(())
    }

    /// Replaces a connection id of the proxy's in a `KILL` by the server's. Returns whether the command is done, because
    /// that session is on another server.
    async fn translate_kill(
        &mut self,
        packet: &mut Vec<u8>,
        effects: &Effects,
    ) -> Result<bool, Fault> {
        let (id, bytes) = match (packet[0], &effects.kill) {
            (command::QUERY, Some((id, bytes))) => (*id, bytes.start + 1..bytes.end + 1),
            (command::PROCESS_KILL, _) => (Reader(&packet[1..]).u32()?, 1..5),
            _ => return Ok(false),
        };
        let is_alone = packet[0] != command::QUERY
            || !packet.trim_ascii_end().split_last().is_some_and(|(_, it)| it.contains(&b';'));
        let (server, id) = match self.shared.registry.victim(
            id,
            &self.credentials.login.user,
            self.backend.as_ref().map(|it| &it.server.name),
        ) {
            Some(Victim::Connected(server, id)) => (server, id),
            Some(Victim::Moved) => {
                return self.client.send(&Refusal::MovedId(id).packet()).await.map(|()| true);
            }
            Some(Victim::Detached(killed)) if is_alone => {
                if !packet.windows(5).any(|it| it.eq_ignore_ascii_case(b"query")) {
                    killed.notify_one();
                }
                // The server's OK has the status of this session.
                *packet = vec![command::PING];
                return Ok(false);
            }
            Some(Victim::Detached(_)) | None => return Ok(false),
        };
        let is_here = self.backend.as_ref().is_some_and(|it| it.server == server);
        // Other statements in the same command must stay on this server, where that id names another session.
        if !is_here && (!is_alone || self.credentials.secret.is_none()) {
            return Ok(false);
        }
        packet.splice(
            bytes,
            if packet[0] == command::QUERY {
                id.to_string().into_bytes()
            } else {
                id.to_le_bytes().to_vec()
            },
        );
        if is_here {
            return Ok(false);
        }
        let work = async {
            let mut other =
                Backend::open(self.shared, (self.port, &server), &self.credentials, &[]).await?;
            let mut reply = Vec::new();
            other.run(packet[0], &packet[1..], |ok| reply = ok.packet(|_| false)).await?;
            other.quit();
            Ok(reply)
        };
        let late = Refusal::NoServer(
            self.shared.settings.wait,
            format!("{} does not answer", server.name),
        );
        let reply =
            tokio::time::timeout(self.shared.settings.wait, work).await.unwrap_or(Err(late.into()));
        let reply = reply.unwrap_or_else(|fault: Fault| fault.into_packet().unwrap_or_default());
        self.client.send(&reply).await.map(|()| true)
    }
}

/// Copies a reply to the client, whose last packets stay queued. `note` gives the client's form of each OK packet.
async fn forward(
    (server, client): (&mut Wire, &mut Wire),
    mut reply: Reply,
    (own_id, mut watch): (u32, Option<Watch<'_>>),
    mut note: impl FnMut(&OkPacket<'_>) -> Vec<u8>,
) -> Result<Outcome, Fault> {
    let mut outcome = Outcome::default();
    while !reply.is_over() {
        let Some(frame) = server.peek() else {
            client.flush().await?;
            let due = watch.as_ref().and_then(|it| it.due);
            tokio::select! {
                biased;
                read = server.fill() => read?,
                // The server then ends a statement that waits for a lock.
                fault = client.closed() => return Err(fault),
                () = async { sleep_until(due.unwrap_or_else(Instant::now)).await }, if due.is_some() => {
                    if let Some(watch) = &mut watch {
                        Box::pin(watch.begin()).await;
                    }
                }
            }
            continue;
        };
        outcome.has_zero |=
            reply.awaits_row() && server.arrived().is_some_and(|it| ZEROS.contains(&it));
        if reply.skips(frame) {
            match server.take_small() {
                Some(packet) => client.queue(packet),
                None => _ = server.pass(client).await?,
            }
            continue;
        }
        let mut packet = match server.take_small() {
            Some(packet) => packet.to_vec(),
            None => server.read(FULL_FRAME).await?,
        };
        match reply.take(&packet)? {
            Packet::Ok(ok) => {
                if let Some(watch) = watch.as_mut().filter(|it| it.due.is_none()) {
                    Box::pin(watch.check()).await?;
                }
                outcome.status = ok.status;
                packet = note(&ok);
            }
            Packet::Error => outcome.has_failed = true,
            Packet::Prepared { id, parameters } => {
                outcome.prepared = Some((id, parameters));
                packet[1..5].copy_from_slice(&own_id.to_le_bytes());
            }
            Packet::Upload => {
                client.send(&packet).await?;
                while !client.pass(server).await? {}
                server.flush().await?;
                continue;
            }
            Packet::Other => {}
        }
        client.queue(&packet);
    }
    Ok(outcome)
}
