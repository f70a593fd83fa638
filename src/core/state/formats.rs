//! The meanings of commands before format 22. A manager needs them only to replay an old log, so they must never change.
//! `tests/golden/released` has a log of each released format.

use super::{ClusterState, GroupState, Member, Reply, apply::Applied};
use crate::model::{
    MissingRows, Rejection, ServerName,
    comparison::{Cursor, Finding, Found, Object, Omission, Part, Pass, Tally, Verdict},
};

/// A replica may be drained during a failover that does not rest on it.
pub(super) fn drains_during_failover(format: u32) -> bool {
    format >= 7
}

/// A new configuration must pass `check_witness_addresses`.
pub(super) fn checks_witness_addresses(format: u32) -> bool {
    format >= 20
}

/// The start of `rebuild_hook` marks its server as half rebuilt.
pub(super) fn marks_interrupted_hook(format: u32) -> bool {
    format >= 20
}

/// An abandoned promotion keeps each drain.
pub(super) fn abandon_keeps_drains(format: u32) -> bool {
    format >= 21
}

/// `conclave server accept` also clears the marks that the end of a drain clears.
pub(super) fn accept_clears_all_marks(format: u32) -> bool {
    format >= 21
}

/// A quarantine records that its server was a replica.
pub(super) fn quarantine_marks_replica(format: u32) -> bool {
    format >= 21
}

/// The managers may rebuild a replica that has no errant transactions.
pub(super) fn managers_rebuild_member(format: u32) -> bool {
    format >= 21
}

/// An operator's rejoin ends the server's drain.
pub(super) fn rejoin_ends_drain(format: u32) -> bool {
    format >= 21
}

/// The start and the end of a copy change the record of its server.
pub(super) fn records_copy(format: u32) -> bool {
    format >= 21
}

/// An operator may rebuild a replica that has no errant transactions.
pub(super) fn operator_rebuilds_member(format: u32) -> bool {
    format >= 22
}

/// A witness's admission records its source.
pub(super) fn records_witness_source(format: u32) -> bool {
    format >= 22
}

/// The end of a repair task records the server's new identity.
pub(super) fn records_renewal(format: u32) -> bool {
    format >= 22
}

impl GroupState {
    /// The part of an upgrade to `format` that leaves format 21 behind.
    pub(super) fn convert_old_results(&mut self, format: u32) {
        if (self.format + 1..=format).contains(&22) {
            let compared = self.clusters.values_mut().filter(|it| it.pass.is_some());
            compared.for_each(|it| it.convert_results());
        }
    }

    /// Applies [`super::Command::AdvanceTime`], which a leader of 0.2.3 still proposes.
    pub(super) fn advance_time(&mut self, from_ms: u64, by_ms: u64) -> Applied {
        let clock_ms = self.clock_ms;
        if from_ms != clock_ms {
            let why =
                format!("the request assumes group time {from_ms} ms, but it is {clock_ms} ms");
            return Err(Rejection::NotNow { why });
        }
        self.clock_ms = clock_ms.saturating_add(by_ms.min(3_600_000));
        Ok(Reply::Ok)
    }
}

impl ClusterState {
    /// One turn of a pass of format 21.
    pub(super) fn advance_pass(
        &mut self,
        pass: &mut Pass,
        (cursor, tally): (Option<Cursor>, Tally),
        findings: Vec<Finding>,
        wall_ms: u64,
    ) {
        for finding in findings {
            let is_present = pass.compared().any(|it| *it == finding.server);
            let Some(member) = self.members.get_mut(&finding.server).filter(|_| is_present) else {
                continue;
            };
            if finding.is_difference() {
                member.compared.add(&finding.object, finding.is_of_rows());
            }
            pass.note(finding);
        }
        (pass.cursor, pass.tally, pass.wait) = (cursor, tally, None);
        if pass.cursor.is_none() {
            pass.ended_ms = Some(wall_ms);
            self.conclude(pass, wall_ms);
        }
    }

    /// Converts the results of format 21. Its passes read no rows of a table with other columns, and counted that table as differing.
    fn convert_results(&mut self) {
        let Some(pass) = self.pass.clone() else { return };
        for (server, part) in &pass.replicas {
            let Some(Member { compared, .. }) = self.members.get_mut(server) else { continue };
            let is_complete =
                pass.ended_ms.is_some() && pass.error.is_none() && part.absence.is_none();
            for (object, is_of_rows) in compared.differing.iter_mut().filter(|_| is_complete) {
                let has = |is_it: fn(&Found) -> bool| pass.own(server, object).any(is_it);
                *is_of_rows &= !has(|it| matches!(it, Found::Columns(_)))
                    || has(|it| matches!(it, Found::Rows(_)));
            }
            let is_usable = pass.scope.is_whole() && part.absence.is_none() && !part.has_gap;
            if let Some(Cursor { object, .. }) =
                pass.cursor.as_ref().filter(|it| is_usable && it.object > Object::FIRST)
            {
                compared.ages.set(&Object::FIRST, Some(object), pass.id);
            }
        }
    }
}

impl Member {
    /// Up to format 21: the findings of a complete pass replace the earlier differences of each object that it has compared.
    pub(super) fn take_result(&mut self, pass: &Pass, server: &ServerName, part: &Part) {
        let own = || pass.findings.iter().filter(|it| it.server == *server);
        let is_open = |object: &Object| {
            own().any(|it| it.object == *object && matches!(&it.found, Found::Omitted(why) if why.is_gap() || *why == Omission::OtherRelease))
        };
        if pass.scope.is_whole() && part.verdict() == Verdict::Equal {
            let kept = self.compared.differing.extract_if(.., |it| is_open(&it.0)).collect();
            self.compared.forget_differences();
            self.trust_rows(|it| {
                part.doubts.contains(it.code())
                    && !(it == MissingRows::Filtered && part.has_filtered)
            });
            self.compared.differing = kept;
        } else if own().count() as u64 == part.differences + part.omissions {
            self.compared.differing.retain(|(it, _)| !pass.scope.has(it) || is_open(it));
            self.compared
                .more
                .take_if(|is_of_rows| pass.scope.is_whole() && !(*is_of_rows && part.has_gap));
            self.compared.excused.retain(|it| !pass.scope.has(it) || is_open(it));
            for finding in own().filter(|it| it.is_difference()) {
                self.compared.add(&finding.object, finding.is_of_rows());
            }
        }
    }
}
