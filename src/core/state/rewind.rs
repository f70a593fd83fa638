//! Keeps each member's record of its way back. Only steps of format 21 begin such a record.

use super::{ClusterState, Member, Standing};
use crate::model::{
    Doubt, Findings, GtidSet, ServerName, StepEvidence, StepKind,
    rewind::{Miss, Rewind, RewindTask, WayBack},
};

impl ClusterState {
    /// Notes a step that has succeeded.
    pub(super) fn note_way_back(
        &mut self,
        target: &ServerName,
        goal: &StepKind,
        evidence: &StepEvidence,
    ) {
        let server = match goal {
            StepKind::Rewind { task: RewindTask::NoteSuccession { server, .. } } => server,
            _ => target,
        };
        if goal.truncates_by_recovery() {
            match evidence {
                StepEvidence::Rewind { rewind: Rewind::Missed { why: Miss::Failed(_) } } => {
                    self.doubt_rows(server);
                }
                _ => self.members.get_mut(server).into_iter().for_each(|it| {
                    it.has_crashed_unflushed = false;
                }),
            }
        }
        let Some(Member { way_back, .. }) = self.members.get_mut(server) else { return };
        way_back.is_recovering &= !goal.truncates_by_recovery();
        way_back.is_copying &= !matches!(goal, StepKind::Rebuild { .. } | StepKind::Follow { .. });
        way_back.may_lack_binlog &=
            !matches!(goal, StepKind::Rebuild { .. } | StepKind::Follow { .. });
        way_back.may_have_left_unrecorded &= !matches!(goal, StepKind::Follow { .. });
        match (goal, evidence) {
            (_, StepEvidence::Rewind { rewind }) => way_back.rewind = Some(rewind.clone()),
            (_, StepEvidence::Succession { succession }) => {
                way_back.succession = Some(succession.clone())
            }
            (StepKind::Rewind { task: RewindTask::DelayStart { .. } }, _) => {
                *way_back = WayBack { delays_start: true, ..WayBack::default() }
            }
            (StepKind::StartServer | StepKind::Unfence, _) => way_back.delays_start = false,
            // The fence has killed the mysqld that an earlier try found running.
            (StepKind::Fence { .. }, _) => {
                drop(way_back.rewind.take_if(|it| *it == Rewind::Missed { why: Miss::Started }))
            }
            (StepKind::Rebuild { .. }, _) => way_back.was_copied |= way_back.succession.is_some(),
            (StepKind::Follow { .. }, _) => {
                (way_back.succession, way_back.has_rejoined) = (None, way_back.rewind.is_some())
            }
            (_, _) => {}
        }
    }
}

impl Member {
    /// The standing of a server with errant transactions. After a cut, the saved files are their only log.
    pub(super) fn quarantined(&mut self, errant: GtidSet) -> Standing {
        let (mut findings, mut saved) = (None, None);
        match self.way_back.rewind.clone().filter(|_| !self.way_back.has_rejoined) {
            Some(Rewind::Prepared { tail, saved: files }) if errant.is_within(&tail.gtids) => {
                saved = Some(files)
            }
            Some(Rewind::Cut { tail, saved: files } | Rewind::Kept { tail, saved: files })
                if !errant.common(&tail.gtids).is_empty() =>
            {
                if errant.is_within(&tail.gtids) {
                    let doubts = vec![Doubt {
                        set: errant.clone(),
                        why: "InnoDB had committed them before the crash".into(),
                    }];
                    (findings, saved) =
                        (Some(Findings { doubts, ..Findings::default() }), Some(files.clone()));
                }
                self.way_back.rewind = Some(Rewind::Kept { tail, saved: files });
            }
            _ => {}
        }
        Standing::Quarantined { errant, findings, saved }
    }
}
