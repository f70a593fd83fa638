//! Whether a manager leads, and since when. Every view takes these values from here: for a decision, for status and in the simulator.

use super::Observer;
use crate::model::{Mono, Term};

pub(super) struct Leadership {
    /// The term in which a majority has confirmed this manager as the leader.
    pub(super) term: Option<Term>,
    /// When that term began or ended for this manager, or when its process started.
    pub(super) since: Mono,
    /// When this manager last transferred leadership, or tried to.
    pub(super) handed_at: Option<Mono>,
}

impl Leadership {
    pub(super) fn none(now: Mono) -> Self {
        Self { term: None, since: now, handed_at: None }
    }
}

impl Observer {
    /// The term in which this manager leads.
    pub fn term(&self) -> Option<Term> {
        self.leadership.term
    }

    /// Notes the term in which a majority has confirmed this manager as the leader. `None`: it does not lead.
    pub fn lead(&mut self, term: Option<Term>, now: Mono) {
        if std::mem::replace(&mut self.leadership.term, term) == term {
            return;
        }
        self.leadership.since = now;
        if term.is_some() {
            // The steps have reported their progress only to the former leader.
            self.clusters.values_mut().for_each(|watch| watch.view.progress_at = now);
        }
    }

    /// This manager tries to transfer leadership.
    pub fn hand_over(&mut self, now: Mono) {
        self.leadership.handed_at = Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fixture::*,
        model::{ManagerId, Millis},
    };

    #[test]
    fn each_view_has_the_beginning_of_the_term_and_not_its_own_time() {
        let (group, mut observer) = (Group::adopted(), Observer::new(ManagerId(1), Mono(0)));
        let later = NOW.plus(Millis(60_000));
        observer.lead(Some(Term(TERM)), NOW);
        observer.lead(Some(Term(TERM)), later);
        let view = observer.view(frame(&group, later));
        assert_eq!((view.term, view.leads_since), (Some(Term(TERM)), NOW));
        observer.lead(None, later);
        let view = observer.view(frame(&group, later));
        assert_eq!((view.term, view.leads_since), (None, later));
    }
}
