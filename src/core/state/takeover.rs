//! A group leaves a cluster to another group, or takes it over from one.

use super::{ClusterState, Inheritance, Reply};
use crate::model::{Epoch, Refusal, Rejection};

impl ClusterState {
    /// Epochs go on in a later generation, which the servers and hosts were told of before: whoever acts
    /// in an older one is refused there (safety invariant 6).
    pub(super) fn take_over(&mut self, epoch: Epoch, clock_ms: u64) -> Result<Reply, Rejection> {
        self.no_attempt("taking over the cluster")?;
        if epoch.generation() <= self.epoch.generation() {
            let why = format!(
                "epoch {epoch} is not of a later generation than the current epoch {}",
                self.epoch
            );
            return Err(Rejection::NotNow { why });
        }
        if self.ceded_to.is_some() {
            // The other group may have replaced the primary, so this group detects the servers' roles again.
            let inheritance = self.archive.is_some().then(|| Inheritance::of(self, clock_ms, 0));
            *self = Self {
                version: self.version,
                pause: self.pause.take(),
                pause_ends_ms: self.pause_ends_ms,
                history: std::mem::take(&mut self.history),
                archive: self.archive.take(),
                accepted: std::mem::take(&mut self.accepted),
                locks: std::mem::take(&mut self.locks),
                next_seq: self.next_seq,
                ..Self::new(self.definition.clone())
            };
            if let Some(inheritance) = inheritance {
                self.inherit(inheritance, clock_ms);
            }
        }
        self.repairs.clear();
        (self.epoch, self.awaits_take_over) = (epoch, false);
        Ok(Reply::Ok)
    }

    pub(super) fn cede(&mut self, epoch: Epoch, to: String) -> Result<Reply, Rejection> {
        self.same_epoch(epoch)?;
        self.no_attempt("leaving the cluster to another group")?;
        self.repairs.clear();
        self.ceded_to = Some(to);
        self.routine = None;
        Ok(Reply::Ok)
    }

    /// # Errors
    /// This group has left the cluster to another one, or only watches it.
    pub fn is_own(&self) -> Result<(), Rejection> {
        if self.definition.policy.watch_only {
            return Err(Rejection::Refused { refusal: Refusal::WatchOnly });
        }
        self.ceded_to.clone().map_or(Ok(()), |who| {
            Err(Rejection::Refused { refusal: Refusal::OtherManager { who } })
        })
    }

    /// The epoch of the next attempt.
    pub(super) fn next_epoch(&self) -> Result<Epoch, Rejection> {
        let next = self.epoch.next();
        if next.generation() == self.epoch.generation() {
            return Ok(next);
        }
        let why = format!(
            "epoch {} is the last of its generation; to begin the next, run: conclave cluster take-over {}",
            self.epoch, self.definition.name
        );
        Err(Rejection::NotNow { why })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fixture::*, state::Command};

    fn take_over(group: &mut Group, epoch: Epoch) -> Reply {
        group.apply(Command::TakeOver { cluster: "app1".into(), epoch })
    }

    fn is_rejected(reply: &Reply) -> bool {
        matches!(reply, Reply::Rejected { rejection: Rejection::NotNow { .. } })
    }

    #[test]
    fn epochs_go_on_in_a_later_generation_once_a_cluster_is_taken_over() {
        let mut group = Group::adopted();
        assert_eq!(take_over(&mut group, Epoch::first_of(2)), Reply::Ok);
        assert_eq!(group.cluster().epoch, Epoch(2_000_000));
        assert_eq!(group.cluster().primary(), Some(&name(1)));
        for earlier in [Epoch::first_of(1), Epoch::first_of(2), Epoch(2_000_009)] {
            assert!(is_rejected(&take_over(&mut group, earlier)), "{earlier}");
        }
        assert!(matches!(group.open(), Reply::Opened { id } if id.to_string() == "app1-2000001"));
        assert!(is_rejected(&take_over(&mut group, Epoch::first_of(3))), "an attempt is open");
    }

    #[test]
    fn ceded_cluster_gets_no_failover_and_a_take_over_forgets_its_primary() {
        let mut group = Group::adopted();
        let stored = r#"{"cede":{"cluster":"app1","epoch":0,"to":"connection 7"}}"#;
        assert_eq!(group.apply(serde_json::from_str(stored).unwrap()), Reply::Ok);
        assert!(matches!(group.open(), Reply::Rejected { rejection: Rejection::Refused { .. } }));
        assert_eq!(take_over(&mut group, Epoch::first_of(1)), Reply::Ok);
        assert_eq!((group.cluster().primary(), group.cluster().is_own()), (None, Ok(())));
    }

    #[test]
    fn group_never_counts_into_the_generation_of_whoever_takes_over_after_it() {
        let mut group = Group::adopted();
        group.cluster_mut().epoch = Epoch(999_999);
        assert!(is_rejected(&group.open()));
        assert_eq!(group.cluster().epoch, Epoch(999_999));
        assert_eq!(group.cluster().attempt, None);
    }
}
