//! The status and the list of clusters.

use conclave_core::decide::rules::status::protection::Level;

use super::{
    layout::{Paint, ago, columns, reason, wrap},
    protection::{self, level, once},
    safe::safe_copy,
    step::one_step,
    tree::tree,
};
use crate::{
    api::document::{
        AttemptDocument, BallotDocument, ClusterDocument, ClusterListDocument, GroupDocument,
        Headline, Health, ManagerDocument, ProblemDocument, ReasonDocument, Situation,
        StatusDocument, WayBackDocument,
    },
    api::kind::{ManagerRole, Reason, Vote},
    clock::utc,
};

const NO_CLUSTER: &str = "no cluster is configured yet; add one with `conclave cluster apply FILE`";

/// Whether the clusters are protected, then one cluster in detail or several on one line each, then the
/// managers.
pub fn status(status: &StatusDocument, paint: Paint) -> String {
    render(status, paint, true)
}

/// [`status`], without the details that need no attention.
pub fn glance(status: &StatusDocument, paint: Paint) -> String {
    render(status, paint, false)
}

fn render(status: &StatusDocument, paint: Paint, is_verbose: bool) -> String {
    let mut status = safe_copy(status);
    crate::api::build::protection::complete(&mut status);
    let status = &status;
    // The health is that of the exit code, which includes the managers.
    let is_of_managers =
        status.clusters.iter().map(|it| it.health).max().unwrap_or(Health::Ok) < status.health;
    let whose = if is_of_managers { " (managers)" } else { "" };
    let first =
        status.clusters.iter().filter(|it| it.headline.is_some()).max_by_key(|it| it.health);
    let label = match &status.clusters[..] {
        [one] if !is_of_managers && status.is_complete => label(one, paint),
        _ => health(status.health, paint),
    };
    let mut out =
        match (&status.clusters[..], first.and_then(|it| it.headline.as_ref().zip(Some(&it.name))))
        {
            ([] | [_, _, ..], _) if status.group.headline.is_some() => {
                let told = |it: &Headline| {
                    format!("{}   {label}\n{}\n", paint.bad(&it.cause), paint.strong(&it.remedy))
                };
                status.group.headline.iter().map(told).collect()
            }
            ([_], Some((headline, _))) => format!(
                "{}   {label}{whose}\n{}\n",
                answer(status, paint),
                paint.strong(&headline.remedy)
            ),
            (_, Some((headline, name))) if headline.situation == Situation::Outage => {
                format!(
                    "{}: {}   {label}\n{}\n{}\n",
                    paint.bad(name),
                    headline.cause,
                    paint.strong(&headline.remedy),
                    answer(status, paint)
                )
            }
            (_, _) => format!("{}   {label}{whose}\n", answer(status, paint)),
        };
    // The first line has the cause.
    let own = format!("this is only the local view of manager {}", status.seen_by);
    let is_told = status.group.headline.is_some() && !status.is_complete;
    out += &notice(if is_told { &own } else { &status.notice }, paint);
    match &status.clusters[..] {
        [] => {}
        [one] => out += &format!("\n{}", cluster(one, paint, is_verbose)),
        [_, _, ..] => out += &format!("\n{}", overview(status, paint)),
    }
    match is_verbose {
        true => out + "\n" + &group(&status.group, paint),
        false => out + &apart(status.health != Health::Ok, group_line(status, paint)),
    }
}

fn group_line(status: &StatusDocument, paint: Paint) -> String {
    let group = &status.group;
    let mode = if let [one] = &status.clusters[..] {
        format!("{} mode; ", one.mode)
    } else {
        String::new()
    };
    let each: Vec<String> =
        group.managers.iter().map(|it| format!("m{} {}", it.id, it.role)).collect();
    let line = wrap(
        &format!("  {mode}managers: "),
        6,
        &if each.is_empty() { "none".into() } else { each.join(", ") },
    );
    line + &warnings(group, paint)
}

fn warnings(group: &GroupDocument, paint: Paint) -> String {
    let is_told = |it: &&String| group.headline.as_ref().is_some_and(|top| top.cause == **it);
    group
        .warnings
        .iter()
        .filter(|it| !is_told(it))
        .map(|it| wrap(&format!("  {} ", paint.odd("!")), 4, it))
        .collect()
}

/// Whether an operator's maintenance is the only reason for a warning.
fn is_planned(cluster: &ClusterDocument) -> bool {
    cluster.problems.is_empty()
        && cluster.headline.as_ref().is_some_and(|it| it.situation == Situation::Maintenance)
}

fn label(cluster: &ClusterDocument, paint: Paint) -> String {
    if is_planned(cluster) { paint.strong("MAINTENANCE") } else { health(cluster.health, paint) }
}

/// The first line.
fn answer(status: &StatusDocument, paint: Paint) -> String {
    match &status.clusters[..] {
        [] if status.group.id.is_empty() => "no cluster is protected".into(),
        [] => NO_CLUSTER.into(),
        [one] => {
            let why = one.protection.as_ref().map_or("", |it| &it.why);
            let words = protection::words(&format!("{} is ", one.name), one, paint);
            format!("{words}: {why}{}", recent_failover(one, status.wall_ms))
        }
        many => {
            let count = many.iter().filter(|it| level(it) == Level::Full).count();
            let verb = if count == 1 { "is" } else { "are" };
            paint.strong(&format!("{count} of {} clusters {verb} protected", many.len()))
        }
    }
}

/// The first line names a failover for a day. In an outage, the present cause matters more.
fn recent_failover(cluster: &ClusterDocument, wall_ms: u64) -> String {
    let age_s = cluster.failed_over_wall_ms.map(|at| wall_ms.saturating_sub(at) / 1000);
    let age_s = age_s.filter(|it| {
        *it < 86_400 && cluster.health != Health::Critical && cluster.attempt.is_none()
    });
    let primary = cluster.primary.as_deref().unwrap_or_default();
    age_s
        .map(|it| {
            let loss = match (cluster.is_loss_ruled_out, cluster.loss_form.as_deref()) {
                (Some(true), _) => ", and lost no acknowledged write",
                (_, Some("not_examined")) => {
                    ", and has not yet examined the old primary's last commits"
                }
                (_, Some("lost")) => ", and may have lost writes (`conclave report` names them)",
                (Some(false), _) => ", and may have lost writes (see `conclave report`)",
                (None, _) => "",
            };
            format!(
                "; failed over to {primary} {} ago{loss}",
                conclave_core::model::reason::left(it)
            )
        })
        .unwrap_or_default()
}

/// Says that the leader did not answer; empty if it did.
pub(super) fn notice(notice: &str, paint: Paint) -> String {
    match notice.is_empty() {
        true => String::new(),
        false => wrap(&paint.bad("INCOMPLETE VIEW: "), 4, notice),
    }
}

/// One line for each cluster, the worst first.
fn overview(status: &StatusDocument, paint: Paint) -> String {
    let mut all: Vec<_> = status.clusters.iter().collect();
    all.sort_by_key(|it| (std::cmp::Reverse(it.health), level(it)));
    let head = ["CLUSTER", "HEALTH", "PROTECTION", "PRIMARY", "MODE", "REASONS"];
    let mut rows = vec![head.map(|word| paint.faint(word)).to_vec()];
    rows.extend(all.iter().map(|cluster| {
        vec![
            cluster.name.clone(),
            label(cluster, paint),
            protection::words("", cluster, paint),
            cluster.primary.clone().unwrap_or_else(|| "none yet".into()),
            cluster.mode.clone(),
            first_code(cluster),
        ]
    }));
    let table: String = columns(2, &rows).into_iter().map(|line| line + "\n").collect();
    let worst = all.first().map_or("", |cluster| &cluster.name);
    format!("{table}  For details, name a cluster: `conclave status {worst}`\n")
}

/// The most urgent code of a cluster, and the number of other codes.
fn first_code(cluster: &ClusterDocument) -> String {
    let problems = |is_critical| {
        cluster.problems.iter().filter(move |it| it.is_critical == is_critical).map(|it| &it.reason)
    };
    let all = problems(true).chain(protection::refusals(&cluster.forecasts)).chain(problems(false));
    match &once(all.map(|reason| reason.code.as_str()))[..] {
        [] => String::new(),
        [one] => (*one).to_owned(),
        [first, more @ ..] => format!("{first} +{} more", more.len()),
    }
}

/// The clusters in one line each.
pub fn list(list: &ClusterListDocument, paint: Paint) -> String {
    if list.clusters.is_empty() {
        return format!("{NO_CLUSTER}\n");
    }
    let list = &safe_copy(list);
    let head = ["CLUSTER", "MODE", "EPOCH", "VERSION", "PRIMARY", "SERVERS", ""];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(list.clusters.iter().map(|line| {
        vec![
            line.name.clone(),
            line.mode.clone(),
            line.epoch.to_string(),
            line.version.to_string(),
            line.primary.clone().unwrap_or_else(|| "none yet".into()),
            line.servers.to_string(),
            if line.is_paused { "paused".into() } else { String::new() },
        ]
    }));
    let mut lines = columns(0, &rows).into_iter();
    let head = lines.next().map(|head| paint.faint(&head));
    head.into_iter().chain(lines).map(|line| line + "\n").collect()
}

pub(super) fn health(health: Health, paint: Paint) -> String {
    match health {
        Health::Ok => paint.good("OK"),
        Health::Warning => paint.odd("WARNING"),
        Health::Critical => paint.bad("CRITICAL"),
        Health::Unknown => paint.bad("UNKNOWN"),
    }
}

fn group(group: &GroupDocument, paint: Paint) -> String {
    let leader = match group.leader {
        Some(leader) => format!("leader m{leader}"),
        None => "no leader".into(),
    };
    let voters = group.managers.iter().filter(|manager| manager.is_voter).count();
    let mut out = format!(
        "{}   {leader}   term {}   {voters} voters, quorum {}   Raft log {}   {}\n",
        paint.strong("managers"),
        group.term,
        group.quorum,
        number(group.applied),
        health(group.health, paint)
    );
    let rows: Vec<Vec<String>> = group.managers.iter().map(manager).collect();
    for line in columns(2, &rows) {
        out += &line;
        out += "\n";
    }
    let stretch = |it: &ManagerDocument| Some(format!("{:.1}x on m{}", it.probe_stretch?, it.id));
    let stretched: Vec<String> = group.managers.iter().filter_map(stretch).collect();
    if !stretched.is_empty() {
        out += &wrap("  routine probes are stretched: ", 4, &stretched.join(", "));
    }
    out + &warnings(group, paint)
}

fn manager(manager: &ManagerDocument) -> Vec<String> {
    let heard = match (ManagerRole::of(&manager.role), manager.heard_us) {
        // A warning below the table says when a silent manager last answered.
        (Some(ManagerRole::Leader | ManagerRole::Unknown | ManagerRole::Silent), _) | (_, None) => {
            String::new()
        }
        (_, Some(us)) => format!("answered {}", ago(us)),
    };
    vec![
        format!("m{}", manager.id),
        manager.role.clone(),
        manager.address.clone(),
        format!("rack {}", manager.rack),
        format!("log {}", number(manager.last_log)),
        heard,
    ]
}

fn number(number: Option<u64>) -> String {
    number.map_or_else(|| "-".into(), |number| number.to_string())
}

fn cluster(cluster: &ClusterDocument, paint: Paint, is_verbose: bool) -> String {
    let primary = cluster.primary.clone().unwrap_or_else(|| "none yet".into());
    let mut out = format!(
        "{}   mode {}   epoch {}   version {}   primary {primary}   {}\n",
        paint.strong(&cluster.name),
        cluster.mode,
        cluster.epoch,
        cluster.version,
        label(cluster, paint)
    );
    if !is_verbose {
        out.clear();
    }
    // During a failover, its steps take the place of the forecasts.
    let forecasts = if cluster.attempt.is_some() { &[] } else { &cluster.forecasts[..] };
    // Once the primary has stopped answering, a further fault is no concern.
    let has_failed = cluster.servers.iter().any(|it| it.name == primary && !it.is_reached);
    let mut refusals =
        protection::refusals(forecasts.get(..1).filter(|_| has_failed).unwrap_or(forecasts));
    // The first line has this cause.
    refusals.retain(|it| !it.is(Reason::NoQuorum));
    // Their remedies would tell the operator to repair the server that is being maintained.
    refusals.retain(|it| {
        !is_planned(cluster) || !it.is(Reason::TooFewAckers) && !it.is(Reason::NoCandidate)
    });
    // The first two lines name the command to run first, or the wait. `conclave explain` lists the refusals.
    if level(cluster) == Level::Checking
        || cluster.headline.as_ref().is_some_and(|it| it.situation == Situation::Setup)
    {
        refusals.clear();
    }
    // The first two lines name the server whose return ends these refusals.
    let situation = cluster.headline.as_ref().map(|it| it.situation).filter(|_| !is_verbose);
    let is_healing = situation == Some(Situation::Healing);
    if is_healing || situation == Some(Situation::Rejoin) {
        let ending = [
            Reason::TooFewAckers,
            Reason::NoCandidate,
            Reason::NoCoverage,
            Reason::LastFailoverInterval,
        ];
        refusals.retain(|it| !ending.into_iter().any(|reason| it.is(reason)));
    }
    let is_told = |reason| refusals.iter().any(|refusal| refusal.is(reason));
    if let Some(by) = cluster.paused.as_ref().filter(|_| !is_told(Reason::Paused)) {
        out += &wrap(&format!("  {} ", paint.odd("PAUSED")), 4, &format!("by {by}"));
    }
    if !cluster.automatic && !is_told(Reason::NotAutomatic) {
        let text = "an operator must start each failover";
        out += &wrap(&format!("  {} ", paint.odd("NOT AUTOMATIC")), 4, text);
    }
    out += &problems(&untold(cluster, is_verbose), paint);
    out += &apart(!cluster.problems.is_empty(), tree(cluster, paint));
    out += &super::witness::summary(&cluster.witnesses)
        .filter(|_| !is_verbose)
        .unwrap_or_else(|| super::witness::table(&cluster.witnesses, paint));
    for vip in &cluster.vips {
        let place = match &vip.at {
            Some(server) if vip.role == "writer" && *server != primary => {
                format!("last seen on {server}, which is not the primary")
            }
            Some(server) => format!("on {server}"),
            None => vip.why.clone(),
        };
        out += &wrap(&format!("  {} VIP {}: ", vip.role, vip.address), 6, &place);
    }
    out.extend(cluster.publishers.iter().map(super::publisher::line));
    out.extend(cluster.proxies.iter().map(super::proxy::line));
    if is_verbose || cluster.ballots.iter().any(|it| !it.is(Vote::Up)) {
        out += &ballots(&cluster.ballots, &primary);
    }
    if let Some(open) = &cluster.attempt {
        out += &attempt(open, paint);
    }
    out += &super::routine::lines(cluster);
    out += &super::verify::lines(cluster);
    for repair in cluster.repairs.iter().filter(|it| !is_healing || it.progress.is_some()) {
        out += &wrap("  repair: ", 10, &one_step(repair));
    }
    if let Some(last) = &cluster.last_attempt {
        let text = format!("{}, {}: {}", last.id, utc(last.opened_wall_ms), last.outcome);
        out += &wrap("  last report: ", 15, &text);
    }
    if !(is_healing && cluster.ends_interval_when_healed) {
        out += &countdown(cluster.interval_left_s, &refusals);
    }
    // The first line has an outcome that all faults share.
    if is_verbose
        || !has_failed
            && once(forecasts.iter().filter(|it| !it.awaits_probes).map(|it| &it.to)).len() > 1
        || forecasts.iter().any(|it| !it.failing_publishers.is_empty())
    {
        out += &apart(!forecasts.is_empty(), protection::forecasts(forecasts, paint));
    }
    // Without healing, an operator expects to act after a crash.
    let is_news = |it: &&WayBackDocument| {
        is_verbose || cluster.health == Health::Ok && (it.way != "person" || cluster.heals)
    };
    if let Some(way) = cluster.way_back.as_ref().filter(is_news) {
        out += &wrap(&format!("  after a crash of {}: ", way.server), 6, &way.why);
    }
    // The operator follows the remedies above first.
    let has_remedy = !is_verbose && (cluster.headline.is_some() || !cluster.problems.is_empty());
    let mut last_heading = String::new();
    for it in refusals {
        let heading = protection::heading(forecasts, it);
        if heading != last_heading {
            out += &format!("\n  {heading}:\n");
            last_heading = heading;
        }
        let shown = ReasonDocument {
            remedy: if has_remedy { String::new() } else { it.remedy.clone() },
            ..it.clone()
        };
        out += &protection::refusal(&shown, &cluster.problems);
    }
    // Notes would distract from an outage.
    if cluster.health != Health::Critical && cluster.attempt.is_none() {
        out += &apart(
            !cluster.notes.is_empty(),
            cluster.notes.iter().map(|it| reason(2, "", it)).collect(),
        );
    }
    out + &super::witness::hint(cluster)
}

/// The problems. One that the first two lines have with its remedy keeps only its code.
fn untold(cluster: &ClusterDocument, is_verbose: bool) -> Vec<ProblemDocument> {
    let first_line = cluster.protection.as_ref().map_or("", |it| &it.why);
    let is_told = |it: &ReasonDocument| {
        !is_verbose
            && first_line.contains(&it.sentence)
            && cluster.headline.as_ref().is_some_and(|top| top.remedy == it.remedy)
    };
    let shown = |it: &ProblemDocument| ProblemDocument {
        is_consequence: it.is_consequence || is_told(&it.reason),
        ..it.clone()
    };
    cluster.problems.iter().map(shown).collect()
}

/// The text, after an empty line if `is_wanted`.
fn apart(is_wanted: bool, text: String) -> String {
    if is_wanted { format!("\n{text}") } else { text }
}

/// The rest of the last-failover interval, unless one of the refusals gives it.
pub(super) fn countdown(left_s: u64, refusals: &[&ReasonDocument]) -> String {
    if left_s == 0 || refusals.iter().any(|it| it.is(Reason::LastFailoverInterval)) {
        return String::new();
    }
    let left = conclave_core::model::reason::left(left_s);
    format!("  last-failover interval: the next automatic failover is allowed in {left}\n")
}

/// Problems with their remedies, the critical ones first. Neighbours with the same remedy share it.
pub(super) fn problems(problems: &[ProblemDocument], paint: Paint) -> String {
    let (folded, mut all): (Vec<_>, Vec<_>) =
        once(problems).into_iter().partition(|it| it.is_consequence);
    all.sort_by_key(|problem| !problem.is_critical);
    let of_code = |code: &String| {
        let servers = once(
            folded
                .iter()
                .filter(|it| it.reason.code == *code)
                .filter_map(|it| it.reason.server.as_deref()),
        );
        if servers.is_empty() { code.clone() } else { format!("{code} ({})", servers.join(", ")) }
    };
    let codes: Vec<String> =
        once(folded.iter().map(|it| &it.reason.code)).into_iter().map(of_code).collect();
    let mut out = if codes.is_empty() {
        String::new()
    } else {
        wrap("  from the same cause: ", 6, &codes.join(", "))
    };
    let folded = std::mem::take(&mut out);
    for (at, problem) in all.iter().enumerate() {
        let word = if problem.is_critical { paint.bad("CRITICAL") } else { paint.odd("WARNING") };
        let mut shown = problem.reason.clone();
        if all.get(at + 1).is_some_and(|next| next.reason.remedy == shown.remedy) {
            shown.remedy.clear();
        }
        out += &reason(2, &format!("{word} "), &shown);
    }
    out + &folded
}

/// The managers' newest votes, with the evidence for each vote other than up.
pub(super) fn ballots(ballots: &[BallotDocument], primary: &str) -> String {
    if ballots.is_empty() {
        return String::new();
    }
    let vote = |ballot: &BallotDocument| match ballot.age_us.filter(|_| !ballot.is(Vote::Up)) {
        Some(_) => format!("m{} {} ({})", ballot.manager, ballot.answer, ballot.evidence),
        None => format!("m{} {}", ballot.manager, ballot.answer),
    };
    let votes: Vec<String> = ballots.iter().map(vote).collect();
    wrap(&format!("  health votes on {primary}: "), 6, &votes.join(", "))
}

fn attempt(attempt: &AttemptDocument, paint: Paint) -> String {
    let text = format!("in stage {}, started by {}: {}", attempt.stage, attempt.by, attempt.cause);
    let word = if attempt.is_switchover() { "SWITCHING OVER" } else { "FAILING OVER" };
    let mut out = apart(true, wrap(&format!("  {} {} ", paint.bad(word), attempt.id), 6, &text));
    for step in &attempt.steps {
        out += &wrap("      ", 10, &one_step(step));
    }
    out
}
