//! One run: a lab, its clients, a nemesis, the healing, and a verdict.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use conclave_lab::{Outcome, now_us};
use conclave_sim::rng::Rng;
use serde::{Deserialize, Serialize};

use crate::checker::{self, Finding, Verdict};
use crate::nemesis::Nemesis;
use crate::pulse::Pulse;
use crate::record::{Aim, Ending, Record};
use crate::stage::{CONNECTIONS, Stage, Terms};
use crate::variant::{Mode, Variant};
use crate::{bank, edn, ending, picture, servers};

/// What to run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// What goes wrong.
    pub nemesis: Nemesis,
    /// Its name.
    pub name: String,
    /// For so long; a round that has begun is finished.
    pub time: Duration,
    /// Source of all choices.
    pub seed: u64,
    /// The `conclave` program.
    pub program: PathBuf,
    /// The kind of cluster.
    pub variant: Variant,
    /// The connections that insert through the writer VIP, each up to 50 times a second.
    pub connections: u32,
}

impl Plan {
    /// The nemesis `guard` always runs in `fenced` mode.
    fn variant(&self) -> Variant {
        let mode = if self.nemesis == Nemesis::Guard { Mode::Fenced } else { self.variant.mode };
        Variant { mode, ..self.variant }
    }
}

/// What came of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Results {
    /// The nemesis.
    pub nemesis: String,
    /// The kind of cluster.
    #[serde(default)]
    pub variant: String,
    /// The seed.
    pub seed: u64,
    /// All in all.
    pub verdict: Verdict,
    /// What each checker found.
    pub findings: Vec<Finding>,
    /// The numbers.
    pub counts: Counts,
}

/// The numbers of one run, or of many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Seconds under faults, from the clients' first write to the healing.
    pub seconds: u64,
    /// Inserts by how they ended, through the address.
    pub inserts: BTreeMap<String, u64>,
    /// As `inserts`, of the watchers.
    pub watched: BTreeMap<String, u64>,
    /// Faults that bit, by kind.
    pub faults: BTreeMap<String, u64>,
    /// Faults that nothing proves to have bitten, by kind.
    pub unproved: BTreeMap<String, u64>,
    /// Attempts by how they ended.
    pub attempts: BTreeMap<String, u64>,
    /// Servers found quarantined at the end of a run, or made new between two rounds.
    pub quarantined: u64,
    /// Failovers that promoted a server.
    #[serde(default)]
    pub failovers: u64,
    /// Switchovers that promoted a server.
    #[serde(default)]
    pub switchovers: u64,
    /// The bank's transfers, by how they ended.
    #[serde(default)]
    pub transfers: BTreeMap<String, u64>,
    /// The bank's reads that were answered.
    #[serde(default)]
    pub reads: u64,
}

/// Adds one more of this kind.
fn count(into: &mut BTreeMap<String, u64>, kind: &str) {
    *into.entry(kind.to_owned()).or_default() += 1;
}

fn kind(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "acknowledged",
        Outcome::Fail => "refused",
        Outcome::Unknown => "unknown",
    }
}

impl Counts {
    /// The acknowledged inserts and transfers through the writer VIP.
    pub fn writes(&self) -> u64 {
        [&self.inserts, &self.transfers].iter().filter_map(|it| it.get(kind(Outcome::Ok))).sum()
    }

    /// The numbers of a run.
    pub fn of(record: &Record) -> Counts {
        let us = record.ending.healed_us.saturating_sub(record.began_us);
        let mut counts = Counts { seconds: us / 1_000_000, ..Counts::default() };
        for client in &record.clients {
            let into = match client.aim {
                Aim::Address => &mut counts.inserts,
                Aim::Server { .. } => &mut counts.watched,
            };
            client.ops.iter().for_each(|op| count(into, kind(op.outcome)));
        }
        if let Some(bank) = &record.bank {
            bank.transfers.iter().for_each(|it| count(&mut counts.transfers, kind(it.outcome)));
            counts.reads = bank.reads.len() as u64;
        }
        for action in &record.actions {
            let code = action.deed.code();
            match (action.deed.is_fault(), &action.proof) {
                (true, Some(_)) => count(&mut counts.faults, code),
                (true, None) => count(&mut counts.unproved, code),
                (false, _) if code == "rebuild" => counts.quarantined += 1,
                (false, _) => {}
            }
        }
        for attempt in record.attempts() {
            count(&mut counts.attempts, &attempt.outcome);
            let kind = if attempt.is_switchover() {
                &mut counts.switchovers
            } else {
                &mut counts.failovers
            };
            *kind += u64::from(attempt.outcome == "promoted");
        }
        counts
    }

    /// Adds another run's.
    pub fn add(&mut self, other: &Counts) {
        self.seconds += other.seconds;
        self.quarantined += other.quarantined;
        self.failovers += other.failovers;
        self.switchovers += other.switchovers;
        self.reads += other.reads;
        let pairs = [
            (&mut self.transfers, &other.transfers),
            (&mut self.inserts, &other.inserts),
            (&mut self.watched, &other.watched),
            (&mut self.faults, &other.faults),
            (&mut self.unproved, &other.unproved),
            (&mut self.attempts, &other.attempts),
        ];
        for (into, from) in pairs {
            for (kind, number) in from {
                *into.entry(kind.clone()).or_default() += number;
            }
        }
    }
}

/// Plays a run and judges it. What is worth keeping is written to `out`, if it is named: the record
/// before the results, so that a run can be judged again; and the logs, unless the run is valid.
///
/// # Errors
/// The files cannot be written. That the lab failed is no error but a verdict.
pub fn run(plan: &Plan, out: Option<&Path>) -> anyhow::Result<Results> {
    if let Some(out) = out {
        fs::create_dir_all(out).with_context(|| format!("make {}", out.display()))?;
    }
    let mut record = fresh(plan);
    let pulse = Pulse::start();
    let played = play(plan, &mut record, out);
    record.stalls = pulse.stop();
    record.failures.extend(played.err().map(|error| format!("{error:#}")));
    let results = judge(&record);
    if let Some(out) = out {
        save(&record, &results, out)?;
        if results.verdict == Verdict::Valid {
            let _ = fs::remove_dir_all(out.join("logs"));
        }
    }
    Ok(results)
}

/// Judges a record.
pub fn judge(record: &Record) -> Results {
    let findings = checker::check(record);
    Results {
        nemesis: record.nemesis.clone(),
        variant: record.variant.clone(),
        seed: record.seed,
        verdict: checker::verdict(&findings),
        findings,
        counts: Counts::of(record),
    }
}

/// The record of a run that has not begun.
pub fn fresh(plan: &Plan) -> Record {
    Record {
        nemesis: plan.name.clone(),
        seed: plan.seed,
        expects: plan.nemesis.expects(),
        may_lose: plan.variant().may_lose(plan.nemesis),
        variant: plan.variant().to_string(),
        bank: None,
        leaders: Vec::new(),
        unhealed: Vec::new(),
        servers: Vec::new(),
        managers: Vec::new(),
        began_us: 0,
        clocks: Vec::new(),
        clients: Vec::new(),
        actions: Vec::new(),
        stalls: Vec::new(),
        sightings: Vec::new(),
        ending: Ending::default(),
        failures: Vec::new(),
    }
}

fn play(plan: &Plan, record: &mut Record, out: Option<&Path>) -> anyhow::Result<()> {
    let (servers, terms) = plan.nemesis.scene();
    let terms = Terms { variant: plan.variant(), ..terms };
    let lab = servers::up(terms.variant, servers, terms.acks, &plan.program)
        .context("bring the lab up")?;
    let mut stage = Stage::set(&lab, plan.program.clone(), terms, Rng::new(plan.seed))?;
    begin_with(&mut stage, record, plan.connections)?;
    let played = plan.nemesis.play(&mut stage, plan.time).context("play the nemesis");
    record.failures.extend(played.err().map(|error| format!("{error:#}")));
    let ended = conclude(&mut stage, record);
    if let Some(out) = out {
        keep_logs(&stage, out)?;
    }
    ended
}

/// Starts the clients, and writes down who takes part.
///
/// # Errors
/// Nobody can write.
pub fn begin(stage: &mut Stage<'_>, record: &mut Record) -> anyhow::Result<()> {
    begin_with(stage, record, CONNECTIONS)
}

fn begin_with(stage: &mut Stage<'_>, record: &mut Record, connections: u32) -> anyhow::Result<()> {
    record.servers = stage.servers();
    record.managers = stage.managers();
    stage.start_bank(record.seed).context("start the bank")?;
    stage.start_writers(connections).context("start the clients")?;
    stage.look();
    record.began_us = now_us();
    Ok(())
}

/// Heals, ends the clients, reads, and puts all that is known into the record.
///
/// # Errors
/// The lab could not do its part; the record holds what there is.
pub fn conclude(stage: &mut Stage<'_>, record: &mut Record) -> anyhow::Result<()> {
    let ended = finish(stage, record);
    record.actions = std::mem::take(&mut stage.actions);
    record.sightings = std::mem::take(&mut stage.sightings);
    record.clocks = std::mem::take(&mut stage.clocks);
    record.leaders = std::mem::take(&mut stage.leaders);
    record.unhealed = std::mem::take(&mut stage.unhealed);
    ended
}

fn finish(stage: &mut Stage<'_>, record: &mut Record) -> anyhow::Result<()> {
    let ended = ending::end(stage, &mut record.ending).context("heal");
    record.bank = stage.bank.take().map(bank::Workload::stop);
    record.clients = stage.stop_clients()?;
    ended?;
    stage.read_clocks();
    if let Some(epoch) = record.ending.epoch {
        stage.look_everywhere(epoch).context("read the record of all managers")?;
    }
    if let Some(primary) = record.ending.primary.clone() {
        record.ending.rows = ending::read(stage, &primary).context("read what is there")?;
        if let Some(bank) = &mut record.bank {
            let books =
                record.ending.rows.iter().map(|rows| bank::books(&stage.lab.host(&rows.server)?));
            bank.books = books.collect::<anyhow::Result<_>>().context("read the bank's tables")?;
        }
    }
    Ok(())
}

/// Copies what managers and servers had to say.
fn keep_logs(stage: &Stage<'_>, out: &Path) -> anyhow::Result<()> {
    let logs = out.join("logs");
    fs::create_dir_all(&logs).with_context(|| format!("make {}", logs.display()))?;
    for name in stage.managers() {
        let to = logs.join(format!("{name}.log"));
        fs::copy(stage.group.log(&name), &to).with_context(|| format!("keep {}", to.display()))?;
    }
    for host in stage.lab.servers() {
        let to = logs.join(format!("{}.err", host.name()));
        fs::copy(host.srv().join("error.log"), &to)
            .with_context(|| format!("keep {}", to.display()))?;
    }
    Ok(())
}

fn save(record: &Record, results: &Results, out: &Path) -> anyhow::Result<()> {
    let write = |name: &str, text: String| {
        let path = out.join(name);
        fs::write(&path, text).with_context(|| format!("write {}", path.display()))
    };
    write("record.json", serde_json::to_string(record)?)?;
    write("history.edn", edn::history(record))?;
    write("timeline.svg", draw(record, results))?;
    write("results.json", serde_json::to_string_pretty(results)?)?;
    write("results.txt", tell(results))
}

/// The run's time line, as SVG.
pub fn draw(record: &Record, results: &Results) -> String {
    let Counts { failovers, switchovers, .. } = results.counts;
    let numbers = format!(
        "{failovers} failovers, {switchovers} switchovers, {} acknowledged writes",
        results.counts.writes()
    );
    picture::time_line(record, &format!("{}: {numbers}", headline(results)))
}

fn headline(Results { nemesis, variant, seed, verdict, .. }: &Results) -> String {
    format!("{}  nemesis {nemesis}, seed {seed}, {variant}", verdict.word())
}

/// Results for people.
pub fn tell(results: &Results) -> String {
    let Results { findings, counts, .. } = results;
    let mut text = headline(results) + "\n";
    for finding in findings {
        let (word, checker) = (finding.verdict.word(), &finding.checker);
        text.push_str(&format!("  {checker:13} {word:9} {}\n", finding.looked_at));
        for line in &finding.because {
            text.push_str(&format!("      {line}\n"));
        }
    }
    text.push_str(&tell_counts(counts));
    text
}

/// Numbers for people.
pub fn tell_counts(counts: &Counts) -> String {
    let list = |of: &BTreeMap<String, u64>| {
        let pairs = of.iter().map(|(kind, number)| format!("{kind} {number}"));
        let pairs: Vec<String> = pairs.collect();
        if pairs.is_empty() { "none".into() } else { pairs.join(", ") }
    };
    format!(
        "  {} s under faults\n  inserts: {}\n  of watchers: {}\n  transfers: {}\n  faults: {}\n  not proved: {}\n  \
         attempts: {}\n  servers made new: {}\n",
        counts.seconds,
        list(&counts.inserts),
        list(&counts.watched),
        list(&counts.transfers),
        list(&counts.faults),
        list(&counts.unproved),
        list(&counts.attempts),
        counts.quarantined
    )
}
