//! `conclave group init | add | remove | replace | move | export | rebuild`.

use std::path::PathBuf;

use clap::Subcommand;

use super::{
    Done,
    members::{self, Member},
    reach::Reach,
    rebuild,
};
use crate::api::pb::{GroupChangeRequest, GroupMember};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Create a group from new managers
    ///
    /// The managers must be running with empty data directories. The first one in the list creates the
    /// group and contacts the others. If the command fails midway, run it again with the same arguments.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example:
  conclave group init --members 1=192.0.2.11:7300,r1 2=192.0.2.12:7300,r2 3=192.0.2.13:7300,r3

Use id and advertise from each manager.toml. Three managers tolerate one failure, and five tolerate
two. Spread them so that no rack holds a majority."
    )]
    Init {
        /// Every manager of the group
        #[arg(long, required = true, num_args = 1.., value_name = "ID=HOST:PORT,RACK")]
        members: Vec<Member>,
    },
    /// Add managers to the group
    ///
    /// The new managers must be running with empty data directories. Their IDs must never have been
    /// used in this group.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example, from three managers to five:
  conclave group add 4=192.0.2.14:7300,r4 5=192.0.2.15:7300,r5"
    )]
    Add {
        /// The new managers
        #[arg(required = true, value_name = "ID=HOST:PORT,RACK")]
        members: Vec<Member>,
    },
    /// Remove managers from the group
    ///
    /// The command is refused if too few of the remaining managers answer. Afterwards, stop the removed
    /// managers and delete their data directories.
    #[command(verbatim_doc_comment)]
    Remove {
        /// IDs of the managers to remove
        #[arg(required = true, value_name = "ID")]
        ids: Vec<u64>,
    },
    /// Replace a lost manager with a new one
    ///
    /// Use this if a manager's host has died, or its data was lost, damaged or restored from a backup.
    /// First empty its data directory, set a new id in its manager.toml, and start it.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example:
  conclave group replace 3 6=192.0.2.13:7300,r3"
    )]
    Replace {
        /// ID of the lost manager; it cannot be used again
        lost: u64,
        /// The new manager
        #[arg(value_name = "ID=HOST:PORT,RACK")]
        by: Member,
    },
    /// Change the address or rack of managers
    ///
    /// Each manager keeps its ID and its data directory. It must already be running at the new address.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example:
  conclave group move 2=198.51.100.7:7300,r2"
    )]
    Move {
        /// The managers
        #[arg(required = true, value_name = "ID=HOST:PORT,RACK")]
        members: Vec<Member>,
    },
    /// Back up the group's state to a file
    ///
    /// The file holds the cluster configurations, the epochs and the failover records, but no passwords
    /// or keys. conclave group rebuild and conclave report --from read it. Any manager can write it,
    /// even without a majority. It is safe to rebuild from an old export.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example, from cron:
  conclave group export /var/backups/conclave.json"
    )]
    Export {
        /// The file to write; an existing file is replaced
        file: PathBuf,
    },
    /// Create a new group after all managers were lost
    ///
    /// The new managers must be running with empty data directories. They form a group and take over
    /// every cluster in the files (see conclave cluster take-over --help). The MySQL servers keep
    /// running. If the command fails midway, run it again.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Examples:
  conclave group rebuild /var/backups/conclave.json \\
      --members 1=192.0.2.11:7300,r1 2=192.0.2.12:7300,r2 3=192.0.2.13:7300,r3
  conclave group rebuild app1.toml app2.toml --members ...

A cluster with an unreachable server or host is reported and skipped. The other clusters are taken
over."
    )]
    Rebuild(rebuild::Args),
    Backup(super::fleet::backup::BackupArgs),
    Restore(super::fleet::backup::RestoreArgs),
    RotateSshKey(super::fleet::ssh_key::Args),
}

pub(super) async fn run(reach: &Reach, command: Command) -> Done {
    let all = |members: Vec<Member>| members.into_iter().map(GroupMember::from).collect();
    let nothing = GroupChangeRequest::default();
    let ask = match command {
        Command::Init { members } => return members::init(reach, members).await,
        Command::Export { file } => return rebuild::export(reach, file).await,
        Command::Rebuild(args) => return rebuild::run(reach, args).await,
        Command::Backup(args) => return super::fleet::backup::back_up(reach, args).await,
        Command::Restore(args) => {
            return Box::pin(super::fleet::backup::restore(reach, args)).await;
        }
        Command::RotateSshKey(args) => {
            return Box::pin(super::fleet::ssh_key::run(reach, args)).await;
        }
        Command::Add { members } => GroupChangeRequest { added: all(members), ..nothing },
        Command::Remove { ids } => GroupChangeRequest { removed: ids, ..nothing },
        Command::Replace { lost, by } => return members::replace(reach, lost, by).await,
        Command::Move { members } => GroupChangeRequest { moved: all(members), ..nothing },
    };
    members::change(reach, ask).await
}
