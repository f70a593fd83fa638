//! Errant transactions of quarantined servers, and the plan of a rejoin.

use super::{
    layout::{Paint, wrap},
    safe::safe_copy,
};
use crate::api::document::{DoubtDocument, ExtraDocument, RejoinDocument, SavedDocument};

/// Which of a quarantined server's errant transactions clients may have seen, line by line.
pub(super) fn verdict(extra: Option<&ExtraDocument>) -> Vec<String> {
    let Some(extra) = extra else { return Vec::new() };
    let mut out = Vec::new();
    if !extra.is_examined {
        out.push(
            "its logs have not been read yet, so it is unknown whether clients saw these as \
             committed"
                .into(),
        );
    }
    if extra.proved.count > 0 {
        let (count, set) = (extra.proved.counted(), &extra.proved.set);
        out.push(format!("{count} proved never acknowledged to a client: {set}"));
    }
    for DoubtDocument { gtids, why } in &extra.doubts {
        let (count, set) = (gtids.counted(), &gtids.set);
        out.push(format!("{count} may have been acknowledged to a client ({why}): {set}"));
    }
    if let Some(saved) = &extra.saved {
        out.push(format!("saved {} (SHA256SUMS: {})", saved.place(), saved.sha256));
    }
    out
}

impl SavedDocument {
    /// The host and the directory, as a part of a sentence.
    pub fn place(&self) -> String {
        match self.manager {
            Some(id) => format!("on manager {id} in {}", self.path),
            None => format!("on its host in {}", self.path),
        }
    }
}

/// The plan of a rejoin, or the reasons against it.
pub fn rejoin(plan: &RejoinDocument, paint: Paint) -> String {
    let plan = &safe_copy(plan);
    let mut out = format!("{} of {}\n", paint.strong(&plan.server), plan.cluster);
    match &plan.extra {
        None => out += "  no errant transactions are known\n",
        Some(extra) => out += &extras(std::slice::from_ref(extra)),
    }
    for part in &plan.removes {
        out += &wrap(&format!("  {} ", paint.odd("the copy removes:")), 4, part);
    }
    for why in &plan.refusals {
        out += &wrap(&format!("  {} ", paint.odd("refused:")), 4, why);
    }
    if plan.refusals.is_empty() {
        plan.steps.iter().for_each(|step| out += &wrap("  step: ", 4, step));
    }
    out
}

/// The errant transactions of quarantined servers.
pub(super) fn extras(extras: &[ExtraDocument]) -> String {
    let mut out = String::new();
    for extra in extras {
        let (amount, set) = (extra.gtids.amount(), &extra.gtids.set);
        out +=
            &wrap("  ", 4, &format!("{} has {amount} that the primary lacks: {set}", extra.server));
        for line in verdict(Some(extra)) {
            out += &wrap("    ", 6, &line);
        }
    }
    out
}
