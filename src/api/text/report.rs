//! The report of one attempt.

use super::{
    explain::ranking,
    extra::extras,
    layout::{Paint, abridged, ago, ms, wrap},
    safe::safe_copy,
};
use crate::{
    api::{
        document::{
            BallotDocument, ElectionDocument, ReportDocument, StepDocument, WriteBlockDocument,
        },
        kind::Ending,
    },
    clock::utc,
};

/// The whole report.
pub fn report(report: &ReportDocument, paint: Paint) -> String {
    let report = &safe_copy(report);
    let mut out = head(report, paint);
    let mut section = |title: &str, text: String| {
        if !text.is_empty() {
            out += &format!("\n{}\n{text}", paint.strong(title));
        }
    };
    section("Health votes of the managers", answers(report));
    let revokes = report.revokes.iter().map(|line| wrap("  ", 4, &abridged(line))).collect();
    section("Primaries whose writes had to be stopped", revokes);
    let choice = report.election.as_ref().map_or_else(String::new, |e| election(e, paint));
    section("Choice of the new primary", choice);
    section("Errant transactions on former primaries", extras(&report.extra));
    section(
        "The old primary's way back",
        report
            .way_back
            .iter()
            .map(|it| wrap("  ", 4, &format!("{}: {}", it.server, it.why)))
            .collect(),
    );
    section(
        "Steps (the term changes when another manager becomes the leader)",
        report
            .steps
            .iter()
            .filter(|it| !it.runs.is_empty() || report.ending() == Some(Ending::Open))
            .map(step)
            .collect(),
    );
    let title = match report.timeline.iter().all(|moment| moment.at_us.is_some()) {
        true => "Timeline, relative to the start",
        false => "Timeline, relative to the start (?: not known, as after a change of leader)",
    };
    section(title, timeline(report, paint));
    out
}

fn head(report: &ReportDocument, paint: Paint) -> String {
    let old = &report.old_primary;
    let primary = match &report.new_primary {
        Some(new) => format!("{old} -> {new}"),
        None => format!("{old}, not replaced"),
    };
    let outcome =
        |separator: &str| format!("{}{separator} {}", report.outcome, report.outcome_sentence);
    let outcome = match report.ending() {
        Some(Ending::Promoted) => paint.good(&outcome(":")),
        Some(Ending::Open) => paint.odd(&outcome(":")),
        Some(Ending::Aborted) => paint.bad(&outcome(" and")),
        Some(Ending::Superseded) | None => paint.bad(&outcome(":")),
    };
    let mut out = format!(
        "{}   cluster {}   mode {}   epoch {}\n",
        paint.strong(&format!("Report {}", report.id)),
        report.cluster,
        report.mode,
        report.epoch
    );
    let opened = format!("{} by {}", utc(report.opened_wall_ms), report.by);
    out += &wrap("  outcome   ", 12, &outcome);
    out += &wrap("  cause     ", 12, &report.cause);
    out += &wrap("  started   ", 12, &opened);
    out += &wrap("  primary   ", 12, &primary);
    out += &wrap("  times     ", 12, &times(report));
    if let Some(block) = &report.write_block {
        out += &wrap("  writes    ", 12, &blocked(block, report.ending()));
    }
    for each in &report.rescued {
        out += &wrap("  recovered ", 12, each);
    }
    out += &wrap("  lost      ", 12, &report.loss);
    for assertion in &report.assertions {
        out += &wrap("  note      ", 12, assertion);
    }
    out
}

fn blocked(block: &WriteBlockDocument, ending: Option<Ending>) -> String {
    let us = block.us.map(|us| ms(i64::try_from(us).unwrap_or(i64::MAX)));
    let long = match (us, block.is_over) {
        (Some(us), _) if block.is_bound => format!("blocked for {us} at most"),
        (Some(us), _) => format!("blocked for {us}"),
        (None, true) => "blocked for an unknown time, because the leader changed".into(),
        (None, false) if ending == Some(Ending::Superseded) => {
            "blocked; the next report shows when they resumed".into()
        }
        (None, false) => "still blocked".into(),
    };
    let lost = match block.is_bound {
        true => {
            "; the leader failed after it blocked writes, so the list of killed sessions may be \
             incomplete"
        }
        false => "",
    };
    match &block.cut[..] {
        [] if block.is_bound => format!("{long}{lost}"),
        [] => format!("{long}; no session was killed"),
        cut => format!("{long}; killed: {}{lost}", cut.join("; ")),
    }
}

fn times(report: &ReportDocument) -> String {
    if report.write_block.is_some() || report.is_switchover() {
        let ended = report.ended_at_us.map(|us| ms(i64::try_from(us).unwrap_or(i64::MAX)));
        return match (ended, report.ending()) {
            (Some(us), _) => format!("{us} in total"),
            (None, Some(Ending::Open)) => "still running".into(),
            (None, _) => "unknown, because the leader changed".into(),
        };
    }
    let span = |us: u64| ms(i64::try_from(us).unwrap_or(i64::MAX));
    let mut out = format!(
        "detection {} (including {} for the vote)",
        span(report.detected_us),
        span(report.verdict_us)
    );
    if report.awaits_ackers {
        out += "; the first commit was last seen waiting for a semi-sync replica that is behind";
    } else if let Some(us) =
        report.published_at_us.map(|us| us.max(report.acknowledged_at_us.unwrap_or(0)))
    {
        let total = report.detected_us.saturating_add(us);
        out +=
            &format!(", failover {}, total {} until writes were possible", span(us), span(total));
    }
    if let Some(us) = report.ended_at_us {
        out += &format!("; all steps finished {} after the start", span(us));
    }
    out
}

fn answers(report: &ReportDocument) -> String {
    if report.is_switchover() {
        return String::new();
    }
    let [down, needed, voters] = report.down;
    let mut out = format!("  {down} of {voters} managers voted down; {needed} were needed\n");
    for ballot in &report.ballots {
        out += &answer(ballot);
    }
    out
}

fn answer(ballot: &BallotDocument) -> String {
    let age = ballot.age_us.map_or_else(String::new, ago);
    let head = format!("  m{:<3} {:<8} {age:<12} ", ballot.manager, ballot.answer);
    let mut out = wrap(&head, 29, &ballot.evidence);
    if !ballot.hearing.is_empty() {
        out += &wrap(&" ".repeat(29), 29, &ballot.hearing.join("; "));
    }
    out
}

fn election(election: &ElectionDocument, paint: Paint) -> String {
    let donor = match &election.donor {
        Some(donor) => format!("it received its missing transactions from {donor}"),
        None => "no other replica had newer transactions".into(),
    };
    let acks = match election.acks {
        0 => "replication is asynchronous".into(),
        acks => format!(
            "each commit waits for {acks} semi-sync acknowledgement(s) from {}",
            election.ackers.join(", ")
        ),
    };
    let mut out = wrap("  ", 4, &format!("{}: {donor}; {acks}", election.candidate));
    out += &wrap("  applied before the promotion: ", 4, &abridged(&election.target));
    if !election.recruits.is_empty() {
        out += &wrap("  receivers confirmed as stopped: ", 4, &election.recruits.join(", "));
    }
    match election.ranking.is_empty() {
        true => out,
        false => out + &ranking(&election.ranking, paint),
    }
}

fn step(step: &StepDocument) -> String {
    let mut out = wrap(
        &format!("  {:<6} {:<10} ", step.id, super::step::state(&step.state)),
        20,
        &abridged(&step.sentence),
    );
    for run in &step.runs {
        let took = run.took_us.map_or_else(
            || "no end recorded".into(),
            |us| format!("took {}", ms(i64::try_from(us).unwrap_or(i64::MAX))),
        );
        // The line names the state already.
        let evidence = match run.error.as_deref().unwrap_or(&run.evidence) {
            "" => String::new(),
            evidence => format!(": {evidence}"),
        };
        let end = run
            .ended_at_us
            .map(|us| format!(", until {}", ms(i64::try_from(us).unwrap_or(i64::MAX))))
            .unwrap_or_default();
        let text = format!(
            "{} in term {}, {took}{end}{evidence}",
            super::step::state(&run.state),
            run.term
        );
        out +=
            &wrap(&" ".repeat(20), 22, &if run.error.is_some() { text } else { abridged(&text) });
    }
    out
}

fn timeline(report: &ReportDocument, paint: Paint) -> String {
    let mut out = String::new();
    let mut term = None;
    // The section above has the steps.
    let is_step = |what: &str| {
        report
            .steps
            .iter()
            .any(|it| what.strip_prefix(&it.sentence).is_some_and(|it| it.starts_with(": ")))
    };
    for moment in report.timeline.iter().filter(|it| !is_step(&it.what)) {
        let at = moment.at_us.map_or_else(|| "?".into(), ms);
        let mut what = moment.what.clone();
        if term.is_some_and(|term| term != moment.term) {
            what += &format!(" (new leader, term {})", moment.term);
        }
        term = Some(moment.term);
        out += &wrap(&format!("{}  ", paint.faint(&format!("{at:>11}"))), 15, &what);
    }
    out
}
