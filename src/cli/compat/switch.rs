//! `masterha_master_switch`: replace a dead master, or a live one, by hand.

// Whoever types waits in real time.
#![allow(clippy::disallowed_methods)]

use std::{
    net::ToSocketAddrs,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use conclave_core::model::GtidSet;
use tonic::Streaming;

use super::{
    Name,
    alone::{self, House},
    check::{self, Copies},
    conf_host::in_force,
    faces::Faces,
    files::Marks,
    folder,
    health::{self, State, StatusFile},
    journal::Journal,
    look,
    manager::remove_block,
    manual::Manual,
    online::Checks,
    options::Given,
    post, signals,
    site::{self, Site},
    story, talk, tell_idle,
};
use crate::{
    api::{
        document::{ClusterDocument, PlanDocument, ReasonDocument},
        kind::Reason,
        pb::{End, FailoverRequest, Progress, SwitchoverRequest, admin_client::AdminClient},
    },
    cli::waits::QUICK_POLL,
    cli::{
        Done, Failure, Start,
        reach::{Managers, caller, read, refusal, tell},
    },
    config::mha::LogLevel,
};

/// How long a dead master may take to be found dead by everybody.
const VERDICT: Duration = Duration::from_secs(20);
pub(super) async fn run(given: &Given, start: Start) -> Done {
    let is_dead = match given.text("master_state") {
        Some("dead") => true,
        Some("alive") => false,
        Some(_) | None => {
            let usage = Manual::of(Name::MasterSwitch).map(|manual| manual.text());
            let text = "--master_state=dead or --master_state=alive must be set.";
            return Err(Failure::refused(format!("{text}\n\n{}", usage.unwrap_or_default())));
        }
    };
    let manual = Manual::of(Name::MasterSwitch);
    let dead = if is_dead { Some(DeadMaster::of(given)?) } else { None };
    let site = Site::of(given)?;
    let is_interactive = given.number("interactive", 1) != 0;
    let journal = match is_interactive || !is_dead {
        true => site.screen(),
        false => site.journal(given),
    };
    site.tell_remarks(&journal);
    if let Some(manual) = &manual {
        tell_idle(manual, given, &journal);
    }
    let is_acting = AtomicBool::new(false);
    let switch = Switch { given, site: &site, journal: &journal, is_interactive, is_acting };
    let done = match &dead {
        Some(dead) => switch.fail_over(start, dead).await,
        None => {
            journal.info("Starting online master switch..");
            let work = async |managers: &Managers| switch.replace(managers).await;
            switch.with_managers(start, work).await
        }
    };
    // A log of its own has it, too.
    if let (Err(failure), Some(_)) = (&done, journal.file()) {
        journal.error(&failure.text);
    }
    done
}

/// What somebody believes to be dead: a safeguard against a slip.
struct DeadMaster {
    host: String,
    ip: String,
    port: u16,
}

impl DeadMaster {
    fn of(given: &Given) -> Result<Self, Failure> {
        let host = given.text("dead_master_host").filter(|host| !host.is_empty());
        let host = host.ok_or_else(|| {
            Failure::refused("--dead_master_host=<dead_master_hostname> must be set.")
        })?;
        let ip = match given.text("dead_master_ip") {
            Some(ip) => ip.to_owned(),
            None => {
                let found = (host, 0).to_socket_addrs().ok().and_then(|mut found| found.next());
                let found = found.ok_or_else(|| {
                    Failure::refused(format!("Failed to get IP address on host {host}!"))
                })?;
                let ip = found.ip().to_string();
                println!("--dead_master_ip=<dead_master_ip> is not set. Using {ip}.");
                ip
            }
        };
        if !given.has("dead_master_port") {
            println!("--dead_master_port=<dead_master_port> is not set. Using 3306.");
        }
        Ok(Self { host: host.to_owned(), ip, port: port(given, "dead_master_port")? })
    }
}

fn port(given: &Given, name: &str) -> Result<u16, Failure> {
    let port = given.number(name, 3306);
    let port = u16::try_from(port).ok().filter(|port| *port > 0);
    port.ok_or_else(|| Failure::refused(format!("--{name}: expected 1 to 65535")))
}

struct Switch<'a> {
    given: &'a Given,
    site: &'a Site,
    journal: &'a Journal,
    is_interactive: bool,
    /// A failover or switch is under way: it is not left in the middle.
    is_acting: AtomicBool,
}

impl Switch<'_> {
    /// With the group, or with a manager inside this process that does nothing by itself.
    async fn with_managers(&self, start: Start, work: impl AsyncFnOnce(&Managers) -> Done) -> Done {
        if let Some(managers) = &self.site.group {
            return work(managers).await;
        }
        // What its manager does is told by the record; only what is odd is told at once.
        let odd = Journal::new(self.journal.file().map(Into::into), LogLevel::Warning);
        self.site.hear_scripts(self.given, &odd)?;
        let mut look = look::look(&self.site.application, false).await?;
        if let dead @ Some(_) = self.given.text("dead_master_host") {
            look = look::excuse(self.site, false, look, self.journal, dead).await?.0;
        }
        for warning in &look.made.warnings {
            self.journal.warning(warning);
        }
        // The servers are as a switch left them that is to be finished.
        let is_cut_short = folder::is_cut_short(&self.site.workdir, self.site.name());
        if look.primary().is_none() && !is_cut_short {
            return Err(check::no_master(self.site, &look));
        }
        let is_failover = self.given.text("master_state") == Some("dead") && !is_cut_short;
        if is_failover && !check::check_copies(&look, self.given, Copies::One, self.journal) {
            return Err(Failure::refused("No binlog server can be read. Nothing was done."));
        }
        let mut definition = alone::definition(&look, self.given);
        definition.policy.automatic = false;
        let house = House::open(&self.site.workdir, self.site.name(), &look).await?;

        let done = house.beside(start, async |managers: &Managers| {
            let is_resumed = house.settle(managers, &definition, self.journal).await?;
            if look.primary().is_none() && !is_resumed {
                return Err(check::no_master(self.site, &look));
            }
            house.folder.note_acting(true);
            let done = work(managers).await;
            let status = site::status(managers).await?;
            if let Some(cluster) = site::cluster(&status, &self.site.cluster) {
                house.folder.note_epoch(cluster.epoch)?;
                house.folder.note_acting(cluster.attempt.is_some());
            }
            done
        });
        signals::unless_ended(self.journal, || self.is_acting.load(Ordering::Relaxed), done).await
    }

    /// Waits until the managers have seen enough to judge.
    async fn settled(
        &self,
        managers: &Managers,
        is_settled: impl Fn(&ClusterDocument) -> bool,
    ) -> Result<ClusterDocument, Failure> {
        let until = Instant::now() + VERDICT;
        loop {
            let status = site::status(managers).await?;
            let Some(cluster) = site::cluster(&status, &self.site.cluster) else {
                let name = &self.site.cluster;
                return Err(Failure::refused(format!("the group does not look after {name}")));
            };
            let is_settled = cluster.attempt.is_none() && is_settled(cluster);
            if cluster.primary.is_some() && is_settled || Instant::now() > until {
                return Ok(cluster.clone());
            }
            tokio::time::sleep(QUICK_POLL).await;
        }
    }

    /// The server that somebody wants as the new master, by its name in the definition.
    fn wanted(&self, faces: &Faces<'_>) -> Result<String, Failure> {
        let Some(host) = self.given.text("new_master_host") else { return Ok(String::new()) };
        self.named(faces, host, port(self.given, "new_master_port")?)
    }

    fn named(&self, faces: &Faces<'_>, host: &str, port: u16) -> Result<String, Failure> {
        faces.named(host, port).map(str::to_owned).ok_or_else(|| {
            let file = self.site.application.file.display();
            Failure::refused(format!("New master {host}:{port} is not found in {file}!"))
        })
    }

    fn tell_refusals(&self, refusals: &[ReasonDocument]) {
        for refusal in refusals {
            let remedy = match refusal.remedy.is_empty() {
                true => String::new(),
                false => format!(". Remedy: {}", refusal.remedy),
            };
            self.journal.error(format!("{}: {}{remedy}", refusal.code, refusal.sentence));
        }
    }

    /// The reasons are in the log, and where somebody waits who may not look there.
    fn refused(&self, what: &str, refusals: &[ReasonDocument]) -> Failure {
        self.tell_refusals(refusals);
        let sentences = refusals.iter().map(|refusal| refusal.sentence.as_str());
        let why = sentences.collect::<Vec<_>>().join("; ");
        Failure::refused(format!("{what} is refused: {why}. Nothing was done."))
    }

    // ---- dead

    /// Whoever asks how the application is on this host hears of it meanwhile.
    async fn fail_over(&self, start: Start, dead: &DeadMaster) -> Done {
        if self.site.group.is_some() {
            return self
                .with_managers(start, async |there| self.fail_over_by(there, dead).await)
                .await;
        }
        let file = StatusFile::of(&self.site.workdir, self.site.name());
        let ended = self.fail_over_alone(start, dead, &file).await;
        let seconds = self.given.number("wait_on_failover_error", 0);
        if !matches!(ended, Ok(0 | 10)) && !self.is_interactive && seconds > 0 {
            if file.is_mine() {
                file.show(State::FailoverError, &dead.host, self.journal);
            }
            self.journal.info(format!("Waiting for {seconds} seconds for error exit.."));
            tokio::time::sleep(Duration::from_secs(seconds)).await;
        }
        file.remove(self.journal);
        ended
    }

    async fn fail_over_alone(&self, start: Start, dead: &DeadMaster, file: &StatusFile) -> Done {
        let marks = Marks::of(&self.site.workdir, self.site.name());
        if self.given.has("ignore_last_failover") {
            marks.clear().map_err(Failure::refused)?;
        }
        let minutes = self.given.number("last_failover_minute", 480);
        if let Some(blocker) = marks.blocker(minutes).map_err(Failure::refused)? {
            let question = format!("{} Do you want to do failover?", blocker.why);
            if !self.is_interactive || !talk::is_yes(&question) {
                return Err(Failure::refused(blocker.why));
            }
            marks.clear().map_err(Failure::refused)?;
        }
        let work = async |managers: &Managers| {
            // From here on no other process looks after it, whose file this would be.
            file.show(State::FailoverRunning, &dead.host, self.journal);
            self.fail_over_by(managers, dead).await
        };
        let ended = self.with_managers(start, work).await;
        match &ended {
            Ok(0 | 10) => marks.completed().map_err(Failure::refused)?,
            // One that was begun and undone. What was refused leaves no mark.
            Ok(_) => marks.failed().map_err(Failure::refused)?,
            Err(_) => {}
        }
        ended
    }

    async fn fail_over_by(&self, managers: &Managers, dead: &DeadMaster) -> Done {
        let is_judged = |cluster: &ClusterDocument| {
            let primary =
                cluster.servers.iter().find(|it| Some(&it.name) == cluster.primary.as_ref());
            let is_reached = primary.is_some_and(|primary| primary.is_reached);
            health::of_primary(cluster).0 == State::PingFailed || is_reached
        };
        let cluster = self.settled(managers, is_judged).await?;
        let faces = Faces { application: &self.site.application, cluster: &cluster };
        let old = cluster.primary.clone().unwrap_or_default();
        let is_meant = faces.block(&old).is_some_and(|block| {
            block.hostname == dead.host && block.ip == dead.ip && block.port == dead.port
        });
        if !is_meant {
            return Err(Failure::refused(format!(
                "Detected dead master {} does not match with specified dead master {}({}:{})!",
                faces.full(&old),
                dead.host,
                dead.ip,
                dead.port
            )));
        }
        if health::of_primary(&cluster).0 != State::PingFailed {
            return Err(Failure::refused(format!(
                "Master {} is not dead: it answers, or a slave still hears it. \
                 --master_state=alive replaces a live one.",
                faces.full(&old)
            )));
        }
        self.check_repointing(managers, &cluster).await?;
        check::servers(&faces, self.journal);
        let question = format!("Master {} is dead. Proceed?", faces.full(&old));
        if self.is_interactive && !talk::is_yes(&question) {
            return Err(Failure::refused("Stopped: the answer was not yes. Nothing was done."));
        }
        let mut ask = FailoverRequest {
            caller: caller(),
            cluster: self.site.cluster.clone(),
            to: self.wanted(&faces)?,
            old_primary_is_dead: false,
            ignore_last_failover: self.is_late_enough(managers, &cluster).await?,
            leave_read_only: self.given.has("skip_disable_read_only"),
            accept_loss: false,
        };
        let mut plan = self.failover_plan(managers, &ask).await?;
        let is_too_soon =
            plan.refusals.iter().any(|refusal| refusal.is(Reason::LastFailoverInterval));
        if is_too_soon && self.is_interactive {
            self.tell_refusals(&plan.refusals);
            if talk::is_yes("Do you want to do failover?") {
                ask.ignore_last_failover = true;
                plan = self.failover_plan(managers, &ask).await?;
            }
        }
        if !plan.refusals.is_empty() {
            return Err(self.refused("Failover", &plan.refusals));
        }
        if let Some(to) = self.choose(&faces, &old, plan.candidate.as_deref())? {
            ask.to = to;
        }
        let progress = tell(managers.any().await?, ask, AdminClient::failover).await?;
        let id = self.listen(progress).await?;
        let report = story::report(managers, &id).await?;
        let status = site::status(managers).await?;
        let cluster = site::cluster(&status, &self.site.cluster).unwrap_or(&cluster);
        let faces = Faces { application: &self.site.application, cluster };
        story::failover(&report, &faces, self.journal);
        let code = story::exit_code(&report);
        if code == 0 && self.given.has("remove_dead_master_conf") {
            remove_block(&self.site.application, &faces, &old, self.journal)?;
        }
        if self.site.group.is_none() {
            post::wait(managers, &id, self.journal).await;
        }
        Ok(code)
    }

    /// The last failover does not count: somebody said so, or it is older than what he allows, whatever
    /// the group would.
    async fn is_late_enough(
        &self,
        managers: &Managers,
        cluster: &ClusterDocument,
    ) -> Result<bool, Failure> {
        if self.given.has("ignore_last_failover") {
            return Ok(true);
        }
        // One process has looked at its files.
        if self.site.group.is_none() || !self.given.has("last_failover_minute") {
            return Ok(false);
        }
        let found = in_force(managers, &self.site.cluster).await?;
        let usual = found.map_or(0, |(_, definition)| definition.policy.last_failover_minutes);
        let wanted = self.given.number("last_failover_minute", usual);
        if wanted > usual {
            self.journal.warning(format!(
                "--last_failover_minute={wanted} has no effect: the group waits {usual} minutes, as \
                 last_failover_minutes in its definition says."
            ));
        }
        Ok(is_over(wanted, usual, cluster.interval_left_s))
    }

    async fn failover_plan(
        &self,
        managers: &Managers,
        ask: &FailoverRequest,
    ) -> Result<PlanDocument, Failure> {
        let document = managers
            .ask(|mut there| {
                let ask = ask.clone();
                async move { there.failover_plan(ask).await }
            })
            .await?;
        read(&document)
    }

    /// Has the choice confirmed, or changed; `None`: it stands.
    fn choose(
        &self,
        faces: &Faces<'_>,
        old: &str,
        candidate: Option<&str>,
    ) -> Result<Option<String>, Failure> {
        let Some(new) = candidate else {
            return Err(Failure::refused("None of existing slaves matches as a new master."));
        };
        self.journal.plain(format!(
            "\nFrom:\n{}\nTo:\n{}",
            faces.drawing(old, "current master", &[]),
            faces.drawing(new, "new master", &[old])
        ));
        let (from, to) = (faces.full(old), faces.full(new));
        let question = format!("Starting master switch from {from} to {to}?");
        if !self.is_interactive || talk::is_yes(&question) {
            return Ok(None);
        }
        if !talk::is_yes("Continue?") {
            return Err(Failure::refused("Stopped: the answer was not yes. Nothing was done."));
        }
        // MHA takes a name with port 3306 only.
        let answer = talk::ask("Enter new master host name: ");
        let (host, port) = match answer.rsplit_once(':') {
            Some((host, port)) => (host, port.parse().unwrap_or(0)),
            None => (answer.as_str(), 3306),
        };
        let named = self.named(faces, host, port)?;
        match talk::is_yes(&format!("Master switch to {}. OK?", faces.full(&named))) {
            true => {
                let new = faces.full(&named);
                self.journal.info(format!("New master decided manually is {new}"));
                Ok(Some(named))
            }
            false => Err(Failure::refused("Stopped: the answer was not yes. Nothing was done.")),
        }
    }

    /// Tells what happens until it is over; returns the attempt's id.
    async fn listen(&self, progress: Streaming<Progress>) -> Result<String, Failure> {
        self.is_acting.store(true, Ordering::Relaxed);
        let heard = self.hear(progress).await;
        self.is_acting.store(false, Ordering::Relaxed);
        heard
    }

    async fn hear(&self, mut progress: Streaming<Progress>) -> Result<String, Failure> {
        let mut id = String::new();
        loop {
            let news = progress.message().await.map_err(|status| refusal(&status))?;
            let Some(news) = news else {
                return Err(Failure::refused(
                    "the managers were lost on the way, and it may go on: masterha_check_status",
                ));
            };
            if !news.failover.is_empty() {
                id.clone_from(&news.failover);
            }
            if !news.sentence.is_empty() {
                self.journal.info(&news.sentence);
            }
            match news.end() {
                End::Unspecified => {}
                End::Promoted | End::Aborted | End::Superseded => return Ok(id),
                End::Unrouted => return Err(Failure::refused(news.sentence)),
                End::Refused => {
                    return Err(Failure::refused("It is refused. Nothing was done."));
                }
            }
        }
    }

    // ---- alive

    async fn replace(&self, managers: &Managers) -> Done {
        let is_up =
            |cluster: &ClusterDocument| cluster.servers.iter().all(|server| server.is_reached);
        let cluster = self.settled(managers, is_up).await?;
        let faces = Faces { application: &self.site.application, cluster: &cluster };
        let old = cluster.primary.clone().unwrap_or_default();
        check::servers(&faces, self.journal);
        let checks =
            Checks { given: self.given, site: self.site, journal: self.journal, faces: &faces };
        checks.slaves()?;
        let returns = self.given.has("orig_master_is_new_slave");

        let mut ask = SwitchoverRequest {
            caller: caller(),
            cluster: self.site.cluster.clone(),
            to: self.wanted(&faces)?,
            deadline_ms: self.deadline_ms(),
            leave_old: !returns,
            cut: false,
            long_s: Some(checks.updates(&old).await?),
        };
        let document = managers
            .ask(|mut there| {
                let ask = ask.clone();
                async move { there.switchover_plan(ask).await }
            })
            .await?;
        let plan: PlanDocument = read(&document)?;
        if !plan.refusals.is_empty() {
            return Err(self.refused("Switching master", &plan.refusals));
        }
        let check_new = async |new: &str| {
            checks.queries(new).await?;
            if returns { checks.old_master(&old, new).await } else { Ok(()) }
        };
        check_new(plan.candidate.as_deref().unwrap_or_default()).await?;
        if self.given.has("check_only") {
            self.journal.info(format!(
                "Switching to {} would work. --check_only: nothing was done.",
                plan.candidate.as_deref().map(|new| faces.full(new)).unwrap_or_default()
            ));
            return Ok(0);
        }
        if let Some(to) = self.choose(&faces, &old, plan.candidate.as_deref())? {
            check_new(&to).await?;
            ask.to = to;
        }
        let progress = tell(managers.any().await?, ask, AdminClient::switchover).await?;
        let id = self.listen(progress).await?;
        let report = story::report(managers, &id).await?;
        let code = story::exit_code(&report);
        let new = report.new_primary.as_deref().map(|new| faces.full(new)).unwrap_or_default();
        match code {
            0 => self.journal.info(format!("Switching master to {new} completed successfully.")),
            10 => self.journal.warning(format!(
                "Switching master to {new} done, but switching slaves partially failed."
            )),
            _ => self.journal.error(format!(
                "Switching master failed, and all is as it was: {}",
                report.outcome_sentence
            )),
        }
        if code == 0 && !returns && self.given.has("remove_dead_master_conf") {
            remove_block(&self.site.application, &faces, &old, self.journal)?;
        }
        Ok(code)
    }

    /// The deadline of a switch in milliseconds, with time for its script; zero: the usual one.
    fn deadline_ms(&self) -> u64 {
        let application = &self.site.application;
        let has_script =
            application.servers.iter().any(|it| it.scripts.master_ip_online_change.is_some());
        let seconds = application.wide().script_timeout.map_or(60, u64::from) + 5;
        if has_script { seconds.min(600) * 1000 } else { 0 }
    }

    /// A group repoints slaves unless its definition says otherwise, and one failover cannot change that.
    async fn check_repointing(
        &self,
        managers: &Managers,
        cluster: &ClusterDocument,
    ) -> Result<(), Failure> {
        let mut sets =
            cluster.servers.iter().filter_map(|server| server.executed.as_ref()?.parse().ok());
        if !self.given.has("skip_change_master") || !sets.any(|set: GtidSet| set.is_of_places()) {
            return Ok(());
        }
        match in_force(managers, &self.site.cluster).await? {
            Some((_, definition)) if definition.policy.repoint => Err(Failure::refused(
                "--skip_change_master needs repoint = false in the policy of the group's definition. Nothing was done.",
            )),
            Some(_) | None => Ok(()),
        }
    }
}

/// The last failover is `wanted` minutes old, of the `usual` ones `left_s` seconds are left.
fn is_over(wanted: u64, usual: u64, left_s: u64) -> bool {
    let since_s = usual.saturating_mul(60).saturating_sub(left_s);
    left_s > 0 && since_s >= wanted.saturating_mul(60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shorter_interval_than_the_groups_is_over_earlier() {
        // Ten minutes after a failover, in a group that waits for eight hours.
        let left_s = 470 * 60;
        assert_eq!(
            [0, 10, 11, 480].map(|wanted| is_over(wanted, 480, left_s)),
            [true, true, false, false]
        );
        assert!(!is_over(0, 480, 0), "nothing is to be waived");
    }
}
