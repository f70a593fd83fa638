//! The faults that start an outage.

use self::Class::*;
use crate::act::{
    Act::*,
    At::{All, Here, Other, Primary},
    Fate, Peer, Reach, Steps,
};

/// A fault. Its steps begin on the primary.
#[derive(Clone, Copy, Debug)]
pub struct Trigger {
    /// Its name in a story.
    pub name: &'static str,
    /// The sites that can perform it.
    pub reach: Reach,
    pub(crate) tells: &'static str,
    pub(crate) class: Class,
    pub(crate) steps: Steps,
    /// Its share among random stories.
    pub(crate) weight: u64,
}

/// What status promises for a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// Status has a forecast for it: the first one for a dead mysqld, the second if the leader dies too.
    Process(usize),
    /// It needs all forecasts.
    Host,
    /// It ends within two seconds, and must not replace the primary.
    Hiccup,
    /// The primary is alive throughout, and the fault ends by itself. The managers must not prolong it.
    Pause,
    /// It ends by itself. The time until writes are back counts from its end.
    Passing,
    /// It strikes a running command, and no server.
    Interruption,
    /// Several things fail. Status promises no time for that, but no loss either.
    Disaster,
    /// The same, and a host may stay lost. Writes must return on the other hosts after at most one command.
    Lasting,
    /// An operator releases commits on a primary that no manager can reach. They are lost, and the report must say so.
    Released,
}

const fn trigger(
    (name, weight): (&'static str, u64),
    class: Class,
    tells: &'static str,
    steps: Steps,
) -> Trigger {
    Trigger { name, reach: Reach::Both, tells, class, steps, weight }
}

impl Trigger {
    /// Whether it strikes a witness, so that only a cluster with witnesses can have it.
    pub fn needs_witnesses(&self) -> bool {
        self.steps.iter().any(|(_, act)| act.fate().is_some())
    }
}

/// A fault of the simulator's random storms.
macro_rules! storm {
    ($name:literal, $class:expr) => {
        Trigger {
            name: concat!("storm_", $name),
            reach: Reach::Simulator,
            tells: concat!("the simulator's fault ", $name, " strikes"),
            class: $class,
            steps: &[(Here, Fault($name)), (Here, Wait(10_500)), (Here, Mend)],
            weight: 1,
        }
    };
}

/// Every trigger.
#[rustfmt::skip]
pub static TRIGGERS: &[Trigger] = &[
    trigger(("kill", 12), Process(0), "the primary's mysqld is killed", &[(Here, Kill)]),
    trigger(("lost_host", 16), Host, "the primary's host is permanently lost", &[(Here, Destroy)]),
    trigger(("kill_with_leader", 3), Process(1), "the primary's mysqld and the leader are killed",
        &[(Here, KillManagers(Peer::Leader)), (Here, Kill)]),
    trigger(("restart", 3), Process(0), "the primary's mysqld is killed, and starts at once", &[(Here, Kill), (Here, Start)]),
    trigger(("power_off", 3), Host, "the primary's host loses power", &[(Here, PowerOff)]),
    trigger(("lost_rack", 3), Host, "the primary's host is permanently lost, and a follower dies",
        &[(Here, KillManagers(Peer::Follower)), (Here, Destroy)]),
    trigger(("hang", 3), Host, "the primary's mysqld hangs", &[(Here, Freeze)]),
    trigger(("isolation", 8), Host, "only its clients reach the primary", &[(Here, Cut(Peer::Replicas)), (Here, Cut(Peer::Managers))]),
    trigger(("isolated_reboot", 8), Host, "only its clients reach the primary, and its service is restarted", &[
        (Here, Cut(Peer::Replicas)), (Here, Cut(Peer::Managers)), (Here, Wait(1000)), (Here, Stop), (Here, Start),
    ]),
    trigger(("short_pause", 2), Hiccup, "the primary stands still for 1.8 s", &[(Here, Freeze), (Here, Wait(1800)), (Here, Mend)]),
    trigger(("short_link_loss", 2), Hiccup, "the primary has no network for 1.5 s",
        &[(Here, Cut(Peer::Replicas)), (Here, Cut(Peer::Managers)), (Here, Wait(1500)), (Here, Mend)]),
    trigger(("pause", 6), Pause, "the primary stands still for 5 s", &[(Here, Freeze), (Here, Wait(5000)), (Here, Thaw)]),
    trigger(("managers_cut_off", 2), Pause, "no manager reaches the primary for 6 s",
        &[(Here, Cut(Peer::Managers)), (Here, Wait(6000)), (Here, Mend)]),
    trigger(("replicas_cut_off", 6), Passing, "no replica reaches the primary for 8 s",
        &[(Here, Cut(Peer::Replicas)), (Here, Wait(8000)), (Here, Mend)]),
    trigger(("slow_network", 1), Passing, "the primary's packets are late for 5 s", &[(Here, Delay), (Here, Wait(5000)), (Here, Mend)]),
    trigger(("frozen_leader", 1), Passing, "the leader stands still for 5 s",
        &[(Here, FreezeManagers(Peer::Leader)), (Here, Wait(5000)), (Here, Mend)]),
    trigger(("lost_replica", 3), Passing, "a replica's host is permanently lost", &[(Other, Destroy)]),
    trigger(("replica_restart", 3), Passing, "a replica's mysqld is killed, and starts at once", &[(Other, Kill), (Other, Start)]),
    trigger(("switchover", 2), Passing, "an operator switches over", &[(Here, Conclave("switchover app1"))]),
    trigger(("cancel", 16), Interruption, "the operator cancels the routine", &[(Here, Conclave("routine cancel app1"))]),
    trigger(("closed_terminal", 8), Interruption, "the operator's terminal closes", &[(Here, CloseTerminal)]),
    trigger(("killed_leader", 16), Interruption, "the leader is killed", &[(Here, KillManagers(Peer::Leader))]),
    trigger(("lost_candidate", 4), Disaster, "the primary's mysqld is killed, and its successor's host is lost during the promotion", &[
        (Other, Cut(Peer::Replicas)), (Here, Kill), (Here, AwaitPromotion), (Primary, Destroy), (Here, Mend),
    ]),
    trigger(("lost_primary_and_replica", 2), Disaster, "the hosts of the primary and of a replica are permanently lost",
        &[(Other, Destroy), (Here, Destroy)]),
    trigger(("power_cut", 2), Disaster, "everything loses power, and the primary's host never returns", &[
        (Here, KillManagers(Peer::Managers)), (Here, Destroy), (All, PowerOff), (Here, Mend),
    ]),
    Trigger {
        reach: Reach::Simulator,
        ..trigger(("lost_site", 1), Disaster, "the primary's host is permanently lost, and the group is rebuilt without its state", &[(Here, LoseSite)])
    },
    trigger(("lost_host_and_witness", 16), Disaster, "the primary's host and the witness beside it are permanently lost, and a follower dies",
        &[(Here, KillManagers(Peer::Follower)), (Here, Witness(Fate::Lose)), (Here, Destroy)]),
    trigger(("wipe_and_kill", 8), Disaster, "a witness is wiped, and the primary's host is permanently lost",
        &[(Here, Witness(Fate::Wipe)), (Here, Destroy)]),
    trigger(("witness_wakes_late", 8), Disaster, "a witness stands still while the isolated primary is replaced", &[
        (Here, Witness(Fate::Pause)), (Other, Cut(Peer::Primary)), (Here, Cut(Peer::Replicas)), (Here, Cut(Peer::Managers)),
        (Here, AwaitPromotion), (Here, Wait(2000)), (Here, Mend),
    ]),
    trigger(("witness_power_cut", 6), Disaster, "all witnesses lose power, and the primary's host never returns",
        &[(Here, Witnesses(Fate::PowerOff)), (Here, Destroy), (Here, Wait(1000)), (Here, Mend)]),
    trigger(("witnesses_down", 3), Passing, "all witnesses are down for 8 s",
        &[(Here, Witnesses(Fate::Kill)), (Here, Wait(8000)), (Here, Mend)]),
    trigger(("witnesses_full", 3), Passing, "the disks of all witnesses are full for 8 s",
        &[(Here, Witnesses(Fate::Fill)), (Here, Wait(8000)), (Here, Witnesses(Fate::Repair))]),
    trigger(("witnesses_wiped", 3), Passing, "all witnesses are wiped", &[(Here, Witnesses(Fate::Wipe))]),
    storm!("kill_primary", Passing), storm!("kill_server", Passing), storm!("hang_server", Passing), storm!("power_off", Passing),
    storm!("part", Passing), storm!("isolate", Passing), storm!("slow", Passing), storm!("slow_apply", Passing),
    storm!("kill_manager", Passing), storm!("kill_leader", Passing), storm!("stall_manager", Passing),
    storm!("stall_leader", Passing), storm!("kill_both", Passing), storm!("unmask", Passing), storm!("wish", Passing),
    storm!("switch", Passing), storm!("redefine", Passing), storm!("pause", Passing), storm!("stall_all", Passing),
    storm!("lose_rack", Passing), storm!("reboot_isolated", Passing), storm!("swap_server", Passing),
    storm!("errant_write", Passing), storm!("stop_replica", Passing), storm!("rejoin", Passing), storm!("split", Passing),
    storm!("guard", Passing), storm!("kill_next", Disaster),
    Trigger {
        steps: &[(Here, Fault("ambush")), (Here, Kill), (Here, Wait(10_500)), (Here, Mend)],
        weight: 4,
        ..storm!("ambush", Disaster)
    },
];

/// A fault that stays, or that strikes while the managers heal an earlier one. The primary has commits that no acker receives.
macro_rules! lasting {
    ($name:literal, $tells:literal, $($step:expr),+ $(,)?) => {
        Trigger {
            reach: Reach::Simulator,
            ..trigger(($name, 1), Lasting, $tells, &[(Here, Cut(Peer::Replicas)), (Here, Wait(300)), $($step),+])
        }
    };
}

/// The triggers of [`crate::Story::random_lasting`].
#[rustfmt::skip]
pub static LASTING: &[Trigger] = &[
    lasting!("host_stays_lost", "the primary's host is lost for good", (Here, LoseHost), (Here, RepairNetwork)),
    lasting!("second_host_lost", "the primary's host loses power, its successor's host is lost for good, and the first host returns",
        (Here, HostDown), (Here, RepairNetwork), (Here, AwaitPromotion), (Here, Wait(3000)), (Here, WaitUpTo(5000)),
        (Primary, LoseHost), (Here, WaitUpTo(5000)), (Here, HostUp)),
    lasting!("third_host_lost", "the primary's host loses power, and another host is lost for good before it returns",
        (Here, HostDown), (Here, RepairNetwork), (Here, AwaitPromotion), (Here, Wait(3000)), (Other, LoseHost),
        (Here, WaitUpTo(5000)), (Here, HostUp)),
    lasting!("successor_lost_in_healing", "the primary's mysqld is killed, and its successor's host is lost for good during the healing",
        (Here, Kill), (Here, RepairNetwork), (Here, AwaitPromotion), (Here, WaitUpTo(1500)), (Primary, LoseHost)),
    lasting!("second_crash_in_healing", "the primary's mysqld is killed, and so is its successor's during the healing",
        (Here, Kill), (Here, RepairNetwork), (Here, AwaitPromotion), (Here, WaitUpTo(1500)), (Primary, Kill)),
    lasting!("power_cut_in_healing", "the primary's mysqld is killed, and its host loses power during the healing",
        (Here, Kill), (Here, RepairNetwork), (Here, AwaitPromotion), (Here, WaitUpTo(1500)), (Here, HostDown),
        (Here, WaitUpTo(5000)), (Here, HostUp)),
    lasting!("leader_dies_in_healing", "the primary's mysqld is killed, and so is the leader during the healing",
        (Here, Kill), (Here, RepairNetwork), (Here, AwaitPromotion), (Here, WaitUpTo(1000)), (Here, KillManagers(Peer::Leader))),
    lasting!("upgrade_ends_in_healing", "the primary's mysqld is killed, and the managers' upgrade ends during the healing",
        (Here, Kill), (Here, RepairNetwork), (Here, AwaitPromotion), (Here, WaitUpTo(1000)), (Here, FinishUpgrade)),
    lasting!("crash_beside_lost_host", "another host is lost for good, and the primary's mysqld is killed",
        (Here, RepairNetwork), (Other, LoseHost), (Here, WaitUpTo(8000)), (Here, Kill)),
    lasting!("site_power_cut", "all hosts lose power, and return",
        (All, HostDown), (Here, RepairNetwork), (Here, HostUp), (Here, WaitUpTo(8000)), (All, HostUp)),
];

macro_rules! slow {
    ($name:literal, $class:expr, $tells:expr, $($step:expr),+ $(,)?) => {
        Trigger { reach: Reach::Simulator, ..trigger(($name, 1), $class, $tells, &[$($step),+]) }
    };
}

/// Slow work and bad networks, which can look like faults.
#[rustfmt::skip]
pub static SLOW: &[Trigger] = &[
    slow!("calm", Pause, "nothing happens", (Here, Wait(5000))),
    slow!("large_commit", Pause, "one transaction takes 45 s to reach the replicas", (Here, LargeCommit(45_000)), (Here, Wait(45_000))),
    slow!("slow_start", Disaster, "the primary's mysqld is killed, and its next start takes 60 s",
        (Here, SlowStart(60_000)), (Here, Cut(Peer::Replicas)), (Here, Wait(300)), (Here, Kill), (Here, RepairNetwork)),
    slow!("slow_replicas", Disaster, "a replica's mysqld is killed, and its next start takes 40 s",
        (Other, SlowStart(40_000)), (Other, Kill), (Here, WaitUpTo(8000)), (Here, Kill)),
    slow!("flapping_network", Disaster, "the replicas lose the primary three times, and its packets are late",
        (Here, Cut(Peer::Replicas)), (Here, WaitUpTo(6000)), (Here, RepairNetwork), (Here, Delay), (Here, WaitUpTo(3000)),
        (Here, Cut(Peer::Replicas)), (Here, WaitUpTo(6000)), (Here, RepairNetwork), (Here, WaitUpTo(3000)),
        (Here, Cut(Peer::Replicas)), (Here, WaitUpTo(6000)), (Here, RepairNetwork)),
    slow!("stopped_replicas", Disaster, "an operator stops replication on a replica, and mysqld on the primary",
        (Other, Sql("STOP REPLICA")), (Here, WaitUpTo(500)), (Here, Stop)),
    slow!("second_stop", Disaster, "the primary's host is lost for good, and mysqld stops on its successor",
        (Here, LoseHost), (Here, AwaitPromotion), (Here, Wait(5000)), (Primary, Stop)),
];

const SEMI_SYNC_OFF: crate::Act = Sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF");
const SEMI_SYNC_ON: crate::Act = Sql("SET GLOBAL rpl_semi_sync_source_enabled = ON");

/// Commits wait, because no replica receives them, and an operator releases them.
#[rustfmt::skip]
pub static RELEASING: &[Trigger] = &[
    trigger(("shutdown", 1), Disaster, "commits wait, and an operator sends SHUTDOWN",
        &[(Here, Cut(Peer::Replicas)), (Here, Wait(300)), (Here, Sql("SHUTDOWN"))]),
    trigger(("unseen_shutdown", 1), Disaster, "commits wait, and an operator sends SHUTDOWN while the managers stand still", &[
        (Here, Cut(Peer::Replicas)), (Here, Wait(300)), (Here, FreezeManagers(Peer::Managers)), (Here, Sql("SHUTDOWN")),
        (Here, Wait(12_000)), (Here, ThawManagers),
    ]),
    trigger(("unseen_release", 1), Disaster, "an operator disables semi-sync while the managers stand still, and mysqld is killed", &[
        (Here, Cut(Peer::Replicas)), (Here, FreezeManagers(Peer::Managers)), (Here, SEMI_SYNC_OFF), (Here, Wait(5000)), (Here, Kill),
        (Here, ThawManagers),
    ]),
    trigger(("isolated_release", 1), Released, "an operator disables semi-sync on the replaced, isolated primary, and restarts it", &[
        (Here, Cut(Peer::Replicas)), (Here, Cut(Peer::Managers)), (Here, AwaitPromotion), (Here, SEMI_SYNC_OFF), (Here, Wait(1000)),
        (Here, Kill), (Here, Start),
    ]),
    trigger(("brief_release", 1), Released, "an operator disables semi-sync for a second on the replaced, isolated primary", &[
        (Here, Cut(Peer::Replicas)), (Here, Cut(Peer::Managers)), (Here, AwaitPromotion), (Here, SEMI_SYNC_OFF), (Here, Wait(1000)),
        (Here, SEMI_SYNC_ON), (Here, Wait(1000)),
    ]),
];

macro_rules! quiet {
    ($name:literal, $span:literal, $hours:expr) => {
        slow!(
            $name,
            Passing,
            concat!("every fault that can end ends, and nothing happens for ", $span),
            (Here, Wait(10_000)),
            (Here, Mend),
            (Here, Wait(10_000)),
            (Here, Quiet { hours: $hours })
        )
    };
}

/// Quiet spans between two faults.
pub static QUIET: &[Trigger] = &[
    quiet!("quiet_hours", "3 hours", 3),
    quiet!("quiet_weeks", "50 days", 50 * 24),
    quiet!("quiet_year", "a year", 365 * 24),
];
