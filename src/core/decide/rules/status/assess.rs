//! Lets a command ask the managers' rules about servers that no manager watches yet.

use std::sync::Arc;

use super::problem;
use crate::{
    decide::{
        case::Case,
        rules::{
            repair::tasks,
            server::{check, filter},
        },
        view::View,
    },
    model::{ClusterName, Mode, Problem},
};

/// Records the primary that a manager would find.
///
/// # Errors
/// Why a manager would find none.
pub fn adopt(view: &mut View, name: &ClusterName) -> Result<(), String> {
    let command = tasks::adoption(Case::of(view, name).ok_or("nothing was defined")?)?;
    Arc::make_mut(&mut view.group).apply(2, 1, command);
    Ok(())
}

/// The findings of the first status in this mode.
pub fn findings(view: &View, name: &ClusterName, mode: Mode) -> Vec<check::Finding> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let mut cluster = case.cluster.clone();
    cluster.definition.mode = mode;
    if let Some(primary_term) = cluster.primary_terms.last_mut() {
        let quorum = cluster.definition.ack_quorum(&primary_term.primary);
        (primary_term.ackers, primary_term.acks) = (quorum.ackers.into_owned(), quorum.acks);
    }
    check::findings(Case { cluster: &cluster, ..case })
}

/// The faults of the replication itself, which no setting of `harden` removes. Each is one clause.
pub fn obstacles(view: &View, name: &ClusterName) -> Vec<String> {
    let Some(Case { cluster, seen, .. }) = Case::of(view, name) else { return Vec::new() };
    let problems = problem::list(view, name).into_iter().filter(|it| {
        matches!(
            it,
            Problem::Errant { .. }
                | Problem::ReplicaBroken { .. }
                | Problem::TwoWritable { .. }
                | Problem::SameServer { .. }
        )
    });
    let unlogged = filter::of_primary(cluster, seen)
        .map(|(primary, it)| format!("{primary} logs only some writes: {it}"));
    let replicas = cluster.members.keys().filter(|it| !cluster.is_primary(it));
    let filtered = replicas
        .filter_map(|it| Some(format!("{it} has replication filters: {}", filter::own(seen, it)?)));
    unlogged.into_iter().chain(problems.map(|it| it.sentence())).chain(filtered).collect()
}
