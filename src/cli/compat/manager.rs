//! `masterha_manager` and `masterha_master_monitor`: stay in front, show how the application is, and end
//! when its master is replaced (0 or 10), or dead (20).
//!
//! ```text
//!   a group is known:  give it the application, let it go on, and follow what it does
//!   none is:           the same with a manager inside this process
//! ```
//! With a group, this process is no more than a window: the group goes on without it.

// It watches in real time.
#![allow(clippy::disallowed_methods)]

use std::time::{Duration, Instant};

use conclave_core::model::{ClusterDefinition, Policy, PromotedPolicy, PromotionRule};

use super::{
    Name, VERSION,
    alone::{self, House},
    check::{self, Copies, Need},
    conf_host::in_force,
    faces::Faces,
    files::{Blocker, Marks},
    folder,
    health::{self, State, StatusFile},
    journal::Journal,
    look::{self, Look},
    manual::Manual,
    options::Given,
    post, signals,
    site::{self, Site},
    stop, story, talk, tell_idle,
};
use crate::{
    api::{
        document::{BallotDocument, ClusterDocument, ReportDocument},
        kind,
        pb::{ClusterApplyRequest, ClusterRequest, FailoverRequest, admin_client::AdminClient},
    },
    cli::{
        Done, Failure, Start,
        reach::{Managers, caller, ensure, tell},
    },
    config::mha::{self, edit},
};

/// Pause between two looks at what the managers say.
const PAUSE: Duration = Duration::from_millis(100);
/// The same while all is well, with a group: its managers are on other hosts.
const CALM: Duration = Duration::from_millis(500);
/// So long a dead master may wait for somebody to replace it before one process gives up.
const HOPELESS: Duration = Duration::from_secs(30);
/// And so long before a group is asked to do it although the last failover is young.
const UNASKED: Duration = Duration::from_secs(3);
/// Nobody begins with servers that would spoil a failover.
const UNFIT: &str =
    "MySQL Replication Health is NOT OK! The errors above give the reasons and the remedies.";
/// `masterha_master_monitor`: the master is dead.
const MASTER_DEAD: u8 = 20;

/// How much of it is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// Watch, and see a failover through.
    Whole,
    /// Only watch.
    Monitor,
}

pub(super) async fn run(given: &Given, start: Start, part: Part) -> Done {
    let name = if part == Part::Whole { Name::Manager } else { Name::MasterMonitor };
    let manual = Manual::of(name);
    let site = Site::of(given)?;
    let journal = site.journal(given);
    let file = StatusFile::of(&site.workdir, site.name());
    std::fs::create_dir_all(&site.workdir)
        .map_err(|error| Failure::refused(format!("make {}: {error}", site.workdir.display())))?;
    site.tell_remarks(&journal);
    journal.info(format!(
        "{} version {VERSION} (conclave {}).",
        name.as_str(),
        env!("CARGO_PKG_VERSION")
    ));
    if let Some(manual) = &manual {
        tell_idle(manual, given, &journal);
    }
    file.show(State::InitializingMonitor, "", &journal);
    let watch = Watch { given, site: &site, journal: &journal, file: &file, part };
    let ended = watch.run(start).await;
    let ended = match ended {
        Ok(code) => Ok(code),
        Err(failure) => {
            journal.error(&failure.text);
            // Whoever ended it does not wait.
            if !failure.is_signal {
                watch.wait_with_error().await;
            }
            // The log has it, and so has the screen.
            let text = journal.file().map_or_else(String::new, |_| failure.text.clone());
            Err(Failure::refused(text))
        }
    };
    file.remove(&journal);
    ended
}

struct Watch<'a> {
    given: &'a Given,
    site: &'a Site,
    journal: &'a Journal,
    file: &'a StatusFile,
    part: Part,
}

/// The manager inside this process, and what goes with it.
struct Alone<'a> {
    house: &'a House,
    marks: &'a Marks,
    definition: &'a ClusterDefinition,
    /// It goes on with what an earlier process was killed in.
    is_resumed: bool,
}

/// What a watched application came to.
enum Ending {
    /// All is as it should be, and nobody wants to know more.
    Well,
    /// Another server takes writes.
    Replaced(Box<ReportDocument>),
    /// An attempt was undone, and the master is still dead.
    Failed(Box<ReportDocument>),
    /// The master is dead, and nobody replaces it: why.
    Dead(String),
}

impl Watch<'_> {
    async fn run(&self, start: Start) -> Done {
        match &self.site.group {
            Some(managers) => {
                if self.part == Part::Whole {
                    self.register(managers).await?;
                }
                let is_health_asked = self.part == Part::Monitor
                    && self.given.has("check_only")
                    && self.given.has("check_repl_health");
                if is_health_asked
                    && !check::ask(self.site, managers, self.given, self.journal).await?
                {
                    return Err(Failure::refused(UNFIT));
                }
                // The group sees a failover through by itself.
                let work = self.follow(managers, None);
                signals::unless_ended(self.journal, || false, work).await
            }
            None => self.run_alone(start).await,
        }
    }

    /// Lets whoever looks at the status see the error for a while.
    async fn wait_with_error(&self) {
        let seconds = self.given.number("wait_on_monitor_error", 0);
        if seconds > 0 {
            self.file.show(State::ConfigError, "", self.journal);
            self.journal.info(format!("Waiting for {seconds} seconds before it ends."));
            tokio::select! {
                () = tokio::time::sleep(Duration::from_secs(seconds)) => {}
                () = signals::told() => {}
            }
        }
    }

    // ---- with a group

    /// Makes the group look after the application, if it does not.
    async fn register(&self, managers: &Managers) -> Result<(), Failure> {
        let name = self.site.cluster.as_str();
        let Some((version, definition)) = in_force(managers, name).await? else {
            return self.hand_over(managers).await;
        };
        let mut wanted = definition.clone();
        let news = request(&mut wanted.policy, self.given);
        if wanted != definition {
            apply(managers, &wanted, Some(version)).await?;
        }
        news.iter().for_each(|text| self.journal.info(text));
        if wanted.policy.promoted != self.promoted() {
            self.journal.warning(
                "The group leaves a new master read_only, as its definition says: promoted = \"leave_read_only\".",
            );
        }
        let known = definition.servers.iter().map(|server| (server.host.as_str(), server.port));
        let mut known = known.collect::<Vec<_>>();
        for server in &self.site.application.servers {
            let is_it = |(host, port): &(&str, u16)| {
                (*host == server.hostname || *host == server.ip) && *port == server.port
            };
            match known.iter().position(is_it) {
                Some(at) => drop(known.remove(at)),
                None => self.journal.warning(format!(
                    "{server} is in the file, and the group does not know it: conclave cluster apply \
                     --conf FILE"
                )),
            }
        }
        for (host, port) in known {
            let text = format!("{host}:{port} is known to the group, and not in the file");
            self.journal.warning(text);
        }
        let status = site::status(managers).await?;
        let cluster = site::cluster(&status, name);
        if cluster.is_some_and(|cluster| cluster.is_paused_for(stop::REASON)) {
            let ask = ClusterRequest { caller: caller(), cluster: name.to_owned() };
            ensure(managers, ask, AdminClient::resume).await?;
            self.journal.info("The group fails over by itself again.");
        }
        Ok(())
    }

    /// A cluster that the group hears of for the first time is looked after as MHA would.
    async fn hand_over(&self, managers: &Managers) -> Result<(), Failure> {
        let look = look::look(&self.site.application, false).await?;
        let mut definition = look.made.definition.clone();
        self.set_policy(&mut definition);
        let name = definition.name.clone();
        look.made.warnings.iter().chain(&look.made.hints).for_each(|it| self.journal.warning(it));
        for warning in apply(managers, &definition, None).await? {
            self.journal.warning(warning);
        }
        self.journal.warning(format!(
            "The group now manages {name} in mode best_effort. As with MHA, two masters are possible, \
             and transactions that no slave has received may be lost. conclave cluster apply --conf {} \
             --mode quorum (or fenced) gives stronger guarantees. Its managers need the passwords, too: \
             conclave status {name} says which lack them.",
            self.site.application.file.display()
        ));
        Ok(())
    }

    fn set_policy(&self, definition: &mut ClusterDefinition) {
        definition.policy.last_failover_minutes = self.given.number("last_failover_minute", 480);
        definition.policy.promoted = self.promoted();
        definition.policy.repoint = !self.given.has("skip_change_master");
    }

    fn promoted(&self) -> PromotedPolicy {
        match self.given.has("skip_disable_read_only") {
            true => PromotedPolicy::LeaveReadOnly,
            false => PromotedPolicy::Open,
        }
    }

    // ---- alone

    async fn run_alone(&self, start: Start) -> Done {
        self.journal.warning(
            "No managers are known, so this is one process, as with MHA: mode best_effort. No failover happens while this process is down. It may take a broken route for a dead \
             master, so two masters are possible. Three managers avoid both risks: see docs/operating/from-mha.md.",
        );
        let app = self.site.name();
        let marks = Marks::of(&self.site.workdir, app);
        if self.given.has("ignore_last_failover") {
            marks.clear().map_err(Failure::refused)?;
        }
        self.site.hear_scripts(self.given, self.journal)?;
        let with_hosts = !self.given.has("skip_ssh_check");
        let look = look::look(&self.site.application, with_hosts).await?;
        let (look, missing) = match self.given.has("ignore_fail_on_start") {
            true => look::excuse(self.site, with_hosts, look, self.journal, None).await?,
            false => (look, 0),
        };
        // The servers are as a failover left them that is to be finished.
        let is_cut_short = folder::is_cut_short(&self.site.workdir, app);
        if !is_cut_short {
            self.check_start(&look)?;
        }
        let mut definition = alone::definition(&look, self.given);
        definition.policy.promoted = self.promoted();
        definition.policy.automatic = self.part == Part::Whole && self.blocker(&marks)?.is_none();
        if self.part == Part::Monitor && self.given.has("check_only") {
            return Ok(0);
        }

        let house = House::open(&self.site.workdir, app, &look).await?;
        let work = house.beside(start, async |managers: &Managers| {
            let is_resumed = house.settle(managers, &definition, self.journal).await?;
            if is_cut_short && !is_resumed {
                self.check_start(&look)?;
            }
            let (house, marks, definition) = (&house, &marks, &definition);
            let alone = Alone { house, marks, definition, is_resumed };
            self.follow(managers, Some(&alone)).await
        });
        let code = signals::unless_ended(self.journal, || house.folder.is_acting(), work).await?;
        // Somebody was left out from the start.
        Ok(if code == 0 && missing > 0 { 10 } else { code })
    }

    /// What MHA looks at before it begins.
    fn check_start(&self, look: &Look) -> Result<(), Failure> {
        let Some(primary) = look.primary() else { return Err(check::no_master(self.site, look)) };
        let need = Need::of(self.given, self.given.has("check_repl_health"));
        let is_well = check::look_over(self.site, look, need, self.journal);
        let may_be_promoted = look.made.definition.servers.iter().any(|server| {
            server.name.as_str() != primary && server.promotion != PromotionRule::Never
        });
        if !may_be_promoted {
            return Err(Failure::refused(
                "None of slaves can be master: see no_master in the file.",
            ));
        }
        // What would not work now would not in a failover.
        let mut scripts = look.tried.hooks.iter();
        let unfit = scripts.find_map(|(name, found)| Some((name, found.as_ref().err()?)));
        if let Some((name, why)) = unfit {
            let script = name.rsplit('.').next().unwrap_or(name);
            return Err(Failure::refused(format!("Failed to get {script}_script status! {why}")));
        }
        let is_dead = look.facts(primary).is_none();
        // While the master lives, a copy of its binary log may still be on its way.
        let needed = if is_dead { Copies::All } else { Copies::One };
        if !check::check_copies(look, self.given, needed, self.journal) || !is_well {
            return Err(Failure::refused(UNFIT));
        }
        let is_asked = self.part == Part::Monitor && self.given.number("interactive", 1) == 1;
        if is_dead && is_asked && !talk::is_yes("Master is not currently alive. Proceed?") {
            return Err(Failure::refused(
                "The master is dead, but the failover was not confirmed.",
            ));
        }
        Ok(())
    }

    // ---- both

    /// Shows what the managers see until there is another master.
    async fn follow(&self, managers: &Managers, alone: Option<&Alone<'_>>) -> Done {
        let ending = self.watch(managers, alone).await?;
        let status = site::status(managers).await?;
        let cluster = site::cluster(&status, &self.site.cluster);
        let cluster = cluster.ok_or_else(|| Failure::refused("the group knows it no more"))?;
        let faces = Faces { application: &self.site.application, cluster };
        if let Some(alone) = alone {
            alone.house.folder.note_epoch(cluster.epoch)?;
        }
        let (report, is_replaced) = match ending {
            Ending::Well => return Ok(0),
            Ending::Dead(why) => {
                let master = cluster.primary.as_deref().unwrap_or_default();
                self.tell_death(&faces, master, &cluster.ballots);
                return match self.part {
                    Part::Monitor => Ok(MASTER_DEAD),
                    Part::Whole => Err(Failure::refused(why)),
                };
            }
            Ending::Replaced(report) => (report, true),
            Ending::Failed(report) => (report, false),
        };
        self.tell_death(&faces, &report.old_primary, &report.ballots);
        if self.part == Part::Monitor {
            return Ok(MASTER_DEAD);
        }
        story::failover(&report, &faces, self.journal);
        let code = story::exit_code(&report);
        match alone {
            Some(alone) if is_replaced => alone.marks.completed().map_err(Failure::refused)?,
            Some(alone) => alone.marks.failed().map_err(Failure::refused)?,
            None => {}
        }
        if let Some(alone) = alone.filter(|_| is_replaced) {
            self.warn_of_return(alone.definition, &report.old_primary, &faces);
        }
        if alone.is_some() {
            post::wait(managers, &report.id, self.journal).await;
        }
        if !is_replaced {
            self.file.show(State::FailoverError, &faces.host(&report.old_primary), self.journal);
            let seconds = self.given.number("wait_on_failover_error", 0);
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            return Ok(1);
        }
        if code == 0 && self.given.has("remove_dead_master_conf") {
            remove_block(&self.site.application, &faces, &report.old_primary, self.journal)?;
        }
        Ok(code)
    }

    /// A group would close a master that comes back; this process is about to end.
    fn warn_of_return(&self, definition: &ClusterDefinition, old: &str, faces: &Faces<'_>) {
        let is_held = definition.server(&old.into()).is_some_and(|server| server.service.is_some());
        if !is_held {
            self.journal.warning(format!(
                "If anything starts mysqld on {} again, it takes writes beside the new master, unless its \
                 my.cnf says read_only=1. service=UNIT in its block keeps it down.",
                faces.full(old)
            ));
        }
    }

    fn tell_death(&self, faces: &Faces<'_>, master: &str, ballots: &[BallotDocument]) {
        let full = faces.full(master);
        if let Some(times) = story::refusals(ballots) {
            self.journal.warning(format!("Connection failed {times} time(s).."));
        }
        self.journal.warning("Master is not reachable from health checker!");
        self.journal.warning(format!("Master {full} is not reachable!"));
        self.journal.info("Master is down!");
        if self.part == Part::Monitor {
            println!("Master {} is dead!", faces.host(master));
            if let Some(block) = faces.block(master) {
                println!("IP Address: {} Port: {}", block.ip, block.port);
            }
            return;
        }
        self.journal.info("Got exit code 20 (Master dead).");
    }

    async fn watch(
        &self,
        managers: &Managers,
        alone: Option<&Alone<'_>>,
    ) -> Result<Ending, Failure> {
        let app = self.site.cluster.as_str();
        let interval = Duration::from_secs(self.site.application.wide().ping_interval.into());
        let mut seen: Option<State> = None;
        // The newest attempt that is over. The first look shows what was before us, if anything was.
        let mut last = alone.filter(|alone| !alone.is_resumed).map(|_| None);
        let (mut since, mut touched) = (Instant::now(), Instant::now());
        let (mut is_waived, mut held) = (false, None);
        loop {
            let status = match site::status(managers).await {
                Ok(status) => status,
                Err(failure) => {
                    if seen.replace(State::RetryingMonitor) != Some(State::RetryingMonitor) {
                        self.journal.error(&failure.text);
                        self.file.show(State::RetryingMonitor, "", self.journal);
                    }
                    tokio::time::sleep(CALM).await;
                    continue;
                }
            };
            let Some(cluster) = site::cluster(&status, app) else {
                return Err(Failure::refused(format!("the group looks after {app} no more")));
            };
            let faces = Faces { application: &self.site.application, cluster };
            if let Some(alone) = alone {
                alone.house.folder.note_acting(cluster.attempt.is_some());
                held = self.hold(managers, alone, cluster, held).await?;
            }
            let newest = cluster.last_attempt.as_ref().map(|attempt| attempt.id.clone());
            let before = last.replace(newest.clone());
            let is_news = before.is_some_and(|before| before != newest);
            if let Some(id) = newest.filter(|_| is_news && cluster.attempt.is_none())
                && let Some(ending) = self.judge(managers, &id, alone.is_some()).await?
            {
                return Ok(ending);
            }
            let (state, notes) = health::of_cluster(cluster);
            if alone.is_none() && self.part == Part::Monitor && self.given.has("check_only") {
                return match state {
                    State::PingOk => Ok(Ending::Well),
                    _ => Err(Failure::refused(format!("{}: {}", state.word(), notes.join("; ")))),
                };
            }
            let master = cluster.primary.as_deref().map(|name| faces.host(name));
            if seen != Some(state) {
                self.file.show(state, master.as_deref().unwrap_or_default(), self.journal);
                // One process has told it before it began.
                let is_first = seen.is_none() && alone.is_none();
                let ping = self.ping(managers, alone).await;
                self.tell_state(state, &notes, &faces, (is_first, ping));
                seen = Some(state);
                (since, touched) = (Instant::now(), Instant::now());
            } else if !self.file.path().exists() {
                // A clean-up has removed it. A failure was logged with the last change of the state.
                let _ = self.file.write(state, master.as_deref().unwrap_or_default());
            } else if state == State::PingOk && touched.elapsed() >= interval {
                touched = Instant::now();
                // It is written again when the state changes.
                let _ = self.file.touch();
            }
            if state == State::ConfigError && alone.is_some() {
                return Err(Failure::refused(format!(
                    "Target master's advisory lock is already held by someone. Please check whether you \
                     monitor the same master from multiple monitoring processes: {}",
                    notes.join("; ")
                )));
            }
            if state == State::PingFailed {
                let why = match (self.part, &held) {
                    (Part::Monitor, _) => Some("Master is down!".to_owned()),
                    (Part::Whole, Some(Blocker { why, .. })) => Some(why.clone()),
                    (Part::Whole, None) => {
                        let is_hopeless = alone.is_some() && since.elapsed() > HOPELESS;
                        is_hopeless.then(|| against(cluster))
                    }
                };
                if let Some(why) = why {
                    return Ok(Ending::Dead(why));
                }
                let is_asked = self.given.has("ignore_last_failover") && alone.is_none();
                if is_asked && !is_waived && since.elapsed() > UNASKED {
                    is_waived = true;
                    self.waive(managers).await;
                }
            }
            let is_calm = alone.is_none() && state == State::PingOk;
            tokio::time::sleep(if is_calm { CALM } else { PAUSE }).await;
        }
    }

    /// What a closed attempt means; `None`: the watch goes on.
    async fn judge(
        &self,
        managers: &Managers,
        id: &str,
        is_alone: bool,
    ) -> Result<Option<Ending>, Failure> {
        let report = Box::new(story::report(managers, id).await?);
        if report.is_switchover() {
            let new = report.new_primary.clone().unwrap_or_default();
            self.journal.info(format!("{id}: {}: {new}", report.outcome_sentence));
            return Ok(None);
        }
        match report.ending() {
            Some(kind::Ending::Promoted) => Ok(Some(Ending::Replaced(report))),
            Some(kind::Ending::Aborted) => {
                self.journal.error(format!("{id}: {}", report.outcome_sentence));
                let status = site::status(managers).await?;
                let cluster = site::cluster(&status, &self.site.cluster);
                let is_alive = cluster.is_some_and(|it| health::of_cluster(it).0 == State::PingOk);
                // A group tries again by itself, and so does a master that came back.
                let is_over = is_alone && !is_alive && !report.is_retried;
                Ok(is_over.then_some(Ending::Failed(report)))
            }
            _ => Ok(None),
        }
    }

    /// What a ping does, in MHA's word: the definition says it, and the file if no manager answers.
    async fn ping(&self, managers: &Managers, alone: Option<&Alone<'_>>) -> &'static str {
        let of_group = async || {
            let found = in_force(managers, &self.site.cluster).await.ok().flatten();
            found.map(|(_, definition)| definition.policy.ping)
        };
        let ping = match alone {
            Some(alone) => Some(alone.definition.policy.ping),
            None => of_group().await,
        };
        mha::ping_word(ping.unwrap_or(self.site.application.wide().ping_type))
    }

    fn tell_state(
        &self,
        state: State,
        notes: &[String],
        faces: &Faces<'_>,
        (is_first, ping): (bool, &str),
    ) {
        match state {
            State::PingOk => {
                if is_first {
                    check::servers(faces, self.journal);
                }
                self.journal
                    .info(format!("Ping({ping}) succeeded, waiting until MySQL doesn't respond.."));
            }
            State::PingFailing => {
                let (why, ping) = (notes.join("; "), ping.to_lowercase());
                self.journal.warning(format!("Got error on MySQL {ping} ping: {why}"));
            }
            State::NotRunning
            | State::PartiallyRunning
            | State::InitializingMonitor
            | State::PingFailed
            | State::RetryingMonitor
            | State::ConfigError
            | State::TimestampOld
            | State::FailoverRunning
            | State::FailoverError => {
                for note in notes {
                    self.journal.warning(note);
                }
            }
        }
    }

    /// What the files have against a failover now.
    fn blocker(&self, marks: &Marks) -> Result<Option<Blocker>, Failure> {
        let minutes = self.given.number("last_failover_minute", 480);
        marks.blocker(minutes).map_err(Failure::refused)
    }

    /// Keeps the manager inside this process from failing over while the files forbid it.
    async fn hold(
        &self,
        managers: &Managers,
        alone: &Alone<'_>,
        cluster: &ClusterDocument,
        held: Option<Blocker>,
    ) -> Result<Option<Blocker>, Failure> {
        // What is under way is finished.
        if self.part == Part::Monitor || cluster.attempt.is_some() {
            return Ok(held);
        }
        let now = self.blocker(alone.marks)?;
        if cluster.automatic == now.is_some() {
            let mut definition = alone.definition.clone();
            definition.policy.automatic = now.is_none();
            alone.house.apply(managers, &definition).await?;
        }
        match (&held, &now) {
            (None, Some(blocker)) => self.journal.warning(&blocker.why),
            (Some(_), None) => self.journal.info("A failover may be done again."),
            (None, None) | (Some(_), Some(_)) => {}
        }
        Ok(now)
    }

    /// The group refuses a failover so soon after the last one, and somebody said not to.
    async fn waive(&self, managers: &Managers) {
        let ask = FailoverRequest {
            caller: caller(),
            cluster: self.site.cluster.clone(),
            to: String::new(),
            old_primary_is_dead: false,
            ignore_last_failover: true,
            leave_read_only: self.promoted() == PromotedPolicy::LeaveReadOnly,
            accept_loss: false,
        };
        let told = async { tell(managers.any().await?, ask, AdminClient::failover).await };
        match told.await {
            Ok(mut progress) => {
                while let Ok(Some(news)) = progress.message().await {
                    self.journal.info(news.sentence);
                }
            }
            Err(failure) => self.journal.warning(failure.text),
        }
    }
}

/// What somebody asks for now counts for the group from then on: what changes by that, for the log.
fn request(policy: &mut Policy, given: &Given) -> Vec<String> {
    let mut news = Vec::new();
    let minutes = given.number("last_failover_minute", policy.last_failover_minutes);
    if policy.last_failover_minutes != minutes {
        policy.last_failover_minutes = minutes;
        news.push(format!(
            "The group waits {minutes} minutes after a failover before it does another one from now on."
        ));
    }
    let is_closed = policy.promoted == PromotedPolicy::LeaveReadOnly;
    if given.has("skip_disable_read_only") && !is_closed {
        policy.promoted = PromotedPolicy::LeaveReadOnly;
        news.push("The group leaves a new master read_only from now on.".into());
    }
    if given.has("skip_change_master") && std::mem::replace(&mut policy.repoint, false) {
        news.push(
            "The group no longer points slaves without GTIDs at a new master: repoint = false."
                .into(),
        );
    }
    news
}

/// Gives the group a definition; what it warns of.
async fn apply(
    managers: &Managers,
    definition: &ClusterDefinition,
    replaces: Option<u64>,
) -> Result<Vec<String>, Failure> {
    let definition = serde_json::to_string(definition).map_err(Failure::refused)?;
    let ask = ClusterApplyRequest {
        caller: caller(),
        definition,
        replaces,
        based_on: replaces,
        is_file: true,
        ..Default::default()
    };
    Ok(ensure(managers, ask, AdminClient::cluster_apply).await?.warnings)
}

/// Why nobody replaces a dead master.
fn against(cluster: &ClusterDocument) -> String {
    let refusals = cluster.forecasts.iter().flat_map(|forecast| &forecast.refusals);
    let mut why: Vec<&str> = refusals.map(|refusal| refusal.sentence.as_str()).collect();
    why.dedup();
    format!("Master is down, and no slave can replace it: {}", why.join("; "))
}

/// Takes the old master out of the application's file.
pub(super) fn remove_block(
    application: &mha::Application,
    faces: &Faces<'_>,
    old: &str,
    journal: &Journal,
) -> Result<(), Failure> {
    let Some(block) = faces.block(old) else { return Ok(()) };
    let conf = &application.file;
    if edit::delete_block(conf, &block.block).map_err(Failure::refused)? {
        journal.info(format!("Deleted {} entry from {} .", block.block, conf.display()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{super::options, *};

    #[test]
    fn what_a_manager_is_started_with_counts_for_the_group_and_nothing_else_changes() {
        let usual = Policy::default();
        let after = |args: &[&str]| {
            let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
            let given = options::parse(&Manual::of(Name::Manager).unwrap().options, &args).unwrap();
            let mut policy = usual.clone();
            let news = request(&mut policy, &given).len();
            (policy, news)
        };
        assert_eq!(after(&[]), (usual.clone(), 0));
        let shorter = Policy { last_failover_minutes: 7, ..usual.clone() };
        assert_eq!(after(&["--last_failover_minute=7"]), (shorter, 1));
        let closed = Policy { promoted: PromotedPolicy::LeaveReadOnly, ..usual.clone() };
        assert_eq!(after(&["--skip_disable_read_only"]), (closed, 1));
    }
}
