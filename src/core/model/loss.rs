//! What an attempt has lost, as its report says it.

use super::{Attempt, Election, Mode, Outcome, Stage, StepOutcome};

impl Election {
    /// The beginning of a stored `loss` that rules a loss out. It is part of each released format, and must not change.
    pub(crate) const NO_LOSS: &str = "no acknowledged write";
}

impl Attempt {
    /// Whether this is a failover whose new primary may lack acknowledged writes.
    pub fn may_have_lost(&self) -> bool {
        let is_lossy =
            !self.mode.keeps_every_write() || self.opening.accepts_loss || !self.rules_loss_out();
        is_lossy
            && self.opening.cause.switchover().is_none()
            && self.stage.point_of_no_return().is_some()
    }

    /// Whether the new primary certainly has every acknowledged write.
    #[doc(hidden)]
    pub fn rules_loss_out(&self) -> bool {
        match self.election() {
            Some(it) => {
                (it.loss.is_empty() || it.loss.starts_with(Election::NO_LOSS))
                    && self.missed().is_empty()
            }
            None => matches!(self.outcome, Some(Outcome::Aborted { .. })),
        }
    }

    /// The choice of the candidate, unless none was made or the attempt is undone.
    #[doc(hidden)]
    pub fn election(&self) -> Option<&Election> {
        match &self.stage {
            Stage::Recover { election } => Some(election),
            Stage::Promote { entry } | Stage::Repoint { entry } => Some(&entry.election),
            Stage::Freeze | Stage::Undo { .. } => None,
        }
    }

    /// The transactions that were read from dead servers' disks and could not be applied.
    fn missed(&self) -> Vec<String> {
        let rescues = self.election().into_iter().flat_map(|election| &election.rescues);
        let failed = rescues.filter_map(|rescue| {
            let step = self.rescue_of(rescue).filter(|step| step.has_failed())?;
            let why = step.outcome().and_then(StepOutcome::why).unwrap_or_default();
            let executed = self.taken_over().unwrap_or_default();
            let left = Some(rescue.gtids.minus(&executed)).filter(|left| !left.is_empty())?;
            let amount = match left.ends() {
                Some((from, to)) => rescue.clone().between(&from, &to).amount(),
                None => format!("{} transaction(s)", left.count()),
            };
            Some(format!(
                "{amount} of {} are still on its disk and not on the new primary: {left}; {why}",
                rescue.from
            ))
        });
        failed.collect()
    }

    /// The report's line on loss.
    #[doc(hidden)]
    pub fn loss(&self) -> String {
        let missed = self.missed();
        if !missed.is_empty() {
            let known = self.election().map(|election| election.loss.clone());
            let known = known.filter(|loss| !loss.is_empty());
            return missed.into_iter().chain(known).collect::<Vec<_>>().join("; ");
        }
        match (self.election(), &self.outcome) {
            (Some(election), _) if !election.loss.is_empty() => election.loss.clone(),
            (None, Some(Outcome::Aborted { .. })) => {
                "nothing: the attempt was undone before another server became writable".into()
            }
            (Some(_), _) => match self.mode {
                Mode::Quorum => {
                    "no acknowledged write: the replicas had received every commit that a client \
                         saw succeed"
                        .into()
                }
                Mode::Fenced | Mode::BestEffort if self.closed().is_some() => {
                    "nothing: the new primary applied the last transaction of the old primary".into()
                }
                Mode::Fenced | Mode::BestEffort if self.logs().is_empty() => {
                    "nothing: the old primary was made read-only, and the replicas had received all \
                         its transactions"
                        .into()
                }
                Mode::Fenced | Mode::BestEffort => {
                    "nothing: the old primary's binary log was read to its end".into()
                }
            },
            (None, Some(Outcome::Promoted { .. } | Outcome::Superseded { .. }) | None) => {
                "not decided yet".into()
            }
        }
    }
}
