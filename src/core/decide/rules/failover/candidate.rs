//! Chooses the new primary. This file excludes servers and keeps the reasons. [`super::ranking`] orders the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{
    coverage,
    former::{self, Override},
    ranking::{Candidate, Score},
    rescue,
};
use crate::{
    decide::{
        case::Case,
        rules::server::{
            aside, chain,
            check::{self, Effect, Subject},
            doubt, errant, filter,
            fitness::{self, Purpose, Unfit},
            hold, no_log_updates, places, witness, xa,
        },
        view::{ClusterView, OperatorRequest},
    },
    model::{
        Attempt, GtidSet, LinkOptions, MissingRows, Opening, PromotionRule, Ranked,
        ServerDefinition, ServerFacts, ServerName,
    },
    state::{ClusterState, Member, Standing},
};

/// The field of candidates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// All servers but the old primary, best first, with reasons.
    pub ranking: Vec<Ranked>,
    /// The best eligible one.
    pub best: Option<ServerName>,
    /// The union of what they received, errant transactions left out.
    pub target: GtidSet,
    /// Transactions that only one server has and no primary of this cluster numbered.
    pub errant: BTreeMap<ServerName, GtidSet>,
    /// The part of `errant` with which a server may follow the new primary.
    pub tolerated: BTreeMap<ServerName, GtidSet>,
    /// Servers that purge their relay logs once they have applied them.
    pub purging: BTreeSet<ServerName>,
    /// Servers whose binary logs do not hold all that they have received.
    pub partial: BTreeSet<ServerName>,
    /// The best one [`ServerFacts::logs_no_updates`].
    pub levels_all: bool,
    /// Options of the best one's link.
    pub link: Option<LinkOptions>,
    /// The servers without errant transactions that have not rejoined, and may serve if the members are too few.
    pub formers: BTreeSet<ServerName>,
    /// The servers that have purged errant transactions. No replica could connect to one of them.
    pub unfollowable: BTreeSet<ServerName>,
    /// The witnesses that must give the candidate no transaction.
    pub diverged: BTreeSet<ServerName>,
    /// The servers whose binary logs will not have all that they have received. Their appliers are delayed, blocked or stopped,
    /// or may have skipped a transaction that `best` lacks.
    pub held: BTreeSet<ServerName>,
    /// The servers that could follow `best` only if the applier ran that a person holds.
    pub immovable: BTreeSet<ServerName>,
    /// The servers that are set aside, and may acknowledge if the others are too few.
    pub recallable: BTreeSet<ServerName>,
    /// The servers of `tolerated` whose errant transactions change no row.
    pub harmless: BTreeSet<ServerName>,
    /// The witnesses of which one may acknowledge the first commits of `best` alone.
    pub stand_ins: BTreeSet<ServerName>,
    /// The witnesses on the host of `best`, which must not acknowledge its commits alone.
    pub beside: BTreeSet<ServerName>,
}

/// Ranks the servers that `received` names; the others are listed with the reason that they were
/// not reached. `wanted` is an operator's choice.
pub fn rank(
    case: Case<'_>,
    received: &BTreeMap<ServerName, GtidSet>,
    wanted: Option<&ServerName>,
) -> Field {
    rank_for(case, received, Choice { wanted, accepts_loss: false })
}

/// The part of an operator's request that bears on the candidate.
#[derive(Clone, Copy, Default)]
pub(crate) struct Choice<'a> {
    pub(crate) wanted: Option<&'a ServerName>,
    pub(crate) accepts_loss: bool,
}

impl<'a> From<&'a OperatorRequest> for Choice<'a> {
    fn from(request: &'a OperatorRequest) -> Self {
        Self { wanted: request.wanted.as_ref(), accepts_loss: request.accepts_loss }
    }
}

impl<'a> From<&'a Opening> for Choice<'a> {
    fn from(opening: &'a Opening) -> Self {
        Self { wanted: opening.wanted.as_ref(), accepts_loss: opening.accepts_loss }
    }
}

/// [`rank`], for a request that may accept a loss.
pub(crate) fn rank_for(
    case: Case<'_>,
    received: &BTreeMap<ServerName, GtidSet>,
    choice: Choice<'_>,
) -> Field {
    let Choice { wanted, accepts_loss } = choice;
    let Case { cluster, seen, .. } = case;
    let sets: BTreeMap<ServerName, GtidSet> =
        places::comparable(cluster, received.iter()).collect();
    let received = &sets;
    let errant = errants(case, received);
    let flags = Override::of(case, received, accepts_loss);
    let forced =
        wanted.filter(|it| flags.is_given && former::is_last_resort(case, (received, &errant), it));
    let tolerated = errant::tolerated(case, &errant, forced);
    let has_purged = |(name, own): &(&ServerName, &GtidSet)| {
        case.facts(name).is_some_and(|facts| !own.common(&facts.purged).is_empty())
    };
    let unfollowable = errant.iter().filter(has_purged).map(|(name, _)| name.clone()).collect();
    let clean = |(name, set): (&ServerName, &GtidSet)| {
        (name.clone(), errant.get(name).map_or_else(|| set.clone(), |own| set.minus(own)))
    };
    let clean: BTreeMap<ServerName, GtidSet> = received.iter().map(clean).collect();
    let all = GtidSet::union_of(clean.values());
    let givers = clean.iter().filter(|(name, _)| !filter::keeps_to_itself(cluster, seen, name));
    let to_be_had = GtidSet::union_of(givers.map(|(_, set)| set));
    let target = target(cluster, seen, &clean);
    let formers =
        received.keys().filter(|name| !errant.contains_key(*name) && former::may_serve(case, name));
    let formers: BTreeSet<ServerName> = formers.cloned().collect();
    let sets = Sets {
        received,
        errant: &errant,
        tolerated: &tolerated,
        target: &target,
        to_be_had: &to_be_had,
        flags,
    };
    let row = |(order, server): (usize, &ServerDefinition)| {
        let name = &server.name;
        let candidate = Candidate {
            case,
            server,
            facts: case.facts(name),
            order,
            is_wanted: wanted == Some(name),
            is_former: formers.contains(name),
            received: received.get(name),
            errant: errant.get(name),
            all: &all,
        };
        let (score, keys) = candidate.score();
        (score, Ranked { server: name.clone(), against: exclusions(&candidate, &sets), keys })
    };
    let is_primary = |name: &ServerName| {
        cluster.primary_terms.iter().any(|primary_term| primary_term.primary == *name)
    };
    let servers = cluster.definition.servers.iter().enumerate();
    let mut rows: Vec<(Score, Ranked)> =
        servers.filter(|(_, it)| !is_primary(&it.name)).map(row).collect();
    prefer_clean(case, wanted, &sets, &mut rows);
    prefer_whole(case, &mut rows);
    let ranking = sorted(rows);
    let best = ranking.first().filter(|it| it.against.is_empty()).map(|it| it.server.clone());
    let levels_all =
        best.as_ref().and_then(|best| case.facts(best)).is_some_and(ServerFacts::logs_no_updates);
    let partial =
        ranking.iter().map(|it| &it.server).filter(|it| filter::is_partial(cluster, seen, it));
    let partial = partial.cloned().collect();
    let link = best.as_ref().and_then(|best| seen.last_answer(best)?.replica.as_ref());
    let link = link.map(|link| link.options.clone());
    // Transactions from an outside channel keep a server from being promoted, but not from acknowledging.
    let is_fed = |name: &ServerName, set: &GtidSet| {
        seen.last_answer(name).is_some_and(|facts| set.is_subset(&facts.received_from_outside()))
    };
    let errant = errant.into_iter().filter(|(name, set)| !is_fed(name, set)).collect();
    let purging = places::purging(seen);
    let of_best = best.as_ref().and_then(|it| received.get(it));
    let is_held = |name: &&ServerName| {
        case.facts(name)
            .and_then(|it| it.replica.as_ref())
            .is_some_and(|it| it.delay_seconds > 0 || it.applier != crate::model::Applier::On)
            || hold::binds_attempts(cluster, seen, name)
            || crate::decide::rules::server::readiness::blockages(seen, name, case.view.now)
                .next()
                .is_some()
            || of_best.is_some_and(|it| doubt::of_donor(case, name, it).is_some())
    };
    let is_immovable = |name: &&ServerName| {
        let both = seen.last_answer(name).zip(best.as_ref().and_then(|it| seen.last_answer(it)));
        hold::binds_attempts(cluster, seen, name)
            && !both.is_some_and(|(facts, source)| hold::can_move(facts, source))
    };
    let harmless = tolerated.iter().filter(|(name, set)| !errant::may_change_rows(case, name, set));
    Field {
        immovable: received.keys().filter(is_immovable).cloned().collect(),
        harmless: harmless.map(|(name, _)| name.clone()).collect(),
        stand_ins: best.iter().flat_map(|it| witness::stand_ins(case, it)).collect(),
        beside: best.iter().flat_map(|it| witness::beside::of(case, it)).collect(),
        recallable: received.keys().filter(|it| aside::is_recallable(case, it)).cloned().collect(),
        best,
        ranking,
        target,
        errant,
        tolerated,
        purging,
        partial,
        levels_all,
        link,
        formers,
        unfollowable,
        diverged: witness::diverged(cluster, seen),
        held: received.keys().filter(is_held).cloned().collect(),
    }
}

/// The transactions of all servers, as [`Field`] describes them.
struct Sets<'a> {
    received: &'a BTreeMap<ServerName, GtidSet>,
    errant: &'a errant::Errant,
    tolerated: &'a errant::Errant,
    target: &'a GtidSet,
    /// The transactions that a server can pass on.
    to_be_had: &'a GtidSet,
    flags: Override,
}

/// Ranks the servers of one case. The forecasts for several faults mostly reach the same servers, and then share one ranking.
pub(crate) struct Ranker<'a> {
    pub(crate) case: Case<'a>,
    choice: Choice<'a>,
    last: Option<(BTreeMap<ServerName, GtidSet>, Rc<Field>)>,
}

impl<'a> Ranker<'a> {
    pub(crate) fn new(case: Case<'a>, choice: Choice<'a>) -> Self {
        Self { case, choice, last: None }
    }

    pub(crate) fn rank(&mut self, received: &BTreeMap<ServerName, GtidSet>) -> Rc<Field> {
        self.last.take_if(|it| it.0 != *received);
        let rank = || (received.clone(), rank_for(self.case, received, self.choice).into());
        self.last.get_or_insert_with(rank).1.clone()
    }
}

/// The reasons against a server's promotion.
fn exclusions(candidate: &Candidate<'_>, sets: &Sets<'_>) -> Vec<String> {
    let Candidate { case, server, facts, received, is_wanted, .. } = *candidate;
    let (cluster, name) = (case.cluster, &server.name);
    let is_forced = is_wanted && sets.flags.is_given;
    // An operator may prefer the only surviving replica to none, whatever rows it lacks.
    let has_survived =
        received.is_some() && cluster.primary().is_none_or(|it| case.facts(it).is_none());
    let is_only =
        has_survived && sets.received.keys().all(|it| it == name || cluster.is_primary(it));
    // An acker could not connect to a primary that has purged transactions which the acker lacks.
    let lacks_binlog = candidate.has_purged_errant() && cluster.definition.mode.counts_acks();
    let is_tolerated =
        sets.tolerated.contains_key(name) && (!lacks_binlog || has_survived && is_forced);
    let may_be_forced =
        candidate.is_former || former::is_last_resort(case, (sets.received, sets.errant), name);
    let may_return = candidate.is_former && former::may_be_chosen(case, sets.received)
        || may_be_forced && is_forced;
    let mut against = marks(case, name, may_return);
    against.extend(reasons_against(
        cluster,
        server,
        facts,
        received,
        candidate.errant.filter(|_| !is_tolerated),
    ));
    if !(cluster.definition.lets_filters_differ() || is_only && is_forced) {
        against.extend(filter::filtered(cluster, case.seen, name));
    }
    // An operator can end a prepared transaction by hand, but may be unable to repair the audit in time.
    let may_skip_audit = has_survived && xa::is_unread(case, name);
    against.extend(xa::unfinished(case, name).filter(|_| !(may_skip_audit && is_forced)));
    let is_offered = may_be_forced
        || may_skip_audit
        || has_survived && lacks_binlog
        || is_only && filter::is_partial(cluster, case.seen, name);
    if let Some(first) = against.first_mut().filter(|_| is_offered && !is_forced) {
        first.push_str(sets.flags.offer());
    }
    against.extend(places::is_short(cluster, name, sets.target));
    against.extend(received.and_then(|own| no_log_updates::gap(cluster, own, sets.to_be_had)));
    against.extend(readers(cluster, name, sets.received));
    against.extend(behind_filters(case, name));
    if !is_wanted && fitness::of(case, name).has_other_rows() {
        against.push(format!("{} (--to overrides this)", MissingRows::OtherRows.sentence()));
    }
    let must_stay = candidate.policy().stay_in_zone && !is_wanted;
    against.extend(candidate.other_zone().filter(|_| must_stay).map(|(its, primarys)| {
        format!("it is in zone {its}, and stay_in_zone keeps the primary in zone {primarys} (--to overrides this)")
    }));
    let others = sets.received.keys().filter(|other| *other != name);
    let others = others.filter_map(|other| Some((other, case.facts(other)?)));
    against.extend(facts.into_iter().flat_map(|facts| unfollowed(cluster, facts, others.clone())));
    against
}

/// The eligible servers come first. The best one says which criterion has put it ahead of the next one.
fn sorted(mut rows: Vec<(Score, Ranked)>) -> Vec<Ranked> {
    let is_excluded = |row: &(Score, Ranked)| !row.1.against.is_empty();
    rows.sort_by(|a, b| (is_excluded(a), &a.0).cmp(&(is_excluded(b), &b.0)));
    if let [(score, best), next, ..] = &mut rows[..]
        && !is_excluded(next)
    {
        let advantage = score.advantage_over(&next.0);
        best.keys.extend(advantage.map(|why| format!("ahead of {} because {why}", next.1.server)));
    }
    rows.into_iter().map(|(_, ranked)| ranked).collect()
}

/// Rules out the servers with errant transactions if a clean one is eligible. Outside mode `quorum` an operator
/// may still ask for one, and in that mode for the [`rescue::sole_holder`]. Outside mode `best_effort` only an operator can have
/// errant row changes replayed on the other servers.
fn prefer_clean(
    case: Case<'_>,
    wanted: Option<&ServerName>,
    sets: &Sets<'_>,
    rows: &mut [(Score, Ranked)],
) {
    let keeps_every_write = case.cluster.definition.mode.keeps_every_write();
    let clean = rows.iter().map(|(_, it)| it).filter(|it| {
        it.against.is_empty()
            && !sets.errant.contains_key(&it.server)
            && !fitness::of(case, &it.server).has_other_rows()
    });
    let are_in_doubt: Vec<bool> = clean.map(|it| !doubt::of(case, &it.server).is_empty()).collect();
    for (_, ranked) in rows.iter_mut().filter(|(_, it)| it.against.is_empty()) {
        let Some(own) = sets.tolerated.get(&ranked.server) else { continue };
        let sentence = format!("errant transactions {own}");
        let is_wanted = wanted == Some(&ranked.server);
        let is_needed =
            rescue::sole_holder(case.cluster).is_some_and(|(_, it)| *it == ranked.server);
        // A `FLUSH` weighs less than a doubt about the rows.
        let is_whole = !errant::may_change_rows(case, &ranked.server, own)
            && doubt::of(case, &ranked.server).is_empty();
        let has_clean = are_in_doubt.iter().any(|is_in_doubt| !is_in_doubt || !is_whole);
        if has_clean && (!is_wanted || keeps_every_write && !is_needed) {
            ranked.against.push(sentence);
        } else if case.cluster.definition.mode != crate::model::Mode::BestEffort
            && !is_wanted
            && errant::may_change_rows(case, &ranked.server, own)
        {
            ranked.against.push(format!(
                "{sentence} may change rows, and its replicas would replay them (--to overrides this)"
            ));
        } else {
            ranked.keys.insert(0, format!("warning: {sentence}"));
        }
    }
}

/// Rules out the servers that a crash may have cost rows, unless no other server is eligible.
fn prefer_whole(case: Case<'_>, rows: &mut [(Score, Ranked)]) {
    let eligible = rows.iter_mut().map(|(_, it)| it).filter(|it| it.against.is_empty());
    let (doubted, whole): (Vec<_>, Vec<_>) =
        eligible.partition(|it| fitness::of(case, &it.server).may_have_lost_rows());
    for ranked in doubted.into_iter().filter(|_| !whole.is_empty()) {
        ranked.against.push(MissingRows::Crashed.sentence().into());
    }
}

/// What the candidate is to have of what was `received`, before it is given what is on disks.
fn target(
    cluster: &ClusterState,
    view: &ClusterView,
    received: &BTreeMap<ServerName, GtidSet>,
) -> GtidSet {
    let logs = cluster.attempt.as_ref().map(Attempt::logs).unwrap_or_default();
    let on_disks = rescue::held(&GtidSet::empty(), &logs);
    let common = received.values().cloned().reduce(|all, set| all.common(&set)).unwrap_or_default();
    let share = |(name, set): (&ServerName, &GtidSet)| match filter::yields_to_the_disk(
        cluster, view, name,
    ) {
        _ if filter::is_given_up(cluster, view, name) => GtidSet::empty(),
        true if filter::keeps_to_itself(cluster, view, name) => GtidSet::empty(),
        true => common.union(&set.beyond(&common)).minus(&on_disks),
        false => set.clone(),
    };
    GtidSet::union_of(received.iter().map(share))
}

/// The marks that bar the server. `may_return`: it may be promoted before it has rejoined.
fn marks(case: Case<'_>, server: &ServerName, may_return: bool) -> Vec<String> {
    let found = fitness::of(case, server);
    let found = if may_return { found.once_rejoined() } else { found };
    let standing = case.cluster.members.get(server).map(|member| &member.standing);
    let sentence = |mark: Unfit| match (mark, standing) {
        (Unfit::Quarantined, Some(Standing::Quarantined { errant, .. })) => {
            format!("{} {errant}", mark.sentence())
        }
        _ => mark.sentence().into(),
    };
    found.with(fitness::Effect::Bars, Purpose::Candidate).map(sentence).collect()
}

fn reasons_against(
    cluster: &ClusterState,
    server: &ServerDefinition,
    facts: Option<&ServerFacts>,
    received: Option<&GtidSet>,
    errant: Option<&GtidSet>,
) -> Vec<String> {
    let mut out = Vec::new();
    if server.promotion == PromotionRule::Never {
        out.push("it has promotion = \"never\"".into());
    }
    match (received, facts) {
        (None, _) => out.push("not reached".into()),
        (Some(_), None) => out.push("its settings could not be read in time".into()),
        (Some(_), Some(_)) => {}
    }
    if let Some(errant) = errant {
        out.push(format!("errant transactions {errant}"));
    }
    if let Some(facts) = facts {
        let subject = Subject::by_own_answer(cluster, server, facts);
        let unmet = check::unmet(subject, |it| it.effect == Effect::Excludes);
        out.extend(unmet.into_iter().map(|it| it.need.what));
        let is_comparable = facts.goes_by_place()
            && !cluster.definition.mode.counts_acks()
            && received.is_some_and(GtidSet::is_of_places);
        if facts.has_no_gtids() && !is_comparable {
            out.push("gtid_mode is off".into());
        }
    }
    out
}

/// Why the server may lack rows that its relay has not passed on.
fn behind_filters(case: Case<'_>, server: &ServerName) -> Option<String> {
    let relay = chain::filtering_relay(case, server);
    let relay = relay.filter(|_| !case.cluster.definition.lets_filters_differ())?;
    Some(format!("its relay {relay} has replication or binlog filters"))
}

/// A former primary's old replicas that did not come along and were not reached now may still have it
/// for their source: they would acknowledge its commits without being on record (docs/internals/quorum-requirements.md).
fn readers(
    cluster: &ClusterState,
    candidate: &ServerName,
    received: &BTreeMap<ServerName, GtidSet>,
) -> Option<String> {
    if !cluster.definition.mode.counts_acks() {
        return None;
    }
    let is_apart = |(name, member): &(&ServerName, &Member)| {
        member.standing != Standing::Member && !received.contains_key(*name) && *name != candidate
    };
    let mut apart = cluster.members.iter().filter(is_apart).map(|(name, _)| name);
    if cluster.was_primary(candidate) {
        let reader = apart.next()?;
        return Some(format!(
            "it is a former primary, and {reader}, which may still replicate from it, is unreachable"
        ));
    }
    let reader = apart.find(|name| cluster.may_have_left_unrecorded(name))?;
    Some(format!(
        "{reader} is unreachable, and the history does not rule out that it replicates from this server"
    ))
}

/// Members that could not replicate from this server: it is of a newer release than they are, or of
/// another family.
/// **Source:** MySQL manual, "Replication Compatibility Between MySQL Versions".
fn unfollowed<'a>(
    cluster: &ClusterState,
    facts: &ServerFacts,
    others: impl Iterator<Item = (&'a ServerName, &'a ServerFacts)>,
) -> Vec<String> {
    let mine = facts.product();
    let why = others
        .filter(|(name, _)| crate::decide::rules::server::member::is_member(cluster, name))
        .filter_map(|(name, theirs)| {
            let its = theirs.product();
            match theirs.family() == facts.family() {
                false => Some(format!(
                    "{name} could not be its replica: {its} does not replicate from {mine}"
                )),
                true => (theirs.release() < facts.release()).then(|| {
                    format!(
                        "{name} could not be its replica: {its} does not replicate from the newer \
                     {mine}"
                    )
                }),
            }
        });
    why.collect()
}

/// Transactions that one server alone has. Those that a primary of this cluster numbered or sent are not
/// errant: they are its tail. With nothing to compare with, nothing is called errant.
///
/// A server that has not rejoined is compared with the members only. Two such servers may share writes that an earlier
/// failover has given up.
fn errants(
    case: Case<'_>,
    received: &BTreeMap<ServerName, GtidSet>,
) -> BTreeMap<ServerName, GtidSet> {
    let Case { cluster, seen: view, .. } = case;
    let primaries: BTreeSet<_> =
        cluster.primary_terms.iter().map(|primary_term| &primary_term.primary).collect();
    let uuids: Vec<&str> =
        primaries.iter().filter_map(|name| cluster.members.get(*name)?.uuid.as_deref()).collect();
    let seen_on_primaries =
        primaries.iter().filter_map(|name| Some(&view.last_answer(name)?.executed));
    let bases = cluster.primary_terms.iter().map(|primary_term| &primary_term.base);
    let known = GtidSet::union_of(seen_on_primaries.chain(bases)).union(&coverage::committed(case));
    let sent =
        received.iter().map(|(name, set)| errant::from_primary(case, name, &set.minus(&known)));
    let sent = GtidSet::union_of(sent);
    let is_member = |name: &ServerName| {
        cluster.members.get(name).is_some_and(|member| member.standing == Standing::Member)
    };
    let mut out = BTreeMap::new();
    for (name, set) in received.iter().filter(|(_, set)| !set.is_subset(&known)) {
        let others = received.iter().filter(|(other, _)| {
            !chain::share_a_branch(cluster, name, other) && (is_member(name) || is_member(other))
        });
        let baseline = GtidSet::union_of(others.map(|(_, set)| set).chain([&known]));
        if baseline.is_empty() {
            continue;
        }
        let alone = set.minus(&baseline).minus(&sent);
        // The tail of a primary whose identity is unknown may have any origin but the server's own.
        let errant = match cluster.members.get(name).and_then(|it| it.uuid.as_deref()) {
            Some(own) if uuids.len() < primaries.len() => alone.of_origins(&[own]),
            Some(_) | None => alone.minus(&alone.of_origins(&uuids)),
        };
        if !errant.is_empty() {
            out.insert(name.clone(), errant);
        }
    }
    out
}
