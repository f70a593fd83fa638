//! Who is a manager of the group from now on? What an operator wants of its members, and every
//! reason against it.

use std::collections::{BTreeMap, BTreeSet};

use super::types::MemberNode;

/// The most managers that a group may have: each entry is written by a majority of them.
const MOST: usize = 7;

/// What an operator wants of the group's members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// Empty managers that are taken in, under ids that were never used.
    pub added: BTreeMap<u64, MemberNode>,
    /// Managers that take part no more; their ids are not used again.
    pub removed: BTreeSet<u64>,
    /// Managers that keep id and data and are reached elsewhere, or stand in another rack.
    pub moved: BTreeMap<u64, MemberNode>,
    /// It was begun before, and some or all of it may be so already.
    pub is_resumed: bool,
}

impl Change {
    /// What is left to do of a change that is resumed; any other one as it is.
    #[must_use]
    pub fn rest(mut self, voters: &BTreeMap<u64, MemberNode>) -> Self {
        if self.is_resumed {
            self.added.retain(|id, node| voters.get(id) != Some(node));
            self.removed.retain(|id| voters.contains_key(id));
        }
        self
    }

    /// The voters afterwards.
    ///
    /// `answering`: who has answered the leader lately, itself included. Those who are added or moved
    /// are asked before anything is done, so they count as answering.
    ///
    /// # Errors
    /// Every reason against it, each one sentence.
    pub fn outcome(
        &self,
        voters: &BTreeMap<u64, MemberNode>,
        answering: &BTreeSet<u64>,
    ) -> Result<BTreeMap<u64, MemberNode>, Vec<String>> {
        let mut wrong = self.strangers(voters);
        let mut after = voters.clone();
        after.retain(|id, _| !self.removed.contains(id));
        after.extend(self.moved.clone());
        after.extend(self.added.clone());
        if after == *voters && !self.is_resumed {
            wrong.push("nothing would change".to_owned());
        }
        if !(1..=MOST).contains(&after.len()) {
            let found = after.len();
            wrong.push(format!("{found} managers would be left, but a group needs 1 to {MOST}"));
        }
        wrong.extend(same_address(&after));
        let answers = |id: &&u64| {
            answering.contains(id) || self.added.contains_key(id) || self.moved.contains_key(id)
        };
        let silent: Vec<u64> = after.keys().filter(|id| !answers(id)).copied().collect();
        if silent.len() * 2 >= after.len().max(1) {
            wrong.push(format!(
                "the group would have no majority: of its {} managers, {} would not answer ({}); \
                 start them or remove them too",
                after.len(),
                silent.len(),
                list(&silent)
            ));
        }
        if wrong.is_empty() { Ok(after) } else { Err(wrong) }
    }

    fn strangers(&self, voters: &BTreeMap<u64, MemberNode>) -> Vec<String> {
        let known = list(voters.keys());
        let gone = self.removed.iter().chain(self.moved.keys());
        let unknown = gone.filter(|id| !voters.contains_key(id));
        let unknown = unknown.map(|id| format!("there is no manager {id} (the group has {known})"));
        let there = self.added.keys().filter(|id| voters.contains_key(id));
        let there = there.map(|id| {
            format!(
                "manager {id} is already in the group; a new manager needs an ID that was never \
                 used"
            )
        });
        let both = self.moved.keys().filter(|id| self.removed.contains(id));
        let both = both.map(|id| format!("manager {id} cannot be both removed and moved"));
        unknown.chain(there).chain(both).collect()
    }
}

fn same_address(members: &BTreeMap<u64, MemberNode>) -> Vec<String> {
    let mut seen: BTreeMap<&str, u64> = BTreeMap::new();
    let twice = members.iter().filter_map(|(id, node)| {
        let first = seen.insert(&node.addr, *id)?;
        Some(format!("managers {first} and {id} would have the same address {}", node.addr))
    });
    twice.collect()
}

pub(crate) fn list<'a>(ids: impl IntoIterator<Item = &'a u64>) -> String {
    ids.into_iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(host: u64) -> MemberNode {
        MemberNode { addr: format!("192.0.2.{host}:7300"), rack: format!("r{host}") }
    }

    fn group(ids: &[u64]) -> BTreeMap<u64, MemberNode> {
        ids.iter().map(|id| (*id, node(*id))).collect()
    }

    fn after(change: &Change, ids: &[u64], answering: &[u64]) -> Result<Vec<u64>, Vec<String>> {
        let outcome = change.outcome(&group(ids), &answering.iter().copied().collect());
        outcome.map(|after| after.into_keys().collect())
    }

    #[test]
    fn managers_are_added_removed_and_replaced() {
        let two_more = Change { added: group(&[4, 5]), ..Change::default() };
        assert_eq!(after(&two_more, &[1, 2, 3], &[1, 2, 3]), Ok(vec![1, 2, 3, 4, 5]));
        let two_less = Change { removed: [4, 5].into(), ..Change::default() };
        assert_eq!(after(&two_less, &[1, 2, 3, 4, 5], &[1, 2, 3]), Ok(vec![1, 2, 3]));
        let replaced = Change { added: group(&[4]), removed: [3].into(), ..Change::default() };
        assert_eq!(after(&replaced, &[1, 2, 3], &[1, 2]), Ok(vec![1, 2, 4]));
    }

    #[test]
    fn moved_manager_keeps_its_id_under_the_new_address() {
        let moved = Change { moved: [(3, node(9))].into(), ..Change::default() };
        let after = moved.outcome(&group(&[1, 2, 3]), &[1, 2].into()).unwrap();
        assert_eq!(after[&3], node(9));
        assert_eq!(after.len(), 3);
    }

    #[test]
    fn change_that_leaves_no_majority_that_answers_is_refused() {
        let one_gone = Change { removed: [3].into(), ..Change::default() };
        let refused = after(&one_gone, &[1, 2, 3], &[1, 3]).unwrap_err();
        assert_eq!(refused.len(), 1, "{refused:?}");
        assert!(refused[0].starts_with(
            "the group would have no majority: of its 2 managers, 1 would not answer (2)"
        ));
        assert_eq!(after(&one_gone, &[1, 2, 3], &[1, 2]), Ok(vec![1, 2]));
    }

    #[test]
    fn change_that_is_resumed_comes_to_the_same_end_from_wherever_it_stopped() {
        let (added, removed) = (group(&[4]), [3].into());
        let replace = Change { added, removed, is_resumed: true, ..Change::default() };
        for voters in [&[1, 2, 3][..], &[1, 2, 3, 4], &[1, 2, 4]] {
            let rest = replace.clone().rest(&group(voters));
            assert_eq!(after(&rest, voters, voters), Ok(vec![1, 2, 4]), "from {voters:?}");
        }
    }

    #[test]
    fn every_mistake_is_named_at_once() {
        let wrong = Change {
            added: [(2, node(7)), (4, node(1))].into(),
            removed: [9].into(),
            ..Change::default()
        };
        assert_eq!(
            after(&wrong, &[1, 2, 3], &[1, 2, 3]).unwrap_err(),
            [
                "there is no manager 9 (the group has 1, 2, 3)",
                "manager 2 is already in the group; a new manager needs an ID that was never used",
                "managers 1 and 4 would have the same address 192.0.2.1:7300",
            ]
        );
        let nothing = after(&Change::default(), &[1], &[1]).unwrap_err();
        assert_eq!(nothing, ["nothing would change"]);
        let all = Change { removed: [1].into(), ..Change::default() };
        let refused = after(&all, &[1], &[1]).unwrap_err();
        assert_eq!(refused[0], "0 managers would be left, but a group needs 1 to 7");
    }
}
