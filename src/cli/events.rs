//! `conclave events`.

use std::{
    io::{Write, stdout},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use super::{
    Done, Failure, Output,
    reach::{Managers, Reach, read},
    status,
};
use crate::{
    api::{
        changes::Changes,
        document::{ChangeDocument, StatusDocument},
        text::safe,
    },
    clock::{utc, wall_ms},
};

/// The shortest pause between two looks at the status.
const PAUSE: Duration = Duration::from_millis(250);

/// The longest one. A slow status lengthens the pause, so that the command does not load the leader.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// Print a line for each change, as it happens
///
/// Each line has the time, the cluster, the server, a stable code and a sentence. The first lines give
/// the present state. The command runs until you end it. It goes on when a manager is lost, and prints
/// status.unknown while no leader answers. For the past, use conclave history and conclave audit.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave events app1
  conclave events -o json           one JSON object on each line"
)]
pub struct Args {
    /// Only this cluster and the managers
    cluster: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
    /// Accepted as in tail and journalctl; the command always follows
    #[arg(short, long = "follow")]
    _follow: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let managers = reach.managers()?;
    tokio::select! {
        ended = follow(managers, &args) => ended,
        _ = tokio::signal::ctrl_c() => Ok(0),
    }
}

async fn follow(mut managers: Managers, args: &Args) -> Done {
    let cluster = args.cluster.as_deref();
    let look = async |managers: &Managers| -> Result<StatusDocument, Failure> {
        read(&status::look(managers, cluster).await?)
    };
    let mut changes = Changes::default();
    // A wrong name or address is an error only here.
    let (mut seen, mut pause) = (Ok(look(&managers).await?), PAUSE);
    loop {
        let lines = match seen {
            Ok(status) => {
                managers.prefer_leader(&status.group);
                changes.see(&status, cluster)
            }
            Err(Failure { text, .. }) => changes.miss(wall_ms(), &text),
        };
        // The reader of a pipe may have had enough.
        if lines.iter().any(|it| writeln!(stdout(), "{}", line(it, args.output)).is_err()) {
            return Ok(0);
        }
        sleep(pause).await;
        let began = Instant::now();
        seen = look(&managers).await;
        pause = (began.elapsed() * 4).clamp(PAUSE, LONGEST_PAUSE);
    }
}

fn line(change: &ChangeDocument, output: Output) -> String {
    let ChangeDocument { wall_ms, cluster, server, code, sentence } = change;
    let [cluster, server] = [cluster, server].map(|it| it.as_deref().unwrap_or("-"));
    safe(&match output {
        Output::Json => serde_json::json!(change).to_string(),
        Output::Table => format!("{}  {cluster:6} {server:6} {code:20} {sentence}", utc(*wall_ms)),
    })
}
