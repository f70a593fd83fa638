//! The schedule of the audits of one server: its blockages, its set-up, its host, its data, and the rehearsals.

use super::{Load, Pause, Rank, Size, Until, durations::*};
use crate::{
    model::{Micros, Millis, ServerName, StallPolicy},
    state::ClusterState,
};

/// The set-up is read in one of so many audits, and in each one while an operator's request waits.
pub const SETUP_EVERY: u64 = 5;

/// The pause after an audit of a server's data is at least this many times its duration.
const DATA_SHARE: u64 = 200;

const LATEST_REHEARSAL: Millis = Millis(240_000);

/// The pause after an audit of the blockages. `is_blocked`: it has found one. `is_woken`: an alarm had called for it.
pub fn blockages(
    (cluster, server): (&ClusterState, &ServerName),
    is_leader: bool,
    (is_blocked, is_woken): (bool, bool),
    load: Load,
) -> Pause {
    // Of a follower's audits, only the primary's count in its votes.
    let is_primary = cluster.is_primary(server);
    let votes = is_primary && cluster.definition.policy.stalled_primary == StallPolicy::Failover;
    let most = if is_primary || is_leader { STRETCHED_AUDIT } else { STRETCHED_SPARE_AUDIT };
    let stretched = load.stretched_far(AUDIT, most);
    let rank = if is_blocked || is_woken && is_leader { Rank::Needed } else { Rank::Spare };
    // An alarm ends a pause, because a failover ranks the candidates by their audits.
    if stretched > AUDIT && !is_blocked && !is_woken {
        Pause::routine(stretched, Rank::Spare, Until::Alarm)
    } else if is_leader && !load.is_large {
        Pause::routine(AUDIT, rank, Until::Alarm)
    } else if votes || is_blocked || is_woken || is_leader {
        Pause::routine(AUDIT, rank, Until::End)
    } else {
        Pause::routine(STANDBY_AUDIT, Rank::Spare, Until::Leading)
    }
}

/// The pause of [`blockages`] for a server of this size. A finding, and a vote that needs the result, keep the short pause.
pub fn sized(pause: Pause, cluster: &ClusterState, is_blocked: bool, size: Size) -> Pause {
    match is_blocked || cluster.definition.policy.stalled_primary == StallPolicy::Failover {
        true => pause,
        false => Pause { span: pause.span.max(size.between_session_lists()), ..pause },
    }
}

/// The pause between two checks whether an audit of the host or of the data is due.
pub fn inspection_check(load: Load) -> Millis {
    load.stretched(INSPECTION_CHECK, STRETCHED_INSPECTION_CHECK)
}

/// The pause after an audit of the host. `is_fine`: it has found no fault.
pub fn host(is_fine: bool, is_leader: bool, load: Load) -> Millis {
    match (is_fine, is_leader) {
        (true, true) => load.stretched_far(HOST_AUDIT, STRETCHED_INSPECTION),
        (true, false) => STRETCHED_INSPECTION,
        (false, _) => HOST_AUDIT_AGAIN,
    }
}

/// The pause after a check of a fence agent. Management controllers lock an account after many failed logins, so a failed check is
/// repeated quickly only while the cluster's primary is suspected.
pub fn power(is_usable: bool, is_suspected: bool, load: Load) -> Millis {
    match (is_usable, is_suspected) {
        (true, _) => load.stretched_far(POWER_CHECK, STRETCHED_POWER_CHECK),
        (false, false) => load.stretched_far(POWER_CHECK_AGAIN, STRETCHED_POWER_CHECK),
        (false, true) => HOST_AUDIT_AGAIN,
    }
}

/// The time from the start of an audit of the data to the next one.
pub fn data(took: Micros, load: Load) -> Micros {
    Micros(took.0 * DATA_SHARE).max(load.stretched_far(DATA_AUDIT, STRETCHED_INSPECTION).into())
}

/// The time until the first rehearsal. A manager with stretched probes has just opened its connections, and must not
/// double that work. Status says "being checked" meanwhile, so the time is limited.
pub fn first_rehearsal(load: Load) -> Millis {
    Millis(rehearsal(true, load).0 - REHEARSAL.0).min(LATEST_REHEARSAL)
}

/// The pause between two checks whether a rehearsal is due.
pub fn rehearsal_check(load: Load) -> Millis {
    load.stretched_far(REHEARSAL_AGAIN, STRETCHED_REHEARSAL_CHECK)
}

/// The pause after a rehearsal. `may_wait`: it has found no fault that a quick repeat could see end.
pub fn rehearsal(may_wait: bool, load: Load) -> Millis {
    load.stretched_far(if may_wait { REHEARSAL } else { REHEARSAL_AGAIN }, STRETCHED_REHEARSAL)
}
