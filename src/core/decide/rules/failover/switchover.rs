//! May a live primary be replaced, as an operator requests? Every reason against it at once, before
//! anything is touched.

use std::collections::BTreeSet;

use super::{candidate, coverage, gate, prospect, ranking, stage};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            server::{backlog, chain, errant, fitness, member, places, requirement},
        },
        view::{ClusterView, FRESH, Move, OperatorRequest, View, place},
    },
    model::{
        Applier, Assumption, Busy, Destination, Family, GtidSet, Micros, MissingRows, Receiver,
        Refusal, ServerFacts, ServerName, StepKind, Switchover, Work, majority,
    },
    state::{ClusterState, Planned},
};

/// The same by the applier's own clock, in seconds.
const LAG_SECONDS: u64 = 5;

/// An answer about busy sessions is good for so long.
const SURVEY: Micros = Micros(1_000_000);

/// Pause between two such questions.
const SURVEY_PAUSE: Micros = Micros(500_000);

/// Who would be the new primary: the server asked for, or the best.
pub fn candidate(case: Case<'_>, request: &OperatorRequest) -> Option<ServerName> {
    field(case, request)
        .1
        .best
        .filter(|best| request.wanted.as_ref().is_none_or(|wanted| wanted == best))
}

fn field(case: Case<'_>, request: &OperatorRequest) -> (BTreeSet<ServerName>, candidate::Field) {
    let Case { cluster, .. } = case;
    let mut reached = case.reached();
    reached.retain(|name| {
        let facts = case.facts(name);
        !cluster.is_primary(name)
            && facts.is_some_and(|facts| member::is_itself(cluster, name, facts))
    });
    let received = reached
        .iter()
        .filter_map(|name| Some((name.clone(), case.facts(name)?.received())))
        .collect();
    let mut field = candidate::rank(case, &received, request.wanted.as_ref());
    field.recallable.clear();
    reached.extend(crate::decide::rules::server::witness::standing(case));
    (reached, field)
}

/// Asks who is busy on the primary, while somebody waits for the answer.
pub fn survey(case: Case<'_>) -> Option<Move> {
    survey_for(case, case.seen.request.as_ref())
}

/// [`survey`] for a request that may be the managers' own.
pub fn survey_for(case: Case<'_>, request: Option<&OperatorRequest>) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let is_requested = request.is_some_and(|request| request.switchover.is_some());
    let is_due = seen.last_survey.is_none_or(|at| case.view.now.since(at) >= SURVEY_PAUSE);
    if !(is_requested || seen.is_survey_wanted) || !is_due || cluster.attempt.is_some() {
        return None;
    }
    Some(Move::Survey { place: Box::new(place(cluster, cluster.primary()?)?) })
}

/// Whether the answer about busy sessions that decides is there.
pub fn is_surveyed(view: &View, seen: &ClusterView) -> bool {
    seen.survey.as_ref().is_some_and(|(at, _)| view.now.since(*at) <= SURVEY)
}

/// Reasons against it.
pub fn refusals(case: Case<'_>, request: &OperatorRequest, plan: &Switchover) -> Vec<Refusal> {
    let Case { view, cluster, seen } = case;
    let mut out = gate::own_doubts(view);
    let Some(primary) = cluster.primary() else {
        out.push(Refusal::NoPrimary {
            why: "the managers have not identified a primary yet".into(),
        });
        return out;
    };
    if let Some(open) = &cluster.attempt {
        out.push(Refusal::AttemptOpen { epoch: open.epoch() });
        return out;
    }
    out.extend(cluster.definition.policy.watch_only.then_some(Refusal::WatchOnly));
    out.extend(
        crate::decide::rules::server::owner::rival(case)
            .map(|who| Refusal::OtherManager { who: who.clone() }),
    );
    out.extend(unwell(case, primary, candidate(case, request).as_ref(), plan));
    out.extend(mixed(case));
    let (reached, field) = field(case, request);
    let refused = gate::choice(cluster, &reached, &field, request.wanted.as_ref(), |left| {
        left + usize::from(!plan.leaves_old)
    });
    out.extend(refused);
    if request.wanted.as_ref() == Some(primary) {
        out.retain(|refusal| !matches!(refusal, Refusal::CandidateRefused { .. }));
        let why = "it is already the primary".into();
        out.push(Refusal::CandidateRefused { server: primary.clone(), why });
        return out;
    }
    // A witness with a full disk can still be sealed.
    let sealable = crate::decide::rules::server::witness::holdings(
        case,
        crate::decide::rules::server::fault::Fault::Present,
    )
    .into_keys();
    out.extend(uncovered(cluster, &reached.iter().cloned().chain(sealable).collect()));
    // Who is asked for and unfit is looked at to the end; where nobody is fit, each may be the one.
    let asked = request.wanted.clone().filter(|name| cluster.definition.server(name).is_some());
    let candidate = candidate(case, request).or(asked);
    let concerned = match &candidate {
        Some(candidate) => {
            let ackers = gate::ackers_for(cluster, candidate, &reached, &field);
            ackers.into_iter().chain([candidate.clone()]).collect()
        }
        None => reached,
    };
    if let Some(candidate) = &candidate {
        out.extend(behind(case, primary, (candidate, &field), plan));
        out.extend(differing(case, candidate));
        out.extend(unpublished(case, candidate));
    }
    out.extend(prospect::not_ready(case, &field));
    out.extend(filters(case));
    out.extend(unmet(case, &concerned));
    let followed = candidate.filter(|_| !plan.leaves_old);
    out.extend(followed.and_then(|candidate| older(view, seen, primary, &candidate)));
    out.extend(busy(view, seen, primary, plan));
    if cluster.definition.lets_filters_differ() || are_filters_alike(case, primary) {
        out.retain(|refusal| !matches!(refusal, Refusal::Filters { .. }));
    }
    out.extend(unused_filters(case, primary).filter(|_| !plan.leaves_old));
    out
}

/// Only the loss of the primary is a reason to promote a replica whose rows differ, or are in doubt.
fn differing(case: Case<'_>, server: &ServerName) -> Option<Refusal> {
    let (marks, cluster) = (fitness::of(case, server), &case.cluster.definition.name);
    let reasons = crate::decide::rules::server::doubt::of(case, server);
    let why = match (marks.has_other_rows(), !reasons.is_empty()) {
        (true, _) => format!(
            "{}; if they are the right ones, run `conclave server accept {cluster} {server}`",
            MissingRows::OtherRows.sentence()
        ),
        (_, true) => {
            format!(
                "{}; run `conclave verify {cluster}` first",
                crate::decide::rules::server::doubt::words(&reasons)
            )
        }
        (false, false) => return None,
    };
    Some(Refusal::CandidateRefused { server: server.clone(), why })
}

/// The publishers are the applications' only known route, and none of them works.
fn unpublished(case: Case<'_>, candidate: &ServerName) -> Option<Refusal> {
    let Case { view, cluster, seen } = case;
    let definition = &cluster.definition;
    let has_other_route = definition.writer.is_some()
        || definition.hooks.iter().any(crate::decide::rules::status::note::may_route)
        || definition.policy.assume.contains(&Assumption::ClientRoute)
        || seen.proxies.listed(view.now).next().is_some();
    let error = |it: Destination| Some((seen.publishers.get(&it.name)?.error.as_ref()?, it.name));
    let (error, name) = definition.destinations().map(error).collect::<Option<Vec<_>>>()?.pop()?;
    let why = format!(
        "no publisher works, so the applications would not find it ({name}: {})",
        error.why
    );
    (!has_other_route).then(|| Refusal::CandidateRefused { server: candidate.clone(), why })
}

/// A replication filter that only the primary has takes effect once that server is a replica.
fn unused_filters(case: Case<'_>, primary: &ServerName) -> Option<Refusal> {
    let (_, Ok(survey)) = case.seen.survey.as_ref()? else { return None };
    let what = survey.replication_filters.clone();
    let is_alone = !what.is_empty() && filters(case).is_empty();
    (is_alone && !case.cluster.definition.lets_filters_differ())
        .then(|| Refusal::Filters { server: primary.clone(), what })
}

/// The primary has to be up for a majority, and open.
fn unwell(
    case: Case<'_>,
    primary: &ServerName,
    candidate: Option<&ServerName>,
    plan: &Switchover,
) -> Option<Refusal> {
    let Case { cluster, .. } = case;
    let refuse = |why: String| Some(Refusal::PrimaryNotWell { server: primary.clone(), why });
    let tally = case.seen.tally.as_ref().filter(|tally| tally.primary == *primary);
    let verdict =
        tally.map(|tally| verdict::count(tally, cluster.epoch, &cluster.definition.policy));
    let up = verdict.as_ref().map_or(0, |verdict| verdict.up);
    let needed = majority(case.view.voters.len());
    if up < needed {
        return refuse(format!("is reachable from only {up} managers, and {needed} are needed"));
    }
    match case.facts(primary) {
        None => refuse("does not answer the leader".into()),
        Some(facts) if !member::is_itself(cluster, primary, facts) => {
            refuse("is not the server that was previously at this address".into())
        }
        Some(facts)
            if !facts.is_writable()
                && !crate::decide::rules::server::crash::may_hand_over(case) =>
        {
            refuse("is not writable".into())
        }
        Some(facts) if facts.replica_is_running() && !is_paired(case, facts, candidate, plan) => {
            refuse("replicates itself".into())
        }
        Some(_) => None,
    }
}

/// The primary replicates from a read-only member, as in a master-master pair. Without GTIDs it has no position in
/// any other server's binary log, so it can only go on behind that member.
fn is_paired(
    case: Case<'_>,
    facts: &ServerFacts,
    candidate: Option<&ServerName>,
    plan: &Switchover,
) -> bool {
    let definition = &case.cluster.definition;
    let link = facts.replica.as_ref();
    let partner = link.and_then(|link| definition.server_at(&link.source_host, link.source_port));
    partner.is_some_and(|partner| {
        case.facts(&partner.name).is_some_and(|theirs| theirs.read_only)
            && (!facts.goes_by_place() || plan.leaves_old || candidate == Some(&partner.name))
    })
}

/// All of them can be compared.
fn mixed(case: Case<'_>) -> Option<Refusal> {
    let mut servers = case.cluster.definition.servers.iter().map(|server| &server.name);
    let is_odd = |name: &&ServerName| {
        let facts = case.facts(name);
        facts.is_some_and(|facts| places::is_odd(case, facts))
    };
    let server = servers.find(is_odd)?.clone();
    Some(Refusal::Unsupported { server, what: places::MIXED.into() })
}

/// Enough of the primary's ackers can be kept from acknowledging.
fn uncovered(cluster: &ClusterState, reached: &BTreeSet<ServerName>) -> Option<Refusal> {
    let primary_term = cluster.primary_term().filter(|_| cluster.definition.mode.counts_acks())?;
    (!coverage::is_revoked(primary_term, reached)).then(|| Refusal::NoCoverage {
        reached: primary_term.ackers.intersection(reached).cloned().collect(),
        restarted: Vec::new(),
        ackers: primary_term.ackers.len(),
        acks: primary_term.acks,
    })
}

/// The candidate replicates from the primary, and is close behind. What the choice holds against it
/// is not said again.
fn behind(
    case: Case<'_>,
    primary: &ServerName,
    (candidate, field): (&ServerName, &candidate::Field),
    plan: &Switchover,
) -> Vec<Refusal> {
    let mut out = Vec::new();
    let facts = |name| case.facts(name);
    let Some((theirs, facts)) = facts(primary).zip(facts(candidate)) else { return out };
    let refuse = |why: String| Refusal::CandidateRefused { server: candidate.clone(), why };
    let relay = chain::relay_in_use(case.cluster, primary, (candidate, facts));
    let relay = relay.filter(|relay| chain::path(case, &relay.name).is_some());
    let source = relay.or_else(|| case.cluster.definition.server(primary));
    let link = facts.replica.as_ref().filter(|replica| {
        source
            .is_some_and(|it| (&*it.host, it.port) == (&*replica.source_host, replica.source_port))
    });
    let unsent = match theirs.family() {
        Family::MariaDb => theirs.purged.minus(&facts.received()),
        Family::Mysql => GtidSet::empty(),
    };
    match link {
        None => out.push(refuse(format!("it does not replicate from {primary}"))),
        Some(link) if matches!(link.applier, Applier::Broken { .. }) => {}
        Some(link) if link.receiver != Receiver::On || link.applier != Applier::On => {
            out.push(refuse("its replication is not running".into()));
        }
        Some(_) if !unsent.is_empty() => out.push(refuse(format!(
            "it can never catch up: {primary} has {unsent} in gtid_slave_pos, but not in its binary log. If \
             that domain is a leftover, remove it with SET GLOBAL gtid_slave_pos on {primary}"
        ))),
        Some(link) => {
            let transactions = theirs.executed.minus(&facts.executed).about();
            let is_late = link.lag_seconds.is_none_or(|seconds| seconds > LAG_SECONDS);
            let misses_deadline = backlog::estimate(case, candidate, &theirs.executed) >= plan.deadline_ms;
if transactions > ranking::LAG || is_late && transactions > 0 || misses_deadline {
                let (server, seconds) = (candidate.clone(), link.lag_seconds);
                out.push(Refusal::Lagging { server, transactions, seconds });
            }
        }
    }
    // No outage is at stake, so mode `quorum` waits until errant transactions are resolved. The other replicas would repeat
    // them, and a second `CREATE INDEX` stops an applier.
    let is_eligible = field.best.as_ref() == Some(candidate);
    let unresolved = field
        .tolerated
        .get(candidate)
        .filter(|_| is_eligible && case.cluster.definition.mode.counts_acks())
        .filter(|it| !it.is_subset(&errant::inert(case, candidate)));
    out.extend(unresolved.map(|errant| refuse(format!("errant transactions {errant}"))));
    let own = theirs.executed.of_origins(&[&theirs.uuid]);
    let errant = errant::lasting(case, theirs, (candidate, facts));
    let is_tolerated =
        !case.cluster.definition.mode.keeps_every_write() && errant::is_tolerable(case, &errant);
    if !errant.is_empty()
        && !own.is_empty()
        && !field.errant.contains_key(candidate)
        && !is_tolerated
    {
        out.push(refuse(format!("it has transactions that {primary} lacks: {errant}")));
    }
    out
}

/// Every server has all that the primary writes.
fn filters(case: Case<'_>) -> Vec<Refusal> {
    let servers = case.cluster.definition.servers.iter().map(|server| &server.name);
    let filters = servers.filter_map(|server| {
        let what = &case.facts(server)?.replica.as_ref()?.filters;
        let refusal = || Refusal::Filters { server: server.clone(), what: what.clone() };
        (!what.is_empty()).then(refusal)
    });
    filters.collect()
}

/// All replicas have the same filters, and the binary log filters of the primary. Mode `quorum` allows no filters.
fn are_filters_alike(case: Case<'_>, primary: &ServerName) -> bool {
    let Some((_, Ok(survey))) = &case.seen.survey else { return false };
    let names = case.cluster.definition.servers.iter().map(|server| &server.name);
    let replicas: Vec<&ServerFacts> =
        names.filter(|name| *name != primary).filter_map(|name| case.facts(name)).collect();
    let links = replicas.iter().filter_map(|facts| facts.replica.as_ref());
    let kinds: BTreeSet<&String> = links.map(|link| &link.filters).collect();
    !case.cluster.definition.mode.counts_acks()
        && kinds.len() <= 1
        && replicas.iter().all(|facts| facts.settings.binlog_filters == survey.binlog_filters)
}

/// What `quorum` mode asks of the new primary and of those who will acknowledge to it; and every reached
/// server has to obey.
fn unmet(case: Case<'_>, concerned: &BTreeSet<ServerName>) -> Vec<Refusal> {
    let Case { cluster, .. } = case;
    let needs = cluster.definition.servers.iter().flat_map(|server| {
        let needs = requirement::of(case, server).into_iter();
        let needs = needs.filter(|need| need.is_certain && concerned.contains(&server.name));
        let facts = case.facts(&server.name);
        let needs = needs.chain(facts.and_then(|it| requirement::of_managers(cluster, server, it)));
        needs.map(|need| (server.name.clone(), need.what))
    });
    needs.map(|(server, what)| Refusal::Requirement { server, what }).collect()
}

/// The old primary is to follow, and nobody replicates from a newer server. The choice looks at the
/// replicas.
/// **Source:** MySQL manual, "Replication Compatibility Between MySQL Versions".
fn older(
    view: &View,
    seen: &ClusterView,
    primary: &ServerName,
    candidate: &ServerName,
) -> Option<Refusal> {
    let facts = |name| seen.facts(name, view.now, FRESH);
    let (old, new) = facts(primary).zip(facts(candidate))?;
    (old.release() < new.release()).then(|| Refusal::OlderVersion {
        server: primary.clone(),
        version: old.version.clone(),
        candidate: new.version.clone(),
    })
}

/// Sessions that would lose what they have been at for long; and whoever holds tables locked.
fn busy(view: &View, seen: &ClusterView, primary: &ServerName, plan: &Switchover) -> Vec<Refusal> {
    let survey = match &seen.survey {
        Some((at, Ok(survey))) if view.now.since(*at) <= SURVEY => survey,
        Some((_, Err(why))) => {
            let (server, why) = (primary.clone(), why.clone());
            return vec![Refusal::NotSurveyed { server, why }];
        }
        Some((_, Ok(_))) | None => {
            let (server, why) = (primary.clone(), "it has not answered yet".into());
            return vec![Refusal::NotSurveyed { server, why }];
        }
    };
    let mut out = Vec::new();
    if !survey.binlog_filters.is_empty() {
        let what = survey.binlog_filters.clone();
        out.push(Refusal::Filters { server: primary.clone(), what });
    }
    if !survey.hidden.is_empty() && !plan.cuts {
        out.push(Refusal::NotSurveyed { server: primary.clone(), why: survey.hidden.clone() });
    }
    let long_s = plan.long_s.unwrap_or(Switchover::LONG_SECONDS);
    let is_in_the_way = |busy: &&Busy| busy.what == Work::Locks || busy.seconds >= long_s;
    let mut busy: Vec<&Busy> = survey.busy.iter().filter(is_in_the_way).collect();
    busy.sort_by_key(|busy| busy.rank());
    let sessions: Vec<String> = busy.into_iter().map(Busy::to_string).collect();
    if !sessions.is_empty() && !plan.cuts {
        out.push(Refusal::SessionsInTheWay { server: primary.clone(), sessions });
    }
    out
}

/// The steps of the freeze, if anybody can be promoted.
pub fn steps(case: Case<'_>, request: &OperatorRequest, plan: &Switchover) -> Vec<Planned> {
    let Case { seen, .. } = case;
    let candidate = candidate(case, request);
    let mut steps =
        candidate.map(|it| stage::switch(case.cluster, seen, &it, plan)).unwrap_or_default();
    let goal = StepKind::Hold { limit_ms: case.cluster.definition.policy.proxy_hold_ms };
    let has_proxies = seen.proxies.live(case.view.now).next().is_some();
    let close = steps.iter().position(|it| matches!(it.goal, StepKind::CloseForWrites { .. }));
    if let Some(at) = close.filter(|_| has_proxies) {
        steps.insert(at, Planned { target: steps[at].target.clone(), goal });
    }
    steps
}
