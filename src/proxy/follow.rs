//! Asks each manager for the routing, and reports the sessions to it.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::model::{Epoch, ProxyAnswer, ProxyReport, Routing, ServerName, UserVariables};
use tokio::{
    sync::{mpsc, watch},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

use crate::{
    ackers,
    inquiry::{self, Inquiry},
    protocol::handshake::Greeting,
    registry::lock,
    route::{Answers, Route},
    shared::{Progress, Shared},
    stored::{self, Stored},
    tls::ToServers,
};

/// A manager answers within half a second, unless it must wait for a majority.
const PATIENCE: Duration = Duration::from_secs(2);

/// The pause after a failed call, and between two checks of the route's age.
const PAUSE: Duration = Duration::from_millis(100);

/// After a start or a pause of this process, the managers get this long to correct its route.
const WAKING: Duration = Duration::from_secs(1);

/// The calls to the managers.
pub trait Managers: Send + Sync + 'static {
    /// It grows when the group gets a new manager. Each manager keeps its number.
    fn count(&self) -> usize;

    /// Gives the report to one manager. The manager answers once its routing differs from `known`, or after a moment.
    fn ask(
        &self,
        manager: usize,
        report: &ProxyReport,
        known: Option<&Routing>,
    ) -> impl Future<Output = Result<ProxyAnswer, String>> + Send;

    /// Makes one manager read the names of the user variables on this server.
    fn user_variables(
        &self,
        manager: usize,
        server: &ServerName,
    ) -> impl Future<Output = Result<UserVariables, String>> + Send;
}

pub(crate) struct Follower<M> {
    shared: Arc<Shared>,
    managers: M,
    answers: Mutex<Answers>,
    /// The first and the last moment of the time in which this process has run without a pause.
    awake: Mutex<(Instant, Instant)>,
}

impl<M: Managers> Follower<M> {
    /// Follows the managers until the returned tasks are dropped.
    pub(crate) fn start(
        shared: Arc<Shared>,
        managers: M,
        inquiries: mpsc::UnboundedReceiver<Inquiry>,
    ) -> (Arc<Self>, JoinSet<()>) {
        let (stored, now) = (
            stored::path(&shared.settings).map(|it| Stored::read(&it)).unwrap_or_default(),
            Instant::now(),
        );
        for greeting in &shared.greetings {
            *lock(greeting) = stored.greeting.as_ref().and_then(|it| Greeting::parse(it).ok());
        }
        shared.drivers.restore(stored.senders);
        let answers = Answers::stored(stored.answer, now).into();
        let (follower, mut tasks) = (
            Arc::new(Self { shared, managers, answers, awake: (now, now).into() }),
            JoinSet::new(),
        );
        let it = follower.clone();
        tasks.spawn(async move {
            inquiry::answer(&it.managers, || lock(&it.answers).latest(), inquiries).await
        });
        tasks.spawn(follower.clone().store());
        let it = follower.clone();
        tasks.spawn(
            async move { for_each(&it.managers, |manager| it.clone().follow(manager)).await },
        );
        tasks.spawn(follower.clone().age());
        tasks.spawn(follower.clone().count_ackers());
        tasks.spawn(crate::trial::answer(follower.shared.clone()));
        tasks.spawn(confirm_holds(follower.shared.clone()));
        tasks.spawn(confirm_preparations(follower.shared.clone()));
        (follower, tasks)
    }

    fn report(&self) -> ProxyReport {
        let settings = &self.shared.settings;
        let route = self.shared.routes.borrow().clone();
        let Progress { prepared, holds, tried } = *self.shared.progress.borrow();
        ProxyReport {
            // A switchover must wait for this proxy and for its successor.
            name: settings.name.clone()
                + if *self.shared.is_replaced.borrow() { " (stopping)" } else { "" },
            version: env!("CARGO_PKG_VERSION").into(),
            primary: route.routing.as_ref().and_then(|it| Some(it.primary.as_ref()?.name.clone())),
            holds,
            tried: Some(tried),
            prepared: prepared.or(Some(Epoch(0))),
            unknown_keys: self.shared.servers.unknown_keys(),
            cached_logins: self.shared.drivers.cached_logins(),
            ..self.shared.registry.report()
        }
    }

    async fn follow(self: Arc<Self>, manager: usize) {
        let note = |sent, mut answer: ProxyAnswer| {
            // The sessions must know of a lost lock before they see the new primary.
            let locks = std::mem::take(&mut answer.foreign_locks);
            self.shared.registry.note_foreign_locks(&locks, &answer.routing);
            if let Some(trial) = answer.trial.take() {
                self.shared.trial.send_if_modified(|last| {
                    let id = trial.id;
                    last.replace(trial).is_none_or(|it| it.id != id)
                });
            }
            lock(&self.answers).note(manager, sent, answer);
            self.publish();
        };
        let progress = self.shared.progress.subscribe();
        keep_asking((&self.managers, manager), progress, || self.report(), note).await;
    }

    async fn age(self: Arc<Self>) {
        loop {
            sleep(PAUSE).await;
            self.publish();
        }
    }

    async fn count_ackers(self: Arc<Self>) {
        let known = || {
            let answers = lock(&self.answers);
            let is_needed = answers.keeps_route() && !answers.is_confirmed(Instant::now());
            (answers.newest().map(|it| it.ackers.clone()).unwrap_or_default(), is_needed)
        };
        ackers::watch(known, |is_isolated| lock(&self.answers).is_isolated = is_isolated).await;
    }

    /// Writes each new route to the disk, until a successor owns the file.
    async fn store(self: Arc<Self>) {
        let Some(path) = stored::path(&self.shared.settings) else { return };
        let mut last = Stored::default();
        while !*self.shared.is_replaced.borrow() {
            let stored = self.to_store();
            if stored != last {
                last = stored.clone();
                let file = path.clone();
                if let Ok(Err(error)) =
                    tokio::task::spawn_blocking(move || stored.write(&file)).await
                {
                    tracing::warn!(
                        "cannot write {}: {error}; without a writable --state-dir, the next start needs a manager",
                        path.display()
                    );
                }
            }
            sleep(PAUSE).await;
        }
    }

    fn to_store(&self) -> Stored {
        let answers = lock(&self.answers);
        let answer =
            answers.strictest().zip(answers.routing(Instant::now())).map(|(it, routing)| {
                ProxyAnswer {
                    routing,
                    confirmed_us: None,
                    tls_keys: answers.tls_keys(),
                    keeps_route: answers.keeps_route(),
                    ackers: answers.newest().unwrap_or(it).ackers.clone(),
                    ..it.clone()
                }
            });
        let greeting = self.shared.greetings.iter().find_map(|it| lock(it).clone());
        Stored {
            answer,
            senders: self.shared.drivers.senders(),
            greeting: greeting.map(|it| Greeting { id: 0, nonce: vec![b'-'; 20], ..it }.packet()),
        }
    }

    /// A route that is kept without the managers is valid for a moment at a time, so that a pause of this process ends it.
    fn valid_until(&self, answers: &Answers, now: Instant) -> Instant {
        let mut awake = lock(&self.awake);
        *awake = (if now - awake.1 > PATIENCE { now } else { awake.0 }, now);
        let is_kept = answers.keeps_route() && !answers.is_isolated;
        match answers.valid_until(self.shared.started).filter(|_| !is_kept) {
            Some(end) => end,
            None if answers.is_confirmed(now) || now - awake.0 >= WAKING => now + PATIENCE,
            None => now,
        }
    }

    fn publish(&self) {
        let (shared, answers) = (&self.shared, lock(&self.answers));
        let Some(strictest) = answers.strictest() else { return };
        let mut tls = lock(&shared.to_servers);
        let keys = answers.tls_keys();
        if !tls.as_ref().is_some_and(|it| it.is_for(strictest, &keys)) {
            *tls = Some(Arc::new(ToServers::of(strictest.ssl_mode, &strictest.ssl_ca, keys)));
        }
        let now = Instant::now();
        let valid_until = self.valid_until(&answers, now);
        let (routing, is_cut_off, is_unconfirmed) =
            (answers.routing(now), now >= valid_until, !answers.is_confirmed(now));
        shared.routes.send_if_modified(|route| {
            let new = Route { routing, is_cut_off, is_unconfirmed, is_stopping: route.is_stopping };
            let is_new = new != **route;
            if is_new {
                log(&new);
                if new.hold() != route.hold() {
                    *lock(&shared.held_since) = now;
                }
                *route = Arc::new(new);
            }
            is_new
        });
        // A session that sees the new time must also see the new route.
        shared.set_valid_until(valid_until);
    }

    /// Tells the managers that this proxy has stopped.
    pub(crate) async fn leave(self: Arc<Self>) {
        let mut calls = JoinSet::new();
        for manager in 0..self.managers.count() {
            let (follower, report) =
                (self.clone(), ProxyReport { has_stopped: true, ..self.report() });
            calls.spawn(async move {
                drop(timeout(PATIENCE, follower.managers.ask(manager, &report, None)).await)
            });
        }
        calls.join_all().await;
    }
}

/// Runs one task for each manager, also for those that join the group later.
pub(crate) async fn for_each<F>(managers: &impl Managers, task: impl Fn(usize) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let mut tasks = JoinSet::new();
    loop {
        // No task ends.
        let new = tasks.len()..managers.count();
        new.for_each(|manager| _ = tasks.spawn(task(manager)));
        sleep(PATIENCE).await;
    }
}

/// Asks one manager again and again. `note` gets each answer, with the time at which its call was sent. A change of
/// `progress` ends the running call, so that the manager gets the new report at once.
pub(crate) async fn keep_asking(
    (managers, manager): (&impl Managers, usize),
    mut progress: watch::Receiver<Progress>,
    report: impl Fn() -> ProxyReport,
    note: impl Fn(Instant, ProxyAnswer),
) {
    let (mut known, mut trouble) = (None, None);
    loop {
        progress.mark_unchanged();
        let (report, sent) = (report(), Instant::now());
        let answer = tokio::select! {
            answer = timeout(PATIENCE, managers.ask(manager, &report, known.as_ref())) => answer,
            _ = progress.changed() => continue,
        };
        let silence = |_| Err(format!("manager {} of the list does not answer", manager + 1));
        match answer.unwrap_or_else(silence) {
            Ok(answer) => {
                if trouble.take().is_some() {
                    tracing::info!("manager {} of the list answers again", manager + 1);
                }
                known = Some(answer.routing.clone());
                note(sent, answer);
            }
            Err(why) => {
                if trouble.as_ref() != Some(&why) {
                    tracing::warn!("{why}");
                }
                (known, trouble) = (None, Some(why));
                sleep(PAUSE).await;
            }
        }
    }
}

fn log(route: &Route) {
    match route.routing.as_ref().filter(|_| !route.is_cut_off) {
        None => tracing::warn!("{}; commands wait", route.obstacle()),
        Some(_) if route.is_unconfirmed => {
            tracing::warn!("the proxy reaches no majority of the managers, and keeps its route")
        }
        Some(routing) => {
            let readers: Vec<&str> = routing.readers.iter().map(|it| it.name.as_str()).collect();
            let primary = routing.primary.as_ref().map(|it| it.name.as_str());
            tracing::info!(primary, writes = ?routing.writes, readers = readers.join(","), "the route has changed");
        }
    }
}

/// Notes the moment at which all writers wait for a switchover.
async fn confirm_holds(shared: Arc<Shared>) {
    let mut routes = shared.routes.subscribe();
    loop {
        let settled = shared.registry.settled.notified();
        let hold = routes.borrow_and_update().hold();
        let is_due = hold.is_some() && hold != shared.progress.borrow().holds;
        if is_due && shared.registry.is_settled() {
            shared.progress.send_modify(|it| it.holds = hold);
        }
        tokio::select! {
            () = settled, if is_due => {}
            _ = routes.changed() => {}
        }
    }
}

/// Notes the moment at which the idle writers have left the primary.
async fn confirm_preparations(shared: Arc<Shared>) {
    let mut routes = shared.routes.subscribe();
    loop {
        let asked = routes.borrow_and_update().preparation();
        match asked.filter(|_| asked != shared.progress.borrow().prepared) {
            None => drop(routes.changed().await),
            Some(epoch) if shared.registry.is_prepared(epoch) => {
                shared.progress.send_modify(|it| it.prepared = asked)
            }
            Some(_) => sleep(PAUSE / 20).await,
        }
    }
}
