//! How far a replica is behind the others in its source's binary log, by `candidate_lag_bytes`.

use crate::{
    decide::case::Case,
    model::{GtidSet, LogPoint, ReplicaFacts, ServerName, StepEvidence},
};

/// Whether `server` has yet to apply some of `all`, and is a binary log file or more than `candidate_lag_bytes`
/// behind what a replica of the same source has received.
/// **Source:** MHA, parameter `check_repl_delay`.
pub(crate) fn is_far_behind(case: Case<'_>, server: &ServerName, all: &GtidSet) -> bool {
    let Some(facts) = case.seen.answer_if_up(server) else { return false };
    let Some(link) = &facts.replica else { return false };
    // The step that stopped the receiver may have seen the server later than the last probe did.
    let frozen = case.cluster.attempt.as_ref().and_then(|attempt| attempt.frozen().remove(server));
    let (executed, at) = match frozen {
        Some(StepEvidence::Server { executed, applied: Some(applied), .. }) => {
            (executed, &applied.to)
        }
        Some(_) | None => (&facts.executed, &link.applied_to),
    };
    !all.is_subset(executed) && is_behind_at(case, server, at)
}

/// Whether `server`, having applied its source's binary log up to `at`, is too far behind.
pub(crate) fn is_behind_at(case: Case<'_>, server: &ServerName, at: &LogPoint) -> bool {
    let most = case.cluster.definition.policy.candidate_lag_bytes;
    let link = |name| case.seen.answer_if_up(name)?.replica.as_ref();
    let Some(own) = link(server).filter(|_| most > 0) else { return false };
    let is_peer = |it: &&ReplicaFacts| {
        (&it.source_host, it.source_port) == (&own.source_host, own.source_port)
    };
    let limit = LogPoint { file: at.file.clone(), position: at.position.saturating_add(most) };
    let links = case.seen.observations.keys().filter_map(link);
    links.filter(is_peer).any(|peer| peer.read_to.is_beyond(&limit))
}
