//! The policy of a cluster. Each key of `[policy]` is one row.

use std::collections::BTreeSet;

use super::key::{policy, words};
use crate::model::{Assumption, Millis, OptionalCheck};

policy! {
    /// The managers fail over without being asked.
    automatic: bool = true, format 1;
    /// `"select"` runs `SELECT 1` on an open connection, and also opens new ones. `"connect"` only opens new ones.
    /// `"insert"` writes a row, which also detects a full disk.
    ping: PingType = PingType::Select, format 1;
    /// The time between pings of a healthy primary.
    ping_interval_ms: Millis = Millis(100), format 1, 20..=10_000;
    /// The limit for a new connection, including TLS and authentication.
    connect_deadline_ms: Millis = Millis(1000), format 1, 50..=60_000;
    /// A manager votes down after this many refused connections in a row.
    refusals: u32 = 3, format 1, 1..=100;
    /// The time between pings while a manager suspects a failure.
    doubt_interval_ms: Millis = Millis(20), format 1, 5..=1000;
    /// A manager votes down after this time without an answer. Below 1500, packet loss can look like an outage.
    silence_ms: Millis = Millis(2000), format 1, 500..=600_000;
    /// A shorter silence is enough where the [observed round trips and heartbeats](../operating/detection.md) allow it.
    /// A pause of one second can then cause a failover.
    adaptive_silence: bool = false, format 13;
    /// The age of the oldest health vote that counts.
    ballot_age_ms: Millis = Millis(1000), format 1, 50..=10_000;
    /// A manager discards the probes that overlap a pause of its own process of this length.
    stall_ms: Millis = Millis(250), format 1, 50..=10_000;
    /// The time between polls of each server.
    watch_interval_ms: Millis = Millis(500), format 1, 50..=60_000;
    /// The heartbeat period of replication. A replica counts as silent after two periods without data.
    heartbeat_ms: Millis = Millis(500), format 1, 50..=60_000;
    /// The minimum time between two failovers. Time in which no manager runs does not count. `conclave cluster end-interval`
    /// ends the running interval.
    last_failover_minutes: u64 = 480, format 1, 0..=525_600;
    /// Replicas that lag by more than this are promoted last. 0 disables the check.
    candidate_lag_seconds: u64 = 30, format 1, 0..=86_400;
    /// The order of the servers in this file counts before the number of missing transactions.
    candidates_in_order: bool = false, format 7;
    /// A replica whose filters leave out data may be promoted, and that data is lost. `quorum` mode ignores this key.
    filters_may_differ: bool = false, format 7;
    /// A replica that is down or broken blocks a failover, unless it is drained or has `may_be_left_behind`.
    needs_all_replicas: bool = false, format 7;
    /// The limit for one step's action and its verification.
    step_deadline_ms: Millis = Millis(10_000), format 1, 500..=3_600_000;
    /// In `quorum` mode: the time for which the promotion waits for the fence.
    fence_patience_ms: Millis = Millis(300), format 1, 0..=60_000;
    /// Before the point of no return, a failover is undone after this time without progress.
    progress_budget_ms: Millis = Millis(30_000), format 1, 1000..=3_600_000;
    /// The time between an undone failover and the next automatic one.
    retry_pause_ms: Millis = Millis(3000), format 1, 100..=3_600_000;
    /// For a primary that restarted read-only: make it writable, or promote a replica.
    primary_restarted: RestartPolicy = RestartPolicy::Reopen, format 1;
    /// `"leave_read_only"` leaves the new primary read-only and pauses the cluster. In `quorum` mode, make it writable
    /// with `conclave resume`, which enables semi-sync first.
    promoted: PromotedPolicy = PromotedPolicy::Open, format 3;
    /// A former primary without errant transactions becomes a replica automatically, and the managers repair
    /// misconfigured replicas. They also [start a primary that they killed
    /// alive](../operating/rejoin.md#a-primary-that-was-only-paused).
    rejoin: bool = true, format 1;
    /// The response to a [dead acker](../operating/ackers.md#an-acker-is-dead).
    dead_acker: DeadAckerPolicy = DeadAckerPolicy::Wait, format 1;
    /// The time before `dead_acker` applies.
    dead_acker_ms: Millis = Millis(600_000), format 1, 1000..=86_400_000;
    /// The response when [too few ackers are left](../operating/ackers.md#too-few-ackers-are-left).
    last_acker: LastAckerPolicy = LastAckerPolicy::Wait, format 1;
    /// The time before `last_acker` applies.
    last_acker_ms: Millis = Millis(60_000), format 1, 1000..=86_400_000;
    /// The response to a [primary that cannot commit](../operating/audits.md#a-primary-that-cannot-commit).
    stalled_primary: StallPolicy = StallPolicy::Wait, format 9;
    /// The time before `stalled_primary` applies.
    stalled_primary_ms: Millis = Millis(10_000), format 9, 2000..=86_400_000;
    /// In `fenced` and `best_effort` mode: refuse a failover that would lose more transactions, or an unknown number.
    max_loss_transactions: Option<u64> = None, format 1;
    /// The same limit in bytes of binlog.
    max_loss_bytes: Option<u64> = None, format 1;
    /// `"tolerate"` promotes a replica with [errant transactions](../operating/errant.md) if no clean one is eligible.
    /// Outside `best_effort` mode, errant transactions that may change rows need `--to`.
    /// `"refuse"` neither promotes nor repoints it.
    errant: ErrantPolicy = ErrantPolicy::Tolerate, format 10;
    /// A replica that has applied this many bytes less than another has received, or that is a binlog file behind, is
    /// promoted last. 0 disables the check.
    candidate_lag_bytes: u64 = 0, format 10, 0..=1 << 40;
    /// The managers repair servers between failovers. `false` needs `best_effort` mode.
    repair: bool = true, format 10;
    /// A new primary keeps its replication settings, with both threads stopped. Not in `quorum` mode.
    keep_source: bool = false, format 10;
    /// `false` leaves replicas without GTIDs pointed at the old primary after a failover. Replicas with GTIDs are
    /// always repointed. `false` is not possible in `quorum` mode.
    repoint: bool = true, format 10;
    /// A failover also starts the appliers and receivers that a person has stopped. It never overrides `UNTIL`.
    start_appliers: bool = false, format 10;
    /// With GTIDs, a failover is undone if binlog servers are defined, and neither they nor the dead primary's disk can
    /// be read.
    needs_binlog_server: bool = false, format 10;
    /// A failover is undone if its candidate cannot apply a missing transaction. Otherwise another replica is tried.
    stop_on_conflict: bool = false, format 10;
    /// The managers also start a primary that crashed, and [rebuild it](../operating/rejoin.md#healing) if its errant
    /// transactions are proved never acknowledged.
    heal: bool = false, format 12;
    /// The last-failover interval ends as soon as every server replicates again or is drained.
    end_interval_when_healed: bool = false, format 20;
    /// A failover promotes only a server in the old primary's [zone](../operating/chains.md#zones), unless `--to` names
    /// another.
    stay_in_zone: bool = false, format 12;
    /// The expected catch-up time ranks the candidates, and a candidate [applies a large backlog with less
    /// flushing](../concepts/failover.md#a-large-backlog).
    fast_catch_up: bool = true, format 13;
    /// In `quorum` mode: status warns of an acker without `sync_relay_log = 1`. The guarantee does not need that setting. See [Write
    /// throughput](../concepts/modes.md#write-throughput).
    needs_sync_relay_log: bool = true, format 13;
    /// These [outside channels](../operating/channels.md#other-channels-on-the-primary) of the primary move to each new
    /// primary.
    moved_channels: BTreeSet<String> = BTreeSet::new(), format 13;
    /// You vouch for these [premises](../concepts/guarantees.md#the-premises) where the managers cannot check them.
    assume: BTreeSet<Assumption> = BTreeSet::new(), format 14;
    /// These privileged MySQL accounts belong to no application, so status does not warn of them.
    administrators: BTreeSet<String> = BTreeSet::new(), format 14;
    /// This script in each manager's `hooks_dir` [rebuilds a server](../operating/rejoin.md#a-rebuild-hook), in place of the clone
    /// plugin or `mariadb-backup`.
    rebuild_hook: Option<String> = None, format 16;
    /// A VIP's new host [wakes the clients](../operating/vip.md#hung-clients) that still wait for its former host.
    wake_clients: bool = true, format 17;
    /// A switchover waits this long for the transactions that run through [`conclave proxy`](../operating/proxy.md).
    proxy_hold_ms: Millis = Millis(1000), format 17, 10..=60_000;
    /// Each [witness](../operating/witnesses.md#disk-space) keeps at most this many MiB of this cluster's binlog, even if a replica
    /// still needs older transactions.
    witness_limit_mb: u64 = 10_240, format 18, 4..=1 << 24;
    /// The managers do not make [these checks](../operating/audits.md#turn-a-check-off).
    skip_checks: BTreeSet<OptionalCheck> = BTreeSet::new(), format 20;
    /// The managers only probe and report. They start no failover, switchover, repair or routine, and take none of MHA's locks.
    watch_only: bool = false, format 20;
    /// [`conclave verify`](../operating/verify.md#exclude-tables) leaves these schemas and tables out, such as `"scratch"` or
    /// `"shop.log_*"`.
    verify_exclude: BTreeSet<String> = BTreeSet::new(), format 22;
    /// The [witnesses](../operating/witnesses.md#encrypted-binlogs) may store rows unencrypted, although a server encrypts its
    /// binlog.
    witness_plaintext: bool = false, format 23;
}

impl Policy {
    /// The policy of a cluster file that sets no key. Its silence outlasts a pause of two seconds, the ping interval
    /// before that pause, and a new connection after it.
    pub fn of_empty_file() -> Self {
        Self { silence_ms: Millis(2300), needs_sync_relay_log: false, ..Self::default() }
    }
}

words! {
    /// How a ping asks whether a server works.
    pub enum PingType {
        /// `SELECT 1` over a standing connection, plus fresh connections.
        Select = "select",
        /// Fresh connections only.
        Connect = "connect",
        /// A write over a standing connection, which also notices a full disk or a stalled engine.
        Insert = "insert",
    }

    /// What to do with a primary whose mysqld was restarted and waits read-only.
    pub enum RestartPolicy {
        /// Open it for writes again.
        Reopen = "reopen",
        /// Promote another server.
        Failover = "failover",
    }

    /// What a failover does with the server it promotes.
    pub enum PromotedPolicy {
        /// Open it for writes.
        Open = "open",
        /// Leave it read-only and pause the cluster: its operators, or scripts of theirs, open it (MHA:
        /// `--skip_disable_read_only`). In mode `quorum` resume the cluster instead: only then do commits wait for
        /// acknowledgements from the first one on.
        LeaveReadOnly = "leave_read_only",
    }

    /// What to do with an acker that has been dead for long.
    pub enum DeadAckerPolicy {
        /// Nothing: as long as it is missing, what it alone may hold stands against a failover.
        Wait = "wait",
        /// Lock its replication account on the primary and take it out of the agreed set, as long as
        /// enough others acknowledge.
        Drop = "drop",
    }

    /// What to do when fewer servers acknowledge than a commit waits for, and writes hang.
    pub enum LastAckerPolicy {
        /// Nothing: no write is acknowledged that could be lost.
        Wait = "wait",
        /// Wait for as many as there are, down to none: writes go on, and the promise is suspended and
        /// shown as such until the ackers are back.
        Lower = "lower",
        /// Replace the primary, if managers reach it and its ackers ask it in vain: only its links to them
        /// are cut.
        Failover = "failover",
    }

    /// What to do with a primary that answers and cannot commit.
    pub enum StallPolicy {
        /// Report it as critical.
        Wait = "wait",
        /// Also fence and replace it, once a majority of the managers has seen that for `stalled_primary_ms`.
        Failover = "failover",
    }

    /// What a failover or switchover does with a replica that has errant transactions.
    pub enum ErrantPolicy {
        /// Promote it if no clean replica can be promoted, and let it follow the new primary.
        Tolerate = "tolerate",
        /// Neither promote nor repoint it.
        Refuse = "refuse",
    }
}
