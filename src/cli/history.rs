//! `conclave history`.

use tonic::Code;

use super::{
    Done, Failure, Output,
    reach::{Managers, Reach, caller, read},
    stored,
    waits::announced,
};
use crate::api::{
    document::{FORMAT, HistoryDocument, ReportDocument},
    pb::{Document, ReportRequest},
    text,
};

/// The managers keep so many reports of a cluster. An adoption of a primary skips an ID, so a missing one does not end the list.
const KEPT: usize = 20;

/// List the past failovers and switchovers
///
/// The managers keep the last 20 of each cluster. conclave report shows the steps of one.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave history            all clusters, the newest first
  conclave history app1 -o json"
)]
pub struct Args {
    /// Cluster name [default: all clusters]
    cluster: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let managers = reach.managers()?;
    let cluster = args.cluster.unwrap_or_default();
    let mut reports = announced("Reading the reports", list(&managers, &cluster)).await?;
    reports.sort_by_key(|it| std::cmp::Reverse(it.opened_wall_ms));
    match args.output {
        Output::Table => print!("{}", text::history(&reports)),
        Output::Json => {
            let json = serde_json::to_string_pretty(&HistoryDocument { format: FORMAT, reports });
            println!("{}", json.map_err(Failure::refused)?);
        }
    }
    Ok(0)
}

/// Asks once for the list. It may be too large for one answer, and a manager up to 0.2.3 has no such list.
async fn list(managers: &Managers, cluster: &str) -> Result<Vec<ReportDocument>, Failure> {
    if let Some(answer) = ask(managers, cluster, true).await?
        && let Ok(history) = read::<HistoryDocument>(&answer)
    {
        return Ok(history.reports);
    }
    let mut reports = Vec::new();
    for cluster in stored::group_status(managers, cluster).await?.clusters {
        reports.extend(of_cluster(managers, &cluster.name).await?);
    }
    Ok(reports)
}

/// Asks for each report by its ID.
async fn of_cluster(managers: &Managers, cluster: &str) -> Result<Vec<ReportDocument>, Failure> {
    let Some(newest) = report(managers, cluster).await? else { return Ok(Vec::new()) };
    let (older, mut missing) = (1..newest.epoch, 0);
    let mut reports = vec![newest];
    for epoch in older.rev() {
        match report(managers, &format!("{cluster}-{epoch}")).await? {
            Some(found) if found.cluster == cluster => reports.push(found),
            _ if missing == KEPT => break,
            _ => missing += 1,
        }
    }
    Ok(reports)
}

async fn report(managers: &Managers, what: &str) -> Result<Option<ReportDocument>, Failure> {
    ask(managers, what, false).await?.as_ref().map(read).transpose()
}

/// `None`: nothing is on record, or the list of `all` reports is too large.
async fn ask(managers: &Managers, what: &str, all: bool) -> Result<Option<Document>, Failure> {
    let asked = managers.ask(|mut there| async move {
        match there.report(ReportRequest { caller: caller(), what: what.into(), all }).await {
            Err(it) if it.code() == Code::NotFound || all && it.code() == Code::OutOfRange => {
                Ok(tonic::Response::new(None))
            }
            answer => Ok(answer?.map(Some)),
        }
    });
    asked.await
}
