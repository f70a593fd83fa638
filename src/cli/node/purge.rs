//! `conclave node purge-relay-logs`.

use std::path::PathBuf;

use super::{Done, Failure, login::LoginArgs};
use crate::node::purge::{Outcome, Purge};

/// Delete applied relay logs without delaying the applier
///
/// Use this on replicas that keep their relay logs (relay_log_purge = OFF) so that other replicas
/// can catch up from them. Run it from cron, at a different time on each replica. The command
/// hard-links the files, so that the server's purge is fast. It then deletes them gradually. It does
/// not purge during a failover.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example, in cron:
  conclave node purge-relay-logs --defaults-file /root/.my.cnf --disable-relay-log-purge

Exit codes: 0 done, or relay_log_purge is ON; 1 refused or failed; 2 wrong usage.
MHA's spellings, such as --disable_relay_log_purge, also work."
)]
pub struct Args {
    #[command(flatten)]
    login: LoginArgs,
    /// If relay_log_purge is ON, set it to OFF and continue
    #[arg(long, alias = "disable_relay_log_purge")]
    disable_relay_log_purge: bool,
    /// Directory for the hard links, on the file system of the relay logs [/var/tmp]
    #[arg(long, value_name = "DIR")]
    workdir: Option<PathBuf>,
    /// Let the server delete the files, however long that takes
    #[arg(long)]
    no_hardlink: bool,
    /// Name of the server's cluster in Conclave; the command waits while a manager changes the server
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    #[arg(long = "use_hardlink", alias = "use-hardlink", hide = true, num_args = 0..=1)]
    _use_hardlink: Option<Option<u8>>,
    #[arg(long = "relay_log_info", hide = true)]
    _relay_log_info: Option<String>,
}

pub(super) async fn run(args: Args) -> Done {
    let is_named = args.workdir.is_some();
    let workdir = args.workdir.unwrap_or_else(|| "/var/tmp".into());
    let purge = Purge {
        login: args.login.login()?,
        switch_off: args.disable_relay_log_purge,
        link_dir: (!args.no_hardlink).then_some(workdir),
        cluster: args.cluster,
    };
    match purge.run().await.map_err(Failure::refused)? {
        Outcome::PurgesItself => println!(
            "relay_log_purge is ON: the server deletes its relay logs itself \
             (--disable-relay-log-purge switches that off)"
        ),
        Outcome::Done { files, bytes, left, no_links } => {
            // Where nobody chose a place, cron need not mail that it does not serve.
            if let Some(why) = no_links.filter(|_| is_named) {
                eprintln!("conclave: without second names, as {why}");
            }
            println!("{files} relay logs are gone, {bytes} bytes; {left} applied ones are left");
            println!("All relay log purging operations succeeded.");
        }
    }
    Ok(0)
}
