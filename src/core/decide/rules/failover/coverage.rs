//! Do the servers whose receivers are stopped hold everything that was acknowledged, and can the
//! old primaries acknowledge nothing more? (docs/internals/safety-argument.md, invariants 4 and 7.)

use std::collections::BTreeSet;

use crate::{
    decide::case::Case,
    model::{GtidSet, PrimaryTerm, ServerName},
};

/// The last guard, which needs no history: the transactions that any manager saw committed on the primary. A new primary
/// must get all of them.
pub fn committed(case: Case<'_>) -> GtidSet {
    let Case { cluster, seen, .. } = case;
    let is_identified = |it: &&PrimaryTerm| {
        crate::decide::rules::server::member::known_uuid(cluster, &it.primary).is_some()
    };
    let Some(primary_term) = cluster.primary_term().filter(is_identified) else {
        return GtidSet::empty();
    };
    let opening = cluster.attempt.as_ref().map(|attempt| &attempt.opening.tally);
    let tallies =
        seen.tally.iter().chain(opening).filter(|tally| tally.primary == primary_term.primary);
    // A manager without a route to the primary has not seen the primary drop a transaction.
    tallies
        .fold(seen.committed.clone(), |all, tally| all.union(&tally.committed()))
        .minus(&seen.dropped)
}

/// `recruits` are servers whose receivers were read back as stopped.
///
/// Revoked: fewer than `acks` ackers are left for the primary term's primary. The same inequality says
/// that every set of `acks` ackers has a member among the recruits, so that together they have
/// received all that was acknowledged.
///
/// A primary that nobody began to open never acknowledged anything, and never will: the beginning
/// would be of an older epoch.
pub fn is_revoked(primary_term: &PrimaryTerm, recruits: &BTreeSet<ServerName>) -> bool {
    if !primary_term.may_be_open {
        return true;
    }
    primary_term
        .ack_quorum()
        .needs_one_of(|name| recruits.contains(name) || primary_term.recruited.contains(name))
}

/// Whether `recruits`, who together received `received`, hold all that the primary term's primary can
/// have acknowledged.
///
/// Counting tells of the primary term's own commits only: what its primary had before it was established
/// must be there, too. A primary term that an earlier attempt covered already is held if what it was
/// closed with is.
pub fn is_covered(
    primary_term: &PrimaryTerm,
    recruits: &BTreeSet<ServerName>,
    received: &GtidSet,
) -> bool {
    if let Some(closed_with) = &primary_term.closed_with {
        return closed_with.is_subset(received);
    }
    if !primary_term.may_be_open {
        return primary_term.base.is_subset(received);
    }
    primary_term.ack_quorum().needs_one_of(|name| recruits.contains(name))
        && primary_term.base.is_subset(received)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Epoch;

    fn names(names: &[&str]) -> BTreeSet<ServerName> {
        names.iter().map(|name| ServerName::from(*name)).collect()
    }

    fn primary_term(ackers: &[&str], acks: u32) -> PrimaryTerm {
        PrimaryTerm {
            primary: "db1".into(),
            epoch: Epoch(1),
            ackers: names(ackers),
            paired: BTreeSet::new(),
            acks,
            base: GtidSet::empty(),
            may_be_open: true,
            is_open: true,
            recruited: BTreeSet::new(),
            closed_with: None,
        }
    }

    #[test]
    fn one_acknowledgement_of_two_ackers_needs_both() {
        let primary_term = primary_term(&["db2", "db3"], 1);
        assert!(is_revoked(&primary_term, &names(&["db2", "db3"])));
        assert!(!is_revoked(&primary_term, &names(&["db2"])));
        assert!(!is_covered(&primary_term, &names(&["db3"]), &GtidSet::empty()));
    }

    #[test]
    fn two_acknowledgements_of_four_ackers_need_three() {
        let primary_term = primary_term(&["db2", "db3", "db4", "db5"], 2);
        assert!(is_revoked(&primary_term, &names(&["db2", "db3", "db5"])));
        assert!(!is_revoked(&primary_term, &names(&["db2", "db3"])));
    }

    #[test]
    fn paired_witness_cannot_acknowledge_alone() {
        let paired = names(&["w1", "w2", "w3"]);
        let primary_term = PrimaryTerm { paired, ..primary_term(&["db2", "w1", "w2", "w3"], 1) };
        assert!(is_revoked(&primary_term, &names(&["db2", "w1", "w3"])));
        assert!(!is_revoked(&primary_term, &names(&["db2", "w1"])), "two witnesses are left");
        assert!(
            !is_revoked(&primary_term, &names(&["w1", "w2", "w3"])),
            "the replica needs no peer"
        );
        let partly = PrimaryTerm { paired: names(&["w1", "w3"]), ..primary_term };
        assert!(!is_revoked(&partly, &names(&["db2", "w1", "w3"])), "w2 is not known to be paired");
    }

    #[test]
    fn primary_that_nobody_began_to_open_needs_no_ackers_but_what_it_had() {
        let uuid = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
        let unopened = PrimaryTerm {
            may_be_open: false,
            is_open: false,
            base: GtidSet::run(uuid, 1, 9),
            ..primary_term(&["db2", "db3"], 1)
        };
        assert!(is_revoked(&unopened, &names(&[])));
        assert!(is_covered(&unopened, &names(&[]), &GtidSet::run(uuid, 1, 9)));
        assert!(!is_covered(&unopened, &names(&["db2", "db3"]), &GtidSet::run(uuid, 1, 8)));
    }

    #[test]
    fn asynchronous_replication_is_never_revoked_or_covered_by_counting() {
        assert!(!is_revoked(&primary_term(&[], 0), &names(&["db2"])));
        assert!(!is_covered(&primary_term(&[], 0), &names(&["db2"]), &GtidSet::empty()));
    }

    #[test]
    fn what_the_primary_had_before_its_time_must_be_held_too() {
        let uuid = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
        let mut primary_term = primary_term(&["db2", "db3"], 1);
        primary_term.base = GtidSet::run(uuid, 1, 9);
        let recruits = names(&["db2", "db3"]);
        assert!(!is_covered(&primary_term, &recruits, &GtidSet::run(uuid, 1, 8)));
        assert!(is_covered(&primary_term, &recruits, &GtidSet::run(uuid, 1, 9)));
    }

    #[test]
    fn servers_recruited_before_still_revoke_but_what_they_hold_must_be_here() {
        let uuid = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
        let mut old = primary_term(&["db2", "db3"], 1);
        old.recruited = names(&["db2", "db3"]);
        old.closed_with = Some(GtidSet::run(uuid, 1, 9));
        assert!(is_revoked(&old, &names(&["db3"])));
        assert!(!is_covered(&old, &names(&["db3"]), &GtidSet::run(uuid, 1, 8)));
        assert!(is_covered(&old, &names(&["db3"]), &GtidSet::run(uuid, 1, 9)));
    }
}
