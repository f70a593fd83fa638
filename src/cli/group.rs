//! `conclave group init | add | remove | replace | move | export | rebuild`.

use std::{path::PathBuf, str::FromStr};

use clap::Subcommand;

use super::{
    Done,
    reach::{Reach, caller, see_through, tell},
    rebuild,
};
use crate::api::pb::{
    GroupChangeRequest, GroupInitRequest, GroupMember, admin_client::AdminClient,
};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Say, once, that these managers are a group
    ///
    /// The managers must run and be empty. The first one named is asked, and gives the others the
    /// group's new id. If it fails half-way, say it again in the same words.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example:
  conclave group init --members 1=192.0.2.11:7300,r1 2=192.0.2.12:7300,r2 3=192.0.2.13:7300,r3

Ids and addresses are those of the manager.toml files (id, advertise). Three managers bear the
loss of one, five of two. They should stand in different racks, with none holding a majority."
    )]
    Init {
        /// Every manager of the group
        #[arg(long, required = true, num_args = 1.., value_name = "ID=HOST:PORT,RACK")]
        members: Vec<Member>,
    },
    /// Take more managers into the running group
    ///
    /// They must run, be empty, and have ids that were never used in this group.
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
    /// Go on without some managers
    ///
    /// Refused if too few of the others answer. Stop them afterwards, and delete their data.
    #[command(verbatim_doc_comment)]
    Remove {
        /// Their ids
        #[arg(required = true, value_name = "ID")]
        ids: Vec<u64>,
    },
    /// Put an empty manager in the place of a lost one
    ///
    /// For a host that died, or a manager whose data was lost, damaged or restored from a copy: empty
    /// its data directory, give it a new id in its manager.toml, and start it.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example:
  conclave group replace 3 6=192.0.2.13:7300,r3"
    )]
    Replace {
        /// Id of the lost one; it is not used again
        lost: u64,
        /// The new one
        #[arg(value_name = "ID=HOST:PORT,RACK")]
        by: Member,
    },
    /// Say where managers are reached from now on, or in which rack they stand
    ///
    /// Each keeps its id and its data directory, and runs at the new address already.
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
    /// Write all that the group has agreed on into a file
    ///
    /// Definitions, epochs and the records of failovers, for conclave group rebuild and for conclave
    /// report --from. There are no passwords or keys in it. Any manager can write it, also one that is
    /// left alone. An old copy does no harm.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example, from cron:
  conclave group export /var/backups/conclave.json"
    )]
    Export {
        /// The file; it is replaced as a whole
        file: PathBuf,
    },
    /// Begin anew when all managers are lost, while the clusters run on
    ///
    /// The new managers must run and be empty. They become a group, which takes every cluster in the files
    /// over from its former managers: see conclave cluster take-over --help. Said again, it goes on.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Examples:
  conclave group rebuild /var/backups/conclave.json \\
      --members 1=192.0.2.11:7300,r1 2=192.0.2.12:7300,r2 3=192.0.2.13:7300,r3
  conclave group rebuild app1.toml app2.toml --members ...

A cluster that cannot be taken over, since a server or a host of it cannot be asked, is named; the
others are."
    )]
    Rebuild(rebuild::Args),
}

/// A manager on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    id: u64,
    pub(super) address: String,
    rack: String,
}

impl FromStr for Member {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong =
            || format!("wanted ID=HOST:PORT,RACK such as 1=192.0.2.11:7300,r1, found {text:?}");
        let (id, rest) = text.split_once('=').ok_or_else(wrong)?;
        let (address, rack) = rest.split_once(',').ok_or_else(wrong)?;
        let id = id.trim().parse().ok().filter(|id| *id > 0).ok_or_else(wrong)?;
        if !crate::config::is_host_port(address) || rack.trim().is_empty() {
            return Err(wrong());
        }
        Ok(Self { id, address: address.to_owned(), rack: rack.trim().to_owned() })
    }
}

impl From<Member> for GroupMember {
    fn from(Member { id, address, rack }: Member) -> Self {
        Self { id, address, rack }
    }
}

pub(super) async fn run(reach: &Reach, command: Command) -> Done {
    let all = |members: Vec<Member>| members.into_iter().map(GroupMember::from).collect();
    let nothing = GroupChangeRequest { caller: caller(), ..GroupChangeRequest::default() };
    let ask = match command {
        Command::Init { members } => return init(reach, members).await,
        Command::Export { file } => return rebuild::export(reach, file).await,
        Command::Rebuild(args) => return rebuild::run(reach, args).await,
        Command::Add { members } => GroupChangeRequest { added: all(members), ..nothing },
        Command::Remove { ids } => GroupChangeRequest { removed: ids, ..nothing },
        Command::Replace { lost, by } => {
            GroupChangeRequest { added: vec![by.into()], removed: vec![lost], ..nothing }
        }
        Command::Move { members } => GroupChangeRequest { moved: all(members), ..nothing },
    };
    let removed = ask.removed.clone();
    let resume = |ask: &mut GroupChangeRequest| ask.resumed = true;
    let reply = see_through(&reach.managers()?, ask, resume, AdminClient::group_change).await?;
    for warning in reply.warnings {
        println!("note: {warning}");
    }
    let count = reply.members.len();
    println!("the group has {count} manager{} now:", if count == 1 { "" } else { "s" });
    for GroupMember { id, address, rack } in reply.members {
        println!("  {id}  {address}  rack {rack}");
    }
    for id in removed {
        println!("stop manager {id}, if it runs, and delete its data; its id is not used again");
    }
    Ok(0)
}

pub(super) async fn init(reach: &Reach, members: Vec<Member>) -> Done {
    let first: Vec<String> = members.iter().take(1).map(|m| m.address.clone()).collect();
    let there = reach.managers_at(first)?.any().await?;
    let count = members.len();
    let members = members.into_iter().map(GroupMember::from).collect();
    let reply =
        tell(there, GroupInitRequest { caller: caller(), members }, AdminClient::group_init)
            .await?;
    for warning in reply.warnings {
        println!("note: {warning}");
    }
    println!("{count} managers are now the group {}", reply.group);
    Ok(0)
}
