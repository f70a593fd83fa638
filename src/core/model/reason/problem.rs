//! The problems that status shows. Each code is one entry.

use serde::{Deserialize, Serialize};

use super::codes::{OTHER_MANAGER, codes, names, read_lock, verb};
use crate::model::{
    Blockage, Blocker, Discard, PublisherFault, ServerName, WitnessFaultKind,
    advice::{Action::*, Failover as Options, Goal, chosen, now},
};

codes! {
    /// A fault of a cluster. [`crate::decide::rules::status::problem`] finds them.
    pub enum Problem;
    /// Whether it needs an operator or a failover now. `conclave status` then exits with 2 instead of 1.
    pub fn is_critical;

    /// No primary is known yet.
    NoPrimary { why: String } => {
        code: "problem.no_primary",
        server: None,
        sentence: format!("no primary is known: {why}"),
        cause: "No server is writable with the others replicating from it, or more than one server \
            is.",
        remedy: "Make one server writable and the others its replicas. The managers then accept it as \
            the primary.",
        examples: [Self::NoPrimary { why: "no server is writable".into() }],
        is_critical: true,
    }

    /// A majority says Down, no replica hears it.
    PrimaryDown { primary: ServerName } => {
        code: "problem.primary_down",
        server: Some(primary),
        sentence: format!(
            "primary {primary} is down: a majority of the managers cannot reach it, and \
             no replica is receiving from it"
        ),
        cause: "The primary's mysqld or its host has failed.",
        remedy: chosen(Look("explain CLUSTER"), "If no failover starts, run {} to see the reason."),
        examples: [Self::PrimaryDown { primary: "db1".into() }],
        is_critical: true,
    }

    /// Managers do not reach it, but replicas hear it.
    PrimaryUnreachable { primary: ServerName, by: Vec<ServerName> } => {
        code: "problem.primary_unreachable",
        server: Some(primary),
        sentence: format!(
            "a majority of the managers cannot reach primary {primary}, but {} {} still \
             receiving from it",
            names(by),
            verb(by, "is", "are")
        ),
        cause: "The network between the managers and the primary has failed. The network between the \
            servers still works.",
        remedy: now(RepairNetwork, "Repair the network between the managers and SERVER."),
        examples: [Self::PrimaryUnreachable { primary: "db1".into(), by: vec!["db2".into()] }],
        is_critical: true,
    }

    /// Its host refuses the managers, and a replica has not noticed an end of mysqld. Programs see the code of
    /// [`Self::PrimaryUnreachable`].
    PrimaryRefuses { primary: ServerName, by: Vec<ServerName> } => {
        code: "problem.primary_unreachable",
        server: Some(primary),
        sentence: format!(
            "primary {primary} refuses connections, and {} {} not lost the connection to it yet",
            names(by),
            verb(by, "has", "have")
        ),
        cause: "mysqld has ended or no longer listens, or a firewall rule rejects the managers.",
        remedy: now(Wait(Goal::Check), "The managers count SERVER as down once a majority is refused and no replica receives from it.")
            .or(Repair, "If its mysqld runs, look for a firewall rule that rejects the managers."),
        examples: None::<Self>,
        is_critical: true,
    }

    /// Some managers do not reach it.
    PrimaryDoubtful { primary: ServerName, down: usize, voters: usize } => {
        code: "problem.primary_doubtful",
        server: Some(primary),
        sentence: format!("{down} of {voters} managers cannot reach primary {primary}"),
        cause: "Pings from some managers fail or time out. They have not failed for a majority of \
            the managers for long enough to start a failover.",
        remedy: now(RepairNetwork, "Check the network between SERVER and the managers that do not vote up."),
        examples: [Self::PrimaryDoubtful { primary: "db1".into(), down: 1, voters: 3 }],
    }

    /// It runs, but is read-only, since a restart.
    PrimaryRestarted { primary: ServerName } => {
        code: "problem.primary_restarted",
        server: Some(primary),
        sentence: format!("primary {primary} has restarted and is still read-only"),
        cause: "mysqld crashed or was restarted, and it started read-only as configured.",
        remedy: now(Wait(Goal::Open), "The managers make SERVER writable or fail over, as primary_restarted in [policy] says.")
            .or(Repair, "If neither happens, remove the reasons that block a failover."),
        examples: [Self::PrimaryRestarted { primary: "db1".into() }],
        is_critical: true,
    }

    /// It runs, but somebody made it read-only.
    PrimaryReadOnly { primary: ServerName } => {
        code: "problem.primary_read_only",
        server: Some(primary),
        sentence: format!("primary {primary} was set to read-only or to offline_mode while it was running"),
        cause: "An operator or a tool set read_only or offline_mode on the primary.",
        remedy: chosen(Sql("SET GLOBAL read_only = OFF".into()), "If this is a mistake, run {} on SERVER.")
            .or(Sql("SET GLOBAL offline_mode = OFF".into()), "If offline_mode is on, run {} too."),
        examples: [Self::PrimaryReadOnly { primary: "db1".into() }],
        is_critical: true,
    }

    /// Its guard closes it, as that has not been granted a lease for long: it does not reach the managers,
    /// although they reach the server.
    GuardCutOff { primary: ServerName } => {
        code: "problem.guard_cut_off",
        server: Some(primary),
        sentence: format!(
            "primary {primary} was made read-only by its guard, because the guard cannot \
             reach the managers"
        ),
        cause: "The managers reach the primary, but the guard on its host cannot reach the managers. \
            Typical causes are a one-way firewall rule or an expired certificate.",
        remedy: "Read the guard's log on the host of SERVER, and check the firewall and the guard's certificate. SERVER becomes \
            writable again when the guard reaches the managers.",
        examples: [Self::GuardCutOff { primary: "db1".into() }],
        is_critical: true,
    }

    /// A server other than the primary takes writes.
    TwoWritable { primary: ServerName, other: ServerName } => {
        code: "problem.two_writable",
        server: Some(other),
        sentence: format!("{other} is writable, although {primary} is the primary"),
        cause: "A former primary started writable, or an operator or a tool made a replica writable.",
        remedy: now(Wait(Goal::Close), "The managers make SERVER read-only.")
            .or(Sql("SET GLOBAL read_only = ON".into()), "If they do not, run {} on it. Then check it for errant transactions."),
        examples: [Self::TwoWritable { primary: "db1".into(), other: "db2".into() }],
        is_critical: true,
    }

    /// Commits wait for acknowledgements and no acker is connected.
    LastAckerLost { primary: ServerName, waiting: u32, #[serde(default)] cut_off: Vec<ServerName> } => {
        code: "problem.last_acker_lost",
        server: Some(primary),
        sentence: {
            let why = match cut_off.is_empty() {
                true => "too few semi-sync replicas are connected".into(),
                false => format!("{} {} nothing from it", names(cut_off), verb(cut_off, "receives", "receive")),
            };
            match waiting {
                0 => format!("commits on {primary} hang: {why}"),
                _ => format!("commits on {primary} hang: {waiting} session(s) wait for a semi-sync acknowledgement, and {why}"),
            }
        },
        cause: "The primary answers pings, but too few semi-sync replicas (ackers) are connected, so \
            commits wait. last_acker in [policy] sets the reaction after last_acker_ms. \
            \"failover\" replaces the primary. \"lower\" lets commits continue without these \
            replicas, and a failover can then lose writes.",
        remedy: now(Repair, "Start or repair a replica that has acker = true, and the commits continue.")
            .last(Repair, "If no replica can be repaired in time, set last_acker = \"lower\" and last_acker_ms = 1000 in [policy]; a \
                failover can then lose writes."),
        examples: [Self::LastAckerLost { primary: "db1".into(), waiting: 12, cut_off: Vec::new() }],
        is_critical: true,
    }

    /// Enough ackers are connected, and yet sessions wait and nothing is committed: the
    /// acknowledgements were lost.
    AcksLost { primary: ServerName, waiting: u32 } => {
        code: "problem.acks_lost",
        server: Some(primary),
        sentence: format!(
            "commits on {primary} hang: {waiting} session(s) wait for semi-sync \
             acknowledgements that were lost, although enough replicas are connected"
        ),
        cause: "A replica's receiver restarted after it received a transaction and before it \
            acknowledged it. MySQL does not send that transaction again. The next commit would \
            release the waiting sessions, but all clients are waiting. The managers' own \
            transaction waits for the usual acknowledgements, so no guarantee is weakened.",
        remedy: now(Wait(Goal::Release), "The managers commit a transaction of their own, which releases the sessions. No command is \
            needed. If that fails for 30 s, status names the next step."),
        examples: [Self::AcksLost { primary: "db1".into(), waiting: 12 }],
        is_critical: true,
    }

    /// Commits wait for fewer acknowledgements than defined.
    AcksLowered { primary: ServerName, acks: u32, wanted: u32 } => {
        code: "problem.acks_lowered",
        server: Some(primary),
        sentence: format!(
            "commits on {primary} wait for {acks} semi-sync acknowledgement(s) instead of \
             {wanted}{}",
            if *acks == 0 { ", so a failover could lose committed writes" } else { "" }
        ),
        cause: "Fewer semi-sync replicas are available than the cluster configuration requires. Or \
            last_acker = \"lower\" in [policy] let commits continue after they had waited for \
            last_acker_ms.",
        remedy: "Start or repair the semi-sync replicas, and any witnesses. The managers then raise the number again.",
        examples: [Self::AcksLowered { primary: "db1".into(), acks: 0, wanted: 1 }],
        // Without any acknowledgement, a committed write may be lost.
        is_critical: *acks == 0,
    }

    /// A dead acker was taken out of the agreed set.
    AckerDropped { server: ServerName, primary: ServerName } => {
        code: "problem.acker_dropped",
        server: Some(server),
        sentence: format!(
            "{server} was down for too long and no longer counts as a semi-sync replica; its \
             replication account is locked on {primary}"
        ),
        cause: "A semi-sync replica that is down may hold the only copy of a write, which blocks a \
            failover. With dead_acker = \"drop\" in [policy], the managers stop counting it \
            after dead_acker_ms. They lock its replication account so that it cannot acknowledge \
            commits unnoticed.",
        remedy: "Start or rebuild SERVER. The managers unlock its account when it tries to replicate. \
            If it is gone permanently, remove it from the cluster configuration.",
        examples: [Self::AckerDropped { server: "db3".into(), primary: "db1".into() }],
    }

    /// A replica is not replicating as wanted.
    ReplicaBroken { server: ServerName, why: String } => {
        code: "problem.replica_broken",
        server: Some(server),
        sentence: format!("replica {server}: {why}"),
        cause: "The replica's receiver (I/O thread) or applier (SQL thread) is stopped or has an \
            error, or the replica uses the wrong source.",
        remedy: "Repair replication on SERVER. Its replication status and its error log have the \
            details.",
        examples: [Self::ReplicaBroken { server: "db2".into(), why: "the applier is stopped".into() }],
    }

    /// A server cannot be reached.
    ServerUnreachable { server: ServerName, why: String } => {
        code: "problem.server_unreachable",
        server: Some(server),
        sentence: format!("the managers cannot monitor {server}: {why}"),
        cause: "mysqld is not running, the network has failed, or the server refuses the managers' \
            login.",
        remedy: now(StartMysqld, "Start mysqld on SERVER, or check the network and the managers' MySQL account and password."),
        examples: [Self::ServerUnreachable { server: "db2".into(), why: "connection refused".into() }],
    }

    /// `why` is the first error of the last start of its mysqld.
    StartFailed { server: ServerName, why: String } => {
        code: "problem.start_failed",
        server: Some(server),
        sentence: format!("mysqld on {server} does not start: {why}"),
        cause: "The last start of mysqld has failed. The message quotes the first error of that start, from the error log or \
            the journal.",
        remedy: now(Repair, "Remove the cause of that error.").and(StartMysqld, "Then start mysqld on SERVER."),
        examples: [Self::StartFailed {
            server: "db1".into(),
            why: "[ERROR] [MY-000067] [Server] unknown variable 'query_cache_size=0'.".into(),
        }],
    }

    /// Its host cannot be logged in to: it cannot be fenced, nor take an address.
    HostUnreachable { server: ServerName, why: String } => {
        code: "problem.host_unreachable",
        server: Some(server),
        sentence: format!(
            "the managers cannot log in to the host of {server} to fence it or move a \
             VIP: {why}"
        ),
        cause: "The leading manager has no SSH session to the host. sshd does not answer, the host \
            key is unknown, or the login is refused.",
        remedy: "Check sshd on the host of SERVER. Check key_file and known_hosts under [ssh] in each manager's secrets file.",
        examples: [Self::HostUnreachable { server: "db1".into(), why: "SSH to it timed out".into() }],
    }

    /// A former primary waits for readmission.
    Former { server: ServerName } => {
        code: "problem.former",
        server: Some(server),
        sentence: format!("{server} has not rejoined the cluster yet"),
        cause: "A failover replaced this server. It stays out of replication until the managers have \
            verified that the new primary has all its transactions. With rejoin = true in \
            [policy], it then rejoins automatically.",
        remedy: now(Rejoin(Discard::Nothing), "Run {}.")
            .or(StartMysqld, "If its mysqld is stopped and it has no service setting, start mysqld first."),
        examples: [Self::Former { server: "db1".into() }],
    }

    /// A server has transactions that the primary lacks.
    Errant { server: ServerName, gtids: String } => {
        code: "problem.errant",
        server: Some(server),
        sentence: format!(
            "{server} has errant transactions, which the primary does not have: {gtids}"
        ),
        cause: "A client wrote directly to this server. Or it is a former primary with transactions \
            that did not reach the new primary.",
        remedy: now(Look("errant CLUSTER"), "{} shows their statements.")
            .or(InjectEmpty, "If they are harmless, run {}.")
            .or(Look("rejoin CLUSTER SERVER --dry-run"), "Otherwise save those that you need, and rebuild SERVER from the primary. \
                {} shows whether Conclave can do it."),
        examples: [Self::Errant { server: "db2".into(), gtids: "UUID:7-9".into() }],
    }

    /// A server is not the one that was here before.
    WrongIdentity { server: ServerName, wanted: String, found: String } => {
        code: "problem.wrong_identity",
        server: Some(server),
        sentence: format!(
            "a different server answers at the address of {server}: expected {wanted}, found \
             {found}"
        ),
        cause: "The server was rebuilt and has a new server_uuid, or its address now leads to \
            another server.",
        remedy: now(Repair, "Correct the address of SERVER.").or(Accept, "If SERVER was restored or rebuilt, run {}."),
        examples: [Self::WrongIdentity {
            server: "db2".into(),
            wanted: "UUID-A".into(),
            found: "UUID-B".into(),
        }],
        is_critical: true,
    }

    /// Two names of the definition lead to servers of one identity.
    SameServer { server: ServerName, other: ServerName, uuid: String } => {
        code: "problem.same_server",
        server: Some(server),
        sentence: format!("{server} and {other} are one and the same server: {uuid}"),
        cause: "Two names in the cluster configuration lead to one server, or a data directory was \
            copied together with its auto.cnf.",
        remedy: now(Repair, "Correct the address of SERVER.")
            .or(RestartMysqld, "If its data directory is a copy, stop mysqld, delete auto.cnf in that directory and start mysqld again."),
        examples: [Self::SameServer { server: "db4".into(), other: "db2".into(), uuid: "UUID-A".into() }],
    }

    /// A requirement of the mode is not met.
    Requirement { server: ServerName, what: String } => {
        code: "problem.requirement",
        server: Some(server),
        sentence: format!("{server} does not meet a requirement for failover: {what}"),
        cause: "A setting, a table, an account or a systemd unit is not as a failover needs it, or the \
            managers cannot check it.",
        remedy: now(Harden, "Run {}. It lists the changes that you must make on SERVER yourself. Without --apply it only shows the \
            statements."),
        examples: [Self::Requirement { server: "db1".into(), what: "sync_binlog = 0".into() }],
    }

    /// What only its disk holds could not be brought to its successor, or nothing to its own.
    NoRescue { server: ServerName, why: String } => {
        code: "problem.no_rescue",
        server: Some(server),
        sentence: format!("binlog recovery from or to {server} would fail during a failover: {why}"),
        cause: "Binlog recovery copies the transactions that no replica received from the dead \
            primary's disk. Every ten minutes, each manager checks each host for the binary \
            logs, read access, the required tools and free space.",
        remedy: "Check that log_bin for SERVER in the cluster configuration matches its \
            @@log_bin_basename. Its SSH user must be root or have passwordless sudo. Its data \
            disk needs room for the largest binary log.",
        examples: [Self::NoRescue { server: "db2".into(), why: "no index file in /data".into() }],
    }

    /// It runs without GTIDs.
    NoGtids { server: ServerName } => {
        code: "problem.no_gtids",
        server: Some(server),
        sentence: format!(
            "{server} runs without gtid_mode = ON, so the managers cannot compare it with the \
             other servers or repoint it by GTID"
        ),
        cause: "The server replicates by file and position, but the mode or the other servers use \
            GTIDs. Quorum mode requires GTIDs.",
        remedy: now(HardenGtids, "On MySQL 8.0.26 and newer, run {}.").or(Repair, "On \
            older releases from 5.7.6 on, enable GTIDs by hand. Finish each step on all servers before \
            the next. (1) `SET GLOBAL enforce_gtid_consistency = WARN`, then run your usual \
            workload until the error logs show no GTID warnings. (2) `SET GLOBAL \
            enforce_gtid_consistency = ON`. (3) `SET GLOBAL gtid_mode = OFF_PERMISSIVE`. (4) \
            `SET GLOBAL gtid_mode = ON_PERMISSIVE`. (5) Wait until `SHOW STATUS LIKE \
            'ongoing_anonymous_transaction_count'` shows 0 and the replicas have applied all \
            earlier transactions. (6) `SET GLOBAL gtid_mode = ON`. (7) On each replica: `STOP \
            REPLICA;` `CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1;` `START REPLICA` \
            (before 8.0.23: `STOP SLAVE; CHANGE MASTER TO MASTER_AUTO_POSITION = 1; START \
            SLAVE`). (8) Add gtid_mode = ON and enforce_gtid_consistency = ON to my.cnf. On \
            MySQL 5.6, add both settings, log_bin and log_slave_updates to my.cnf, and restart \
            all servers together."),
        examples: [Self::NoGtids { server: "db2".into() }],
    }

    /// The writer address is not where it belongs.
    VipMisplaced {
        vip: String,
        why: String,
        /// It is the writer VIP, and two probes in a row have missed the running primary there.
        #[serde(default)]
        is_outage: bool,
    } => {
        code: "problem.vip_misplaced",
        server: None,
        sentence: format!("VIP {vip} is not on the right server: {why}"),
        cause: "The VIP answers from the wrong server, or from no server. For the writer VIP, \
            the second such probe in a row is critical.",
        remedy: now(Wait(Goal::MoveVip), "The managers move the VIP.")
            .or(Repair, "If they do not, check their SSH logins. If the right host has the address, check the routes and firewalls for it."),
        examples: [Self::VipMisplaced {
            vip: "198.51.100.100".into(),
            why: "no server answers there".into(),
            is_outage: false,
        }],
        is_critical: *is_outage,
    }

    /// Managers that are none of ours watch the same primary, and nothing is done until they are gone.
    OtherManager { primary: ServerName, who: String } => {
        code: "problem.other_manager",
        server: Some(primary),
        sentence: format!(
            "a manager outside this group also monitors {primary}, so this group takes no \
             action: {who}"
        ),
        cause: OTHER_MANAGER,
        remedy: now(Repair, "Stop the other manager (for MHA, run masterha_stop).")
            .or(RemoveCluster, "If another group manages the cluster, run {} in this group.")
            .or(TakeOver, "If that group no longer exists, run {}."),
        examples: [Self::OtherManager {
            primary: "db1".into(),
            who: "mha@10.0.0.5:41022, connection 17".into(),
        }],
        is_critical: true,
    }

    /// A manager could not do its part.
    ManagerLacks { manager: u64, what: String } => {
        code: "problem.manager_lacks",
        server: None,
        sentence: format!("manager {manager} lacks {what}"),
        cause: "The cluster configuration names an account or a hook script that this manager does \
            not have. Or a script or a fence agent failed its self-test. Or a new SSH login of this manager has \
            failed, which it tries each hour; it still uses a session that is open. Or a server shows another TLS key than its \
            recorded one, and its host has not confirmed the new key.",
        remedy: "On that manager, add passwords to the secrets file or to secrets.d, and scripts to \
            hooks_dir. Install a missing fence agent, or correct its options in the cluster file. For an SSH \
            login, correct the key, the host key or the account. For a TLS key, compare it on the server's host, and run the \
            printed command. No restart is needed.",
        examples: [Self::ManagerLacks { manager: 2, what: "the password of account \"repl\"".into() }],
    }

    /// One manager's probes of a server fail, and another manager's succeed.
    ManagerCutOff { manager: u64, server: ServerName, why: String } => {
        code: "problem.manager_cut_off",
        server: Some(server),
        sentence: format!("manager {manager} cannot monitor {server}, although another manager can: {why}"),
        cause: "The server runs, and refuses that manager's login or connection. As the leader, that manager could neither \
            promote the server nor count it as an acker.",
        remedy: "Check the network from that manager's host to SERVER, and the managers' MySQL account for that host. An \
            anonymous account for the host hides it.",
        examples: [Self::ManagerCutOff { manager: 2, server: "db2".into(), why: "access denied".into() }],
    }

    /// A step of a failover would not work on this server, or would take long.
    NotReady { server: ServerName, blocker: Blocker } => {
        code: "problem.not_ready",
        server: Some(server),
        sentence: format!("{server} is not ready for a failover: {}", blocker.sentence()),
        cause: "The managers check each server for locks, accounts, privileges and binary logs. They \
            also check that fencing and a VIP move would work on each host. A server with a \
            finding is promoted last.",
        remedy: blocker.remedy(),
        examples: [Self::NotReady {
            server: "db2".into(),
            blocker: Blocker::Blocked { by: read_lock() },
        }],
    }

    /// The primary answers, and applications cannot write.
    CannotCommit { primary: ServerName, blockage: Blockage } => {
        code: "problem.cannot_commit",
        server: Some(primary),
        sentence: format!(
            "primary {primary} is running, but applications cannot write: {}",
            blockage.sentence()
        ),
        cause: "Three checks in a row found a hanging commit, the global read lock, or no free \
            connection. With stalled_primary = \"failover\" in [policy], the managers replace \
            such a primary, unless the lock is the cause.",
        remedy: blockage.remedy(),
        examples: [Self::CannotCommit { primary: "db1".into(), blockage: Blockage::Connections }],
        is_critical: true,
    }

    /// The open attempt makes no progress because of a step on this server.
    AttemptStuck { server: ServerName, step: String, why: String } => {
        code: "problem.attempt_stuck",
        server: Some(server),
        sentence: format!("the failover is stuck in step {step} on {server}: {why}"),
        cause: "A step that clients wait for has failed twice, or has made no progress for two \
            seconds. The managers promote another server if one can take writes safely, and \
            otherwise keep trying this step.",
        remedy: now(Repair, "Remove the cause on SERVER, and the failover continues.")
            .or(Failover(Options::PLAIN), "To promote another replica instead, run {} with --to and its name.")
            .or(Abandon, "To end the attempt, run {}."),
        examples: [Self::AttemptStuck {
            server: "db2".into(),
            step: "apply".into(),
            why: read_lock().sentence(),
        }],
        is_critical: true,
    }

    /// The primary replicates from outside the cluster, and a new primary would not.
    OutsideChannel { primary: ServerName, channel: String } => {
        code: "problem.outside_channel",
        server: Some(primary),
        sentence: format!(
            "primary {primary} replicates over {channel}; a failover or switchover does not \
             move that channel"
        ),
        cause: "The primary replicates from a server outside the cluster. The managers move only \
            the channels that moved_channels names.",
        remedy: "Add the channel's name to moved_channels in the [policy] of CLUSTER, and its password to each \
            manager's secrets file. The channel needs SOURCE_AUTO_POSITION = 1 and MySQL 8.0.26 or newer. \
            Otherwise set the channel up yourself on each new primary.",
        examples: [Self::OutsideChannel {
            primary: "db1".into(),
            channel: "channel 'feed' from 192.0.2.7:3306".into(),
        }],
    }

    /// An outside channel that moves with the primary's role does not work.
    ChannelBroken { primary: ServerName, channel: String, why: String } => {
        code: "problem.channel_broken",
        server: Some(primary),
        sentence: format!("primary {primary} does not replicate over {channel}: {why}"),
        cause: "A channel that moved_channels names has an error on the primary, or is not set up there yet.",
        remedy: "Correct the cause of the error. If the channel's threads have stopped, run START REPLICA FOR \
            CHANNEL with its name on SERVER.",
        examples: [Self::ChannelBroken {
            primary: "db1".into(),
            channel: "channel 'feed' from 192.0.2.7:3306".into(),
            why: "error 1045 (Access denied)".into(),
        }],
    }

    /// The scheduled events of the former primary do not run on the present one.
    EventsNotMoved { primary: ServerName, why: String } => {
        code: "problem.events_not_moved",
        server: Some(primary),
        sentence: format!("the scheduled events of the former primary do not run on {primary}: {why}"),
        cause: "Replication disables scheduled events on replicas. The managers enable the primary's \
            events on its successor, and that step has not succeeded yet.",
        remedy: "Remove the cause, and the managers try again. You can also enable the events on SERVER with ALTER EVENT.",
        examples: [Self::EventsNotMoved { primary: "db1".into(), why: "error 1227 (Access denied)".into() }],
    }

    /// A replica does not use its declared source now.
    RelayBypassed { server: ServerName, relay: ServerName, source: ServerName } => {
        code: "problem.relay_bypassed",
        server: Some(server),
        sentence: format!("{server} replicates from {source} until its source {relay} is healthy"),
        cause: "The server's declared source is down, drained or lagging, or a failover has just \
            repointed the server.",
        remedy: "Repair the relay. The managers move SERVER back once the relay has caught up.",
        examples: [Self::RelayBypassed { server: "db5".into(), relay: "db4".into(), source: "db1".into() }],
    }

    /// A server restarted while a catch-up had relaxed its flushing.
    RowsMayBeLost { server: ServerName } => {
        code: "problem.rows_may_be_lost",
        server: Some(server),
        sentence: format!("{server} has crashed with relaxed flushing or during a rewind, so it may lack rows although it has their GTIDs"),
        cause: "With innodb_flush_log_at_trx_commit = 0, a crash can lose commits that the binary log has. With the value 2, a \
            power loss can. A failover sets 2 while its candidate applies a large backlog. Such a server takes no readers, is no \
            donor, and is promoted only if no other server can be.",
        remedy: now(Verify, "Run {}.")
            .or(Rejoin(Discard::All), "If the rows differ, run {}.")
            .or(Accept, "If you have checked its rows yourself, run {}."),
        examples: [Self::RowsMayBeLost { server: "db2".into() }],
    }

    /// After a failover, the first commit would wait long for this server's applier, or else for its receiver.
    SlowFailover { server: ServerName, seconds: u64, is_applier: bool } => {
        code: "problem.slow_failover",
        server: Some(server),
        sentence: format!(
            "{server} is behind: after a failover, the first commit would wait about {seconds} s for its {}",
            if *is_applier { "applier" } else { "receiver" }
        ),
        cause: "A new primary applies its backlog before it becomes writable. Its first commit then waits \
            until an acker has received every earlier transaction. Status warns above 10 s.",
        remedy: if *is_applier {
            "Let SERVER catch up: reduce the write load, or give it more applier threads."
        } else {
            "Let SERVER catch up: reduce the write load, or repair its network link to the primary."
        },
        examples: [Self::SlowFailover { server: "db3".into(), seconds: 25, is_applier: false }],
    }

    /// A failover was undone, because this server's logs could not give the candidate its missing transactions.
    SoleHolder { server: ServerName, candidate: ServerName, is_filtered: bool } => {
        code: "problem.sole_holder",
        server: Some(server),
        sentence: format!(
            "{server} has transactions that {candidate} lacks, and its logs cannot pass them on"
        ),
        cause: "A candidate gets its missing transactions from the replica that has received most. If that \
            replica has errant transactions or filters, the managers read its relay logs, which may be \
            purged. A replica with errant transactions can then be promoted on request. One with filters \
            can only be drained, which gives the transactions up.",
        remedy: if *is_filtered {
            now(BringHostBack, "Bring back the primary's host.")
                .last(Drain, "If it is permanently lost, give these transactions up with {} and")
                .last(Failover(Options::AT_A_LOSS), "{}.")
            } else {
            now(Promote(Options::PLAIN), "Promote it with {}.").or(
                Look("errant CLUSTER --server SERVER"),
                "If it has errant transactions, its replicas will replay them; {} shows them.",
            )
            },
        examples: [Self::SoleHolder { server: "db3".into(), candidate: "db2".into(), is_filtered: false }],
        is_critical: true,
    }

    /// A witness does not acknowledge the primary's commits, or does not count for a failover.
    WitnessDown { witness: ServerName, why: String, fault: Option<WitnessFaultKind> } => {
        code: "problem.witness_down",
        server: Some(witness),
        sentence: format!("witness {witness} does not count: {why}"),
        cause: "A witness counts once it holds a copy of the primary's binlog and acknowledges commits. The managers \
            admit a new or wiped witness by themselves. Without a second witness, a failover may be refused.",
        remedy: match fault {
            None => now(Repair, "Start conclave-witness on the host of SERVER, and check that the managers reach its port."),
            Some(WitnessFaultKind::Network) => now(RepairNetwork, "Let the host of SERVER connect to the primary, and to the other witnesses."),
            Some(WitnessFaultKind::Login) => now(Harden, "Run {}, which creates a missing account. Unlock the account on the primary \
                if it is locked."),
            Some(WitnessFaultKind::Damage) => now(Repair, "Check the disk of SERVER, and the owner of the witness's files. While the \
                primary runs and the cluster is not paused, the managers give SERVER a new copy. It keeps the old binlog files."),
            Some(WitnessFaultKind::Disk) => now(Repair, "Free space on the disk of SERVER, or lower `witness_limit_mb`. To replace \
                the disk, start the witness with an empty directory."),
            Some(WitnessFaultKind::Refused) => now(Repair, "If the primary lacks transactions of SERVER, save the witness's files, and \
                then start it with an empty directory. Otherwise the managers give it a new copy."),
            Some(WitnessFaultKind::Crowded) => now(Repair, "End idle sessions on the primary, or raise max_connections. While commits \
                wait for SERVER, the managers raise it for a moment."),
            Some(WitnessFaultKind::Source) => now(Repair, "Correct the named cause. The witness tries again every second."),
        },
        examples: [Self::WitnessDown { witness: "w2".into(), why: "it does not answer".into(), fault: None }],
    }

    /// A server's data exceeds a limit of the replicated state.
    TooLarge { server: Option<ServerName>, what: String } => {
        code: "problem.too_large",
        server: server.as_ref(),
        sentence: match server {
            Some(server) => format!("{server} exceeds a limit of the managers: {what}"),
            None => format!("the managers cannot record a change: {what}"),
        },
        cause: "The managers store GTID sets and the names of events in Raft log entries, and one entry has at most 256 KiB.",
        remedy: "Disable the events that you do not need. Enable those that a failover has left out with ALTER EVENT. A GTID set shrinks if empty transactions fill its gaps. Otherwise \
            plan a downtime, and give all servers a new GTID history.",
        examples: [Self::TooLarge {
            server: Some("db1".into()),
            what: "gtid_executed has 174 kB, and a failover is sure to work only up to 32 kB".into(),
        }],
    }

    /// The work for this cluster, or for one of its servers, has panicked in the manager.
    InternalError { server: Option<ServerName>, why: String } => {
        code: "problem.internal_error",
        server: server.as_ref(),
        sentence: {
            let subject = server.as_ref().map_or("this cluster", ServerName::as_str);
            format!("the manager has an internal error in its work for {subject}: {why}")
        },
        cause: "A bug in Conclave or in a library. The manager repeats the failed work, and its other \
            clusters are not affected.",
        remedy: "Report this message as a bug. Until the problem ends, do not rely on an automatic \
            failover of CLUSTER.",
        examples: [Self::InternalError {
            server: Some("db2".into()),
            why: "panic in reply.rs:12: ...".into(),
        }],
        is_critical: true,
    }

    /// A publisher does not work, or another client has changed its values.
    Publisher { publisher: String, fault: PublisherFault, why: String, is_behind: bool } => {
        code: fault.code(),
        server: None,
        sentence: fault.sentence(publisher, why, *is_behind),
        cause: fault.entry().cause,
        remedy: fault.entry().remedy,
        examples: PublisherFault::ALL.map(|fault| {
            let why = fault.entry().example.into();
            Self::Publisher { publisher: "consul".into(), fault, why, is_behind: false }
        }),
        is_critical: *is_behind,
    }

    /// Another host has the writer VIP too, or takes it back after a repair.
    VipContested { vip: String, rival: String } => {
        code: "problem.vip_contested",
        server: None,
        sentence: format!("VIP {vip} belongs on the primary, but {rival} takes it too"),
        cause: "Another program manages the same address, for example keepalived or Pacemaker. The problem ends at most a \
            minute after the managers last saw the wrong server there.",
        remedy: "Stop and disable the program that adds this address on that host, such as keepalived. Then remove the address there.",
        examples: [Self::VipContested { vip: "198.51.100.100".into(), rival: "db2".into() }],
        is_critical: true,
    }

    /// A promotion has ended before its candidate was writable.
    PromotionUnfinished { primary: ServerName, why: String } => {
        code: "problem.promotion_unfinished",
        server: Some(primary),
        sentence: format!("the new primary {primary} is still read-only: {why}"),
        cause: "The failover made no progress, and has ended. The managers now repair the replicas and the witnesses, and \
            keep trying to make this server writable.",
        remedy: now(Repair, "Remove the cause, and do not switch read_only off by hand.")
            .or(StopMysqld, "To fail over to another server, stop mysqld on SERVER."),
        examples: [Self::PromotionUnfinished { primary: "db2".into(), why: "error 1105: Unknown error".into() }],
        is_critical: true,
    }

    /// The witnesses store rows that a server encrypts.
    WitnessPlaintext { server: ServerName } => {
        code: "problem.witness_plaintext",
        server: Some(server),
        sentence: format!("{server} encrypts its binlog, but the witnesses store the same rows unencrypted"),
        cause: "The witnesses were in use before the managers saw the encryption. The managers do not stop them, because \
            commits wait for them.",
        remedy: "Put the witnesses' directories on encrypted volumes, and set `witness_plaintext = true` in `[policy]`. \
            Or remove the witnesses from the cluster file.",
        examples: [Self::WitnessPlaintext { server: "db1".into() }],
    }

    /// A witness's disk has little free space.
    WitnessSpace { witness: ServerName, free_mib: u64 } => {
        code: "problem.witness_space",
        server: Some(witness),
        sentence: format!("witness {witness} has only {free_mib} MiB of free disk space"),
        cause: "Less than 2 GiB are free, and less than witness_limit_mb. On a nearly full disk the witness deletes its \
            oldest files. A replica that still needs them cannot be promoted.",
        remedy: "Free space on the disk of SERVER, or give it a larger one. A copy shrinks once every replica has caught up.",
        examples: [Self::WitnessSpace { witness: "w2".into(), free_mib: 900 }],
    }

    /// A former primary has errant transactions. Programs see the code of [`Self::Errant`].
    Unreplicated { server: ServerName, gtids: String, is_proved: bool } => {
        code: "problem.errant",
        server: Some(server),
        sentence: format!("{server} has errant transactions, which the primary does not have: {gtids}"),
        cause: "These transactions did not reach the new primary.",
        remedy: if *is_proved {
            now(Rejoin(Discard::Proved), "No client saw them as committed. Run {}.")
            } else {
            now(Look("errant CLUSTER"), "Clients may have seen them as committed, and {} shows their statements.")
                .and(Rejoin(Discard::All), "Apply those that you need to the primary, and then run {}.")
            },
        examples: None::<Self>,
    }

    /// Healing or a rejoin cannot go on.
    Unhealed { server: ServerName, why: String, way: crate::model::rewind::WayOut } => {
        code: "problem.unhealed",
        server: Some(server),
        sentence: format!("the managers cannot take {server} back: {why}"),
        cause: "A step of the rejoin fails repeatedly, or a rewind or a rebuild is not proved safe yet.",
        remedy: match way {
            crate::model::rewind::WayOut::DiscardAll => now(Rejoin(Discard::All), "Back SERVER up, then run {}."),
            crate::model::rewind::WayOut::Cause => now(Repair, "Remove that cause, and the managers go on.")
                .or(RemoveServer, "If SERVER is beyond repair, run {}."),
            },
        examples: [Self::Unhealed {
            server: "db1".into(),
            why: "db4 does not answer, and may have some of the transactions to be discarded".into(),
            way: crate::model::rewind::WayOut::Cause,
        }],
    }

    /// A rebuild has ended without the restart that changes the server's `server_uuid`.
    AwaitsRestart { server: ServerName } => {
        code: "problem.awaits_restart",
        server: Some(server),
        sentence: format!("{server} cannot be promoted until its mysqld has restarted with its new identity"),
        cause: "Before a rebuild discards a server's own GTIDs, the managers write a new server_uuid to its auto.cnf, or on MariaDB a new server_id to an option file. The rebuild \
            was cancelled, or the rebuild hook has not restarted mysqld with that file.",
        remedy: now(RestartMysqld, "Restart mysqld on SERVER."),
        examples: [Self::AwaitsRestart { server: "db1".into() }],
    }

    /// Replication cannot bring a server level with the primary.
    CannotFollow { server: ServerName, why: String } => {
        code: "problem.cannot_follow",
        server: Some(server),
        sentence: format!("{server} cannot follow the primary: {why}"),
        cause: "The server has been away for longer than the binary logs are kept. Or its rows differ from the primary's, or its \
            data is damaged.",
        remedy: now(Rejoin(Discard::All), "{} replaces its data with a copy of a healthy server."),
        examples: [Self::CannotFollow { server: "db3".into(), why: "its applier has failed".into() }],
    }

    /// A former primary is down, and can be rewound. Programs see the code of [`Self::Former`].
    Rewindable { server: ServerName } => {
        code: "problem.former",
        server: Some(server),
        sentence: format!("{server} has not rejoined the cluster yet"),
        cause: "A failover replaced this server.",
        remedy: now(Rejoin(Discard::Nothing), "Run {}. It rewinds and starts mysqld. A start by hand may cost a copy of the whole database."),
        examples: None::<Self>,
    }

    /// An operator has stopped the unit of a former primary. Programs see the code of [`Self::Former`].
    Stopped { server: ServerName } => {
        code: "problem.former",
        server: Some(server),
        sentence: format!("{server} stays down, because its unit was stopped while it was the primary"),
        cause: "The managers start no mysqld that an operator has stopped.",
        remedy: now(Rejoin(Discard::Nothing), "When your work on SERVER is done, run {}. It starts mysqld."),
        examples: None::<Self>,
    }

    /// The managers leave a replica alone, because a person has changed it.
    SetAside { server: ServerName, seen: crate::model::Interference } => {
        code: "problem.set_aside",
        server: Some(server),
        sentence: format!("{server} is set aside: {}", seen.sentence()),
        cause: "Only a person makes such a change. The managers treat the server as drained, until it replicates from its \
            source again. If commits need its acknowledgements and it has super_read_only on, they connect it again.",
        remedy: now(Undrain, "When your work on SERVER is done, run {}."),
        examples: [Self::SetAside { server: "db2".into(), seen: crate::model::Interference::ChannelRemoved }],
    }

    /// A person has promoted another server.
    MovedByHand { server: ServerName, recorded: ServerName, obstacle: Option<String> } => {
        code: "problem.moved_by_hand",
        server: Some(server),
        sentence: format!(
            "{server} has taken the place of the primary {recorded}{}",
            obstacle.as_ref().map(|it| format!(", but {it}")).unwrap_or_default()
        ),
        cause: "A person or another tool has promoted this server. The managers change no server meanwhile. They adopt the \
            new primary once the other servers replicate from it, if it has all transactions of the old one.",
        remedy: match obstacle {
            None => now(Wait(Goal::Repair), "The managers adopt SERVER as the primary. No command is needed."),
            Some(_) => chosen(Adopt, "If SERVER is the right primary, run {}.").or(Repair, "Otherwise make SERVER read-only."),
            },
        examples: [Self::MovedByHand {
            server: "db2".into(),
            recorded: "db1".into(),
            obstacle: Some("db3 still has db1 as its source".into()),
        }],
        is_critical: true,
    }

    /// The primary has transactions in `gtid_purged` that no binlog had, and this replica lacks their rows.
    UnloggedImport { server: ServerName, primary: ServerName, is_last_copy: bool } => {
        code: "problem.unlogged_import",
        server: Some(server),
        sentence: format!(
            "{server} lacks data that was loaded into {primary} without the binary log, and added to its gtid_purged"
        ),
        cause: "A dump with mysqldump's default options does that; --set-gtid-purged=OFF avoids it. The primary refuses the \
            replica's next connection. If commits then wait, the managers let the replica skip these transactions. The \
            problem is critical while only the primary has the data.",
        remedy: now(Rejoin(Discard::All), "Run {}, which copies the data to SERVER."),
        examples: [Self::UnloggedImport { server: "db2".into(), primary: "db1".into(), is_last_copy: true }],
        is_critical: *is_last_copy,
    }

    /// The writable primary has lost GTIDs of its own.
    HistoryReset { primary: ServerName } => {
        code: "problem.history_reset",
        server: Some(primary),
        sentence: format!("the GTID history of primary {primary} was reset, so its replicas cannot follow it"),
        cause: "RESET BINARY LOGS AND GTIDS (RESET MASTER) has run on the primary. It numbers its transactions from 1 again.",
        remedy: now(StopMysqld, "Stop mysqld on SERVER, and the managers fail over to a replica. Commits from the moment of the reset on \
            may exist only on SERVER, although their clients got OK. So back SERVER up before the rebuild that status will name."),
        examples: [Self::HistoryReset { primary: "db1".into() }],
        is_critical: true,
    }

    /// A later group has taken the cluster over. Programs see the code of [`Self::OtherManager`].
    Replaced { who: String } => {
        code: "problem.other_manager",
        server: None,
        sentence: format!("this group was replaced, and takes no action: {who}"),
        cause: OTHER_MANAGER,
        remedy: now(Shell("systemctl disable --now conclave".into()), "Stop this group: run {} on the host of each of its managers. \
            Change no MySQL server."),
        examples: None::<Self>,
        is_critical: true,
    }

    /// A pass of `conclave verify` has found other rows on this server. `doubted` is a primary that may lack rows.
    /// `is_agreed`: all replicas differ from the primary in the same way.
    RowsDiffer { server: ServerName, objects: String, doubted: Option<ServerName>, is_agreed: bool } => {
        code: "problem.rows_differ",
        server: Some(server),
        sentence: match doubted {
            Some(it) if it == server && *is_agreed => format!("the other servers agree against the primary {server} in {objects}"),
            Some(it) if it == server => format!("{server} was promoted although it differed from the old primary in {objects}"),
            Some(it) => format!("{server} has differed from {it} or from the old primary in {objects}"),
            None if *is_agreed => format!("{server} differs from the primary in {objects}, and the other replicas agree with it"),
            None => format!("{server} differs from the primary in {objects}"),
        },
        cause: "`conclave verify` has found other rows. A skipped transaction or a change without the binlog does that. \
            The comparison cannot tell which server is right. A replica with other rows is promoted only with `--to`, is no donor, and \
            gets no readers.",
        remedy: match doubted {
            Some(it) if it == server => now(Verify, "Another server may have rows that SERVER lacks. {} lists them.")
                .and(Repair, "Repair SERVER from that server or from a backup.")
                .or(Accept, "If SERVER is right, run {}."),
            Some(it) => now(Repair, "SERVER may hold the only copy of rows that the primary lacks. Back up SERVER, and repair the primary first.")
                .on(server)
                .or(Accept, "Once the primary is right, {} ends the doubt about it.")
                .on(it),
            None if *is_agreed => now(Look("verify CLUSTER --show"), "{} lists the differences.")
                .or(Verify, "Suspect a change on the primary without the binlog, or replicas from the same faulty backup. Repair the \
                    wrong side, and run {}."),
            None => now(Look("verify CLUSTER --show"), "{} lists the differences.")
                .or(Rejoin(Discard::All), "If the primary is right, run {}, which replaces the data of SERVER.")
                .or(Verify, "After a repair by hand, run {}."),
            },
        examples: [Self::RowsDiffer { server: "db2".into(), objects: "shop.orders".into(), doubted: None, is_agreed: false }],
    }

    /// The primary is read-only, and a server replicates from another one that the managers do not reach.
    SourceUnreached { server: ServerName, replica: ServerName } => {
        code: "problem.source_unreached",
        server: Some(server),
        sentence: format!("the primary is read-only, and {replica} replicates from {server}, which does not answer the managers"),
        cause: "A person may have promoted that server. The managers change no server until they can tell.",
        remedy: now(RepairNetwork, "Restore the managers' connection to SERVER.")
            .or(Sql("STOP REPLICA".into()), "If SERVER takes no writes, you can instead run {} on each server that replicates from it."),
        examples: [Self::SourceUnreached { server: "db2".into(), replica: "db3".into() }],
        is_critical: true,
    }
}
