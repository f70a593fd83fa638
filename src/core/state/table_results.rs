//! Takes the results of `conclave verify` table by table.

use std::collections::BTreeSet;

use super::{ClusterState, Member};
use crate::model::{
    MissingRows, ServerName,
    comparison::{
        Compared, Finding, Found, Object, ObjectKind, Omission, Part, Pass, Progress, Run, Verdict,
    },
};

impl Pass {
    pub(super) fn own<'a>(
        &'a self,
        server: &ServerName,
        object: &Object,
    ) -> impl Iterator<Item = &'a Found> {
        let is_own = move |it: &&Finding| it.server == *server && it.object == *object;
        self.findings.iter().filter(is_own).map(|it| &it.found)
    }

    /// Whether the pass's findings are all that is to know about this object on this replica.
    fn has_settled(&self, server: &ServerName, object: &Object) -> bool {
        let is_open = |it: &Found| matches!(it, Found::Omitted(why) if why.is_gap() || *why == Omission::OtherRelease);
        let is_done =
            |it: &Part| it.absence.is_none() && !it.has_lost_findings && it.done.has(object);
        self.has(object)
            && self.replicas.get(server).is_some_and(is_done)
            && !self.own(server, object).any(is_open)
    }

    /// Whether this replica may have a table that the primary lacks. Equal rows in the other tables then do not clear the primary.
    pub(crate) fn has_extra_table(&self, server: &ServerName) -> bool {
        let is_note =
            |it: &&Finding| it.server == *server && it.is_difference() && !it.is_of_rows();
        let notes = || self.findings.iter().filter(is_note);
        self.is_by_table
            && (notes().any(|it| it.found == Found::Extra && it.object.kind == ObjectKind::Table)
                || self.replicas.get(server).is_some_and(|it| it.notes > notes().count() as u64))
    }

    /// Whether a replica has other columns in this table than the primary.
    pub(super) fn has_other_columns(&self, object: &Object) -> bool {
        let mut all = self.findings.iter().filter(|it| it.object == *object);
        all.any(|it| matches!(it.found, Found::OtherParts { has_columns: true, .. }))
    }

    /// Whether this replica may have a column of the table under another name. The pass has not read such a column.
    fn may_have_renamed(&self, server: &ServerName, object: &Object) -> bool {
        self.own(server, object).any(|it| {
            matches!(it, Found::OtherParts { parts, lacks_columns: true, .. } if parts.only_replica > 0)
        })
    }

    /// Notes in each finding of this table whether all replicas that have read it differ alike.
    fn note_agreement(&mut self, object: &Object) {
        let is_reading = |name: &ServerName| {
            self.cursor.as_ref().is_some_and(|it| it.object == *object && it.servers.contains(name))
        };
        let readers = self.replicas.iter().filter(|(name, it)| {
            let is_omitted = |it: &Found| matches!(it, Found::Omitted(why) if !why.is_partial());
            **name != self.primary
                && (it.done.has(object) || is_reading(name))
                && !self.own(name, object).any(is_omitted)
        });
        let rows = |name: &ServerName| {
            self.own(name, object).find_map(Found::rows).map(|it| (it.total(), it.fingerprint))
        };
        let (names, all): (BTreeSet<_>, Vec<_>) =
            readers.map(|it| (it.0.clone(), rows(it.0))).unzip();
        let is_agreed = all.len() >= 2 && all.iter().all(|it| it.is_some() && *it == all[0]);
        for finding in self.findings.iter_mut().filter(|it| it.object == *object) {
            if let Found::OtherRows(rows) = &mut finding.found {
                rows.is_agreed = is_agreed && names.contains(&finding.server);
            }
        }
    }

    /// Replaces the differences of one object by those of a later check.
    fn adopt(&mut self, check: &Self, object: &Object) {
        if !self.has(object) || self.primary != check.primary {
            return;
        }
        for (server, part) in self.replicas.iter_mut().filter(|it| check.has_settled(it.0, object))
        {
            let is_outdated = |it: &mut Finding| {
                it.server == *server && it.object == *object && it.is_difference()
            };
            for finding in self.findings.extract_if(.., is_outdated) {
                part.differences = part.differences.saturating_sub(1);
                part.notes = part.notes.saturating_sub((!finding.is_of_rows()).into());
            }
        }
        let later = check.findings.iter().filter(|it| it.object == *object && it.is_difference());
        later.for_each(|it| self.note(it.clone()));
    }
}

impl Member {
    /// Takes the end of a pass that has recorded each table already.
    pub(super) fn take_end(&mut self, pass: &Pass, server: &ServerName, part: &Part) {
        if !pass.is_whole() || part.has_gap {
            return;
        }
        if self.compared.more.is_some() {
            let own = pass.findings.iter().filter(|it| it.server == *server && it.is_difference());
            self.compared.more = part.has_lost_findings.then_some(part.differences > part.notes);
            own.for_each(|it| self.compared.mark(&it.object, it.is_of_rows()));
        }
        if part.verdict() == Verdict::Equal {
            self.compared.differing.retain(|it| !it.1 || pass.may_have_renamed(server, &it.0));
            self.compared.excused.clear();
            self.trust_rows(|it| {
                part.doubts.contains(it.code())
                    && it != MissingRows::OtherRows
                    && !(it == MissingRows::Filtered && part.has_filtered)
            });
        }
    }

    /// Passes that were cancelled can together have compared every table.
    fn note_age(&mut self, run: &Run, began_ms: u64) {
        let compared = &mut self.compared;
        compared.ages.set(&run.from, run.until.as_ref(), began_ms);
        let oldest = compared.ages.oldest();
        if oldest > compared.last.map_or(0, |it| it.0) && !self.has_crashed_unflushed {
            let verdict =
                if compared.differs_in_rows() { Verdict::Differs } else { Verdict::Equal };
            compared.last = Some((oldest, verdict));
        }
    }
}

impl ClusterState {
    pub(super) fn take_progress(&mut self, pass: &mut Pass, progress: Progress) {
        let Progress { cursor, runs, tally, findings, .. } = progress;
        (pass.cursor, pass.tally, pass.wait) = (cursor, tally, None);
        let is_present =
            |name: &ServerName| pass.replicas.get(name).is_some_and(|it| it.absence.is_none());
        let runs: Vec<Run> = runs.into_iter().filter(|it| is_present(&it.server)).collect();
        let findings: Vec<Finding> =
            findings.into_iter().filter(|it| is_present(&it.server)).collect();
        let mut objects: BTreeSet<Object> = findings.iter().map(|it| it.object.clone()).collect();
        findings.iter().for_each(|it| pass.note(it.clone()));
        // An agreement ends when another replica is found equal.
        let agreed =
            pass.findings.iter().filter(|it| it.found.rows().is_some_and(|it| it.is_agreed));
        let known = self.members.values().flat_map(|it| it.compared.objects());
        let known = known.chain(agreed.map(|it| &it.object));
        objects.extend(known.filter(|it| runs.iter().any(|run| run.has(it))).cloned());
        for run in &runs {
            if let Some(part) = pass.replicas.get_mut(&run.server) {
                part.done.set(&run.from, run.until.as_ref(), pass.id);
            }
        }
        for object in objects.iter().filter(|it| pass.has(it)).cloned().collect::<Vec<_>>() {
            pass.note_agreement(&object);
            self.judge(pass, &object);
            if let Some(main) =
                self.pass.as_mut().filter(|it| it.id != pass.id && it.ended_ms.is_none())
            {
                main.adopt(pass, &object);
            }
        }
        // A difference counts although the pass has no room for its finding.
        for finding in findings.iter().filter(|it| it.is_difference()) {
            let has_no_room =
                pass.own(&finding.server, &finding.object).all(|it| !it.is_like(&finding.found));
            if let Some(member) = self.members.get_mut(&finding.server).filter(|_| has_no_room) {
                member.compared.mark(&finding.object, finding.is_of_rows());
            }
        }
        for run in runs.iter().filter(|it| pass.scope.is_whole() && !it.has_gap) {
            if let Some(member) = self.members.get_mut(&run.server) {
                member.note_age(run, pass.id);
            }
        }
    }

    /// Sets each server's marks for one object. A difference counts at once, because a pass may take days.
    fn judge(&mut self, pass: &Pass, object: &Object) {
        let is_equal = |name: &ServerName| {
            let is_harmless = |it: &Found| {
                matches!(
                    it,
                    Found::OtherParts { .. }
                        | Found::Omitted(
                            Omission::Rounded(_) | Omission::Salted(_) | Omission::Columns(_)
                        )
                )
            };
            pass.has_settled(name, object) && pass.own(name, object).all(is_harmless)
        };
        let are_all_equal = self.members.keys().filter(|it| **it != pass.primary).all(is_equal);
        let Some(Member { compared: primary, .. }) = self.members.get_mut(&pass.primary) else {
            return;
        };
        if are_all_equal && !pass.has_other_columns(object) {
            primary.forget(object);
        }
        // Equal rows prove nothing if the primary's own rows are in doubt.
        let is_trusted = primary.more != Some(true) && !primary.tables().contains(object);
        let has_room = !is_trusted || primary.tables().len() < Compared::OBJECTS;
        // These replicas lack no row, so the doubt falls on the primary.
        let is_excused = |it: &Found| {
            has_room
                && it.rows().is_some_and(|it| {
                    it.is_agreed && it.only_replica == it.total() && !it.is_lower_bound
                })
        };
        let settled = pass.compared().filter(|it| pass.has_settled(it, object));
        let against = settled.flat_map(|it| pass.own(it, object)).find(|it| is_excused(it));
        if let Some(rows) = against.and_then(Found::rows) {
            primary.mark(object, true);
            primary.describe(object, &Found::OtherRows(rows.reversed()));
        }
        // Until the primary has the mark, the replicas have it.
        let is_primary_marked = primary.tables().contains(object);
        let is_excused = |it: &Found| is_primary_marked && is_excused(it);
        for server in pass.compared() {
            let Some(Member { compared, .. }) = self.members.get_mut(server) else { continue };
            let is_unread =
                compared.tables().contains(object) && pass.may_have_renamed(server, object);
            if is_trusted && pass.has_settled(server, object) && !is_unread {
                compared.forget(object);
            }
            let differences =
                || pass.own(server, object).filter(|it| !matches!(it, Found::Omitted(_)));
            for found in differences() {
                compared.describe(object, found);
                compared.mark(object, found.is_of_rows(object.kind) && !is_excused(found));
            }
            if differences().any(is_excused) && !compared.tables().contains(object) {
                compared.differing.retain(|it| it.0 != *object || differences().count() > 1);
                compared.excused.insert(object.clone());
            }
        }
    }
}
