//! The commands of `conclave verify`, and the effect of a pass on the doubts about each server's rows.

use std::{collections::BTreeSet, mem::discriminant};

use super::{ClusterState, Member, Reply, Standing, apply::Applied};
use crate::model::{
    MissingRows, Rejection, ServerName,
    comparison::{
        Absence, Finding, Found, Object, Omission, Part, Pass, PassChange, PassStep, Verdict,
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

    /// The findings of a complete pass replace the earlier differences of each object that it has compared.
    fn take_result(&mut self, pass: &Pass, server: &ServerName, part: &Part) {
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

impl ClusterState {
    #[doc(hidden)]
    pub fn running_pass(&self) -> Option<&Pass> {
        self.pass.as_deref().filter(|it| it.ended_ms.is_none())
    }

    /// The primary, if it was promoted although it may have lacked rows, and that doubt has not ended.
    #[doc(hidden)]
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
        let found = self.running_pass().filter(|it| it.id == id).cloned();
        found.map_or_else(|| refused("that pass of conclave verify has ended"), Ok)
    }

    pub(super) fn change_pass(&mut self, change: PassChange, wall_ms: u64) -> Applied {
        let pass = match change {
            PassChange::Begin(_) if self.running_pass().is_some() => {
                return refused("another pass of conclave verify is running");
            }
            PassChange::Begin(pass) => *pass,
            PassChange::Rate { id, rate } => Pass { rate, ..self.pass_of(id)? },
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
        self.pass = Some(pass.into());
        Ok(Reply::Ok)
    }

    fn take_turn(&mut self, pass: &mut Pass, step: PassStep, wall_ms: u64) {
        match step {
            PassStep::Wait(wait) => pass.wait = wait,
            PassStep::Leave(server, why) => pass.leave(&server, why),
            PassStep::Rebase => {
                let Some(new) = self.primary().cloned() else { return };
                let old = std::mem::replace(&mut pass.primary, new.clone());
                let was_equal = pass.replicas.get(&new).cloned().unwrap_or_default();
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
                findings.into_iter().for_each(|it| self.note_finding(pass, it));
                (pass.cursor, pass.tally, pass.wait) = (cursor, tally, None);
                if pass.cursor.is_none() {
                    pass.ended_ms = Some(wall_ms);
                    self.conclude(pass, wall_ms);
                }
            }
        }
    }

    /// A difference counts at once, because a pass may take days.
    fn note_finding(&mut self, pass: &mut Pass, finding: Finding) {
        let part = pass.replicas.get_mut(&finding.server).filter(|it| it.absence.is_none());
        let Some((part, member)) = part.zip(self.members.get_mut(&finding.server)) else { return };
        match &finding.found {
            Found::Omitted(why) => {
                part.has_gap |= why.is_gap();
                part.has_fault |= why.is_gap() && *why != Omission::Delayed;
                part.has_filtered |= *why == Omission::Filtered;
            }
            _ => member.compared.add(&finding.object, finding.is_of_rows()),
        }
        let is_same = |it: &&mut Finding| {
            (&it.server, &it.object) == (&finding.server, &finding.object)
                && discriminant(&it.found) == discriminant(&finding.found)
        };
        if let Some(earlier) = pass.findings.iter_mut().rev().find(is_same) {
            *earlier = finding;
            return;
        }
        *if finding.is_difference() { &mut part.differences } else { &mut part.omissions } += 1;
        // Many filtered tables must not crowd out a table that could not be read.
        let class = |it: &Finding| {
            (it.is_difference(), matches!(&it.found, Found::Omitted(why) if why.is_gap()))
        };
        let alike = pass.findings.iter().filter(|it| class(it) == class(&finding));
        if alike.count() < Pass::FINDINGS {
            pass.findings.push(finding);
        }
    }

    fn conclude(&mut self, pass: &Pass, wall_ms: u64) {
        let is_equal = |name: &ServerName| {
            pass.replicas
                .get(name)
                .is_some_and(|it| it.verdict() == Verdict::Equal && !it.has_filtered)
        };
        let others: Vec<bool> =
            self.members.keys().filter(|it| **it != pass.primary).map(is_equal).collect();
        // A pass that has followed a promotion has read some tables before it, so it ends no doubt about that promotion.
        let epoch = Some(self.epoch).filter(|_| !pass.replicas.contains_key(&pass.primary));
        let Some(primary) = self.members.get_mut(&pass.primary) else { return };
        if pass.scope.is_whole() && others.contains(&true) {
            // No server is left that has other rows than a primary which was promoted with a difference.
            if !others.contains(&false) {
                primary.compared.forget_differences();
                primary.trust_rows(|it| {
                    use MissingRows::{Crashed, Filtered, InexactApplier, Unlogged};
                    epoch.is_some() && matches!(it, Filtered | InexactApplier | Unlogged | Crashed)
                });
            }
            if !primary.compared.differs() {
                primary.compared.last = Some((wall_ms, Verdict::Equal));
                primary.compared.equal_in = epoch.or(primary.compared.equal_in);
            }
        }
        // A copy of a primary that may lack rows is no better than that primary.
        let is_trusted = !primary.compared.differs_in_rows();
        let has_crashed = primary.has_crashed_unflushed;
        for (server, part) in pass.replicas.iter().filter(|(_, it)| it.absence.is_none()) {
            let Some(member) = self.members.get_mut(server) else { continue };
            if is_trusted {
                // Two servers that have crashed together may lack the same rows.
                let stays_in_doubt = has_crashed && member.has_crashed_unflushed;
                member.take_result(pass, server, part);
                member.has_crashed_unflushed |= stays_in_doubt;
            }
            if pass.scope.is_whole() {
                member.compared.last = Some((wall_ms, part.verdict()));
                if is_trusted && is_equal(server) {
                    member.compared.equal_in = epoch.or(member.compared.equal_in);
                }
            }
        }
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
        let (doubted, excused) = (compared.tables(), std::mem::take(&mut compared.excused));
        for (_, Member { compared, .. }) in self.members.iter_mut().filter(|it| it.0 != primary) {
            let known = &compared.tables() | &compared.excused;
            (&excused - &known).iter().for_each(|it| compared.add(it, true));
            compared.excused.extend(&doubted - &known);
        }
    }

    /// Records that the server has other data now. No earlier comparison holds for it.
    pub(super) fn note_replacement(&mut self, server: &ServerName) {
        if let Some(member) = self.members.get_mut(server) {
            member.replacements = member.replacements.wrapping_add(1);
            (member.compared.last, member.compared.excused) = Default::default();
        }
        if let Some(pass) = self.pass.as_mut().filter(|it| it.ended_ms.is_none()) {
            pass.leave(server, Absence::Replaced);
        }
    }
}

impl Pass {
    pub(super) fn leave(&mut self, server: &ServerName, why: Absence) {
        if let Some(part) = self.replicas.get_mut(server) {
            part.absence.get_or_insert(why);
        }
    }
}
