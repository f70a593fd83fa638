//! `conclave guard`, on a database host: closes its server when the group is silent (docs/internals/fence-proofs.md).
//!
//! ```text
//!   group --asks--> managers: held, shut out, unwanted
//!     |
//!   Keeper (core) ---> charge: look, close over SQL, kill, or have the address again
//!     `--------------> watchdog: fed as long as the server may be open or is closed
//! ```
//! What it owes when is decided in the core; nothing here waits for anything but its next beat.
//! In `quorum` mode the guard holds no lease, and `quorum.rs` runs instead.

// A process of its own on a database host: it rests and looks at the clock.
#![allow(clippy::disallowed_methods)]

mod charge;
mod group;
pub mod host;
mod memory;
mod quorum;
mod sockets;

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context;
use conclave_core::{
    guard::{Deed, Keeper},
    model::{Backing, Guard, Lease, Micros, Mono},
    ports::Clock,
    state::Word,
};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
    task::JoinSet,
};

pub use self::group::Group;
use self::{
    charge::{Post, Seen},
    group::Answer,
    memory::Memory,
};
use crate::{
    adapters::{mysql::MysqlPort, watchdog::Watchdog},
    clock::SystemClock,
};

/// Reads the password and the TLS files as they are now.
pub type Connector = Arc<dyn Fn() -> Result<Arc<MysqlPort>, String> + Send + Sync>;

/// Becomes `true` when the process must stop.
type Stop = watch::Receiver<bool>;

/// What a guard is started with.
pub struct Settings {
    /// How the managers are asked, and for which server.
    pub group: Group,
    /// MySQL, with this host's own password.
    pub mysql: Connector,
    /// How long the server may take writes without a word from the group.
    pub lease: Lease,
    /// The kernel's watchdog; `None`: without.
    pub watchdog: Option<PathBuf>,
    /// Where it keeps what it has to know after a restart; gone with the next boot.
    pub memory: PathBuf,
}

/// The process: what [`Keeper`] decides is done here.
struct Warden<'a> {
    settings: &'a Settings,
    mysql: Arc<MysqlPort>,
    memory: Memory,
    keeper: Keeper,
    watchdog: Option<Watchdog>,
    /// The previous guard process left the watchdog's timer running, and this one has not opened the device yet.
    is_watchdog_inherited: bool,
    /// Why nothing stands behind this guard.
    unbacked: Option<String>,
    /// How the server starts, as last seen.
    starts_closed: Result<(), String>,
    asked: Option<Mono>,
    is_asking: bool,
    is_acting: bool,
    /// The last deed did not come to its end, which was told.
    is_troubled: bool,
    tasks: JoinSet<Event>,
    /// It was told to stop.
    is_leaving: bool,
    /// The group has taken it off the record.
    is_let_go: bool,
}

enum Event {
    Answered(Mono, Result<Answer, String>),
    /// Asked to take it off the record.
    LetGo(Mono, Result<Answer, String>),
    Done(Mono, Deed, Result<Seen, String>),
}

/// Guards until it is told to stop.
///
/// # Errors
/// It could not start; or its server had to be closed, as the group did not let it go.
pub async fn run(settings: Settings) -> anyhow::Result<()> {
    let stop = stop_on_signal()?;
    let mut service = None;
    loop {
        let is_quorum = Memory::load(&settings.memory)?.is_quorum();
        let warden = (!is_quorum).then(|| Warden::new(&settings)).transpose()?;
        service.get_or_insert_with(crate::run::notify::Service::ready);
        match warden {
            Some(warden) => warden.run(stop.clone()).await?,
            None => quorum::run(&settings, stop.clone()).await?,
        }
        if *stop.borrow() {
            return Ok(());
        }
    }
}

fn stop_on_signal() -> anyhow::Result<Stop> {
    let mut terminate = signal(SignalKind::terminate()).context("listen for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("listen for SIGINT")?;
    let (sender, stop) = watch::channel(false);
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        sender.send_replace(true);
        sender.closed().await;
    });
    Ok(stop)
}

impl<'a> Warden<'a> {
    /// Guards until the process must stop, or until the managers report `quorum` mode.
    async fn run(mut self, mut stop: Stop) -> anyhow::Result<()> {
        let beat = Duration::from(self.keeper.terms().holds()) / 40;
        while !(self.is_leaving && self.keeper.may_leave(self.is_let_go)) {
            tokio::select! {
                Some(event) = self.tasks.join_next() => self.take(event.context("a guard task panicked")?)?,
                () = tokio::time::sleep(beat) => {}
                _ = stop.changed() => {}
            }
            if self.memory.is_quorum() {
                return Ok(());
            }
            self.is_leaving = *stop.borrow();
            self.beat();
        }
        self.leave()
    }

    fn new(settings: &'a Settings) -> anyhow::Result<Self> {
        let memory = Memory::load(&settings.memory)?;
        let before = memory.asked.map(|(asked, lease)| (SystemClock.of_boot(asked), lease));
        let mut warden = Self {
            keeper: Keeper::new(settings.lease, before, memory.has_closed),
            watchdog: None,
            is_watchdog_inherited: before.is_some(),
            unbacked: None,
            starts_closed: Err("the guard has not probed its server yet".into()),
            asked: None,
            is_asking: false,
            is_acting: false,
            is_troubled: false,
            tasks: JoinSet::new(),
            is_leaving: false,
            is_let_go: false,
            mysql: (settings.mysql)().map_err(anyhow::Error::msg)?,
            memory,
            settings,
        };
        if before.is_some() {
            tracing::info!("continuing with the lease of the previous guard process");
            warden.feed(SystemClock.now());
        }
        Ok(warden)
    }

    /// What it tells the managers of itself.
    fn guard(&self) -> Guard {
        let why = self.unbacked.clone().or_else(|| self.starts_closed.clone().err());
        let backing = match (why, &self.settings.watchdog) {
            (None, Some(path)) if self.watchdog.is_some() => {
                Backing::Watchdog { name: path.display().to_string() }
            }
            (why, _) => {
                Backing::Nothing { why: why.unwrap_or_else(|| "its guard has no watchdog".into()) }
            }
        };
        let (run, has_closed) = (self.memory.run.clone(), self.keeper.has_closed());
        Guard { run, lease: self.keeper.terms(), backing, has_closed, keeps_waits: true }
    }

    fn beat(&mut self) {
        let now = SystemClock.now();
        self.feed(now);
        self.ask(now);
        if let Some(deed) = self.keeper.due(now).filter(|_| !self.is_acting) {
            self.act(now, deed);
        }
    }

    /// Opens the device only when a keepalive is allowed. Otherwise a guard that dies after each start would keep its
    /// host alive, and its server writable, beyond the lease.
    fn feed(&mut self, now: Mono) {
        if self.keeper.lease().is_none() || !self.keeper.feeds(now) {
            return;
        }
        if self.watchdog.is_none() && self.unbacked.is_none() {
            self.arm();
        }
        if let Some(Err(error)) = self.watchdog.as_ref().map(Watchdog::feed) {
            tracing::error!(%error, "the guard cannot send a keepalive to the watchdog");
        }
    }

    fn ask(&mut self, now: Mono) {
        let holds = self.keeper.terms().holds();
        let is_due = self.asked.is_none_or(|asked| now.since(asked) >= Micros(holds.0 / 8));
        if self.is_asking || !is_due {
            return;
        }
        (self.is_asking, self.asked) = (true, Some(now));
        let (group, closed_in) = (self.settings.group.clone(), self.keeper.closed_in());
        let (guard, stops) = (self.guard(), self.is_leaving);
        self.tasks.spawn(async move {
            let answer = group.ask(&guard, stops, closed_in, Duration::from(holds) / 4).await;
            if stops { Event::LetGo(now, answer) } else { Event::Answered(now, answer) }
        });
    }

    fn act(&mut self, now: Mono, deed: Deed) {
        // Nobody has told it yet which server it is.
        let Some(charge) = self.memory.charge.clone() else { return };
        self.is_acting = true;
        let had_closed = self.keeper.has_closed();
        self.keeper.begin(deed);
        if self.keeper.has_closed() != had_closed
            && let Err(error) = self.remember()
        {
            tracing::error!(%error, "the guard cannot record that it makes the server read-only");
        }
        // As long as it is asked before it is killed, and the watchdog waits after that.
        let limit = Duration::from(self.keeper.terms().holds()) / 2;
        let post = Post { mysql: self.mysql.clone(), charge, limit };
        if deed == Deed::Kill {
            tracing::warn!("mysqld could not be made read-only, so the guard kills it");
        }
        self.tasks.spawn(async move { Event::Done(now, deed, post.perform(deed).await) });
    }

    fn take(&mut self, event: Event) -> anyhow::Result<()> {
        match event {
            Event::Answered(asked, answer) => {
                self.is_asking = false;
                match answer {
                    Ok(answer) => self.hear(asked, answer)?,
                    Err(why) if self.keeper.is_refused() => tracing::debug!("no lease: {why}"),
                    Err(why) => {
                        tracing::warn!("no lease: {why}; the other managers are asked next");
                        self.keeper.miss();
                    }
                }
            }
            Event::LetGo(asked, answer) => {
                self.is_asking = false;
                match answer {
                    // The attempt may rest on it: it closes the server before it leaves.
                    Ok(answer) if matches!(answer.word, Word::ShutOut { .. }) => {
                        self.hear(asked, answer)?;
                    }
                    answer => self.is_let_go = answer.is_ok(),
                }
            }
            Event::Done(began, deed, seen) => {
                self.is_acting = false;
                self.see(began, deed, seen)?;
            }
        }
        Ok(())
    }

    fn hear(&mut self, asked: Mono, answer: Answer) -> anyhow::Result<()> {
        if self.keeper.is_refused() || self.keeper.word() != Some(answer.word) {
            tracing::info!("the managers answered: {}", said(answer.word));
        }
        // A change of the mode takes a guard off the record, so no proof rests on its lease. Only a grant shows that the
        // mode is the present one.
        let is_quorum = answer.charge.as_ref().is_some_and(|it| it.keeps_waits)
            && (answer.word == Word::Held || self.keeper.lease().is_none());
        let word = if is_quorum { Word::Unwanted } else { answer.word };
        self.keeper.hear(asked, SystemClock.now(), word, answer.may_be_open);
        match self.keeper.lease() {
            Some(_) => self.feed(SystemClock.now()),
            None => self.disarm(),
        }
        if let Some(charge) = answer.charge {
            if self.memory.charge.is_none() {
                charge::is_here(&charge.server)?;
            }
            self.memory.charge = Some(*charge);
        }
        self.remember()
    }

    fn see(&mut self, began: Mono, deed: Deed, seen: Result<Seen, String>) -> anyhow::Result<()> {
        let before = (self.keeper.has_closed(), self.keeper.closed_in());
        let found = seen.as_ref().ok().map(|seen| seen.found);
        self.keeper.see(began, SystemClock.now(), deed, found);
        match seen {
            Ok(Seen { starts_closed, .. }) => {
                self.is_troubled = false;
                self.starts_closed = starts_closed.unwrap_or(self.starts_closed.clone());
            }
            Err(why) if std::mem::replace(&mut self.is_troubled, true) => {
                tracing::debug!("local server: {why}");
            }
            Err(why) => tracing::warn!("local server: {why}"),
        }
        if self.keeper.closed_in() != before.1 {
            self.asked = None; // the managers wait for this
        }
        if deed != Deed::Look && found.is_some_and(|it| it.was_open && it.is_closed) {
            tracing::warn!(
                "the guard made the server read-only: its lease expired, or it is being replaced"
            );
        }
        if self.keeper.has_closed() == before.0 { Ok(()) } else { self.remember() }
    }

    fn remember(&mut self) -> anyhow::Result<()> {
        let lease = self.keeper.lease();
        self.memory.asked = lease.map(|(asked, lease)| (SystemClock.since_boot(asked), lease));
        self.memory.has_closed = self.keeper.has_closed();
        self.memory.save(&self.settings.memory)
    }

    fn arm(&mut self) {
        self.is_watchdog_inherited = false;
        let Some(path) = &self.settings.watchdog else { return };
        match Watchdog::arm(path, self.keeper.terms().watchdog_seconds()) {
            Ok(armed) => (self.watchdog, self.unbacked) = (Some(armed), None),
            Err(why) => {
                tracing::warn!("no watchdog: {why}");
                self.unbacked = Some(why);
            }
        }
    }

    fn disarm(&mut self) {
        // Only an open device can be disarmed.
        if self.is_watchdog_inherited {
            self.arm();
        }
        self.unbacked = None;
        if let Some(Err(error)) = self.watchdog.take().map(Watchdog::disarm) {
            tracing::error!(%error, "the watchdog could not be disarmed: the host may be reset");
        }
    }

    /// What it has closed the next guard tells the managers, which open it again.
    fn leave(mut self) -> anyhow::Result<()> {
        let is_free = self.is_let_go || self.keeper.lease().is_none();
        self.disarm();
        match self.keeper.has_closed() {
            true => Memory::after(&self.memory)?.save(&self.settings.memory)?,
            false => self.memory.forget(&self.settings.memory)?,
        }
        anyhow::ensure!(
            is_free,
            "the guard made the server read-only before exiting, because no manager released its \
             lease"
        );
        Ok(())
    }
}

fn said(word: Word) -> &'static str {
    match word {
        Word::Held => "the lease is granted",
        Word::ShutOut { .. } => "the server is being replaced and must not accept writes",
        Word::Former => "the server was replaced and has not rejoined yet",
        Word::Unwanted => {
            "this guard is not needed: leases are switched off, or a newer guard has replaced it"
        }
    }
}
