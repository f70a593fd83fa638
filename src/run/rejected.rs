//! Paces the repeats of rejected commands. The rules propose such a command again at once, because the state is unchanged.

use std::collections::BTreeMap;

use conclave_core::model::{ClusterName, Micros, Mono};

/// Most rejections come from a view that was a moment old, and a failover may wait for the repeat.
const FIRST: Micros = Micros(20_000);
const LONGEST: Micros = Micros(2_000_000);

/// The cluster, and the code of the command.
pub(super) type Kind = (Option<ClusterName>, &'static str);

/// The time of the last rejection of each kind of command, and the pause after it. Other kinds do not wait.
#[derive(Default)]
pub(super) struct Rejected(BTreeMap<Kind, (Mono, Micros)>);

impl Rejected {
    /// Each rejection in a row doubles the pause.
    pub(super) fn note(&mut self, kind: Kind, now: Mono) {
        self.0.retain(|_, (at, pause)| now.since(*at) < pause.plus(LONGEST));
        let pause = self.0.get(&kind).map_or(FIRST, |(_, pause)| pause.plus(*pause).min(LONGEST));
        self.0.insert(kind, (now, pause));
    }

    pub(super) fn must_wait(&self, kind: &Kind, now: Mono) -> bool {
        self.0.get(kind).is_some_and(|(at, pause)| now.since(*at) < *pause)
    }

    /// A change of a cluster's state may have ended the cause.
    pub(super) fn forget(&mut self, changed: &[ClusterName]) {
        self.0.retain(|(cluster, _), _| cluster.as_ref().is_none_or(|it| !changed.contains(it)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_that_is_always_rejected_is_proposed_ever_less_often_and_delays_no_other() {
        let (mut rejected, kind) = (Rejected::default(), (Some("app1".into()), "learn_duties"));
        let mut proposals = 0;
        for now in (0..10_000).map(|ms| Mono(ms * 1000)) {
            if !rejected.must_wait(&kind, now) {
                proposals += 1;
                rejected.note(kind.clone(), now);
            }
            assert!(!rejected.must_wait(&(kind.0.clone(), "open_attempt"), now));
        }
        assert_eq!(proposals, 11);
        rejected.forget(&["app1".into()]);
        assert!(!rejected.must_wait(&kind, Mono(10_000_000)));
    }
}
