//! `conclave explain`.

use conclave_core::decide::rules::server::check;

use super::{
    Done, Failure, Output,
    print::{self, Paint},
    reach::{Reach, caller, print_json, read},
};
use crate::api::{catalogue, document::ExplainDocument, pb::ClusterRequest};

/// Explain a cluster's failover candidates, or a code
///
/// With a cluster name: ranks the replicas as candidates, and lists everything that blocks a
/// failover now. With a code such as gate.no_coverage: shows its message, cause and remedy.
/// With a check such as read_only_boot: shows its requirement. With no argument: lists all codes.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave explain app1
  conclave explain gate.no_coverage
  conclave explain                  list all codes"
)]
pub struct Args {
    /// A cluster name, a code (codes contain a dot), or a check
    #[arg(value_name = "CLUSTER|CODE")]
    what: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let paint = Paint::of_stdout();
    let Some(what) = args.what else {
        print!("{}", print::codes(&catalogue::all(), paint));
        return Ok(0);
    };
    if what.contains('.') {
        let entry = catalogue::find(&what).ok_or_else(|| {
            Failure::usage(format!("there is no code {what}; `conclave explain` lists all codes"))
        })?;
        print!("{}", print::code(&entry, paint));
        return Ok(0);
    }
    let ask = || ClusterRequest { caller: caller(), cluster: what.clone() };
    let asked = async {
        reach.managers()?.ask(|mut there| async move { there.explain(ask()).await }).await
    };
    // A cluster comes first, because it may have the name of a check.
    let document = match (asked.await, check::TABLE.iter().find(|it| it.code == what)) {
        (Err(_), Some(row)) => {
            let modes: Vec<&str> = row.modes.iter().map(|it| it.as_str()).collect();
            println!(
                "{}\n  checks: {}\n  modes:  {}\n  a miss: {}",
                row.code,
                row.requirement,
                modes.join(", "),
                row.effect.words()
            );
            return Ok(0);
        }
        (document, _) => document?,
    };
    match args.output {
        Output::Json => print_json(&document),
        Output::Table => {
            let explained: ExplainDocument = read(&document)?;
            print!("{}", print::explain(&explained, paint));
        }
    }
    Ok(0)
}
