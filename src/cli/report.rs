//! `conclave report`.

use std::path::{Path, PathBuf};

use super::{
    Done, Failure, Output,
    print::{self, Paint},
    reach::{Reach, caller, print_json, read},
};
use crate::api::{
    document::{FORMAT, ReportDocument},
    export::Export,
    pb::{Document, ReportRequest},
    report,
};
use crate::input::{self, Limit};

/// Show the report of a failover or switchover
///
/// The report has the managers' votes, each step with its duration and result, any data loss, and a
/// timeline. All managers store the record, so any of them can show it later.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave report                   the latest report of any cluster
  conclave report app1              the latest report of app1
  conclave report app1-7            one report; conclave history lists the IDs
  conclave report app1-7 -o json
  conclave report app1-7 --from conclave.json"
)]
pub struct Args {
    /// A report ID such as app1-7, or a cluster name
    #[arg(value_name = "ID|CLUSTER")]
    what: Option<String>,
    /// Read a file from conclave group export instead of asking a manager
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let what = args.what.unwrap_or_default();
    let document = match args.from {
        Some(file) => of_file(&file, &what)?,
        None => {
            let ask = ReportRequest { caller: caller(), what, all: false };
            let managers = reach.managers()?;
            let asked = managers.ask(|mut there| {
                let ask = ask.clone();
                async move { there.report(ask).await }
            });
            asked.await?
        }
    };
    match args.output {
        Output::Json => print_json(&document),
        Output::Table => {
            let report: ReportDocument = read(&document)?;
            print!("{}", print::report(&report, Paint::of_stdout()));
        }
    }
    Ok(0)
}

/// The same document as a manager sends, from an export.
fn of_file(file: &Path, what: &str) -> Result<Document, Failure> {
    let wrong = |why: String| Failure::refused(format!("{}: {why}", file.display()));
    let text =
        input::read_strict(file, Limit::Export).map_err(|error| wrong(input::reason(&error)))?;
    let group = Export::parse(&text).map_err(wrong)?.state;
    let attempt = report::find(&group, what).map_err(wrong)?;
    let cluster = group.cluster(attempt.cluster()).map_err(|error| wrong(error.to_string()))?;
    let json = serde_json::to_string(&report::document(cluster, attempt));
    let json = json.map_err(|error| wrong(error.to_string()))?;
    Ok(Document { format: FORMAT, json, exit_code: 0 })
}
