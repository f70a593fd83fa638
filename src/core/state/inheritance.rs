//! What a group takes from an earlier record of a cluster: after a restore, or after another group has managed the cluster.
//!
//! That record may be out of date. The group therefore takes everything that forbids an action. It marks each member, so that
//! the record proves nothing, and healing neither starts nor copies a server because of it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ClusterState, LastFailover, Member, Pause, Standing, history::Archive};
use crate::model::{
    Epoch, GtidSet, Outcome, ServerName, Traits, comparison::Compared, rewind::WayBack,
};

/// The pause, the last-failover interval, the drains and the doubts of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Inheritance {
    pause: Option<Pause>,
    pause_ends_ms: Option<u64>,
    /// The failover that has begun the running interval, and the time since then.
    interval: Option<(Epoch, u64)>,
    members: BTreeMap<ServerName, Member>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    identities: BTreeMap<String, super::PastIdentity>,
    attempts: Archive,
    accepted: GtidSet,
    locks: BTreeMap<ServerName, BTreeSet<ServerName>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    changes: Vec<crate::model::KeyChange>,
}

impl Inheritance {
    /// `clock_ms` is that of the record's group. The record is at least `age_ms` old.
    pub fn of(cluster: &ClusterState, clock_ms: u64, age_ms: u64) -> Self {
        let mut cluster = cluster.clone();
        cluster.establish(&BTreeSet::new());
        if let Some(mut open) = cluster.attempt.take() {
            let why = "the managers were lost during this attempt".into();
            open.outcome = Some(Outcome::Aborted { why, unfinished: Vec::new() });
            cluster.history.push_back(open.into());
        }
        for name in Vec::from_iter(cluster.members.keys().cloned()) {
            cluster.remember_identity(&name, false);
        }
        cluster.members.values_mut().for_each(Member::note_numbered);
        let needed = cluster.needed(|fact| fact.is_doubt(), None);
        let attempts = cluster.closed().filter(|it| needed.contains(&it.epoch()));
        let members = cluster.members.iter().map(|(name, member)| {
            let mut doubts = member.doubts();
            doubts.way_back.may_have_left_unrecorded =
                cluster.may_have_left_unrecorded(name) && !member.is_in_service();
            // The adoption ends this, unless it finds another primary.
            doubts.way_back.was_replaced_by_hand |= cluster.is_primary(name);
            (name.clone(), doubts)
        });
        let passed =
            |last: &LastFailover| (last.epoch, last.passed_ms(clock_ms).saturating_add(age_ms));
        Self {
            interval: cluster
                .last_failover
                .as_ref()
                .map(passed)
                .filter(|(_, ms)| *ms < cluster.interval_ms()),
            members: members.collect(),
            attempts: attempts.map(|it| it.clone().into()).collect(),
            identities: cluster.identities,
            pause: cluster.pause,
            pause_ends_ms: cluster.pause_ends_ms,
            accepted: cluster.accepted,
            locks: cluster.locks,
            changes: cluster.changes,
        }
    }
}

impl Member {
    /// Whether the server is a member that nobody has drained.
    pub(crate) fn is_in_service(&self) -> bool {
        self.standing == Standing::Member && self.left_out.is_none()
    }

    /// The drain and the doubts. A server that was out of the cluster is checked for errant transactions again.
    fn doubts(&self) -> Self {
        let Traits { had_filters, was_inexact, .. } = self.traits;
        let WayBack { is_copying, was_replaced_by_hand, .. } = self.way_back;
        Self {
            standing: match self.standing {
                Standing::Member => Standing::Member,
                Standing::Former { .. } | Standing::Quarantined { .. } => {
                    Standing::Former { vips_dropped: false }
                }
            },
            traits: Traits { had_filters, was_inexact, ..Traits::default() },
            way_back: WayBack {
                is_copying,
                was_replaced_by_hand,
                is_inherited: true,
                has_inherited_doubt: self.has_crashed_unflushed || self.relaxed.is_some(),
                ..WayBack::default()
            },
            compared: Compared { ages: Default::default(), ..self.compared.clone() },
            uuid: None,
            cut: None,
            rejoin: None,
            rejoined: None,
            is_half_linked: false,
            guard: None,
            guards: Default::default(),
            files: None,
            tolerated: GtidSet::empty(),
            amendment: None,
            replacements: 0,
            renewal: None,
            discarded: GtidSet::empty(),
            entrant: None,
            ..self.clone()
        }
    }
}

impl ClusterState {
    /// Takes an inheritance. The cluster has no primary on record yet.
    pub(super) fn inherit(&mut self, earlier: Inheritance, clock_ms: u64) {
        let Inheritance {
            pause,
            pause_ends_ms,
            interval,
            members,
            identities,
            attempts,
            accepted,
            locks,
            mut changes,
        } = earlier;
        // The versions of a restored cluster begin again.
        changes.iter_mut().for_each(|it| it.version = it.version.min(self.version));
        self.changes = changes;
        self.identities = identities;
        (self.pause, self.pause_ends_ms, self.accepted, self.locks) =
            (pause, pause_ends_ms, accepted, locks);
        self.last_failover =
            interval.map(|(epoch, noted_ms)| LastFailover { epoch, at_ms: clock_ms, noted_ms });
        if self.closed().next().is_none() {
            self.archive = Some(attempts);
        }
        for (name, member) in &mut self.members {
            *member = members.get(name).cloned().unwrap_or_else(Member::unseen);
        }
    }

    /// Why the cluster may get no primary yet. Without one, the managers change no server. After the take-over, each epoch is
    /// also later than all inherited ones.
    pub(crate) fn missing_take_over(&self) -> Option<String> {
        let name = &self.definition.name;
        self.awaits_take_over.then(|| {
            format!("the restore has not taken the cluster over yet; if it has failed, run: conclave cluster take-over {name}")
        })
    }

    /// An inherited record may be older than the promotion of the primary that the managers have found.
    pub(super) fn return_to_service(&mut self, primary: &ServerName) {
        let Some(member) = self.members.get_mut(primary).filter(|_| self.archive.is_some()) else {
            return;
        };
        (member.standing, member.way_back) = (Standing::Member, WayBack::default());
        (member.left_out, member.drain_ends_ms, member.aside) = (None, None, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        decide::rules::repair::classify,
        fixture::*,
        model::MissingRows,
        state::{Command, GroupState, Reply},
    };

    /// db2 has replaced db1 although it may lack rows. db3 is drained and in doubt, and the cluster is paused.
    fn lost() -> Group {
        let mut group = Group::repointing();
        if let crate::model::Stage::Repoint { entry } =
            &mut group.cluster_mut().attempt.as_mut().unwrap().stage
        {
            entry.election.may_lack_rows = true;
        }
        let outcome = Outcome::Promoted { left_behind: BTreeSet::new() };
        group.apply(Command::CloseAttempt {
            cluster: "app1".into(),
            epoch: Epoch(1),
            outcome,
            at_us: None,
        });
        group.apply(Command::Upgrade { format: GroupState::FORMAT });
        group.apply(Command::Pause {
            cluster: "app1".into(),
            actor: ann(),
            reason: "disks".into(),
        });
        let cluster = group.cluster_mut();
        (cluster.definition.policy.last_failover_minutes, cluster.pause_ends_ms) = (10, Some(7));
        let db3 = cluster.members.get_mut(&name(3)).unwrap();
        (db3.left_out, db3.drain_ends_ms) = (Some(ann()), Some(8));
        (db3.is_torn, db3.is_unflushed, db3.is_half_rebuilt, db3.has_new_history) =
            (true, true, true, true);
        (db3.traits.had_filters, db3.traits.was_inexact) = (true, true);
        (db3.has_skipped_unlogged, db3.has_crashed_unflushed, db3.compared.more) =
            (true, true, Some(true));
        db3.doubt.reasons =
            MissingRows::ALL.into_iter().filter(|it| *it >= MissingRows::Skipped).collect();
        group
    }

    fn restore(lost: &Group, age_ms: u64) -> Command {
        Command::Restore {
            definition: Box::new(lost.cluster().definition.clone()),
            inheritance: Box::new(Inheritance::of(lost.cluster(), lost.state.clock_ms, age_ms)),
        }
    }

    fn defined(lost: &Group, age_ms: u64) -> Group {
        let mut group = Group::empty();
        group.apply(Command::Upgrade { format: GroupState::FORMAT });
        let stored = serde_json::to_string(&restore(lost, age_ms)).unwrap();
        assert_eq!(
            group.apply(serde_json::from_str(&stored).unwrap()),
            Reply::Version { version: 1 }
        );
        group
    }

    fn restored(lost: &Group, age_ms: u64, primary: u64) -> Group {
        let mut group = defined(lost, age_ms);
        take_over(&mut group, primary);
        group
    }

    fn adoption(primary: u64) -> Command {
        let (primary, executed, uuids) = (name(primary), run(1, 9), BTreeMap::new());
        Command::Adopt { cluster: "app1".into(), primary, executed, uuids }
    }

    fn take_over(group: &mut Group, primary: u64) {
        group.apply(Command::TakeOver { cluster: "app1".into(), epoch: Epoch::first_of(1) });
        assert_eq!(group.apply(adoption(primary)), Reply::Ok);
    }

    #[test]
    fn restored_cluster_gets_no_primary_and_no_repair_before_its_take_over() {
        let mut group = defined(&lost(), 0);
        let has_work = |group: &Group| {
            let moves = crate::decide::tick_clusters(&view(group, healthy()));
            moves.iter().any(|it| matches!(it, crate::decide::Move::Propose { command } if command.code() == "adopt"))
        };
        assert!(!has_work(&group));
        assert!(matches!(group.apply(adoption(1)), Reply::Rejected { .. }));
        group.apply(Command::TakeOver { cluster: "app1".into(), epoch: Epoch::first_of(1) });
        assert!(has_work(&group));
    }

    fn check(cluster: &ClusterState, left_ms: u64) {
        assert_eq!(cluster.interval_left_ms(0), left_ms);
        assert_eq!((cluster.pause.is_some(), cluster.pause_ends_ms), (true, Some(7)));
        let db3 = &cluster.members[&name(3)];
        assert_eq!((&db3.left_out, db3.drain_ends_ms), (&Some(ann()), Some(8)));
        assert_eq!(Vec::from_iter(db3.missing_rows()), MissingRows::ALL);
        assert_eq!(cluster.formers(), [&name(1)].into());
        assert!(cluster.replacement_of(&name(1)).unwrap().election().unwrap().may_lack_rows);
        assert!(!cluster.was_primary(&name(2)));
        assert!(classify::succession(cluster, &name(1)).is_err(), "an old record proves nothing");
    }

    #[test]
    fn restore_keeps_the_interval_the_pause_the_drains_and_the_doubts() {
        assert!(classify::succession(lost().cluster(), &name(1)).is_ok());
        check(restored(&lost(), 60_000, 2).cluster(), 540_000);
        check(restored(&lost(), 600_000, 2).cluster(), 0);
    }

    #[test]
    fn take_over_from_another_group_keeps_them_too() {
        let mut group = lost();
        group.apply(Command::Cede {
            cluster: "app1".into(),
            epoch: Epoch(1),
            to: "connection 7".into(),
        });
        take_over(&mut group, 2);
        check(group.cluster(), 600_000);
    }

    #[test]
    fn primary_that_an_old_record_has_out_of_service_is_in_service() {
        for primary in [1, 3] {
            let group = restored(&lost(), 0, primary);
            assert!(group.cluster().members[&name(primary)].is_in_service());
            assert!(group.cluster().was_primary(&name(2)));
        }
    }

    #[test]
    fn export_during_a_promotion_keeps_the_old_primary_out() {
        let group = restored(&Group::passed(), 0, 2);
        assert_eq!(group.cluster().formers(), [&name(1)].into());
        assert!(group.cluster().was_primary(&name(1)));
    }

    #[test]
    fn repeated_restore_does_not_undo_an_operators_work() {
        let mut group = restored(&lost(), 0, 2);
        group.apply(Command::Resume { cluster: "app1".into() });
        assert_eq!(group.apply(restore(&lost(), 0)), Reply::Version { version: 1 });
        assert_eq!(group.cluster().pause, None);
    }
}
