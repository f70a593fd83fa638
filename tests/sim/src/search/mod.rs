//! The simulator as a site of the search for outages.

mod acts;
mod commands;
mod operations;
mod statements;
mod status;

use std::collections::BTreeSet;

use conclave_core::model::{Attempt, Epoch, Mode, Policy};
use conclave_search::{
    Act, Event, Outcome, Reach, Report, Site, Statement, Status, Story, Violation, Write,
};

use crate::{
    age::HOUR,
    client::{self, Door},
    random,
    rng::Rng,
    run::Run,
    setup::Setup,
};

/// The pause between two writes through the writer VIP, and between two tries of a client that names one server.
const WRITE_EVERY: u64 = 100_000;
const TRY_EVERY: u64 = 400_000;

/// These invariants rest on the premises of the guarantees. The others hold in any cluster.
const OF_THE_PROMISE: [&str; 4] = ["one_primary", "coverage", "ackers", "agreed"];

/// From this seed on, every story's cluster has witnesses.
pub const FIRST_WITH_WITNESSES: u64 = 1_000_000;

/// From this seed on, every story has the standard set-up, and a fault that stays.
pub const FIRST_LASTING: u64 = 2_000_000;

/// From this seed on, a DBA obeys status.
pub const FIRST_OBEYED: u64 = 3_000_000;

/// From this seed on, a story of any of those kinds has a past.
pub const FIRST_AGED: u64 = 4_000_000;

/// The story of a seed.
pub fn story(seed: u64) -> Story {
    let mut rng = Rng::new(seed ^ 0x5EA2C4);
    if seed >= FIRST_AGED {
        return Story::random_aged(seed, |limit| rng.below(limit));
    }
    if seed >= FIRST_OBEYED {
        return Story::random_obeyed(seed, |limit| rng.below(limit));
    }
    if seed >= FIRST_LASTING {
        return Story::random_lasting(seed, |limit| rng.below(limit));
    }
    let random =
        if seed >= FIRST_WITH_WITNESSES { Story::random_with_witnesses } else { Story::random };
    random(seed, Reach::Simulator, |limit| rng.below(limit))
}

/// Plays a story. The run has the trace, if one is wanted.
///
/// # Errors
/// The simulator has no model of one of the story's acts.
pub fn play(story: &Story, trace: bool) -> Result<(Outcome, Run), String> {
    play_with(story, trace, |_| {})
}

/// [`play`], in which `plant` may falsify each status. That shows whether the judge notices a wrong remedy.
///
/// # Errors
/// As for [`play`].
pub fn play_with(
    story: &Story,
    trace: bool,
    plant: fn(&mut Status),
) -> Result<(Outcome, Run), String> {
    if !story.suits(Reach::Simulator) {
        return Err("only real servers can play this story".into());
    }
    let mut site = Simulated { plant, ..Simulated::new(story, trace) };
    let mut outcome = conclave_search::play(story, &mut site)?;
    let broken = site.run.world(|world| world.checker.first_of_each());
    let broken = broken
        .into_iter()
        .filter(|(name, _)| outcome.is_promise_due || !OF_THE_PROMISE.contains(name));
    let broken: Vec<Violation> =
        broken.map(|(_, how)| Violation { statement: Statement::Invariant, how }).collect();
    outcome.violations.extend(broken);
    Ok((outcome, site.run))
}

/// The report on the story of a seed. A violation ends with the smallest story that has it.
pub(crate) fn report(seed: u64) -> random::Report {
    let story = story(seed);
    let (outcome, run) = match play(&story, false) {
        Ok(played) => played,
        Err(why) => return random::Report { seed, violations: vec![why], ..Default::default() },
    };
    let mut violations: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
    violations
        .extend((!violations.is_empty()).then(|| format!("story: {}", shrink(&story, &outcome))));
    random::Report {
        seed,
        violations,
        simulated_us: run.ctx.sim.now(),
        quiet_us: run.world(|world| world.quiet),
        faults: story.triggers.iter().map(|it| (it.name, 1)).collect(),
        promoted: outcome.promotions as u64,
        acknowledged: outcome.writes as u64,
        was_protected: outcome.was_protected,
        has_remedies: !outcome.remedies.is_empty(),
        ..Default::default()
    }
}

/// The smallest story that breaks the same statement first.
pub fn shrink(story: &Story, found: &Outcome) -> Story {
    let first = |outcome: &Outcome| outcome.violations.first().map(|it| it.statement);
    conclave_search::shrink(story, |it| {
        play(it, false).is_ok_and(|(it, _)| first(&it) == first(found))
    })
}

struct Simulated {
    run: Run,
    /// The manager that an operator is replacing.
    retired: Option<u64>,
    /// The command line of a rolling restart runs.
    has_terminal: bool,
    plant: fn(&mut Status),
    /// The attempts of the story's past, by their epochs and wall times.
    earlier: BTreeSet<(Epoch, u64)>,
    /// The weeks of a standing condition pass on the managers' clocks too.
    has_past: bool,
}

impl Simulated {
    fn new(story: &Story, trace: bool) -> Self {
        let mode = match story.cluster.mode {
            conclave_search::Mode::Quorum => Mode::Quorum,
            conclave_search::Mode::Fenced => Mode::Fenced,
            conclave_search::Mode::BestEffort => Mode::BestEffort,
        };
        let mut setup = Setup::new(mode, story.cluster.servers, 1).seed(story.seed).aged();
        setup.definition.policy = Policy { heal: story.cluster.heals, ..Policy::of_empty_file() };
        (setup.writers, setup.write_every_us, setup.relay_log_recovery) = (1, WRITE_EVERY, true);
        (setup.is_mariadb, setup.trace) = (story.cluster.is_mariadb, trace);
        if story.cluster.has_witnesses {
            setup = setup.witnessed();
        }
        if story.cluster.has_units {
            setup = setup.with_units();
        }
        setup.format -= u32::from(story.cluster.is_upgrading);
        let mut run = Run::new(&setup);
        run.world(|world| (world.knows_hosts, world.keeps_applied) = (true, true));
        (0..story.cluster.servers).for_each(|ix| run.ctx.run_client(Door::Server(ix), TRY_EVERY));
        run.pass(1_000 + story.seed % 1_000);
        story.past.iter().for_each(|it| live_through(&mut run, it.event));
        let earlier = run.world(|world| world.attempts().iter().map(identity).collect());
        let has_past = !story.past.is_empty();
        Self { run, retired: None, has_terminal: false, plant: |_| {}, earlier, has_past }
    }

    fn rows_where(&self, server: &str, are_in_memory: bool) -> Option<BTreeSet<u64>> {
        let ix = self.run.ix(server);
        self.run.world(|world| {
            let rows = world.servers[ix].is_serving().then(|| world.rows(ix))?.into_iter();
            let rows = rows.filter(|row| (world.tables.memory == Some(*row)) == are_in_memory);
            Some(rows.map(|trx| trx.row()).collect())
        })
    }
}

/// The epochs of a rebuilt group begin again.
fn identity(attempt: &Attempt) -> (Epoch, u64) {
    (attempt.epoch(), attempt.opening.wall_ms)
}

fn live_through(run: &mut Run, event: Event) {
    run.world(|world| world.note(|_| format!("STORY {event:?}")));
    match event {
        Event::FullHistory => run.fill_history(),
        Event::Failover => run.fail_over_and_back(),
        Event::UndoneFailover => run.undo_a_failover(),
        Event::Quiet { hours } => {
            run.age(hours * HOUR);
            // Status relies on the slower audits too.
            run.pass(10_000);
        }
        Event::Interval { minutes } => {
            run.world(|world| world.set_interval(minutes));
            run.pass(1_000);
        }
    }
}

impl Site for Simulated {
    fn perform(&mut self, act: Act, at: &str, named: &str) -> Result<(), String> {
        self.run.world(|world| world.note(|_| format!("STORY {act:?} at {at}")));
        self.act(act, self.run.ix(at), self.run.ix(named))
    }

    fn conclave(&mut self, arguments: &[&str]) -> Result<(), String> {
        let answer = self.command(arguments);
        self.run.world(|world| {
            world.note(|_| format!("STORY conclave {}: {answer:?}", arguments.join(" ")))
        });
        answer
    }

    fn pass(&mut self, millis: u64) {
        let end = self.now() + millis * 1000;
        while self.has_terminal && self.now() < end {
            self.run.pass(100);
            self.serve_terminal();
        }
        self.run.pass(end.saturating_sub(self.now()) / 1000);
    }

    fn now(&self) -> u64 {
        self.run.ctx.sim.now()
    }

    fn status(&mut self) -> Option<Status> {
        let mut status = self.run.world(|world| world.status())?;
        (self.plant)(&mut status);
        Some(status)
    }

    fn reports(&mut self) -> Vec<Report> {
        let attempts = self.run.world(|world| world.attempts());
        let own = attempts.iter().filter(|it| !self.earlier.contains(&identity(it)));
        let chosen = own.filter_map(|it| Some((it, it.stage.point_of_no_return()?)));
        chosen
            .map(|(it, entry)| Report {
                new_primary: entry.election.candidate.to_string(),
                loss: it.loss(),
                denies_loss: it.rules_loss_out(),
                is_unexamined: it.loss_form().code() == "not_examined",
                names_tail: it.loss_form().code() == "lost",
            })
            .collect()
    }

    fn writes(&mut self) -> Vec<Write> {
        self.run.world(|world| {
            let acknowledged = |it: &client::Write| {
                let client::Outcome::Acknowledged(answered) = it.told else { return None };
                let server = world.names[it.server].to_string();
                Some(Write { row: it.trx?.row(), server, sent: it.invoked, answered })
            };
            world.ledger.writes.iter().filter_map(acknowledged).collect()
        })
    }

    fn has_written_since(&mut self, since: u64) -> bool {
        self.run.world(|world| {
            let mut recent = world.ledger.writes.iter().rev().take_while(|it| it.invoked >= since);
            recent.any(|it| {
                it.door == Door::Writer && matches!(it.told, client::Outcome::Acknowledged(_))
            })
        })
    }

    fn rows(&mut self, server: &str) -> Option<BTreeSet<u64>> {
        self.rows_where(server, false)
    }

    fn memory_rows(&mut self, server: &str) -> BTreeSet<u64> {
        self.rows_where(server, true).unwrap_or_default()
    }

    fn is_running(&mut self, server: &str) -> bool {
        let ix = self.run.ix(server);
        self.run.world(|world| world.servers[ix].is_running)
    }

    fn is_saved(&mut self, row: u64) -> bool {
        self.run.world(|world| {
            let kept = world.hosts.iter().flat_map(|it| &it.shelf.kept).flat_map(|it| &it.rows);
            world.tables.saved.iter().chain(kept).any(|trx| trx.row() == row)
        })
    }
}
