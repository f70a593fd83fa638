//! `conclave verify`.

use std::io::{IsTerminal, Write, stderr};

use super::{
    Done, Failure, Output,
    reach::{Reach, caller, ensure, print_json, read, tell},
    waits::POLL,
};
use crate::api::{
    document::verify::{VerifyDocument, VerifyRequest, VerifyResult},
    pb::{JobKind, JobRequest, admin_client::AdminClient},
    text::{Paint, safe, verify},
};

/// Compare the rows and definitions of each replica with the primary's
///
/// The leader reads each table in small chunks while the applications write. It takes no row lock,
/// and changes no server. The pass goes on if you end this command; the same command follows it again.
/// A replica with other rows is promoted only with --to. A clean pass ends every doubt about a replica's rows.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave verify app1
  conclave verify app1 --server db2 --table shop.orders --rate 50
  conclave verify app1 --show

Exit codes: 0 no difference, 4 a difference, 5 a replica or a table could not be compared,
            1 refused or stopped, 2 wrong usage, 3 no manager answered."
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// Compare only this replica
    #[arg(long)]
    server: Option<String>,
    /// Compare only this schema
    #[arg(long)]
    schema: Option<String>,
    /// Compare only this table: SCHEMA.TABLE, or TABLE with --schema
    #[arg(long)]
    table: Option<String>,
    /// The most megabytes per second to read on each server; 0: no limit [default: follow the servers' load]
    #[arg(long, value_name = "MB")]
    rate: Option<u32>,
    /// Print the progress of the running pass, or the report of the last one
    #[arg(long, conflicts_with_all = ["server", "schema", "table", "rate"])]
    show: bool,
    /// End the running pass
    #[arg(long, conflicts_with_all = ["server", "schema", "table", "rate", "show"])]
    cancel: bool,
    /// Name the replicas that would be compared; read no table
    #[arg(long)]
    dry_run: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
}

fn argument(Args { server, schema, table, rate, .. }: &Args) -> Result<String, Failure> {
    let (schema, table) = match (schema, table) {
        (Some(schema), Some(table)) => {
            (Some(&**schema), Some(table.strip_prefix(&format!("{schema}.")).unwrap_or(table)))
        }
        (None, Some(both)) => {
            let unknown = || {
                Failure::usage(format!(
                    "--table {both} needs its schema; write --table SCHEMA.{both}"
                ))
            };
            Some(both.split_once('.').ok_or_else(unknown)?).unzip()
        }
        (schema, None) => (schema.as_deref(), None),
    };
    if [schema, table, server.as_deref()].contains(&Some("")) {
        return Err(Failure::usage("--server, --schema and --table need a name"));
    }
    let ask = VerifyRequest {
        server: server.clone(),
        schema: schema.map(Into::into),
        table: table.map(Into::into),
        rate: *rate,
    };
    serde_json::to_string(&ask).map_err(Failure::refused)
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let Args { cluster, dry_run, .. } = &args;
    let (managers, argument) = (reach.managers()?, argument(&args)?);
    let request = |kind: JobKind, id: u64| JobRequest {
        caller: caller(),
        cluster: cluster.clone(),
        kind: kind.into(),
        argument: argument.clone(),
        dry_run: *dry_run,
        id,
    };
    let kind = match (args.show, args.cancel) {
        (true, _) => JobKind::VerifyShow,
        (_, true) => JobKind::VerifyCancel,
        _ => JobKind::Verify,
    };
    let mut answer = tell(managers.any().await?, request(kind, 0), AdminClient::job).await?;
    let mut document: VerifyDocument = read(&answer)?;
    if *dry_run && args.output == Output::Table && !args.show {
        println!(
            "would: {}{}",
            if args.cancel { "end the pass to " } else { "" },
            verify::opening(&document)
        );
        document
            .servers
            .iter()
            .flat_map(|it| &it.absence)
            .for_each(|it| println!("note: {}", safe(it)));
        return Ok(0);
    }
    let mut progress = Progress { is_shown: args.output == Output::Table, last: None };
    while kind == JobKind::Verify && !dry_run && document.result == VerifyResult::Running {
        progress.show(&document);
        tokio::time::sleep(POLL).await;
        let asked = ensure(
            &managers,
            request(JobKind::VerifyShow, document.progress.began_wall_ms),
            AdminClient::job,
        )
        .await;
        answer = asked.map_err(|it| Failure {
            text: format!("{}\n`conclave verify {cluster} --show` shows the pass.", it.text),
            ..it
        })?;
        document = read(&answer)?;
    }
    drop(progress);
    match args.output {
        Output::Json => print_json(&answer),
        Output::Table => print!("{}", verify::report(&document, Paint::of_stdout())),
    }
    Ok(if args.cancel { 0 } else { document.exit_code })
}

/// The progress on standard error. A terminal gets one line that is redrawn, and a log one line for each tenth and each wait.
struct Progress {
    is_shown: bool,
    last: Option<(u64, Option<String>)>,
}

impl Progress {
    /// The pass goes on if the output is closed.
    fn show(&mut self, document: &VerifyDocument) {
        let (pass, mut out) = (&document.progress, stderr());
        if !self.is_shown {
            return;
        }
        let before = self.last.replace((pass.percent / 10, pass.waits_for.clone()));
        if before.is_none() {
            let _ = writeln!(out, "{}", verify::opening(document));
        }
        let line = safe(&verify::progress(pass));
        if out.is_terminal() {
            let _ = write!(out, "\r{line}\x1b[K");
        } else if before.is_some() && before != self.last {
            let _ = writeln!(out, "{line}");
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.last.is_some() && stderr().is_terminal() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}
