//! Whether witnesses may store a cluster's rows. A witness does not encrypt its files.

use super::super::variables::{self, ENCRYPTED_BINLOG};
use crate::{
    decide::case::Case,
    model::{Problem, ServerName},
};

/// The format that has the key `witness_plaintext`.
const FORMAT: u32 = 23;

/// The first server that encrypts its binlog.
pub fn encrypting(case: Case<'_>) -> Option<&ServerName> {
    let mut names = case.cluster.definition.servers.iter().map(|it| &it.name);
    names.find(|it| ENCRYPTED_BINLOG.on(case, it).is_some())
}

/// Commits and failovers depend on witnesses that are in use, so those keep getting copies.
fn are_in_use(case: Case<'_>) -> bool {
    case.cluster.witnesses.values().any(|it| it.may_acknowledge || it.copy.is_some())
}

/// Why the cluster's first witness gets no copy, as a clause.
pub(crate) fn obstacle(case: Case<'_>) -> Option<String> {
    if case.cluster.definition.policy.witness_plaintext || are_in_use(case) {
        return None;
    }
    if let Some(server) = encrypting(case) {
        return Some(format!(
            "{server} encrypts its binlog, and {}; witness_plaintext = true in [policy] allows that",
            ENCRYPTED_BINLOG.effect
        ));
    }
    let primary = case.cluster.primary()?;
    variables::setup(case.seen, primary)
        .is_none()
        .then(|| format!("the managers have not read yet whether {primary} encrypts its binlog"))
}

/// A server encrypts its binlog, and the witnesses have its rows already.
pub(crate) fn problem(case: Case<'_>) -> Option<Problem> {
    let policy = &case.cluster.definition.policy;
    let applies = case.view.group.format >= FORMAT
        && !policy.witness_plaintext
        && !policy.witnesses.is_empty()
        && are_in_use(case);
    let server = applies.then(|| encrypting(case))??;
    Some(Problem::WitnessPlaintext { server: server.clone() })
}
