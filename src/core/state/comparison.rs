//! The commands of `conclave verify`, and the effect of a pass on the doubts about each server's rows.

use std::collections::BTreeSet;

use super::{ClusterState, Member, Reply, Standing, apply::Applied};
use crate::model::{
    MissingRows, Rejection, ServerName,
    comparison::{
        Absence, Compared, Finding, Found, Object, Omission, Part, Pass, PassChange, PassStep,
        Verdict,
    },
};

fn refused<T>(why: &str) -> Result<T, Rejection> {
    Err(Rejection::NotNow { why: why.into() })
}

impl Member {
    /// Its share of a pass that it enters now.
    pub(crate) fn part(&self) -> Part {
        let doubts = self.missing_rows().map(|it| it.code().into()).collect();
        Part { uuid: self.uuid.clone(), doubts, ..Part::default() }
    }
}

impl ClusterState {
    pub fn running_pass(&self) -> Option<&Pass> {
        self.pass.as_deref().filter(|it| it.ended_ms.is_none())
    }

    /// The last pass, and the last check beside a pass.
    pub fn passes(&self) -> impl Iterator<Item = &Pass> {
        self.pass.as_deref().into_iter().chain(self.check.as_deref())
    }

    pub fn running_passes(&self) -> impl Iterator<Item = &Pass> {
        self.passes().filter(|it| it.ended_ms.is_none())
    }

    pub(super) fn running_passes_mut(&mut self) -> impl Iterator<Item = &mut Pass> {
        let all = self.pass.iter_mut().chain(&mut self.check);
        all.filter(|it| it.ended_ms.is_none()).map(|it| &mut **it)
    }

    /// The primary, if it may lack rows that another server has.
    pub fn doubted_primary(&self) -> Option<&ServerName> {
        let primary = self.primary()?;
        let member = self.members.get(primary)?;
        let last = self.closed().rev().find_map(|it| it.stage.point_of_no_return());
        let may_lack =
            last.is_some_and(|it| it.election.candidate == *primary && it.election.may_lack_rows);
        (member.compared.differs_in_rows()
            || member.has_crashed_unflushed
            || may_lack && member.missing_rows().next().is_some())
        .then_some(primary)
    }

    fn pass_of(&self, id: u64) -> Result<Pass, Rejection> {
        let found = self.running_passes().find(|it| it.id == id).cloned();
        found.map_or_else(|| refused("that pass of conclave verify has ended"), Ok)
    }

    pub(super) fn change_pass(&mut self, change: PassChange, wall_ms: u64) -> Applied {
        let pass = match change {
            PassChange::Begin(_) if self.running_pass().is_some() => {
                return refused("another pass of conclave verify is running");
            }
            PassChange::Begin(pass) => *pass,
            PassChange::BeginCheck(_)
                if self.check.as_ref().is_some_and(|it| it.ended_ms.is_none()) =>
            {
                return refused("another check of conclave verify is running");
            }
            PassChange::BeginCheck(check) => {
                self.check = Some((*check).into());
                return Ok(Reply::Ok);
            }
            PassChange::Rate { id, rate } => {
                Pass { rate, follows_load: false, ..self.pass_of(id)? }
            }
            PassChange::Stop { id, why } => {
                Pass { ended_ms: Some(wall_ms), error: Some(why), wait: None, ..self.pass_of(id)? }
            }
            PassChange::Turn { id, turn, epoch, step } => {
                self.same_epoch(epoch)?;
                let mut pass = self.pass_of(id)?;
                if pass.turn != turn {
                    return refused("the pass of conclave verify has moved on");
                }
                pass.turn += 1;
                self.take_turn(&mut pass, *step, wall_ms);
                pass
            }
        };
        let is_check = self.check.as_ref().is_some_and(|it| it.id == pass.id);
        *(if is_check { &mut self.check } else { &mut self.pass }) = Some(pass.into());
        Ok(Reply::Ok)
    }

    fn take_turn(&mut self, pass: &mut Pass, step: PassStep, wall_ms: u64) {
        match step {
            PassStep::Wait(wait) => pass.wait = wait,
            PassStep::Leave(server, why) => pass.leave(&server, why),
            PassStep::Rebase => {
                let Some(new) = self.primary().cloned() else { return };
                let old = std::mem::replace(&mut pass.primary, new.clone());
                let mut was_equal = pass.replicas.get(&new).cloned().unwrap_or_default();
                if pass.is_by_table {
                    // Only the objects that the new primary has had in common with the old one stay done.
                    pass.replicas.values_mut().for_each(|it| it.done.limit(&was_equal.done));
                    pass.cursor.take_if(|it| !it.servers.contains(&new));
                    pass.findings.retain(|it| it.server != new && it.server != old);
                    (was_equal.differences, was_equal.notes, was_equal.omissions) = (0, 0, 0);
                }
                pass.leave(&new, Absence::Promoted);
                if let Some(member) = self.members.get(&old).filter(|_| pass.scope.server.is_none())
                {
                    let absence =
                        (member.standing != Standing::Member).then_some(Absence::NoMember);
                    // An equal copy of its rows is no proof for a server that has been in doubt as the primary.
                    let part = Part {
                        absence,
                        uuid: member.uuid.clone(),
                        doubts: Default::default(),
                        ..was_equal
                    };
                    pass.replicas.insert(old, part);
                }
            }
            PassStep::Advance { cursor, tally, findings } => {
                self.advance_pass(pass, (cursor, tally), findings, wall_ms)
            }
            PassStep::Progress(progress) => {
                let is_last = progress.is_last;
                self.take_progress(pass, progress);
                if is_last {
                    pass.ended_ms = Some(wall_ms);
                    self.conclude(pass, wall_ms);
                }
            }
            PassStep::Return(server) => {
                if let Some(part) = pass.replicas.get_mut(&server) {
                    part.absence.take_if(|it| it.is_passing());
                }
            }
        }
    }

    pub(super) fn conclude(&mut self, pass: &Pass, wall_ms: u64) {
        let is_equal = |name: &ServerName| {
            pass.replicas
                .get(name)
                .is_some_and(|it| it.verdict() == Verdict::Equal && !it.has_filtered)
        };
        let others: Vec<bool> =
            self.members.keys().filter(|it| **it != pass.primary).map(is_equal).collect();
        // A pass that has followed a promotion has read some tables before it, so it ends no doubt about that promotion.
        let is_complete = pass.is_whole() && !pass.compared().any(|it| pass.has_extra_table(it));
        let epoch =
            Some(self.epoch).filter(|_| !pass.replicas.contains_key(&pass.primary) && is_complete);
        let Some(primary) = self.members.get_mut(&pass.primary) else { return };
        if pass.scope.is_whole() && others.contains(&true) {
            // No server is left that has other rows than a primary which was promoted with a difference.
            if !others.contains(&false) && is_complete {
                let is_open = |it: &mut (Object, bool)| pass.has_other_columns(&it.0);
                let kept = primary.compared.differing.extract_if(.., is_open).collect();
                primary.compared.forget_differences();
                primary.compared.differing = kept;
                primary.trust_rows(|it| {
                    use MissingRows::*;
                    epoch.is_some()
                        && !matches!(
                            it,
                            HalfStatement | Unflushed | HalfRebuilt | HistoryReplaced | OtherRows
                        )
                });
            }
            if !primary.compared.differs()
                || pass.is_by_table && !primary.compared.differs_in_rows()
            {
                primary.compared.last = Some((wall_ms, Verdict::Equal));
                primary.compared.equal_in = epoch.or(primary.compared.equal_in);
            }
        }
        // A copy of a primary that may lack rows is no better than that primary.
        let is_trusted = !primary.compared.differs_in_rows();
        let (has_crashed, of_primary) =
            (primary.has_crashed_unflushed, primary.doubt.reasons.clone());
        for (server, part) in pass.replicas.iter().filter(|(_, it)| it.absence.is_none()) {
            let Some(member) = self.members.get_mut(server) else { continue };
            if is_trusted {
                // Two servers that are in doubt for the same reason may lack the same rows.
                let stays_in_doubt = has_crashed && member.has_crashed_unflushed;
                let shared = &member.doubt.reasons & &of_primary;
                match pass.is_by_table {
                    true => member.take_end(pass, server, part),
                    false => member.take_result(pass, server, part),
                }
                member.has_crashed_unflushed |= stays_in_doubt;
                member.doubt.reasons.extend(shared);
            }
            if pass.scope.is_whole() {
                member.compared.last = Some((wall_ms, part.verdict()));
                if is_trusted && is_equal(server) {
                    member.compared.equal_in = epoch.or(member.compared.equal_in);
                }
            }
        }
        self.note_outlasting(pass);
    }

    /// An operator has vouched for these differing tables of a server. If that is the primary, the other side is in doubt now.
    pub(super) fn excuse(&mut self, server: &ServerName, tables: BTreeSet<Object>) {
        let is_primary = self.is_primary(server);
        for (name, Member { compared, .. }) in &mut self.members {
            if is_primary {
                (&compared.excused & &tables).iter().for_each(|it| compared.add(it, true));
            } else if name == server {
                compared.excused.extend(tables.iter().cloned());
            }
        }
    }

    /// The servers that have been equal to the old primary differ from a new one that has differed from it.
    pub(super) fn compare_with_new_primary(&mut self, primary: &ServerName) {
        let Some(Member { compared, .. }) = self.members.get_mut(primary) else { return };
        let agreed: BTreeSet<Object> = compared.agreed().cloned().collect();
        let (doubted, excused) = (compared.tables(), std::mem::take(&mut compared.excused));
        for (_, Member { compared, .. }) in self.members.iter_mut().filter(|it| it.0 != primary) {
            let known = &compared.tables() | &compared.excused;
            (&excused - &known).iter().for_each(|it| compared.add(it, true));
            compared.excused.extend(&doubted - &known);
        }
        // An agreement was against the old primary. The excused replicas that have shared it have the new primary's rows.
        for Member { compared, .. } in self.members.values_mut() {
            for object in &(&agreed & &excused) - &compared.tables() {
                let is_shared = |it: &(Object, Found)| {
                    it.0 == object && it.1.rows().is_some_and(|it| it.is_agreed)
                };
                if compared.details.iter().any(is_shared) {
                    compared.forget(&object);
                }
            }
            for (_, found) in &mut compared.details {
                if let Found::OtherRows(rows) = found {
                    rows.is_agreed = false;
                }
            }
        }
    }

    /// Records that the server has other data now. No earlier comparison holds for it.
    pub(super) fn note_replacement(&mut self, server: &ServerName) {
        if let Some(member) = self.members.get_mut(server) {
            member.replacements = member.replacements.wrapping_add(1);
            let Compared { last, excused, ages, details, .. } = &mut member.compared;
            (*last, *excused, *ages, *details) = Default::default();
        }
        self.running_passes_mut().for_each(|it| it.leave(server, Absence::Replaced));
    }
}

impl Pass {
    pub(super) fn leave(&mut self, server: &ServerName, why: Absence) {
        if let Some(part) = self.replicas.get_mut(server) {
            part.absence.take_if(|it| self.is_by_table && it.is_passing());
            part.absence.get_or_insert(why);
        }
    }

    /// Counts a finding, and keeps it if the list has room.
    pub(super) fn note(&mut self, finding: Finding) {
        let Some(part) = self.replicas.get_mut(&finding.server) else { return };
        if let Found::Omitted(why) = &finding.found {
            part.has_gap |= why.is_gap();
            part.has_fault |= why.is_gap() && *why != Omission::Delayed;
            part.has_filtered |= *why == Omission::Filtered;
        }
        let is_same = |it: &&mut Finding| {
            (&it.server, &it.object) == (&finding.server, &finding.object)
                && it.found.is_like(&finding.found)
        };
        if let Some(earlier) = self.findings.iter_mut().rev().find(is_same) {
            *earlier = finding;
            return;
        }
        *if finding.is_difference() { &mut part.differences } else { &mut part.omissions } += 1;
        let is_note = |it: &Finding| self.is_by_table && it.is_difference() && !it.is_of_rows();
        part.notes += u64::from(is_note(&finding));
        // Many filtered tables must not crowd out a table that could not be read.
        let class = |it: &Finding| (it.is_difference(), it.is_gap(), is_note(it));
        let alike = self.findings.iter().filter(|it| class(it) == class(&finding));
        if alike.count() < Self::FINDINGS {
            self.findings.push(finding);
        } else {
            part.has_lost_findings |=
                self.is_by_table && (finding.is_of_rows() || finding.is_gap());
        }
    }
}
