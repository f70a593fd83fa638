//! The durations of the probe schedule. The assertions at the end tie them to the ages that the rules accept.

use crate::{
    decide::view::FRESH,
    model::{Audit, Micros, Millis},
};

/// The shortest time between two alarms for one cluster.
pub const BETWEEN_ALARMS: Micros = Micros(250_000);

/// The pings of a new primary begin after this time. The connections of all managers would delay its promotion.
pub const NEW_PRIMARY: Millis = Millis(400);
/// A ping is slow if it takes this much longer than twice the fastest one. The manager then polls the replicas, so that
/// their silence is measured from then on.
pub const SLOW_PING: Micros = Micros(30_000);
/// A lost standing connection is opened again without a pause at most this often.
pub const BETWEEN_RECONNECTS: Micros = Micros(1_000_000);
/// The longest pause between pings of a suspected primary while many clusters are suspected.
pub const CROWDED_PING: Millis = Millis(250);
/// The longest stretched pause between pings over the standing connection.
pub const STRETCHED_PING: Millis = Millis(500);
/// The longest stretched pause between pings over new connections.
pub const STRETCHED_NEW_CONNECTION: Millis = Millis(30_000);
/// The pause before a watcher of mysqld's exit starts on the primary's host.
pub const EXIT_WATCHER: Millis = Millis(500);
/// The longest such pause, on a host where each watcher ends at once.
pub const EXIT_WATCHER_IN_VAIN: Millis = Millis(60_000);
/// The pause between two reports of a suspicion to the leader.
pub const REPORT: Millis = Millis(50);
/// The longest such pause while many clusters are suspected.
pub const CROWDED_REPORT: Millis = Millis(200);

/// A failover may be waiting for polls in this time after a suspicion began.
pub const YOUNG_SUSPICION: Micros = Micros(500_000);
/// The same while no attempt is open.
pub const YOUNG_SUSPICION_WITHOUT_ATTEMPT: Micros = Micros(1_500_000);
/// The first pause between polls after a suspicion began. Replicas notice a closed connection within milliseconds.
pub const FIRST_POLL: Millis = Millis(2);
/// The pause between two checks whether a poll or an audit still has to wait for the steps of a failover.
pub const YIELDING_POLL: Millis = Millis(25);
/// The longest stretched pause between two polls of a replica.
pub const STRETCHED_POLL: Millis = Millis(2000);
/// The most that is added to the pause between two polls of the primary.
pub const ADDED_TO_PRIMARY_POLL: Millis = Millis(500);
/// The leader's pause between two full polls of an unchanged primary. Brief polls take place in between.
pub const FULL_POLL: Millis = Millis(2000);
/// The same on a follower, or when stretched.
pub const STRETCHED_FULL_POLL: Millis = Millis(5000);
/// A stretched poll, and a follower's poll of a replica, ask for start-up settings and privileges this much later.
pub const STRETCHED_SETTINGS: Micros = Micros(55_000_000);

/// The leader's pause between two audits of a server's blockages.
pub const AUDIT: Millis = Millis(1000);
/// A follower's pause, unless its vote needs the result.
pub const STANDBY_AUDIT: Millis = Millis(3000);
/// The longest stretched pause between two audits.
pub const STRETCHED_AUDIT: Millis = Millis(10_000);
/// The same for a follower's audits of a replica.
pub const STRETCHED_SPARE_AUDIT: Millis = Millis(30_000);
/// A primary that is still suspected after this time may be alive. Its failover then depends on a fresh audit of the
/// candidate.
pub const AUDIT_AFTER_ALARM: Millis = Millis(100);
/// The deadline of an audit, and of a rehearsal.
pub const AUDIT_DEADLINE: Micros = Micros(3_000_000);

/// The pause between two rehearsals.
pub const REHEARSAL: Millis = Millis(15_000);
/// The longest stretched one.
pub const STRETCHED_REHEARSAL: Millis = Millis(900_000);
/// The pause after a rehearsal with a finding, and between two checks whether a rehearsal is due.
pub const REHEARSAL_AGAIN: Millis = Millis(1_000);
/// The longest stretched pause between those checks.
pub const STRETCHED_REHEARSAL_CHECK: Millis = Millis(30_000);

/// The pause between two checks whether an audit of a host or of a server's data is due.
pub const INSPECTION_CHECK: Millis = Millis(250);
/// The longest stretched one.
pub const STRETCHED_INSPECTION_CHECK: Millis = Millis(10_000);
/// The pause between two checks of a fence agent.
pub const POWER_CHECK: Millis = Millis(60_000);
/// The same after a check that has failed.
pub const POWER_CHECK_AGAIN: Millis = Millis(15_000);
/// The longest such pause in a large group.
pub const STRETCHED_POWER_CHECK: Millis = Millis(900_000);
/// The leader's pause between two audits of a host.
pub const HOST_AUDIT: Millis = Millis(15_000);
/// The pause after an audit of a host that has failed or found a fault.
pub const HOST_AUDIT_AGAIN: Millis = Millis(5_000);
/// The leader's pause between two checks whether a fenced former primary was asked to start.
pub const START_CHECK: Millis = Millis(2_000);
/// The leader's pause between two tries of a working route from a host to another server.
pub const LEADERS_ROUTE_CHECK: Millis = Millis(60_000);
/// The deadline of one such try.
pub const ROUTE_DEADLINE: Micros = Micros(12_000_000);
/// A follower's pause between two such tries, and the longest pause after a refused login.
pub const ROUTE_CHECK: Millis = Millis(3_600_000);
/// The deadline of each part of an audit of a host.
pub const HOST_AUDIT_DEADLINE: Micros = Micros(5_000_000);
/// The leader's pause between two audits of a server's data.
pub const DATA_AUDIT: Millis = Millis(5_000);
/// The deadline of such an audit.
pub const DATA_AUDIT_DEADLINE: Micros = Micros(30_000_000);
/// A follower's pause between two audits of a host, and the longest stretched pause of both kinds of audit.
pub const STRETCHED_INSPECTION: Millis = Millis(600_000);
/// The pause between two checks of a host for the prerequisites of binlog recovery.
pub const RECOVERY_CHECK: Micros = Micros(600_000_000);
/// The same after a failed check.
pub const RECOVERY_CHECK_AGAIN: Micros = Micros(30_000_000);

/// The pause between two checks which server answers at a VIP.
pub const VIP_CHECK: Millis = Millis(2000);
/// The longest stretched one.
pub const STRETCHED_VIP_CHECK: Millis = Millis(10_000);

/// The pause between two checks of MHA's locks.
pub const LOCK_CHECK: Millis = Millis(2000);
/// The longest stretched ones of the leader and of a follower. The leader refuses a failover on their result.
pub const STRETCHED_LOCK_CHECK: (Millis, Millis) = (Millis(10_000), Millis(20_000));
/// The pause between two checks whether another group has taken a cluster over.
pub const CLAIM_CHECK: Millis = Millis(5000);
/// The same on a leader whose own take-over marker is missing.
pub const UNMARKED_CLAIM_CHECK: Millis = Millis(250);

// A replica's poll stays fresh until the next one, however far it is stretched.
const _: () = assert!(STRETCHED_POLL.0 * 1000 < FRESH.0);
// A follower that becomes the leader knows the blockages.
const _: () = assert!(STANDBY_AUDIT.0 * 1000 < Audit::FRESH.0);
// The leader's doubt does not end between two reports.
const _: () = assert!(CROWDED_REPORT.0 * 1000 * 2 < super::super::cluster::NUDGE.0);
