//! `conclave node apply-diff-relay-logs`.

use std::{
    fs::File,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use clap::ValueEnum;
use conclave_binlog::{SourcePoint, index::log_name};

use super::{Done, Failure, login::LoginArgs};
use crate::adapters::ssh::{command, script::script, shell};
use crate::node::{
    apply::{Apply, ApplyError},
    diff::{DiffError, Relay},
};

/// Applying failed.
const NOT_APPLIED: u8 = 22;

/// Copy the transactions that a lagging replica lacks from another replica's relay logs
///
/// Run find and generate on the up-to-date replica. Run apply on the lagging replica. The difference
/// file starts at the lagging replica's executed position, and holds only complete transactions.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave node apply-diff-relay-logs --command generate --relay-dir /var/lib/mysql \\
      --current-relay-log db2-relay.000009 --target-mlf binlog.000007 --target-rmlp 1154 \\
      --diff-file-readtolatest /var/tmp/diff.binlog
  conclave node apply-diff-relay-logs --command apply --apply-files /var/tmp/diff.binlog \\
      --defaults-file /root/.my.cnf

Exit codes: 0 done, or the replica lacks nothing; 1 refused or failed; 2 wrong usage; 22 applying failed.
MHA's spellings, such as --target_mlf, also work."
)]
pub struct Args {
    /// Action to run
    #[arg(long, value_enum)]
    command: What,
    /// Directory of the relay logs
    #[arg(long, alias = "relay_dir", value_name = "DIR", default_value = "/var/lib/mysql")]
    relay_dir: PathBuf,
    /// Name of any of the relay logs
    #[arg(long, alias = "current_relay_log", value_name = "NAME")]
    current_relay_log: Option<String>,
    /// The server's relay-log.info, instead of --relay-dir and --current-relay-log
    #[arg(long, alias = "relay_log_info", value_name = "FILE")]
    relay_log_info: Option<PathBuf>,
    /// Base of relative paths in relay-log.info; by default that file's directory
    #[arg(long, value_name = "DIR")]
    datadir: Option<PathBuf>,
    /// Relay_Source_Log_File of the lagging replica
    #[arg(long, alias = "target_mlf", value_name = "NAME")]
    target_mlf: Option<String>,
    /// Exec_Source_Log_Pos of the lagging replica
    #[arg(long, alias = "target_rmlp", value_name = "N")]
    target_rmlp: Option<u64>,
    /// The source's binary log file in which the difference ends; by default the end of the relay logs
    #[arg(long, alias = "latest_mlf", value_name = "NAME", requires = "latest_rmlp")]
    latest_mlf: Option<String>,
    /// Position in that file at which the difference ends
    #[arg(long, alias = "latest_rmlp", value_name = "N", requires = "latest_mlf")]
    latest_rmlp: Option<u64>,
    /// Difference file to write
    #[arg(long, alias = "diff_file_readtolatest", value_name = "FILE")]
    diff_file_readtolatest: Option<PathBuf>,
    /// Files to apply, in this order
    #[arg(long, alias = "apply_files", value_name = "FILE,...", value_delimiter = ',')]
    apply_files: Vec<PathBuf>,
    /// Directory in which the files are concatenated
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    workdir: PathBuf,
    /// Concatenate the files, and do not apply them
    #[arg(long, alias = "no_apply")]
    no_apply: bool,
    /// With 1, do not write the applied transactions to the binary log
    #[arg(long, alias = "disable_log_bin", value_name = "0|1", default_value_t = 0,
          default_missing_value = "1", num_args = 0..=1)]
    disable_log_bin: u8,
    /// Directory of mysqlbinlog and mysql; by default the path is searched
    #[arg(long, alias = "client_bindir", value_name = "DIR")]
    client_bindir: Option<PathBuf>,
    /// Host that receives the difference file, at the same path
    #[arg(long, alias = "scp_host", value_name = "HOST")]
    scp_host: Option<String>,
    /// SSH user on that host
    #[arg(long, alias = "scp_user", default_value = "root")]
    scp_user: String,
    /// SSH port of that host
    #[arg(long, alias = "scp_port", default_value_t = 22)]
    scp_port: u16,
    /// More options of ssh, separated by blanks
    #[arg(long, alias = "ssh_options", default_value = "", allow_hyphen_values = true)]
    ssh_options: String,
    #[command(flatten)]
    login: LoginArgs,
    #[command(flatten)]
    _ignored: Ignored,
}

/// Options of MHA that have no meaning here.
#[derive(Debug, clap::Args)]
struct Ignored {
    #[arg(long = "server_id", hide = true)]
    _server_id: Option<String>,
    #[arg(long = "target_version", hide = true)]
    _target_version: Option<String>,
    #[arg(long = "timestamp", hide = true)]
    _timestamp: Option<String>,
    #[arg(long = "handle_raw_binlog", hide = true)]
    _handle_raw_binlog: Option<String>,
    #[arg(long = "manager_version", hide = true)]
    _manager_version: Option<String>,
    #[arg(long = "client_libdir", hide = true)]
    _client_libdir: Option<String>,
    #[arg(long = "debug", hide = true)]
    _debug: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum What {
    /// Check the relay logs, the matching mysql and mysqlbinlog, and the login
    Test,
    /// Check that the relay logs contain the lagging replica's position
    Find,
    /// Write the difference file
    Generate,
    /// Write the difference file and send it
    #[value(alias = "generate_and_send")]
    GenerateAndSend,
    /// Apply difference files
    Apply,
}

pub(super) async fn run(args: Args) -> Done {
    match args.command {
        What::Test => test(&args).await,
        What::Find => find(&args).await,
        What::Generate => generate(&args).await.map(|_| 0),
        What::GenerateAndSend => {
            if generate(&args).await? {
                send(&args)?;
            }
            Ok(0)
        }
        What::Apply => apply(&args).await,
    }
}

fn relay(args: &Args) -> Result<Relay, Failure> {
    let one = match (&args.current_relay_log, &args.relay_log_info) {
        (Some(name), _) => args.relay_dir.join(Path::new(name).file_name().unwrap_or_default()),
        (None, Some(info)) => named_in(info, args.datadir.as_deref())?,
        (None, None) => PathBuf::new(),
    };
    let missing = || Failure::usage("give --current-relay-log, such as db2-relay.000009");
    let name = one.file_name().and_then(|name| log_name(name.to_str()?)).ok_or_else(missing)?;
    Relay::open(one.parent().unwrap_or(&one), &name.base).map_err(Failure::refused)
}

/// The relay log is in the first line, or behind a count of the lines.
/// **Source:** MySQL 5.6 manual, "Replication Metadata Repositories".
fn named_in(info: &Path, datadir: Option<&Path>) -> Result<PathBuf, Failure> {
    let info = datadir.unwrap_or(Path::new(".")).join(info);
    let failed = |found: String| {
        Failure::refused(format!(
            "expected a relay log's name in {}, found {found}",
            info.display()
        ))
    };
    let text = crate::input::read_text(&info, crate::input::Limit::Config)
        .map_err(|error| failed(format!("that it cannot be read: {error}")))?;
    let named = text.lines().take(2).find(|line| log_name(line).is_some());
    let named = named.ok_or_else(|| failed("none: give --current-relay-log".into()))?;
    Ok(datadir.or(info.parent()).unwrap_or(&info).join(named))
}

fn applier(args: &Args) -> Result<Apply, Failure> {
    Ok(Apply {
        login: args.login.clone().login()?,
        bindir: args.client_bindir.clone(),
        workdir: args.workdir.clone(),
        disable_log_bin: args.disable_log_bin != 0,
    })
}

fn target(args: &Args) -> Result<SourcePoint, Failure> {
    match (&args.target_mlf, args.target_rmlp) {
        (Some(file), Some(position)) => Ok(SourcePoint { file: file.clone(), position }),
        (Some(_) | None, _) => Err(Failure::usage("give --target-mlf and --target-rmlp")),
    }
}

fn latest(args: &Args) -> Option<SourcePoint> {
    Some(SourcePoint { file: args.latest_mlf.clone()?, position: args.latest_rmlp? })
}

async fn test(args: &Args) -> Done {
    let relay = relay(args)?;
    let (first, last) = relay.ends().unwrap_or_default();
    println!("relay logs {first} to {last} are in {}", relay.dir().display());
    let family = relay.family().await.map_err(Failure::refused)?;
    let [reader, client] = applier(args)?.check(family).await.map_err(Failure::refused)?;
    println!(
        "the server lets us in; {} and {} would apply them",
        reader.display(),
        client.display()
    );
    Ok(0)
}

async fn find(args: &Args) -> Done {
    let found = relay(args)?.find(&target(args)?).await.map_err(Failure::refused)?;
    println!("the difference begins in {} at {}", found.0, found.1);
    Ok(0)
}

/// Whether there is a difference.
async fn generate(args: &Args) -> Result<bool, Failure> {
    let to = args.diff_file_readtolatest.as_deref();
    let to = to.ok_or_else(|| Failure::usage("give --diff-file-readtolatest"))?;
    let (relay, target, latest) = (relay(args)?, target(args)?, latest(args));
    if latest.as_ref() == Some(&target) {
        println!("nothing is lacking");
        return Ok(false);
    }
    let found = relay.between(&target, latest.as_ref()).await.map_err(Failure::refused)?;
    let bytes = relay.save(&found, to).await;
    let bytes = bytes.map_err(|error: DiffError| Failure::refused(error))?;
    match found.transactions {
        0 => println!("nothing is lacking"),
        count => println!("{count} transactions, {bytes} bytes, are in {}", to.display()),
    }
    Ok(found.transactions > 0)
}

/// Over the system's ssh; the file is there under its name once its checksum was compared.
fn send(args: &Args) -> Result<(), Failure> {
    let host = args.scp_host.as_deref().ok_or_else(|| Failure::usage("give --scp-host"))?;
    let path = args.diff_file_readtolatest.as_deref().unwrap_or(Path::new(""));
    let failed =
        |what: String| Failure::refused(format!("send {} to {host}: {what}", path.display()));
    let sum = Command::new("sha256sum").arg(path).output().map_err(|e| failed(e.to_string()))?;
    let sum = String::from_utf8_lossy(&sum.stdout).split(' ').next().unwrap_or_default().to_owned();
    let values = shell::assign(&[("name", &path.display().to_string()), ("sum", &sum)]);
    let script = command::in_sh(&format!("{values}{}", script!("receive_file.sh")));
    let file = File::open(path).map_err(|error| failed(error.to_string()))?;
    let mut ssh = Command::new("ssh");
    ssh.args(["-o", "BatchMode=yes", "-p"]).arg(args.scp_port.to_string());
    ssh.args(args.ssh_options.split_whitespace()).args(["-l", &args.scp_user, "--", host, &script]);
    let ended = ssh.stdin(Stdio::from(file)).stdout(Stdio::null()).output();
    let ended = ended.map_err(|error| failed(error.to_string()))?;
    match ended.status.success() {
        true => {
            println!("sent to {host}");
            Ok(())
        }
        false => Err(failed(String::from_utf8_lossy(&ended.stderr).trim().to_owned())),
    }
}

async fn apply(args: &Args) -> Done {
    if args.apply_files.is_empty() {
        return Err(Failure::usage("give --apply-files"));
    }
    let name = format!("conclave-apply.{}.binlog", std::process::id());
    let apply = applier(args)?;
    if args.no_apply {
        let to = apply.workdir.join(&name);
        let made = apply.put_together(&args.apply_files, &to).await.map_err(Failure::refused)?;
        match made {
            Some((_, bytes)) => println!("{bytes} bytes are in {}", to.display()),
            None => println!("there is nothing to apply"),
        }
        return Ok(0);
    }
    match apply.run(&args.apply_files, &name).await {
        Ok(0) => println!("there is nothing to apply"),
        Ok(bytes) => println!("applied {bytes} bytes of events"),
        Err(error @ ApplyError::Failed { .. }) => {
            return Err(Failure {
                is_signal: false,
                exit_code: NOT_APPLIED,
                text: error.to_string(),
            });
        }
        Err(error) => return Err(Failure::refused(error)),
    }
    Ok(0)
}
