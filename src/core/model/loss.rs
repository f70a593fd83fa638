//! What an attempt has lost, as its report says it.

use serde::{Deserialize, Serialize};

use super::{Attempt, Election, GtidSet, Mode, Outcome, ServerName, Stage, StepOutcome};

/// What the managers know of a replaced primary's tail: its transactions that no stopped replica or witness has received.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fate", rename_all = "snake_case")]
pub enum TailFate {
    /// Nothing shows whether a client has got OK for one of them.
    Unexamined,
    /// Its mysqld has crashed while the managers saw its commits wait.
    Crashed,
    /// Its commits waited when the candidate was chosen, and the fence was still to come.
    Waiting,
    /// The fence has killed its mysqld while its commits waited.
    Killed,
    /// The managers have read its binlog to the end, or have made it read-only.
    Read,
    /// The stored line names transactions that a manager saw committed, and that the candidate lacks.
    Missing,
    /// It has returned without a tail.
    Empty,
    /// It has returned with these transactions, and no client has got OK for them.
    Unacknowledged { gtids: GtidSet },
    /// It has returned with these transactions, and clients may have got OK for them.
    Lost { gtids: GtidSet, why: String },
}

/// The form of the line on loss, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LossForm {
    /// No acknowledged write is lost.
    None,
    /// The new primary has every commit that has waited for its ackers. Nothing shows yet that all commits have waited.
    Unexamined,
    /// The mode, an operator's word or an unmet requirement allows a loss.
    Possible,
    /// The line names transactions.
    Lost,
}

impl LossForm {
    /// Its stable name.
    pub fn code(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Unexamined => "not_examined",
            Self::Possible => "possible",
            Self::Lost => "lost",
        }
    }
}

/// The words of a stored `loss` that have a meaning. They are part of the stored formats, and must not change.
impl Election {
    /// The beginning of a line that rules a loss out.
    pub(crate) const NO_LOSS: &str = "no acknowledged write";
    /// The beginning of a line with [`LossForm::Unexamined`].
    pub(crate) const UNEXAMINED: &str = "not yet examined";
    /// The unmet requirements follow these words.
    pub(crate) const UNMET: &str = ", but these requirements were not met: ";
}

impl Attempt {
    /// Whether this is a failover whose new primary may lack commits that have waited for their acknowledgement.
    pub fn may_have_lost(&self) -> bool {
        let is_lossy = !self.mode.keeps_every_write()
            || self.opening.accepts_loss
            || self.loss_form() > LossForm::Unexamined;
        is_lossy
            && self.opening.cause.switchover().is_none()
            && self.stage.point_of_no_return().is_some()
    }

    /// Whether the new primary certainly has every acknowledged write.
    pub fn rules_loss_out(&self) -> bool {
        self.loss_form() == LossForm::None
    }

    /// The form of [`Self::loss`].
    pub fn loss_form(&self) -> LossForm {
        if let Some((form, _)) = self.corrected() {
            return form;
        }
        match self.election() {
            None if matches!(self.outcome, Some(Outcome::Aborted { .. })) => LossForm::None,
            None => LossForm::Possible,
            Some(it)
                if !self.missed().is_empty()
                    || it.tails.values().any(|it| *it == TailFate::Missing) =>
            {
                LossForm::Lost
            }
            Some(it) if it.loss.is_empty() || it.loss.starts_with(Election::NO_LOSS) => {
                LossForm::None
            }
            Some(it) if it.loss.starts_with(Election::UNEXAMINED) => LossForm::Unexamined,
            Some(_) => LossForm::Possible,
        }
    }

    /// What is known of that revoked primary's tail, with the results of the fence and of the binlog recovery.
    pub fn tail(&self, server: &ServerName) -> Option<TailFate> {
        // A later run of the fence leaves time for a shutdown.
        let mut fences = self.fences().filter(|it| it.target == *server);
        let is_killed = fences.any(|it| it.met().is_some() && it.runs.len() == 1);
        Some(match self.election()?.tails.get(server)? {
            TailFate::Waiting if is_killed => TailFate::Killed,
            TailFate::Waiting => TailFate::Unexamined,
            TailFate::Read if !self.missed().is_empty() => TailFate::Unexamined,
            other => other.clone(),
        })
    }

    /// The line, if evidence from after the choice of the candidate has outdated the stored one.
    fn corrected(&self) -> Option<(LossForm, String)> {
        let election = self.election().filter(|it| !it.tails.is_empty())?;
        let unmet = election.loss.find(Election::UNMET).map_or("", |at| &election.loss[at..]);
        let (mut lost, mut clean, mut open) = (Vec::new(), Vec::new(), Vec::new());
        for server in election.tails.keys() {
            match self.tail(server)? {
                TailFate::Lost { gtids, why } => lost.push(format!(
                    "these transactions of {server}, for which clients may have got OK ({why}): {gtids}"
                )),
                TailFate::Empty => clean.push(format!("{server} has returned without a further transaction")),
                TailFate::Unacknowledged { gtids } => clean.push(format!(
                    "{server} has returned, and no client got OK for its further transactions ({gtids})"
                )),
                TailFate::Missing => return (!lost.is_empty()).then(|| (LossForm::Lost, lost.join("; ") + "; " + &election.loss)),
                fate => open.push((server, fate)),
            }
        }
        let unseen = Vec::from_iter(
            open.iter().filter(|it| it.1 == TailFate::Unexamined).map(|it| it.0.as_str()),
        );
        let is_stored = |words| election.loss.starts_with(words) && self.missed().is_empty();
        // The stored line of a failover in `quorum` mode already covers a primary that has not returned.
        let is_covered = open.is_empty() || is_stored(Election::UNEXAMINED) && !clean.is_empty();
        if !lost.is_empty() {
            Some((LossForm::Lost, lost.join("; ") + unmet))
        } else if !unseen.is_empty() {
            let why = format!(
                "the managers have neither killed {} in time, nor read its binary log",
                unseen.join(" and ")
            );
            is_stored(Election::NO_LOSS)
                .then(|| (LossForm::Unexamined, format!("{}: {why}", Election::UNEXAMINED)))
        } else if is_covered && unmet.is_empty() {
            Some((LossForm::None, format!("{}: {}", Election::NO_LOSS, clean.join("; "))))
        } else {
            is_covered.then(|| {
                (LossForm::Possible, format!("not ruled out: {}{unmet}", clean.join("; ")))
            })
        }
    }

    /// The choice of the candidate, unless none was made or the attempt is undone.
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
    pub fn loss(&self) -> String {
        if let Some((_, line)) = self.corrected() {
            return line;
        }
        let missed = self.missed();
        if !missed.is_empty() {
            let known = self.election().map(|election| election.loss.clone());
            let known = known.filter(|loss| !loss.is_empty());
            return missed.into_iter().chain(known).collect::<Vec<_>>().join("; ");
        }
        match (self.election(), &self.outcome) {
            (Some(election), _) if !self.mode.counts_acks() && election.tails.values().any(|it| *it == TailFate::Unexamined) => {
                format!("{}: {}", Election::UNEXAMINED, election.loss)
            }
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
