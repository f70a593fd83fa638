//! The reasons to refuse a failover or a switchover. Each code is one entry.

use serde::{Deserialize, Serialize};

use super::codes::{OTHER_MANAGER, codes, names, read_lock, verb};
use crate::model::{
    Blocker, Epoch, Micros, ServerName,
    advice::{Action::*, Advice, Failover as Options, Goal, chosen, now},
};

codes! {
    /// Why no attempt is opened. The gate lists every reason that applies.
    pub enum Refusal;
    /// Whether it ends by itself in a moment, so that no other action is due meanwhile.
    pub fn is_passing;

    /// An operator paused the cluster.
    Paused { by: String } => {
        code: "gate.paused",
        server: None,
        sentence: format!("automatic failover was paused by {by}"),
        cause: "An operator ran `conclave pause`. The managers keep monitoring the cluster. They do \
            not fail over, and they do not make a restarted primary writable.",
        remedy: now(Resume, "Run {}."),
        examples: [Self::Paused { by: "alice (index rebuild)".into() }],
    }

    /// The policy says not to act by itself.
    NotAutomatic => {
        code: "gate.not_automatic",
        server: None,
        sentence: "automatic failover is switched off by automatic = false in [policy]".into(),
        cause: "The cluster configuration leaves failovers to operators. The managers only monitor \
            and report.",
        remedy: chosen(Failover(Options::PLAIN), "If the primary is down, run {}.")
            .or(Repair, "For automatic failover, set automatic = true in [policy]."),
        examples: [Self::NotAutomatic],
    }

    /// Another attempt is open.
    AttemptOpen { epoch: Epoch } => {
        code: "gate.attempt_open",
        server: None,
        sentence: format!("another failover or switchover is still running (epoch {epoch})"),
        cause: "A cluster runs one failover or switchover at a time.",
        remedy: now(Wait(Goal::Failover), "Wait for it to end. Status shows its steps.").or(Abandon, "If it cannot succeed, run {}."),
        examples: [Self::AttemptOpen { epoch: Epoch(7) }],
    }

    /// The last-failover interval is not over.
    LastFailoverInterval { left_s: u64, minutes: u64 } => {
        code: "gate.last_failover_interval",
        server: None,
        sentence: format!(
            "the last failover was less than {minutes} minutes ago; the next automatic \
             failover is allowed in {}",
            super::left(*left_s)
        ),
        cause: "A second failure soon after a failover often has a cause that another failover does \
            not fix. last_failover_minutes in [policy] sets the interval. Time in which no \
            manager runs does not count.",
        remedy: now(Wait(Goal::EndInterval), "Wait.")
            .or(Failover(Options { ignores_interval: true, ..Options::PLAIN }), "If the primary is down, run {}.")
            .or(EndInterval, "If the cluster is healthy again, run {}."),
        examples: [Self::LastFailoverInterval { left_s: 25_200, minutes: 480 }],
    }

    /// The attempt before was undone a moment ago.
    RetryPause { left_ms: u64 } => {
        code: "gate.retry_pause",
        server: None,
        sentence: {
            // Each change of the sentence is logged, so it has no milliseconds.
            let left_s = left_ms.div_ceil(1000);
            format!("the previous failover was undone; the next one can start in {left_s} s")
        },
        cause: "After a failover is undone, the managers wait for retry_pause_ms so that a \
            short-lived fault can clear.",
        remedy: now(Wait(Goal::Check), "Wait. This clears within seconds."),
        examples: [Self::RetryPause { left_ms: 2400 }],
    }

    /// A majority did not say Down.
    NotDown { down: usize, needed: usize, voters: usize } => {
        code: "gate.not_down",
        server: None,
        sentence: format!(
            "{down} of {voters} managers report the primary as down, and a failover needs \
             {needed}"
        ),
        cause: "Each manager pings the primary and votes. A failover needs a majority of all \
            managers to vote down. A manager that is stopped, silent or unsure counts against \
            the failover.",
        remedy: chosen(Repair, "No action is needed if the primary is healthy. Otherwise check each manager's vote in status."),
        examples: [Self::NotDown { down: 1, needed: 2, voters: 3 }],
    }

    /// Too few managers would be left to decide anything.
    NoMajority { left: usize, needed: usize, voters: usize } => {
        code: "gate.no_majority",
        server: None,
        sentence: format!(
            "only {left} of {voters} managers would be left, and a failover needs {needed}"
        ),
        cause: "Every failover needs a majority of all managers. If one more manager fails, no \
            majority is left.",
        remedy: "Start the missing managers, or move a manager off the primary's host.",
        examples: [Self::NoMajority { left: 1, needed: 2, voters: 3 }],
    }

    /// No leader with a majority has answered. Only status has this refusal, because only such a leader asks the gate.
    NoQuorum => {
        code: "gate.no_quorum",
        server: None,
        sentence: "no leader with a majority of the managers has answered".into(),
        cause: "Only such a leader can decide on a failover. Too many managers are down, or the manager that was asked \
            is cut off from the others.",
        remedy: "Start the missing managers, or repair the network between them.",
        examples: [Self::NoQuorum],
    }

    /// A replica still hears the primary: it is unreachable for us, not dead.
    StillHeard { by: Vec<ServerName> } => {
        code: "gate.still_heard",
        server: None,
        sentence: format!(
            "the managers cannot reach the primary, but {} {} still receiving from it",
            names(by),
            verb(by, "is", "are")
        ),
        cause: "A replica still receives heartbeats or transactions from the primary. The primary is \
            therefore running, and only the managers have lost their connection to it.",
        remedy: now(RepairNetwork, "Repair the network between the managers and the primary."),
        examples: [Self::StillHeard { by: vec!["db2".into()] }],
    }

    /// No replica could be asked whether it hears the primary.
    NoReplicaReached => {
        code: "gate.no_replica_reached",
        server: None,
        sentence: "the managers cannot reach any replica to confirm that the primary is down".into(),
        cause: "At least one replica must confirm the outage. Otherwise the managers cannot tell a \
            dead primary from a failure of their own network.",
        remedy: "Start the replicas, or repair the network between them and the managers.",
        examples: [Self::NoReplicaReached],
    }

    /// What was acknowledged cannot be collected.
    NoCoverage {
        /// Ackers that are evidence.
        reached: Vec<ServerName>,
        /// Ackers that answer, but were not seen to lack nothing since they, or the managers,
        /// started.
        restarted: Vec<ServerName>,
        ackers: usize,
        acks: u32,
    } => {
        code: "gate.no_coverage",
        server: None,
        sentence: {
            let others = match &restarted[..] {
                [] => String::new(),
                some => format!(
                    "; {} {} not been seen caught up since a restart or a change of primary, \
                     and may lack acknowledged writes",
                    names(some),
                    verb(some, "has", "have")
                ),
            };
            let intact = match &reached[..] {
                [] => "none is".to_owned(),
                some => format!("only {} {}", names(some), verb(some, "is", "are")),
            };
            format!(
                "a failover could lose committed writes: each commit needs {acks} of {ackers} \
                 semi-sync replicas, and {intact} known to be intact{others}"
            )
        },
        cause: "A committed write may exist only on the servers that are missing. Promoting another \
            server would lose it.",
        remedy: "Bring back the missing semi-sync replica, or the primary's host if it is down. A \
            failover that is due then starts automatically.",
        examples: [Self::NoCoverage { reached: vec!["db2".into()], restarted: vec![], ackers: 2, acks: 1 }],
    }

    /// No fence would be provable in `fenced` mode.
    NoFence { server: ServerName, why: String } => {
        code: "gate.no_fence",
        server: Some(server),
        sentence: format!("{server} cannot be fenced (stopped from accepting writes): {why}"),
        cause: "In fenced mode, a replica is promoted only after the old primary is proved to accept \
            no writes. There are five proofs. A fence agent or a trusted shutdown hook cuts its power. A manager \
            kills its mysqld over SSH. A manager that can still connect makes it read-only, also \
            for its next start (MySQL 8.0 and newer). The lease of `conclave guard` on its host \
            expires. An operator asserts that it is down.",
        remedy: now(Repair, "Make one of these fencing methods work for SERVER.")
            .or(Failover(Options { asserts_death: true, ..Options::PLAIN }), "If you are certain that SERVER is down, run {}."),
        examples: [Self::NoFence { server: "db1".into(), why: "SSH timed out".into() }],
    }

    /// Nobody can be promoted.
    NoCandidate { against: Vec<String> } => {
        code: "gate.no_candidate",
        server: None,
        sentence: if against.is_empty() {
            "no server can be promoted: every server is a primary, or is being replaced".into()
        } else {
            format!("no server can be promoted: {}", against.join("; "))
        },
        cause: "Every replica is ruled out. Typical reasons are promotion = \"never\", no \
            connection, errant transactions, a stopped applier or a wrong setting.",
        remedy: "Repair a replica. The message lists the reasons against each one.",
        examples: [Self::NoCandidate { against: vec!["db2: promotion = never".into()] }],
    }

    /// The new primary would have too few servers to acknowledge its writes.
    TooFewAckers { candidate: ServerName, left: usize, acks: u32 } => {
        code: "gate.too_few_ackers",
        server: Some(candidate),
        sentence: format!(
            "commits on {candidate} would hang after its promotion: it would have {left} \
             semi-sync replica(s) and needs {acks}"
        ),
        cause: "In quorum mode, each commit waits for acknowledgements from semi-sync replicas \
            (ackers). With too few of them, the first write on the new primary would hang.",
        remedy: "Start or repair another replica that has acker = true.",
        examples: [Self::TooFewAckers { candidate: "db2".into(), left: 0, acks: 1 }],
    }

    /// A replica could not come along, and policy wants all of them to.
    ReplicaNeeded { server: ServerName, why: String } => {
        code: "gate.replica_needed",
        server: Some(server),
        sentence: format!(
            "{server} would be left behind, which needs_all_replicas in [policy] forbids: \
             {why}"
        ),
        cause: "As in MHA, a replica that is down or has a broken applier blocks a failover. \
            may_be_left_behind = true exempts one replica. needs_all_replicas = false exempts \
            all of them.",
        remedy: now(Repair, "Repair SERVER,").or(Drain, "or continue without it: {} (in an MHA configuration file, set ignore_fail=1)."),
        examples: [Self::ReplicaNeeded { server: "db3".into(), why: "connection refused".into() }],
    }

    /// The server asked for may not be promoted.
    CandidateRefused { server: ServerName, why: String } => {
        code: "gate.candidate_refused",
        server: Some(server),
        sentence: format!("{server} cannot be promoted: {why}"),
        cause: "The server given with --to is not eligible for promotion.",
        remedy: now(Repair, "Repair a replica.").and(Look("explain CLUSTER"), "{} lists the reasons against each one."),
        examples: [Self::CandidateRefused { server: "db3".into(), why: "promotion = never".into() }],
    }

    /// The leader's own loop stalled.
    LeaderStalled { span: Micros } => {
        code: "gate.leader_stalled",
        server: None,
        sentence: format!(
            "the leading manager stalled for {span} a moment ago, so its view of the \
             servers may be out of date"
        ),
        cause: "The process of the leading manager did not run for a while, for example because of \
            load, SIGSTOP or a paused virtual machine.",
        remedy: now(Wait(Goal::Check), "Wait. This clears within seconds."),
        examples: [Self::LeaderStalled { span: Micros(900_000) }],
        is_passing: true,
    }

    /// No primary is known yet.
    NoPrimary { why: String } => {
        code: "gate.no_primary",
        server: None,
        sentence: format!("there is no primary to replace: {why}"),
        cause: "The managers accept a server as the primary when it is the only writable one and the \
            others replicate from it. They have not found such a server yet.",
        remedy: "Make one server writable and the others its replicas. Status shows the state of each server.",
        examples: [Self::NoPrimary { why: "none has been found yet".into() }],
    }

    /// The primary answers; a switchover is the tool for that.
    PrimaryAlive { server: ServerName } => {
        code: "gate.primary_alive",
        server: Some(server),
        sentence: format!(
            "primary {server} is running, and a failover replaces only a failed primary"
        ),
        cause: "The primary answers the managers, so clients may still be writing to it.",
        remedy: chosen(Switchover, "To replace a running primary, run {}."),
        examples: [Self::PrimaryAlive { server: "db1".into() }],
    }

    /// A requirement of `quorum` mode is not met by the old primary's settings.
    Requirement { server: ServerName, what: String } => {
        code: "gate.requirement",
        server: Some(server),
        sentence: format!("{server} does not meet a requirement of quorum mode: {what}"),
        cause: "Quorum mode prevents the loss of committed writes only if the servers have certain \
            settings. One of them is wrong.",
        remedy: now(Harden, "Run {}. It lists the changes that you must make on SERVER yourself."),
        examples: [Self::Requirement { server: "db1".into(), what: "sync_binlog = 0".into() }],
    }

    /// A planned switchover needs a primary that is well.
    PrimaryNotWell { server: ServerName, why: String } => {
        code: "gate.primary_not_well",
        server: Some(server),
        sentence: format!("a switchover needs a healthy primary: {server} {why}"),
        cause: "A switchover takes the last transactions from the running primary. That primary must \
            be writable, and a majority of the managers must reach it.",
        remedy: now(Look("status CLUSTER"), "Check SERVER with {}.").or(Failover(Options::PLAIN), "If it is down, run {}."),
        examples: [Self::PrimaryNotWell { server: "db1".into(), why: "is read-only".into() }],
    }

    /// The candidate lacks too much of what the primary has: bringing it level would take long.
    Lagging { server: ServerName, transactions: u64, seconds: Option<u64> } => {
        code: "gate.lagging",
        server: Some(server),
        sentence: {
            let behind = seconds.map_or_else(String::new, |seconds| format!(", {seconds} s"));
            format!(
                "{server} lags too far behind the primary: {transactions} \
                 transaction(s){behind}"
            )
        },
        cause: "Writes would be blocked until the new primary has applied its missing transactions.",
        remedy: "Wait until SERVER has caught up, or choose another replica with --to.",
        examples: [Self::Lagging { server: "db2".into(), transactions: 51_000, seconds: Some(90) }],
    }

    /// Sessions on the primary would lose what they are doing.
    SessionsInTheWay { server: ServerName, sessions: Vec<String> } => {
        code: "gate.sessions_in_the_way",
        server: Some(server),
        sentence: format!("a switchover would interrupt work on {server}: {}", sessions.join("; ")),
        cause: "A switchover blocks writes briefly and kills client connections. A session that \
            holds table locks, or runs a long transaction or statement, would lose its work.",
        remedy: "Wait for these sessions to finish, or KILL them. With --cut, the switchover \
            kills them.",
        examples: [Self::SessionsInTheWay {
            server: "db1".into(),
            sessions: vec!["session 42 of app@10.0.0.5 has had a transaction open for 9 s".into()],
        }],
    }

    /// What a server would replicate is not all of it.
    Filters { server: ServerName, what: String } => {
        code: "gate.filters",
        server: Some(server),
        sentence: format!("{server} has replication or binlog filters: {what}"),
        cause: "A server with replication or binlog filters stores, or passes on, only part of the \
            data.",
        remedy: "Choose another replica with --to, or remove the filters and repair the rows of SERVER.",
        examples: [Self::Filters { server: "db3".into(), what: "Replicate_Do_DB: app".into() }],
    }

    /// A server would have to replicate from a newer one.
    OlderVersion { server: ServerName, version: String, candidate: String } => {
        code: "gate.older_version",
        server: Some(server),
        sentence: format!(
            "{server} (version {version}) would have to replicate from a newer primary \
             (version {candidate})"
        ),
        cause: "MySQL supports replication from an older version to a newer one, but not the reverse.",
        remedy: "Upgrade SERVER first. If it is the current primary, --leave-old leaves it out of \
            replication instead.",
        examples: [Self::OlderVersion {
            server: "db3".into(),
            version: "8.4.6".into(),
            candidate: "9.7.4".into(),
        }],
    }

    /// The sessions of the primary could not be listed.
    NotSurveyed { server: ServerName, why: String } => {
        code: "gate.not_surveyed",
        server: Some(server),
        sentence: format!("the managers could not list the sessions on {server}: {why}"),
        cause: "Before a switchover, the managers list the sessions on the primary. The primary \
            did not answer within 1 s, the managers' MySQL account lacks a privilege, or the \
            server hides the holder of a table lock.",
        remedy: "After a timeout, lower the primary's load and repeat the command. After a denied \
            access, grant PROCESS and SELECT on performance_schema.* to the managers' MySQL \
            account. For a hidden table lock, --cut kills the sessions.",
        examples: [Self::NotSurveyed { server: "db1".into(), why: "access denied".into() }],
    }

    /// A server of this kind cannot do what would be needed.
    Unsupported { server: ServerName, what: String } => {
        code: "gate.unsupported",
        server: Some(server),
        sentence: format!("this operation is not supported on {server}: {what}"),
        cause: "Quorum mode needs MySQL with GTIDs, or a recent MariaDB with acks = 1. Servers with \
            GTIDs cannot be compared with servers without them.",
        remedy: "Choose a mode that these servers support. See docs/reference/compatibility.md.",
        examples: [Self::Unsupported {
            server: "db1".into(),
            what: "it does not have gtid_mode = ON, but other servers do".into(),
        }],
    }

    /// Managers that are none of ours watch the same primary.
    OtherManager { who: String } => {
        code: "gate.other_manager",
        server: None,
        sentence: format!("a manager outside this group also monitors the primary: {who}"),
        cause: OTHER_MANAGER,
        remedy: now(Repair, "Stop the other manager (for MHA, run masterha_stop). Conclave notices this within seconds.")
            .or(TakeOver, "If the other manager was of a Conclave group, then run {}."),
        examples: [Self::OtherManager { who: "mha@10.0.0.5:41022, connection 17".into() }],
    }

    /// A manager saw these transactions committed on the primary, and no reachable replica has them.
    WritesMissing { server: ServerName, gtids: String } => {
        code: "gate.writes_missing",
        server: Some(server),
        sentence: format!(
            "a failover would lose transactions that a manager saw committed on {server}, and \
             that no reachable replica has: {gtids}"
        ),
        cause: "The only semi-sync replica that had received these transactions has lost its relay log, \
            or is unreachable.",
        remedy: "Bring back the missing semi-sync replica, or the primary's host if it is down. A \
            failover that is due then starts automatically.",
        examples: [Self::WritesMissing { server: "db1".into(), gtids: "3e11fa47-...:394-612".into() }],
    }

    /// The best candidate could not be promoted as it is now. The failover of a primary that may be alive waits. Any
    /// other failover begins, and ends when the blocker does.
    NotReady { server: ServerName, blocker: Blocker } => {
        code: "gate.not_ready",
        server: Some(server),
        sentence: format!(
            "{server} is the best candidate, but is not ready to become the primary: {}",
            blocker.sentence()
        ),
        cause: "The managers check each server for locks, accounts and binary logs. With this \
            finding, a failover waits until the cause is removed, and a primary that may be \
            alive is left running. A switchover is refused.",
        remedy: blocker.remedy(),
        examples: [Self::NotReady {
            server: "db2".into(),
            blocker: Blocker::Blocked { by: read_lock() },
        }],
    }

    /// The witnesses have deleted transactions that no reachable replica has.
    WitnessGap { witness: ServerName, gtids: String } => {
        code: "gate.witness_gap",
        server: Some(witness),
        sentence: format!(
            "no reachable replica could be promoted without a loss: the copy of witness {witness} begins after \
             transactions that the replicas lack: {gtids}"
        ),
        cause: "A witness keeps the transactions that a replica still needs, but only up to `witness_limit_mb`. A new \
            copy also leaves out the backlog of a replica that is stopped.",
        remedy: "Let a replica catch up while the primary runs. If the primary is down, bring back its host.",
        examples: [Self::WitnessGap { witness: "w1".into(), gtids: "3e11fa47-...:394-612".into() }],
    }

    /// A witness's copy has transactions that the running primary lacked.
    WitnessDiverged { witness: ServerName, gtids: String } => {
        code: "gate.witness_diverged",
        server: Some(witness),
        sentence: format!(
            "a candidate must not fetch from witness {witness}, because its copy has transactions that the \
             primary lacked: {gtids}"
        ),
        cause: "An operator has removed GTIDs from the primary's history. A candidate would execute these old transactions \
            again. The managers give the witness a new copy while the primary runs and the cluster is not paused.",
        remedy: "If this lasts while the primary runs, add these GTIDs to `gtid_purged` on each server again. If the primary is \
            down, bring back its host.",
        examples: [Self::WitnessDiverged { witness: "w1".into(), gtids: "3e11fa47-...:1-7".into() }],
    }

    /// The policy forbids every change.
    WatchOnly => {
        code: "gate.watch_only",
        server: None,
        sentence: "the managers only watch this cluster".into(),
        cause: "The cluster file has watch_only = true in [policy], so the managers change no server.",
        remedy: now(Protect, "To protect the cluster, run {}."),
        examples: [Self::WatchOnly],
    }

    /// A person has promoted another server.
    MovedByHand { server: ServerName } => {
        code: "gate.moved_by_hand",
        server: Some(server),
        sentence: format!("{server} has taken the place of the primary on record"),
        cause: "A person or another tool has promoted this server, and the managers have not adopted it yet.",
        remedy: now(Look("status CLUSTER"), "{} shows whether the managers adopt SERVER."),
        examples: [Self::MovedByHand { server: "db2".into() }],
    }

    /// A later group has taken the cluster over. Programs see the code of [`Self::OtherManager`].
    Replaced { who: String } => {
        code: "gate.other_manager",
        server: None,
        sentence: format!("this group was replaced: {who}"),
        cause: OTHER_MANAGER,
        remedy: "Stop the managers of this group.",
        examples: None::<Self>,
    }
}

impl Refusal {
    /// The command that overrides this refusal at the cost of acknowledged writes. [`crate::decide::rules::status::remedy`] says when it is offered.
    pub fn last_resort(&self) -> Option<Advice> {
        let last =
            |options, words: &'static str| Some(Advice::default().last(Failover(options), words));
        match self {
            Self::TooFewAckers { .. } => last(
                Options { accepts_loss: true, ..Options::PLAIN },
                "If no other replica can return, run {}.",
            ),
            Self::NoCoverage { .. }
            | Self::NoPrimary { .. }
            | Self::Requirement { .. }
            | Self::WritesMissing { .. }
            | Self::WitnessGap { .. }
            | Self::WitnessDiverged { .. } => last(
                Options::AT_A_LOSS,
                "If the primary's host is permanently lost, and nothing else helps, run {}.",
            ),
            _ => None,
        }
    }
}
