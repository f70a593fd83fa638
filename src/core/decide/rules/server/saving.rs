//! Decides whether a server's errant transactions are saved, and whether they can be.
//!
//! With an `ssh` login they are saved on the server's host. Otherwise the leader fetches them as a replica would, and keeps them
//! in its own data directory.

use super::{
    fitness, identity, member,
    variables::{self, ENCRYPTED_BINLOG},
};
use crate::{
    decide::{case::Case, view::CURRENT_VOTE},
    model::{GtidSet, ManagerId, Saved, ServerName, StepKind},
};

/// The state of the copy that must exist before a rebuild discards the transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Saving {
    Done,
    Due,
    /// The managers have not read yet whether the binlog is encrypted.
    Unaudited,
    /// The reason, and the operator's way without a saved copy.
    Impossible(String),
}

/// `saved` is the copy on record.
pub(crate) fn of(
    case: Case<'_>,
    server: &ServerName,
    errant: &GtidSet,
    saved: Option<&Saved>,
) -> Saving {
    let Case { view, cluster, .. } = case;
    let has_ssh = cluster.definition.server(server).is_some_and(|it| it.ssh.is_some());
    let fresh = if has_ssh { Saving::Due } else { by_leader(case, server, errant) };
    let Some(saved) = saved else { return fresh };
    // A former leader may have lost its disk since.
    let holder = saved.place().0.filter(|it| view.term.is_some() && *it != view.me);
    let Some(holder) = holder.filter(|_| is_intact(case, server, errant)) else {
        return Saving::Done;
    };
    match fresh {
        Saving::Impossible(_) if answers(case, holder) => Saving::Done,
        Saving::Impossible(why) => Saving::Impossible(format!(
            "manager {} has the saved copy of the errant transactions, and does not answer; start that manager. The leader \
             cannot make a new copy: {why}",
            holder.0
        )),
        fresh => fresh,
    }
}

/// Whether the server still has the transactions, and no clone has begun to delete them. A rebuild on record does not tell: it
/// may have been refused, or its leader may have been lost before the clone.
fn is_intact(case: Case<'_>, server: &ServerName, errant: &GtidSet) -> bool {
    let is_rebuilding = case.cluster.repairs.get(server).is_some_and(|it| {
        matches!(it.goal, StepKind::Rebuild { .. }) && case.seen.running.contains_key(&it.id)
    });
    let facts = case.facts(server).filter(|it| !fitness::is_emptied(it));
    !is_rebuilding && facts.is_some_and(|it| errant.is_subset(&it.executed))
}

fn answers(case: Case<'_>, manager: ManagerId) -> bool {
    let vote = case.seen.tally.as_ref().and_then(|it| it.ballots.get(&manager));
    case.view.voters.contains(&manager) && vote.is_some_and(|it| it.age <= CURRENT_VOTE)
}

fn by_leader(case: Case<'_>, server: &ServerName, errant: &GtidSet) -> Saving {
    let Case { cluster, seen, .. } = case;
    if !errant.is_exact() {
        return Saving::Impossible(restore_by_hand(case, server, errant));
    }
    let purged = case.facts(server).map(|it| it.purged.common(errant)).unwrap_or_default();
    if !purged.is_empty() {
        return Saving::Impossible(format!(
            "the binlogs of {server} no longer have {purged}, so these errant transactions cannot be saved. {}",
            refill(case, server)
        ));
    }
    if cluster.definition.policy.witness_plaintext {
        return Saving::Due;
    }
    match variables::setup(seen, server).map(|_| ENCRYPTED_BINLOG.on(case, server)) {
        None => Saving::Unaudited,
        Some(None) => Saving::Due,
        Some(Some(_)) => Saving::Impossible(format!(
            "{server} encrypts its binlog, and the leader would store its errant transactions unencrypted; \
             witness_plaintext = true in [policy] allows that. Otherwise: {}",
            refill(case, server)
        )),
    }
}

/// How an operator replaces the data of a MySQL server whose errant transactions cannot be saved.
pub(crate) fn refill(case: Case<'_>, server: &ServerName) -> String {
    let name = &case.cluster.definition.name;
    format!(
        "Move the data directory of {server} away and keep it, start mysqld on a new one, and create the managers' account there \
         with sql_log_bin = 0. Then run `conclave server accept {name} {server}` and `conclave rejoin {name} {server} --discard-all`"
    )
}

/// The same for MariaDB, which has no clone plugin.
fn restore_by_hand(case: Case<'_>, server: &ServerName, errant: &GtidSet) -> String {
    let own = errant.of_origins(&[member::known_uuid(case.cluster, server).unwrap_or_default()]);
    let renewal = match own.is_empty() {
        true => String::new(),
        false => format!("First {}. ", identity::by_hand(case, server)),
    };
    format!(
        "the managers need an ssh login to save the errant transactions of a MariaDB server. {renewal}Move the data directory of \
         {server} away and keep it, and restore {server} from a new backup of the primary. Set gtid_slave_pos to the backup's \
         position, and start replication from the primary. The managers then take {server} back"
    )
}
