//! `conclave check ssh | replication`.

use clap::Subcommand;

use super::{
    Done, Failure, Output,
    print::{self, Paint},
    reach::{Managers, Reach, caller, read},
    stored,
    waits::announced,
};
use crate::api::{
    document::{CheckDocument, FORMAT, FindingDocument, Health},
    pb::{CheckRequest, CheckWhat},
    text::safe_lines,
};

/// Default for `--lag`, in seconds.
const LAG: u32 = 30;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Test the SSH login from every manager to every server's host
    ///
    /// Each manager opens new connections, and shows the user, port, key file and host key.
    /// It also checks the cluster's hook scripts and its connection to the mail server.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Examples:
  conclave check ssh app1
  conclave check ssh app1 -o json | jq .findings

Exit codes, for monitoring: 0 ok, 1 warning, 2 critical, 3 no manager answered."
    )]
    Ssh {
        /// Cluster name
        cluster: String,
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
    /// Check whether a failover would work
    ///
    /// Lists current problems, and everything that would block a failover: server settings, filters,
    /// lag, candidates, replication accounts and the requirements of the cluster's mode. Each finding
    /// has a remedy.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Examples:
  conclave check replication app1
  conclave check replication app1 --lag 5 -o json

Exit codes, for monitoring: 0 ok, 1 warning, 2 critical, 3 no manager answered."
    )]
    Replication {
        /// Cluster name
        cluster: String,
        /// Report replicas that lag by more than this
        #[arg(long, value_name = "SECONDS", default_value_t = LAG)]
        lag: u32,
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
}

pub(super) async fn run(reach: &Reach, command: Command) -> Done {
    // Monitoring reads 1 and 2 as findings, of which there are none if nobody looked.
    let unknown = |failure| Failure { exit_code: Health::Unknown.exit_code(), ..failure };
    let managers = reach.managers().map_err(unknown)?;
    let (found, output) = match command {
        Command::Ssh { cluster, output } => (
            announced("Each manager is logging in to each host", hosts(&managers, &cluster)).await,
            output,
        ),
        Command::Replication { cluster, lag, output } => {
            let asked = replication(&managers, &cluster, lag);
            (announced("Checking the servers", asked).await.map(|found| vec![found]), output)
        }
    };
    let found = found.map_err(unknown)?;
    let health = found.iter().map(|each| each.health).max().unwrap_or(Health::Unknown);
    match output {
        Output::Json => {
            let text = serde_json::to_string_pretty(&found).map_err(Failure::refused)?;
            println!("{}", safe_lines(&text));
        }
        Output::Table => print!("{}", print::check(&found, Paint::of_stdout())),
    }
    Ok(health.exit_code())
}

/// What the leader sees.
pub(super) async fn replication(
    managers: &Managers,
    cluster: &str,
    lag_s: u32,
) -> Result<CheckDocument, Failure> {
    let ask = request(cluster, CheckWhat::Replication, lag_s);
    let document = managers
        .ask(|mut there| {
            let ask = ask.clone();
            async move { there.check(ask).await }
        })
        .await?;
    read(&document)
}

fn request(cluster: &str, what: CheckWhat, lag_s: u32) -> CheckRequest {
    CheckRequest { caller: caller(), cluster: cluster.to_owned(), what: what.into(), lag_s }
}

/// What each manager tries out: every one of the group is asked itself.
pub(super) async fn hosts(
    managers: &Managers,
    cluster: &str,
) -> Result<Vec<CheckDocument>, Failure> {
    let status = stored::group_status(managers, cluster).await?;
    let members = status.group.managers.iter();
    let ask = request(cluster, CheckWhat::Hosts, 0);
    let asked = members.map(|member| {
        let ask = ask.clone();
        async move {
            let alone = managers.only(&member.address);
            let answer = alone
                .ask(|mut there| {
                    let ask = ask.clone();
                    async move { there.check(ask).await }
                })
                .await;
            match answer.and_then(|document| read(&document)) {
                Ok(found) => Ok(found),
                // That the cluster is not known is everybody's answer.
                Err(failure) if failure.exit_code != 3 => Err(failure),
                Err(failure) => Ok(silent(cluster, member.id, failure.text)),
            }
        }
    });
    futures::future::try_join_all(asked).await
}

/// A manager that gave no answer.
fn silent(cluster: &str, manager: u64, why: String) -> CheckDocument {
    let finding = FindingDocument {
        server: None,
        code: None,
        health: Health::Critical,
        what: format!("manager m{manager} did not answer: {why}"),
        remedy: format!("Start manager m{manager}, or repair the network to it."),
    };
    CheckDocument {
        format: FORMAT,
        cluster: cluster.to_owned(),
        manager,
        health: Health::Critical,
        logins: Vec::new(),
        findings: vec![finding],
    }
}
