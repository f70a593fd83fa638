//! Compares two replicated states.

use std::cmp::Ordering;

use conclave_core::{model::ClusterName, state::GroupState};

/// The clusters that were added, changed or removed. It compares names and pointers only.
pub(super) fn changed(before: &GroupState, after: &GroupState) -> Vec<ClusterName> {
    let (mut old, mut new) = (before.clusters.iter().peekable(), after.clusters.iter().peekable());
    let mut out = Vec::new();
    loop {
        let order = match (old.peek(), new.peek()) {
            (Some(old), Some(new)) if old.1.is_same(new.1) => None,
            (Some(old), Some(new)) => Some(old.0.cmp(new.0)),
            (Some(_), None) => Some(Ordering::Less),
            (None, Some(_)) => Some(Ordering::Greater),
            (None, None) => return out,
        };
        let left = old.next_if(|_| order != Some(Ordering::Greater));
        let right = new.next_if(|_| order != Some(Ordering::Less));
        out.extend(order.and(left.or(right)).map(|(name, _)| name.clone()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::scene::{Story, app1};

    #[test]
    fn added_changed_and_removed_clusters_are_named_once_and_others_not_at_all() {
        let cluster = Story::adopted().group.clusters[&app1()].clone();
        let copy = || (*cluster).clone().into();
        let mut before = GroupState::default();
        before.clusters.extend(["a", "b", "d", "f"].map(|name| (name.into(), copy())));
        let mut after = before.clone();
        assert_eq!(changed(&before, &after), []);
        after.clusters.remove(&"a".into());
        after.clusters.extend(["c", "d", "g"].map(|name| (name.into(), copy())));
        assert_eq!(changed(&before, &after), ["a", "c", "d", "g"].map(ClusterName::from));
    }
}
