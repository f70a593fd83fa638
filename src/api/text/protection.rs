//! Whether a failover would work now: the one-line answer, and the reasons behind it.

use conclave_core::decide::rules::status::protection::Level;

use super::layout::{Paint, reason, width_of, wrap};
use crate::api::{
    build::protection::backlog,
    document::{ClusterDocument, ForecastDocument, ProblemDocument, ReasonDocument},
};

pub(super) fn level(cluster: &ClusterDocument) -> Level {
    cluster.protection.as_ref().map_or(Level::Unknown, |it| Level::of(&it.level))
}

/// The words of the cluster's level after `lead`, in the level's colour.
pub(super) fn words(lead: &str, cluster: &ClusterDocument, paint: Paint) -> String {
    let text = format!("{lead}{}", cluster.protection.as_ref().map_or("", |it| &it.words));
    match level(cluster) {
        Level::Missing | Level::Unknown => paint.bad(&text),
        Level::Changing | Level::AtRisk | Level::Partial => paint.odd(&text),
        Level::Checking => paint.strong(&text),
        Level::Full => paint.good(&text),
    }
}

/// The refusals of all forecasts, each once.
pub(super) fn refusals(forecasts: &[ForecastDocument]) -> Vec<&ReasonDocument> {
    once(forecasts.iter().flat_map(|forecast| &forecast.refusals))
}

/// The heading of one of the [`refusals`]. It names the fault, unless the death of mysqld alone is enough.
pub(super) fn heading(forecasts: &[ForecastDocument], refusal: &ReasonDocument) -> String {
    let faults: Vec<&str> =
        forecasts.iter().filter(|it| it.refusals.contains(refusal)).map(|it| &*it.fault).collect();
    match forecasts.first().is_some_and(|it| it.refusals.contains(refusal)) {
        true => "Reasons that block a failover".into(),
        false => format!("Reasons that apply only if {}", faults.join(", or if ")),
    }
}

/// The items without repetitions, in their order.
pub(super) fn once<T: PartialEq>(all: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut out = Vec::new();
    for item in all {
        if !out.contains(&item) {
            out.push(item);
        }
    }
    out
}

/// A refusal with its remedy. If one of the `problems` above has the same finding, it refers to that.
pub(super) fn refusal(refusal: &ReasonDocument, problems: &[ProblemDocument]) -> String {
    let twin = refusal.code.replacen("gate.", "problem.", 1);
    let repeated = refusal.finding.as_ref().filter(|_| {
        let mut reasons =
            problems.iter().filter(|it| !it.is_consequence).map(|problem| &problem.reason);
        reasons.any(|it| it.code == twin && it.finding == refusal.finding)
    });
    match repeated.and_then(|finding| refusal.sentence.strip_suffix(&format!(": {finding}"))) {
        Some(fact) => wrap("  ", 6, &format!("{}: {fact} (see {twin} above)", refusal.code)),
        None => reason(2, "", refusal),
    }
}

/// The result of each kind of failure. Codes are added only if they differ between the failures.
pub(super) fn forecasts(forecasts: &[ForecastDocument], paint: Paint) -> String {
    let widest = forecasts.iter().map(|it| width_of(&it.fault)).max().unwrap_or(0);
    let refused = forecasts.iter().filter(|it| it.to.is_none());
    let do_reasons_differ = once(refused.map(|it| &it.refusals)).len() > 1;
    let line = |forecast: &ForecastDocument| {
        let gap = " ".repeat(widest - width_of(&forecast.fault) + 2);
        let head = format!("  if {}:{gap}", forecast.fault);
        match &forecast.to {
            Some(to) if !forecast.failing_publishers.is_empty() => {
                let first = format!("{head}{} ", paint.odd(&format!("fails over to {to},")));
                let failing = forecast.failing_publishers.join(", ");
                wrap(&first, width_of(&head), &format!("but cannot update publisher {failing}"))
            }
            Some(to) => format!(
                "{head}{}\n",
                paint.good(&format!("fails over to {to}{}", backlog(forecast)))
            ),
            None if forecast.is_unknown => format!("{head}{}\n", paint.odd("not known")),
            None if forecast.awaits_probes => format!("{head}being checked\n"),
            None if do_reasons_differ => {
                let codes = once(forecast.refusals.iter().map(|it| it.code.as_str())).join(", ");
                let first = format!("{head}{} ", paint.odd("no failover"));
                wrap(&first, width_of(&head), &format!("({codes})"))
            }
            None => format!("{head}{}\n", paint.odd("no failover")),
        }
    };
    forecasts.iter().map(line).collect()
}
