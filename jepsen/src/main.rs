//! The command line: what to run, and what came of it.

mod stories;

use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{Args, Parser, Subcommand, ValueEnum};
use conclave_jepsen::ledger::Ledger;
use conclave_jepsen::nemesis::Nemesis;
use conclave_jepsen::run::{self, Plan};
use conclave_jepsen::soak::Totals;
use conclave_jepsen::stage::CONNECTIONS;
use conclave_jepsen::variant::Variant;
use conclave_jepsen::{campaign, programs, soak};

/// Chaos on real servers, and a verdict on what the clients were told.
///
/// Exit status 0: valid; 1: a promise was broken; 2: unknown, as the harness failed or the nemesis
/// did not bite.
#[derive(Debug, Parser)]
#[command(version, about)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// One run: a lab, a nemesis, the healing, a verdict
    Run(Chosen),
    /// Run after run, each with the next seed
    Soak {
        #[command(flatten)]
        chosen: Chosen,
        /// Begin no run once the runs in the folder add up to so many seconds
        #[arg(long, default_value_t = 3600)]
        length: u64,
    },
    /// Play all variants until the totals are reached; the same command continues after a stop
    Campaign(Campaign),
    /// Play stories of standing conditions, an operator's job and a fault
    Search(stories::Args),
    /// Print the totals of a campaign or a soak, also while it runs
    Totals {
        /// Its folder
        dir: PathBuf,
    },
    /// Judge a saved run again, and draw its time line again
    Check {
        /// Its folder
        dir: PathBuf,
    },
    /// Name all nemeses
    Nemeses,
}

#[derive(Debug, Args)]
struct Chosen {
    /// What goes wrong
    #[arg(long, value_enum, default_value = "mix")]
    nemesis: Nemesis,
    /// A mode, followed by any of +mariadb, +production, +heal and +proxy
    #[arg(long, default_value = "quorum")]
    variant: Variant,
    /// Connections that insert through the writer VIP, each up to 50 times a second
    #[arg(long, default_value_t = CONNECTIONS, value_parser = clap::value_parser!(u32).range(1..=64))]
    connections: u32,
    /// Seconds under faults; a round that has begun is finished
    #[arg(long, default_value_t = 120)]
    time: u64,
    /// All choices by chance come from this
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Folder for the record, the history and the results
    #[arg(long)]
    out: Option<PathBuf>,
    /// The program to test; by default the one beside this program
    #[arg(long)]
    conclave: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct Campaign {
    /// Folder for the ledger and the runs
    #[arg(long)]
    out: PathBuf,
    /// The goal for failovers in valid runs
    #[arg(long, default_value_t = 500)]
    failovers: u64,
    /// The goal for acknowledged writes in valid runs
    #[arg(long, default_value_t = 1_000_000)]
    writes: u64,
    /// The kinds of cluster, which take turns
    #[arg(long, value_delimiter = ',', default_value = campaign::VARIANTS)]
    variants: Vec<Variant>,
    /// Seconds under faults in each run
    #[arg(long, default_value_t = 120)]
    time: u64,
    /// Connections that insert through the writer VIP, each up to 50 times a second
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..=64))]
    connections: u32,
    /// The first seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Continue after a violation
    #[arg(long)]
    keep_going: bool,
    /// The program to test; by default the release build beside this program
    #[arg(long)]
    conclave: Option<PathBuf>,
}

fn main() -> ExitCode {
    match command(Cli::parse().command) {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("conclave-jepsen: {error:#}");
            ExitCode::from(2)
        }
    }
}

fn command(command: Command) -> anyhow::Result<u8> {
    match command {
        Command::Run(chosen) => {
            let results = run::run(&plan(&chosen)?, chosen.out.as_deref())?;
            print!("{}", run::tell(&results));
            Ok(results.verdict.exit_code())
        }
        Command::Soak { chosen, length } => {
            let Some(out) = &chosen.out else { bail!("many runs need a folder: give --out") };
            let totals =
                soak::soak(&plan(&chosen)?, Duration::from_secs(length), out, |results| {
                    print!("{}", run::tell(results));
                })?;
            print!("{}", totals.tell());
            Ok(totals.verdict().exit_code())
        }
        Command::Campaign(args) => play_campaign(args),
        Command::Search(args) => stories::run(&args),
        Command::Totals { dir } => {
            let entries = Ledger::read(&dir)?;
            print!("{}", campaign::tell(&entries));
            Ok(Totals::of(&entries).verdict().exit_code())
        }
        Command::Check { dir } => {
            let path = dir.join("record.json");
            let text = fs::read_to_string(&path);
            let text = text.with_context(|| format!("read {}", path.display()))?;
            let record = serde_json::from_str(&text);
            let record = record.with_context(|| format!("read {}", path.display()))?;
            let results = run::judge(&record);
            fs::write(dir.join("timeline.svg"), run::draw(&record, &results))
                .context("write the time line")?;
            print!("{}", run::tell(&results));
            Ok(results.verdict.exit_code())
        }
        Command::Nemeses => {
            for value in Nemesis::value_variants().iter().filter_map(|n| n.to_possible_value()) {
                let help = value.get_help().map(ToString::to_string).unwrap_or_default();
                println!("{:16} {help}", value.get_name());
            }
            Ok(0)
        }
    }
}

fn play_campaign(args: Campaign) -> anyhow::Result<u8> {
    if cfg!(debug_assertions) && args.conclave.is_none() {
        bail!(
            "a campaign tests a release build: use cargo run --release, or name a program with --conclave"
        );
    }
    let Campaign {
        out,
        failovers,
        writes,
        variants,
        time,
        connections,
        seed,
        keep_going,
        conclave,
    } = args;
    let (nemesis, variant) = (Nemesis::Kill, Variant::default());
    let plan = plan(&Chosen { nemesis, variant, connections, time, seed, out: None, conclave })?;
    let goal = campaign::Goal { failovers, writes, variants };
    let entries = campaign::play(&plan, &goal, &out, keep_going, |results, entries| {
        let Totals { counts, wall_seconds, .. } = Totals::of(entries);
        println!(
            "{}so far: {} failovers and {} writes in {wall_seconds} s",
            run::tell(results),
            counts.failovers,
            counts.writes()
        );
    })?;
    print!("{}", campaign::tell(&entries));
    // A run without a verdict adds nothing to the goal, so other runs have replaced it.
    Ok(u8::from(Totals::of(&entries).verdict() == conclave_jepsen::checker::Verdict::Violation))
}

fn plan(chosen: &Chosen) -> anyhow::Result<Plan> {
    let Chosen { nemesis, variant, connections, seed, .. } = *chosen;
    if !variant.allows(nemesis) {
        let allowed = Nemesis::value_variants().iter().filter(|it| variant.allows(**it));
        bail!(
            "{variant} allows only these nemeses: {}",
            allowed.map(|it| it.name()).collect::<Vec<_>>().join(", ")
        );
    }
    let program = programs::find(chosen.conclave.as_deref())?;
    Ok(Plan {
        nemesis,
        name: nemesis.name(),
        time: Duration::from_secs(chosen.time),
        seed,
        program,
        variant,
        connections,
    })
}
