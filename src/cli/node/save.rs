//! `conclave node save-binary-logs`.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use conclave_binlog::MariaPosition;
use conclave_core::model::GtidSet;

use super::{Done, Failure};
use crate::node::save::{self, Begin, Saved};

/// Nothing is there to be saved.
const NOTHING: u8 = 10;

/// Save the events after a position, or the transactions that a server lacks, into one file
///
/// The command reads a server's binary logs across rotations. The server may be running or stopped.
/// The command writes complete transactions into one binary log file. It omits and reports an
/// incomplete transaction or a truncated event. It verifies each event's checksum. The output file
/// gets its name only when it is complete and synced to disk.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave node save-binary-logs --command save --binlog-dir /var/lib/mysql \\
      --start-file binlog.000007 --start-pos 1154 --output-file /var/tmp/tail.binlog
  conclave node save-binary-logs --command save --binlog-dir /var/lib/mysql \\
      --binlog-prefix binlog --exclude-gtids 3e11fa47-...:1-77 --output-file /var/tmp/tail.binlog

Exit codes: 0 saved (test: the check passed), 10 there is nothing to save, 1 refused or failed, 2 wrong
usage. MHA's spellings, such as --start_file, also work. Text output (--handle_raw_binlog 0) is not
supported; run mysqlbinlog on the file."
)]
pub struct Args {
    /// Check the binary logs, or save their events
    #[arg(long, value_enum)]
    command: What,
    /// Directories of the logs, separated by commas; the first one that has the file is used
    #[arg(
        long,
        alias = "binlog_dir",
        value_name = "DIR,...",
        value_delimiter = ',',
        default_value = "/var/lib/mysql"
    )]
    binlog_dir: Vec<String>,
    /// First binary log file to read
    #[arg(long, alias = "start_file", value_name = "NAME")]
    start_file: Option<String>,
    /// Position of a transaction in the first file
    #[arg(long, alias = "start_pos", value_name = "N", default_value_t = 4)]
    start_pos: u64,
    /// Base name of the binary logs, without the number
    #[arg(long, alias = "binlog_prefix", value_name = "NAME", conflicts_with = "start_file")]
    binlog_prefix: Option<String>,
    /// Save the transactions that are not in this GTID set; on MariaDB, those after this GTID position
    #[arg(long, alias = "exclude_gtids", value_name = "GTIDS", requires = "binlog_prefix",
          value_parser = gtids)]
    exclude_gtids: Option<Gtids>,
    /// Save the transactions of this GTID set; on MariaDB, those of each domain and server ID up to the sequence number
    #[arg(
        long,
        alias = "include_gtids",
        value_name = "GTIDS",
        requires = "binlog_prefix",
        conflicts_with = "exclude_gtids"
    )]
    include_gtids: Option<GtidSet>,
    /// Output file; an existing file is replaced
    #[arg(long, alias = "output_file", value_name = "FILE")]
    output_file: Option<PathBuf>,
    #[command(flatten)]
    ignored: Ignored,
}

/// Options of MHA that have no meaning here, or one only.
#[derive(Debug, clap::Args)]
struct Ignored {
    #[arg(long = "handle_raw_binlog", hide = true, default_value_t = 1)]
    handle_raw_binlog: u8,
    #[arg(long = "disable_log_bin", hide = true)]
    _disable_log_bin: Option<String>,
    #[arg(long = "skip_filter", hide = true)]
    _skip_filter: Option<String>,
    #[arg(long = "manager_version", hide = true)]
    _manager_version: Option<String>,
    #[arg(long = "oldest_version", hide = true)]
    _oldest_version: Option<String>,
    #[arg(long = "datadir", hide = true)]
    _datadir: Option<String>,
    #[arg(long = "relay_log_info", hide = true)]
    _relay_log_info: Option<String>,
    #[arg(long = "client_bindir", hide = true)]
    _client_bindir: Option<String>,
    #[arg(long = "client_libdir", hide = true)]
    _client_libdir: Option<String>,
    #[arg(long = "debug", hide = true)]
    _debug: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum What {
    /// Check that the binary logs exist and are readable
    Test,
    /// Save the events
    Save,
}

/// GTIDs of either family.
#[derive(Clone, Debug)]
enum Gtids {
    MySql(GtidSet),
    MariaDb(MariaPosition),
}

fn gtids(text: &str) -> Result<Gtids, String> {
    // MariaDB's would pass for a set, too.
    match (text.parse(), text.parse()) {
        (_, Ok(position)) => Ok(Gtids::MariaDb(position)),
        (Ok(set), Err(_)) => Ok(Gtids::MySql(set)),
        (Err(error), Err(other)) => Err(format!("{error}; or {other}")),
    }
}

pub(super) async fn run(args: Args) -> Done {
    if args.ignored.handle_raw_binlog == 0 {
        return Err(Failure::usage(
            "--handle_raw_binlog 0 is not supported: save the raw events, and convert them to text with \
             mysqlbinlog",
        ));
    }
    // MHA removes all blanks.
    let dirs = args.binlog_dir.iter().map(|dir| PathBuf::from(dir.replace(' ', ""))).collect();
    let begin = begin(&args)?;
    match args.command {
        What::Test => test(dirs, begin, args.output_file.as_deref()).await,
        What::Save => {
            let to = args.output_file.ok_or_else(|| Failure::usage("give --output-file"))?;
            save(dirs, begin, &to).await
        }
    }
}

fn begin(args: &Args) -> Result<Begin, Failure> {
    let begin = match (&args.start_file, &args.binlog_prefix) {
        (Some(file), _) => Begin::Position { file: file.clone(), position: args.start_pos },
        (None, Some(base)) => {
            let base = base.clone();
            match (&args.include_gtids, &args.exclude_gtids) {
                (Some(wanted), _) => Begin::Only { base, wanted: wanted.clone() },
                (None, Some(Gtids::MySql(have))) => Begin::Beyond { base, have: have.clone() },
                (None, Some(Gtids::MariaDb(have))) => {
                    Begin::MariaBeyond { base, have: have.clone() }
                }
                (None, None) if args.command == What::Test => {
                    // What the newest file holds tells that all can be read.
                    Begin::Only { base, wanted: GtidSet::empty() }
                }
                (None, None) => {
                    return Err(Failure::usage(
                        "give --start-file, or --binlog-prefix with --exclude-gtids or \
                     --include-gtids",
                    ));
                }
            }
        }
        (None, None) => return Err(Failure::usage("give --start-file or --binlog-prefix")),
    };
    Ok(begin)
}

async fn test(dirs: Vec<PathBuf>, begin: Begin, to: Option<&Path>) -> Done {
    let (disk, chain, saved) = save::look(&dirs, &begin).await.map_err(Failure::refused)?;
    if let Some(to) = to {
        let dir = to.parent().filter(|dir| !dir.as_os_str().is_empty());
        let dir = dir.unwrap_or(Path::new("."));
        if !dir.is_dir() {
            return Err(Failure::refused(format!("{}: no such directory", dir.display())));
        }
    }
    warn(&saved);
    let ends = [chain.files.first(), chain.files.last()];
    let ends: Vec<&str> = ends.into_iter().flatten().map(|file| file.name.as_str()).collect();
    println!(
        "the binary logs {} in {} can be read; {} transactions, {} bytes, would be saved",
        ends.join(" to "),
        disk.dir().display(),
        saved.selection.transactions,
        saved.selection.bytes()
    );
    Ok(0)
}

async fn save(dirs: Vec<PathBuf>, begin: Begin, to: &Path) -> Done {
    let saved = save::save(&dirs, &begin, to).await.map_err(Failure::refused)?;
    warn(&saved);
    let found = &saved.selection;
    if found.transactions == 0 {
        println!("there is nothing to save in {}", saved.dir.display());
        return Ok(NOTHING);
    }
    println!(
        "saved {} transactions, {} bytes, from {} to {}",
        found.transactions,
        saved.bytes,
        saved.dir.display(),
        to.display()
    );
    let position = found.position().to_string();
    let names = [("GTIDs", found.gtids.to_string()), ("up to", position)];
    for (what, text) in names.into_iter().filter(|(_, text)| !text.is_empty()) {
        println!("{what}: {text}");
    }
    Ok(0)
}

fn warn(saved: &Saved) {
    for warning in &saved.warnings {
        eprintln!("conclave: {warning}");
    }
}
