//! Explanations: of a cluster, of a code, of what a failover would do.

use super::{
    extra::extras,
    layout::{Paint, width_of, wrap},
    protection::{self, forecasts},
    safe::safe_copy,
    status::{ballots, countdown, notice, problems},
};
use crate::api::{
    catalogue::Entry,
    document::{ExplainDocument, PlanDocument, ProblemDocument, RankDocument, ReasonDocument},
    sentence,
};

/// Why a cluster would or would not be failed over, and to whom.
pub fn explain(explained: &ExplainDocument, paint: Paint) -> String {
    let explained = &safe_copy(explained);
    let primary = explained.primary.clone().unwrap_or_else(|| "none yet".into());
    let mut later = protection::refusals(&explained.forecasts);
    later.retain(|refusal| !explained.refusals.contains(refusal));
    let all: Vec<&ReasonDocument> =
        explained.refusals.iter().chain(later.iter().copied()).collect();
    let mut out = notice(&explained.notice, paint);
    out += &format!(
        "{}   mode {}   primary {primary}\n",
        paint.strong(&explained.cluster),
        explained.mode
    );
    out += &problems(&explained.problems, paint);
    out += &extras(&explained.extra);
    out += &ballots(&explained.ballots, &primary);
    out += &countdown(explained.interval_left_s, &all);
    out += "\n";
    out += &paint.strong("Candidates, best first");
    out += "\n";
    out += &ranking(&explained.ranking, paint);
    out += "\n";
    out += &refusals("a failover right now", &explained.refusals, &explained.problems, paint);
    out += "\n";
    out += &paint.strong("Forecast");
    out += "\n";
    out += &forecasts(&explained.forecasts, paint);
    out.extend(later.iter().map(|it| protection::refusal(it, &explained.problems)));
    out
}

/// What a failover would do.
pub fn plan(plan: &PlanDocument, paint: Paint) -> String {
    let plan = &safe_copy(plan);
    let mut out = format!("{}   dry run: nothing is changed\n\n", paint.strong(&plan.cluster));
    out += &refusals("this operation", &plan.refusals, &[], paint);
    out += "\n";
    out += &paint.strong("Candidates, best first");
    out += "\n";
    out += &ranking(&plan.ranking, paint);
    if !plan.proxies.is_empty() {
        out += &format!("\n{}\n", paint.strong("Proxies"));
        out.extend(plan.proxies.iter().map(super::proxy::with_sessions));
    }
    if plan.stages.is_empty() {
        out += "\nno steps can be planned\n";
        return out;
    }
    let to = plan.candidate.as_ref().map_or_else(String::new, |to| format!(" to promote {to}"));
    out += "\n";
    out += &paint.strong(&format!("Planned steps{to}"));
    out += "\n";
    for stage in &plan.stages {
        out += &format!("  {}\n", sentence::stage(&stage.stage));
        for step in &stage.steps {
            out += &wrap("    ", 6, step);
        }
    }
    out
}

fn refusals(
    what: &str,
    refusals: &[ReasonDocument],
    problems: &[ProblemDocument],
    paint: Paint,
) -> String {
    if refusals.is_empty() {
        return format!("{}\n", paint.good(&format!("Nothing blocks {what}")));
    }
    let mut out = format!("{}\n", paint.odd(&format!("Reasons that block {what}")));
    for refusal in refusals {
        out += &protection::refusal(refusal, problems);
    }
    out
}

/// Servers with their reasons.
pub(super) fn ranking(ranking: &[RankDocument], paint: Paint) -> String {
    let widest = ranking.iter().map(|rank| width_of(&rank.server)).max().unwrap_or(0);
    let mut out = String::new();
    for rank in ranking {
        let name = format!("{}{}", rank.server, " ".repeat(widest - width_of(&rank.server)));
        let (head, reasons) = match rank.place {
            Some(place) => (format!("  {place:>2}. {name}  "), rank.keys.join(", ")),
            None => {
                (format!("   -  {name}  "), format!("not eligible: {}", rank.against.join("; ")))
            }
        };
        let indent = width_of(&head);
        let text = wrap(&head, indent, &reasons);
        out += &match rank.place {
            Some(_) => text,
            None => paint.faint(text.trim_end()) + "\n",
        };
    }
    match out.is_empty() {
        true => "  none\n".into(),
        false => out,
    }
}

/// One code.
pub fn code(entry: &Entry, paint: Paint) -> String {
    let mut out = format!("{}\n", paint.strong(entry.code));
    out += &wrap("  example: ", 11, &entry.sentence);
    out += &wrap("  cause:   ", 11, entry.cause);
    out + &wrap("  remedy:  ", 11, &entry.remedy)
}

/// All codes with their sentences.
pub fn codes(entries: &[Entry], paint: Paint) -> String {
    let widest = entries.iter().map(|entry| entry.code.len()).max().unwrap_or(0);
    let mut out = String::new();
    for entry in entries {
        let gap = " ".repeat(widest - entry.code.len() + 2);
        let head = format!("{}{gap}", paint.strong(entry.code));
        out += &wrap(&head, widest + 2, &entry.sentence);
    }
    out + "\nFor the cause and the remedy, run `conclave explain CODE`.\n"
}
