//! What is put right outside attempts: returning servers, a restarted primary, misplaced
//! addresses. One chore per server at a time, each a step in the record like any other.

use std::collections::BTreeMap;

use super::{
    ackers, classify, forgetful, gate, harden, lease, order, places, rejoin, requirement, stage,
    view::{ClusterView, FRESH, Move, View},
};
use crate::{
    model::{
        Applier, ClusterName, Family, Findings, GtidSet, Micros, Mode, Mono, Outcome, Receiver,
        Regime, ReplicaFacts, RestartPolicy, Saved, ServerDefinition, ServerFacts, ServerName,
        StepKind, StepRecord, Term, Vip,
    },
    state::{ClusterState, Command, GroupState, Member, Planned, Standing},
    step::goal::is_fatal,
};

/// Pause before a failed chore is tried again.
const RETRY: Micros = Micros(3_000_000);

/// A replica that lags more than this is no home for readers.
const READER_LAG_SECONDS: u64 = 30;

/// A server younger than this was restarted: a primary that is read-only, if nobody saw it before;
/// a replica whose threads are off.
const YOUNG_SECONDS: u64 = 600;

/// Moves for a cluster without an open attempt.
pub fn next(view: &View, cluster: &ClusterState, seen: &ClusterView, term: Term) -> Vec<Move> {
    let mut moves = Vec::new();
    match cluster.primary() {
        None => moves.extend(adopt(view, cluster, seen)),
        // What looks astray may be the others' work.
        Some(_) if seen.rival.is_some() => {}
        Some(primary) => {
            moves.extend(identify(view, cluster, seen));
            moves.extend(lease::withdraw(view, cluster, seen));
            for server in cluster.definition.servers.iter().map(|server| &server.name) {
                moves.extend(chore(view, cluster, seen, primary, server, term));
            }
        }
    }
    moves
}

/// In `best_effort` mode a dead server is the primary, too: it does not answer, nobody takes writes, and
/// all others name it as their source. So MHA finds a master that died before its manager began.
fn dead_primary<'c>(
    view: &View,
    cluster: &'c ClusterState,
    seen: &ClusterView,
) -> Option<&'c ServerName> {
    let facts = |server: &ServerDefinition| seen.facts(&server.name, view.now, FRESH);
    let servers = &cluster.definition.servers;
    let mut silent = servers.iter().filter(|server| facts(server).is_none());
    let (Some(dead), None) = (silent.next(), silent.next()) else { return None };
    // A look that has not ended says nothing.
    let is_tried = seen.observations.get(&dead.name).is_some_and(|look| look.seen.is_err());
    let follows = |server: &ServerDefinition| {
        let link = facts(server).and_then(|facts| facts.replica.as_ref());
        link.is_some_and(|link| (&*link.source_host, link.source_port) == (&*dead.host, dead.port))
    };
    // Without GTIDs all that others have is told by places in its log: whose it is has to be known.
    let is_comparable = servers.iter().filter_map(facts).all(|facts| !facts.has_no_gtids())
        || source_of_all(view, seen).is_some();
    let is_followed = servers.iter().filter(|server| server.name != dead.name).all(follows);
    let is_allowed = cluster.definition.mode == Mode::BestEffort;
    (is_allowed && is_tried && is_followed && is_comparable).then_some(&dead.name)
}

/// The identity of the one server that all others follow without GTIDs, by their own word.
fn source_of_all(view: &View, seen: &ClusterView) -> Option<String> {
    let reached = seen.observations.keys().filter_map(|name| seen.facts(name, view.now, FRESH));
    let mut sources = reached.map(|facts| {
        let link = facts.replica.as_ref().filter(|_| facts.goes_by_place());
        link.map(|link| link.source_uuid.as_str()).unwrap_or_default()
    });
    let first = sources.next().filter(|uuid| !uuid.is_empty())?;
    sources.all(|uuid| uuid == first).then(|| first.to_owned())
}

/// Exactly one server takes writes and every other one that is reached follows it.
pub fn discover(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
) -> Result<ServerName, String> {
    if let Some(who) = &seen.rival {
        return Err(format!("another manager looks after it: {who}"));
    }
    if let Some(dead) = dead_primary(view, cluster, seen) {
        return Ok(dead.clone());
    }
    let mut writable = Vec::new();
    for server in &cluster.definition.servers {
        match seen.facts(&server.name, view.now, FRESH) {
            None => return Err(format!("{} was not reached yet", server.name)),
            Some(facts) if facts.is_writable() && is_head(view, cluster, seen, (server, facts)) => {
                writable.push(server);
            }
            Some(_) => {}
        }
    }
    let known = |name| Some((name, &seen.facts(name, view.now, FRESH)?.uuid));
    let names = || cluster.definition.servers.iter().map(|server| &server.name);
    let known: Vec<_> = names().filter_map(known).collect();
    for (at, (name, uuid)) in known.iter().enumerate() {
        if let Some((other, _)) = known[..at].iter().find(|(_, other)| other == uuid) {
            return Err(format!("{other} and {name} are one and the same server: {uuid}"));
        }
    }
    of_one_family(view, cluster, seen)?;
    let is_odd = |facts: &ServerFacts| places::is_odd(view, cluster, seen, facts);
    let without = names().find(|name| seen.facts(name, view.now, FRESH).is_some_and(is_odd));
    if let Some(name) = without {
        return Err(match places::are_all(view, cluster, seen) {
            true => places::NO_QUORUM.into(),
            false => format!("{name} runs without gtid_mode = ON: nobody could tell what it has"),
        });
    }
    let primary = match &writable[..] {
        [one] => *one,
        [] => return Err(closed(view, cluster, seen)),
        many => {
            let names: Vec<&str> = many.iter().map(|server| server.name.as_str()).collect();
            return Err(format!("several servers take writes: {}", names.join(", ")));
        }
    };
    for server in cluster.definition.servers.iter().filter(|s| s.name != primary.name) {
        let facts = seen.facts(&server.name, view.now, FRESH);
        let source = facts.and_then(|facts| facts.replica.as_ref());
        let source = source.map(|replica| (replica.source_host.as_str(), replica.source_port));
        if source != Some((&*primary.host, primary.port)) {
            let found = source.map_or("nobody".into(), |(host, port)| format!("{host}:{port}"));
            return Err(format!(
                "{} takes writes, but {} follows {found} instead of {}:{}",
                primary.name, server.name, primary.host, primary.port
            ));
        }
    }
    Ok(primary.name.clone())
}

/// It has no source, or one that is closed and follows it in turn: of a pair of primaries it is the one that is
/// used.
fn is_head(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    (server, facts): (&ServerDefinition, &ServerFacts),
) -> bool {
    let Some(link) = &facts.replica else { return true };
    let other = cluster.definition.server_at(&link.source_host, link.source_port);
    let theirs = other.and_then(|other| seen.facts(&other.name, view.now, FRESH));
    let follows = |theirs: &ServerFacts| {
        let link = theirs.replica.as_ref();
        link.is_some_and(|it| (&*it.source_host, it.source_port) == (&*server.host, server.port))
    };
    theirs.is_some_and(|it| !it.is_writable() && follows(it))
}

/// No server takes writes, or has no source: which one is followed by the others?
fn closed(view: &View, cluster: &ClusterState, seen: &ClusterView) -> String {
    let servers = &cluster.definition.servers;
    let open = servers.iter().find_map(|server| {
        let facts = seen.facts(&server.name, view.now, FRESH).filter(|it| it.is_writable())?;
        Some((&server.name, facts.replica.as_ref()?))
    });
    if let Some((name, link)) = open {
        return format!(
            "{name} takes writes and replicates from {}:{}: wanted a primary without a source. If it needs \
             none, say STOP REPLICA; RESET REPLICA ALL there (STOP SLAVE; RESET SLAVE ALL)",
            link.source_host, link.source_port
        );
    }
    let links = servers.iter().filter_map(|server| {
        let facts = seen.facts(&server.name, view.now, FRESH)?;
        Some((server, facts.replica.as_ref()))
    });
    let mut heads = links.clone().filter(|(_, link)| link.is_none()).map(|(server, _)| server);
    let follows = |head: &ServerDefinition| {
        let sources = links.clone().filter_map(|(_, link)| link);
        sources
            .into_iter()
            .all(|link| (&*link.source_host, link.source_port) == (&*head.host, head.port))
    };
    match (heads.next(), heads.next()) {
        (Some(head), None) if follows(head) => format!(
            "no server takes writes: the others follow {name}, which is read-only. If it is to be the \
             primary, say SET GLOBAL read_only = OFF there",
            name = head.name
        ),
        (_, _) => "no server takes writes".into(),
    }
}

/// All servers that are reached are of one family, and of one that the mode is for.
fn of_one_family(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Result<(), String> {
    let servers = cluster.definition.servers.iter().map(|server| &server.name);
    let mut known = servers.filter_map(|name| Some((name, seen.facts(name, view.now, FRESH)?)));
    let Some((first, facts)) = known.next() else { return Ok(()) };
    let family = facts.family();
    if let Some((other, theirs)) = known.find(|(_, theirs)| theirs.family() != family) {
        let (ours, theirs) = (facts.product(), theirs.product());
        return Err(format!(
            "{first} runs {ours} and {other} {theirs}: servers of one cluster are of one family"
        ));
    }
    match (cluster.definition.mode, family) {
        (Mode::Quorum, Family::MariaDb) => Err(requirement::NO_QUORUM.into()),
        (Mode::Quorum | Mode::Fenced | Mode::BestEffort, _) => Ok(()),
    }
}

fn adopt(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
    adoption(view, cluster, seen).ok().map(propose)
}

/// The command that makes the primary that is found the agreed one.
///
/// # Errors
/// As [`discover`].
pub fn adoption(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
) -> Result<Command, String> {
    let primary = discover(view, cluster, seen)?;
    let uuids = seen
        .observations
        .iter()
        .filter_map(|(name, look)| Some((name.clone(), look.seen.as_ref().ok()?.uuid.clone())));
    // What a dead one had nobody knows; it is read from its disk, if that can be.
    let executed = seen.facts(&primary, view.now, FRESH).map(|facts| {
        // Without GTIDs one of a pair tells its place in the other's log, which it is about to forget.
        let own = facts.log_end.as_ref().filter(|_| facts.replica.is_some());
        own.and_then(|end| GtidSet::before(&facts.uuid, end))
            .unwrap_or_else(|| facts.executed.clone())
    });
    let mut uuids: BTreeMap<_, _> = uuids.collect();
    if let Some(source) = source_of_all(view, seen).filter(|_| executed.is_none()) {
        uuids.insert(primary.clone(), source);
    }
    let cluster = name(cluster);
    Ok(Command::Adopt { cluster, primary, executed: executed.unwrap_or_default(), uuids })
}

fn identify(view: &View, cluster: &ClusterState, seen: &ClusterView) -> Option<Move> {
    let unknown = cluster.members.iter().filter(|(_, member)| member.uuid.is_none());
    // One at a time: of two that are the same server the first is taken for itself.
    let uuids: BTreeMap<_, _> = unknown
        .filter_map(|(name, _)| Some((name, seen.facts(name, view.now, FRESH)?)))
        .filter(|(name, facts)| is_itself(cluster, name, facts))
        .map(|(name, facts)| (name.clone(), facts.uuid.clone()))
        .take(1)
        .collect();
    (!uuids.is_empty()).then(|| propose(Command::Identify { cluster: name(cluster), uuids }))
}

/// The chore that one server needs, planned or run.
fn chore(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    server: &ServerName,
    term: Term,
) -> Option<Move> {
    let present = cluster.chores.get(server);
    let Some(wanted) = wanted(view, cluster, seen, primary, server) else {
        if let Some(step) = present.filter(|step| is_left_over(view, cluster, seen, step)) {
            return Some(propose(Command::DropChore { cluster: name(cluster), step: step.id }));
        }
        // What a person asked for comes last, and is not tried for ever.
        let asked = present.filter(|step| harden::is_asked_for(&step.goal));
        let asked = asked.filter(|step| step.runs.len() < harden::RUNS);
        let asked = asked.filter(|step| harden::is_next(cluster, seen, step));
        return asked.and_then(|step| order::due(view, cluster, seen, step, term, RETRY));
    };
    match (present, wanted) {
        (_, Wanted::Quarantine(errant)) => Some(propose(Command::Quarantine {
            cluster: name(cluster),
            epoch: cluster.epoch,
            server: server.clone(),
            errant,
        })),
        (Some(step), Wanted::Step(goal)) if step.goal == goal => {
            let again = order::due(view, cluster, seen, step, term, RETRY);
            let is_overtaken = again.is_some() && is_overtaken(cluster, step);
            if is_overtaken { Some(plan(cluster, server, goal)) } else { again }
        }
        (Some(step), Wanted::Step(_)) if seen.running.contains_key(&step.id) => None,
        (_, Wanted::Step(goal)) => Some(plan(cluster, server, goal)),
    }
}

fn plan(cluster: &ClusterState, server: &ServerName, goal: StepKind) -> Move {
    let planned = Planned { target: server.clone(), goal };
    propose(Command::PlanChore { cluster: name(cluster), epoch: cluster.epoch, planned })
}

/// It failed, and steps were numbered after it, one of which may have come by at its host, to drop an
/// address there: what has a lower number is refused from then on (SAFETY invariant 6).
fn is_overtaken(cluster: &ClusterState, step: &StepRecord) -> bool {
    step.goal.is_remote() && step.has_failed() && cluster.next_seq > step.id.seq + 1
}

/// A chore that nobody needs: its leader was lost in it, or an address that could not be taken stands
/// elsewhere by now. On record it would look as if it ran, and keep away what a person asks for.
fn is_left_over(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    step: &StepRecord,
) -> bool {
    let is_open = step.runs.last().is_none_or(|run| run.outcome.is_none());
    let is_over = match &step.goal {
        StepKind::TakeVip { vip } => seen.vips.contains_key(&vip.address),
        // Why another one failed is of use to whoever looks.
        goal => is_open && !harden::is_asked_for(goal),
    };
    let member = cluster.members.get(&step.target);
    let is_calm = seen.doubt.is_none() && cluster.pause.is_none();
    let is_reached = seen.facts(&step.target, view.now, FRESH).is_some();
    is_over
        && is_calm
        && member.is_some_and(|member| member.standing == Standing::Member)
        && (is_reached && is_seen_as_it_is(cluster, seen, &step.target))
        && !seen.running.contains_key(&step.id)
}

/// No step has changed a server since it was looked at.
fn is_seen_as_it_is(cluster: &ClusterState, seen: &ClusterView, server: &ServerName) -> bool {
    let is_ending = seen.running.keys().any(|step| cluster.step(*step).is_none());
    let look = seen.observations.get(server);
    !is_ending && look.is_some_and(|look| seen.ended.values().all(|ended| look.at >= *ended))
}

enum Wanted {
    Step(StepKind),
    Quarantine(GtidSet),
}

fn wanted(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    server: &ServerName,
) -> Option<Wanted> {
    let Some(facts) = seen.facts(server, view.now, FRESH) else {
        return start(cluster, server);
    };
    if !is_seen_as_it_is(cluster, seen, server) {
        return None;
    }
    let member = cluster.members.get(server)?;
    if !is_itself(cluster, server, facts) {
        return None; // another server behind this address: a person must look
    }
    if server == primary {
        let goal = primary_goal(view, cluster, seen, facts);
        let goal = goal.or_else(|| reader_goal(view, cluster, seen, server));
        return goal.map(Wanted::Step);
    }
    // Begun and not ended, its server may be cut off from its clients: it is ended first.
    let is_half_harmless = cluster.chores.get(server).is_some_and(|chore| {
        chore.goal == StepKind::MakeReadOnly && !chore.runs.is_empty() && facts.offline
    });
    if facts.is_writable() || is_half_harmless {
        return Some(Wanted::Step(StepKind::MakeReadOnly));
    }
    if member.left_out.is_some() {
        return leave(view, cluster, seen, primary, (server, facts)).map(Wanted::Step);
    }
    match &member.standing {
        Standing::Member => {
            let astray = stray(view, cluster, seen, primary, (server, facts));
            let goal = || {
                let locked = ackers::let_in(view, cluster, seen, server, facts);
                locked.or_else(|| reader_goal(view, cluster, seen, server)).map(Wanted::Step)
            };
            astray.or_else(goal)
        }
        Standing::Quarantined { errant, findings, saved } => {
            let may = former(view, cluster, seen, primary, (server, facts), true)?;
            let copy = saved.as_ref();
            let rebuild = || rebuild(view, cluster, seen, server);
            quarantined(cluster, server, (errant, findings.as_ref(), copy), may)
                .or_else(|| rebuild().map(Wanted::Step))
        }
        Standing::Former { vips_dropped } => {
            former(view, cluster, seen, primary, (server, facts), *vips_dropped)
        }
    }
}

/// A member that does not replicate as it should: after its restart, which leaves it without
/// threads, after an undone attempt, or because the definition changed. Pausing the cluster keeps
/// it as it is.
fn stray(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<Wanted> {
    let source = cluster.definition.server(primary)?;
    let is_astray = match &facts.replica {
        // A person has pointed it elsewhere.
        None if !facts.conditions.outside_channels.is_empty() => is_half_linked(cluster, server),
        None => true,
        Some(replica) => {
            let is_behind_it =
                (&*replica.source_host, replica.source_port) == (&*source.host, source.port);
            let is_lost = facts.has_lost_its_place();
            let is_broken = matches!(replica.applier, Applier::Broken { .. }) && !is_lost
                || replica.receiver_error.as_ref().is_some_and(|(code, _)| is_fatal(*code));
            if is_behind_it && is_broken {
                return None; // a person must look
            }
            let is_stopped = replica.receiver == Receiver::Off || replica.applier != Applier::On;
            if is_stopped && is_behind_it && !is_lost && !may_be_ours(cluster, server, facts) {
                return None; // somebody stopped it on purpose
            }
            let is_running = !is_stopped;
            let flag = facts.semi_sync.as_ref().map(|semi_sync| semi_sync.replica_enabled);
            let is_acker = is_acker(view, cluster, seen, primary, server);
            let is_logged = cluster.regime().is_some_and(|r| r.ackers.contains(server));
            let is_flagged = cluster.definition.mode != Mode::Quorum
                || flag.is_none_or(|on| on == is_acker)
                    && is_logged == is_acker
                    && !ackers::is_flagged_in_vain(view, seen, (server, facts), is_acker);
            let is_shut_out = ackers::is_shut_out(view, cluster, seen, primary, (server, facts));
            // Whatever became of the step that was changing it, the change is finished. A person's own
            // step stays on record with why it failed.
            let chore = cluster.chores.get(server);
            let is_asked = chore.is_some_and(|chore| harden::is_asked_for(&chore.goal));
            let is_half = is_half_linked(cluster, server) && !is_asked;
            !(is_behind_it && is_running && is_flagged) || is_shut_out || is_half
        }
    };
    let may = cluster.definition.policy.rejoin && cluster.pause.is_none() && seen.doubt.is_none();
    match is_astray && may {
        true => follow_or_quarantine(view, cluster, seen, primary, (server, facts)),
        false => None,
    }
}

/// A server that its operator works on: it acknowledges no more, as long as the others are enough,
/// and readers are sent elsewhere. Whatever else it lacks waits until it is wanted back.
fn leave(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<StepKind> {
    let source = cluster.definition.server(primary)?;
    let is_behind_it = facts.replica.as_ref().is_some_and(|replica| {
        replica.receiver == Receiver::On
            && (&*replica.source_host, replica.source_port) == (&*source.host, source.port)
    });
    let acknowledges = facts.semi_sync.as_ref().is_some_and(|it| it.replica_enabled);
    let is_logged = cluster.regime().is_some_and(|regime| regime.ackers.contains(server));
    let is_acker = is_acker(view, cluster, seen, primary, server);
    if is_behind_it && !is_acker && (acknowledges || is_logged) {
        return Some(stage::follow(cluster, seen, (server, primary), false));
    }
    reader_goal(view, cluster, seen, server)
}

/// Whether threads that are off may be off because of a restart, because of an attempt of ours that
/// could not put everything back, or because of a step whose leader was lost in the middle; otherwise a
/// person stopped them.
fn may_be_ours(cluster: &ClusterState, server: &ServerName, facts: &ServerFacts) -> bool {
    let last = cluster.last_closed().and_then(|attempt| attempt.outcome.as_ref());
    let is_unfinished =
        matches!(last, Some(Outcome::Aborted { unfinished, .. }) if !unfinished.is_empty());
    // After RESET REPLICA a link by position begins at the source's oldest binary log, and repeats it.
    let is_reset = |link: &ReplicaFacts| !link.auto_position && link.read_to.file.is_empty();
    let is_left_off_by_restart = facts.uptime_seconds < YOUNG_SECONDS
        && !facts.conditions.were_threads_switched
        && !facts.replica.as_ref().is_some_and(is_reset);
    is_left_off_by_restart || is_unfinished || is_half_linked(cluster, server)
}

fn is_half_linked(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.members.get(server).is_some_and(|member| member.is_half_linked)
}

/// Whether this server is to acknowledge the primary's commits: by the definition, or because it
/// does now and without it the others that do would be too few.
fn is_acker(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    server: &ServerName,
) -> bool {
    let wanted = cluster.definition.ackers_of(primary);
    let acknowledges = |name: &&ServerName| ackers::acknowledges(view, cluster, seen, name);
    let is_needed = || {
        cluster.regime().is_some_and(|regime| {
            let others = wanted.intersection(&regime.ackers).filter(acknowledges);
            regime.ackers.contains(server) && others.count() < regime.acks as usize
        })
    };
    let is_in = cluster.members.get(server).is_some_and(|member| member.left_out.is_none());
    cluster.definition.mode == Mode::Quorum && (is_in && wanted.contains(server) || is_needed())
}

/// Behind the primary, unless it has transactions that the primary lacks.
fn follow_or_quarantine(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<Wanted> {
    let theirs = seen.facts(primary, view.now, FRESH)?;
    if theirs.has_no_gtids() != facts.has_no_gtids() {
        return None; // they cannot be compared: a person must look
    }
    // Put back to an older copy, it would never get what it has numbered itself: a server skips
    // what it finds to be its own. A person must make it anew.
    let own = theirs.executed.of_origins(&[&facts.uuid]);
    if !own.is_subset(&facts.received()) {
        return None;
    }
    if has_no_place(view, cluster, seen, facts).is_some() {
        return None; // it could not be told where to go on: a person must look
    }
    let errant = errant(theirs, facts);
    Some(match errant.is_empty() {
        false => Wanted::Quarantine(errant),
        true => {
            let is_acker = is_acker(view, cluster, seen, primary, server);
            Wanted::Step(stage::follow(cluster, seen, (server, primary), is_acker))
        }
    })
}

/// A former primary, read-only by now: its addresses gone, then a replica if it is clean.
fn former(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
    vips_dropped: bool,
) -> Option<Wanted> {
    let has_ssh = cluster.definition.server(server).is_some_and(|s| s.ssh.is_some());
    // Tried once; what cannot be dropped does not keep the server out.
    let was_tried = cluster
        .chores
        .get(server)
        .is_some_and(|chore| matches!(chore.goal, StepKind::Follow { .. }) || chore.has_failed());
    if !vips_dropped && has_ssh && !cluster.vips().is_empty() && !was_tried {
        return Some(Wanted::Step(StepKind::DropVips { vips: cluster.vips() }));
    }
    // One that restarted may wait for this very server to acknowledge before it is opened again.
    let is_open = cluster.regime().is_some_and(|regime| regime.is_open);
    seen.facts(primary, view.now, FRESH)
        .filter(|facts| facts.is_writable() || is_open && !has_lost(view, cluster, seen, facts))?;
    let wanted = follow_or_quarantine(view, cluster, seen, primary, (server, facts))?;
    let is_wanted = cluster.members.get(server).is_some_and(|member| member.rejoin.is_some());
    match (&wanted, cluster.definition.policy.rejoin || is_wanted) {
        (Wanted::Quarantine(_), _) | (Wanted::Step(_), true) => Some(wanted),
        (Wanted::Step(_), false) => None,
    }
}

/// An operator has agreed to what is discarded, and it is saved.
fn rebuild(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> Option<StepKind> {
    let wish = cluster.members.get(server)?.rejoin.as_ref()?;
    if !rejoin::holders(view, cluster, seen, server, &wish.extra).is_empty() {
        return None;
    }
    let donor = rejoin::donor(view, cluster, seen, server)?;
    Some(StepKind::Rebuild { donor, extra: wish.extra.clone() })
}

fn is_being_rebuilt(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.members.get(server).is_some_and(|member| member.rejoin.is_some())
}

/// A server that an operator wants back and that does not answer: a fence holds it, or it stopped itself
/// to be rebuilt and nothing has started it again.
fn start(cluster: &ClusterState, server: &ServerName) -> Option<Wanted> {
    let defined = cluster.definition.server(server)?;
    let member = cluster.members.get(server)?;
    let wish = member.rejoin.as_ref()?;
    let chore = cluster.chores.get(server);
    let is_down = match chore.map(|chore| &chore.goal) {
        Some(StepKind::Rebuild { .. }) => chore.is_some_and(StepRecord::has_failed),
        Some(StepKind::StartServer) => true,
        Some(_) | None => matches!(member.standing, Standing::Former { .. }) && !wish.is_started,
    };
    (is_down && rejoin::can_start(defined)).then_some(Wanted::Step(StepKind::StartServer))
}

/// A quarantined server: back in if it is clean by now (rebuilt, or its transactions have found
/// their way into the primary); what it has is judged, then copied to files.
fn quarantined(
    cluster: &ClusterState,
    server: &ServerName,
    (known, findings, saved): (&GtidSet, Option<&Findings>, Option<&Saved>),
    may: Wanted,
) -> Option<Wanted> {
    let has_ssh = cluster.definition.server(server).is_some_and(|s| s.ssh.is_some());
    // By places nobody tells which transactions these are: they stay where they are, in its own log.
    let findings = findings.filter(|_| !known.is_of_places());
    match (may, findings) {
        // Rebuilt, its donor's source has to be forgotten first.
        (Wanted::Step(_), Some(_)) if is_being_rebuilt(cluster, server) => None,
        (Wanted::Step(goal), _) => Some(Wanted::Step(goal)),
        (Wanted::Quarantine(errant), _) if !errant.is_subset(known) => {
            Some(Wanted::Quarantine(errant))
        }
        (Wanted::Quarantine(_), Some(found)) if saved.is_none() && has_ssh => {
            let (extra, files) = (known.clone(), found.files.clone());
            Some(Wanted::Step(StepKind::SaveExtra { extra, files }))
        }
        (Wanted::Quarantine(_), Some(_)) => None,
        (Wanted::Quarantine(_), None) if known.is_of_places() => None,
        (Wanted::Quarantine(_), None) => {
            let suspicion = classify::by_record(cluster, server, known);
            Some(Wanted::Step(StepKind::Examine { extra: known.clone(), suspicion }))
        }
    }
}

/// What a server has and its primary lacks. The two looks are of different moments: what the primary
/// itself wrote in between is not errant.
pub fn errant(primary: &ServerFacts, server: &ServerFacts) -> GtidSet {
    let extra = server.received().minus(&primary.executed);
    let extra = extra.minus(&extra.of_origins(&[&primary.uuid]));
    // An outside source that feeds this server alone is no part of the cluster's data.
    let outside = server.received_from_outside();
    match outside.common(&primary.executed).is_empty() && server.replica.is_some() {
        true => extra.minus(&outside),
        false => extra,
    }
}

/// Its source was the primary before, runs still with the same log, and had more when the present one took
/// over.
fn can_read_on(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    facts: &ServerFacts,
    theirs: &ServerFacts,
) -> bool {
    facts.replica.as_ref().is_some_and(|link| {
        let is_reached = |name| {
            seen.facts(name, view.now, FRESH).is_some_and(|source| source.uuid == link.source_uuid)
        };
        let joint = theirs.executed.place_in(&link.source_uuid);
        joint.is_some_and(|joint| joint.is_beyond(&link.applied_to))
            && seen.observations.keys().any(is_reached)
            && order::readable(cluster, seen).contains(&link.source_uuid)
    })
}

/// Without GTIDs: it follows a former primary that is a clean replica by now, on past where the new one took
/// over. What it has from that log since is the new primary's, and no transaction of its own.
fn is_chained(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    facts: &ServerFacts,
    theirs: &ServerFacts,
) -> bool {
    facts.replica.as_ref().filter(|_| facts.goes_by_place()).is_some_and(|link| {
        let joint = theirs.executed.place_in(&link.source_uuid);
        let is_past = joint.is_some_and(|joint| link.applied_to.is_beyond(&joint));
        let is_clean = |(name, member): (&ServerName, &Member)| {
            let source = seen.facts(name, view.now, FRESH).filter(|it| it.uuid == link.source_uuid);
            let source = source.filter(|it| it.read_only && member.standing == Standing::Member);
            let above = source.and_then(|it| it.replica.as_ref());
            above.is_some_and(|above| above.source_uuid == theirs.uuid)
        };
        is_past && cluster.members.iter().any(is_clean)
    })
}

/// Why a server that is not behind the primary cannot be put there: it lacks something of a
/// former primary's log, or nobody knows how that goes on in the primary's. `None`: it can.
pub fn has_no_place(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    facts: &ServerFacts,
) -> Option<String> {
    if !facts.goes_by_place() {
        return forgetful::is_stranded(view, cluster, seen, facts);
    }
    let primary = cluster.primary().filter(|_| cluster.attempt.is_none())?;
    let theirs = seen.facts(primary, view.now, FRESH).filter(|theirs| theirs.goes_by_place())?;
    if is_chained(view, cluster, seen, facts, theirs) {
        return Some(format!(
            "it follows a replica of {primary}, and nobody can tell where in the log of {primary} it stands: it \
             is left there. To put it behind {primary}, let both come level while nothing is written"
        ));
    }
    let is_behind = facts.replica.as_ref().is_some_and(|link| link.source_uuid == theirs.uuid);
    let is_told = is_behind
        || facts.executed.place_in(&theirs.uuid).is_some()
        || can_read_on(view, cluster, seen, facts, theirs);
    (!is_told && errant(theirs, facts).is_empty()).then(|| {
        format!(
            "it has the log of a former primary up to {}, and nobody can bring it what {primary} had by \
             then: make it anew from a copy of {primary}, and put it behind {primary} there",
            facts.executed
        )
    })
}

/// Without GTIDs: its promotion was cut short before it was on record where its log goes on from the old one's,
/// and perhaps before it forgot its source.
fn lacks_joint(regime: &Regime, facts: &ServerFacts) -> bool {
    facts.goes_by_place()
        && regime.base.is_of_places()
        && (facts.replica.is_some() || !regime.base.is_subset(&facts.executed))
}

/// What the primary itself needs.
fn primary_goal(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    facts: &ServerFacts,
) -> Option<StepKind> {
    let regime = cluster.regime()?;
    let is_known = view.group.format >= GroupState::JOINS_LATE;
    if is_known && !regime.is_open && facts.read_only && lacks_joint(regime, facts) {
        return Some(StepKind::Detach);
    }
    let is_to_be_opened = match regime.is_open {
        true => is_restarted(facts, seen.seen_writable, view.now),
        // Its promotion was not completed.
        false => facts.read_only && !facts.offline && !facts.replica_is_running(),
    };
    // One that is to be replaced and cannot be is better opened again than left read-only.
    let is_to_be_kept = || match cluster.definition.policy.primary_restarted {
        RestartPolicy::Reopen => true,
        RestartPolicy::Failover => {
            gate::without_keys(view, cluster, seen).iter().any(|refusal| !refusal.is_passing())
        }
    };
    let is_to_be_opened = is_to_be_opened && !has_lost(view, cluster, seen, facts);
    let was_closed =
        is_left_closed(cluster, seen) || is_closed_by_guard(view, cluster, seen, facts);
    if was_closed && !facts.is_writable() && !facts.replica_is_running() {
        return Some(StepKind::Reopen { acks: regime.acks });
    }
    if is_to_be_opened && (!regime.is_open || is_to_be_kept()) && cluster.pause.is_none() {
        // It waits for ackers, and one that asks for it may have been locked out before.
        let acks = regime.acks.min(ackers::wanted(view, cluster, seen));
        let is_short = ackers::present(view, cluster, seen) < acks as usize;
        let locked = ackers::let_in(view, cluster, seen, &regime.primary, facts);
        if let Some(goal) = locked.filter(|_| is_short) {
            return Some(goal);
        }
        return Some(StepKind::OpenForWrites {
            acks,
            ackers: regime.ackers.clone(),
            recruits: Default::default(),
        });
    }
    if let Some(goal) = ackers::goal(view, cluster, seen, facts).filter(|_| facts.is_writable()) {
        return Some(goal);
    }
    // A primary in doubt may be dying: its address is a matter of the failover then.
    let vip = cluster.definition.writer.as_ref().filter(|_| seen.doubt.is_none());
    let uuid = cluster.members.get(&regime.primary)?.uuid.as_ref();
    let has_ssh = cluster.definition.server(&regime.primary).is_some_and(|s| s.ssh.is_some());
    let is_elsewhere =
        |vip: &&Vip| seen.vips.get(&vip.address).is_some_and(|at| at.as_ref().ok() != uuid);
    let vip = vip.filter(is_elsewhere).filter(|_| facts.is_writable() && has_ssh);
    let takes = vip.map(|vip| StepKind::TakeVip { vip: vip.clone() });
    let duties = cluster.duties_due(&regime.primary).filter(|_| facts.is_writable());
    let duties = || duties.map(|duties| StepKind::TakeDuties { duties: duties.clone() });
    takes.or_else(duties).or_else(|| is_of_pair(cluster, facts).then_some(StepKind::Detach))
}

/// It replicates from a member, as one of a pair of primaries: as long as it does, nobody could tell it from a
/// replica once it is restarted.
fn is_of_pair(cluster: &ClusterState, facts: &ServerFacts) -> bool {
    let is_member = facts.replica.as_ref().is_some_and(|link| {
        cluster.definition.server_at(&link.source_host, link.source_port).is_some()
    });
    is_member && facts.is_writable() && cluster.pause.is_none()
}

/// Its lease had run out, as no majority of the managers was to be reached from its host; now it has one
/// again.
fn is_closed_by_guard(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    facts: &ServerFacts,
) -> bool {
    let guard = cluster.primary().and_then(|name| cluster.members.get(name)?.guard.as_ref());
    guard.is_some_and(|guard| guard.has_closed) && !has_lost(view, cluster, seen, facts)
}

/// An undone switchover could not open the primary again, and it was not seen open since.
fn is_left_closed(cluster: &ClusterState, seen: &ClusterView) -> bool {
    let last = cluster.last_closed().filter(|attempt| {
        matches!(attempt.outcome, Some(Outcome::Aborted { .. }))
            && Some(&attempt.old_primary) == cluster.primary()
    });
    let mut steps = last.into_iter().flat_map(|attempt| &attempt.steps);
    let is_unmet = |goal: &StepKind| matches!(goal, StepKind::Reopen { .. });
    steps.any(|step| is_unmet(&step.goal) && step.met().is_none())
        && seen.seen_writable.is_none_or(|at| seen.aborted_at.is_some_and(|undone| at < undone))
}

/// A primary that takes no writes lacks what a reached server has from it, or what it had itself when
/// it was established: its disk lost it, or it was put back to an older copy. Opened, it would
/// number new transactions like those that it lost.
pub fn has_lost(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    facts: &ServerFacts,
) -> bool {
    // Places say nothing once its transactions have GTIDs.
    let base = cluster.regime().map(|regime| &regime.base);
    let base = base.filter(|base| base.is_of_places() == facts.has_no_gtids());
    base.is_some_and(|base| !base.is_subset(&facts.executed))
        || has_lost_its_own(view, cluster, seen, facts)
}

/// A server lacks transactions that it numbered itself and a reached server has. It takes none with
/// its own server id from others.
/// **Source:** MySQL manual, option `replicate-same-server-id`.
pub fn has_lost_its_own(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    facts: &ServerFacts,
) -> bool {
    let others = cluster.definition.servers.iter().map(|server| &server.name);
    let others = others.filter_map(|name| seen.facts(name, view.now, FRESH));
    let others = others.filter(|other| other.has_no_gtids() == facts.has_no_gtids());
    let mut theirs = others.map(|other| other.received().of_origins(&[&facts.uuid]));
    theirs.any(|set| !set.is_subset(&facts.executed))
}

/// What a server owes the readers' addresses: each stands on a healthy replica, or on the primary
/// where there is none. It stays where it is as long as that is right.
fn reader_goal(
    view: &View,
    cluster: &ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> Option<StepKind> {
    cluster.definition.server(server)?.ssh.as_ref()?;
    let homes = reader_homes(view, cluster, seen);
    let uuid = known_uuid(cluster, server)?;
    for (number, vip) in cluster.definition.readers.iter().enumerate() {
        let home = homes.get(number % homes.len().max(1));
        match seen.vips.get(&vip.address) {
            Some(Ok(at)) if at == uuid && !homes.contains(&server) && !homes.is_empty() => {
                return Some(StepKind::DropVips { vips: vec![vip.clone()] });
            }
            Some(Err(_)) if home == Some(&server) => {
                return Some(StepKind::TakeVip { vip: vip.clone() });
            }
            Some(Ok(_) | Err(_)) | None => {}
        }
    }
    None
}

/// Servers that readers may be sent to, in the definition's order.
pub fn reader_homes<'a>(
    view: &View,
    cluster: &'a ClusterState,
    seen: &ClusterView,
) -> Vec<&'a ServerName> {
    let names = || cluster.definition.servers.iter().map(|server| &server.name);
    let is_member = |name: &&ServerName| {
        let member = cluster.members.get(*name);
        member.is_some_and(|it| it.standing == Standing::Member && it.left_out.is_none())
    };
    let replicates = |name: &&ServerName| {
        let replica = seen.facts(name, view.now, FRESH).and_then(|facts| facts.replica.as_ref());
        replica.is_some_and(|replica| {
            replica.receiver == Receiver::On
                && replica.applier == Applier::On
                && replica.lag_seconds.is_some_and(|lag| lag <= READER_LAG_SECONDS)
        })
    };
    let primary = cluster.primary();
    let replicas = names().filter(|name| Some(*name) != primary);
    let healthy: Vec<_> = replicas.filter(is_member).filter(replicates).collect();
    if !healthy.is_empty() {
        return healthy;
    }
    let is_open = |name: &&ServerName| {
        seen.facts(name, view.now, FRESH).is_some_and(ServerFacts::is_writable)
    };
    names().filter(|name| Some(*name) == primary).filter(is_open).collect()
}

/// A primary found read-only that nobody made so: it restarted after it was last seen writable, or
/// it is so young that it restarted in any case.
pub fn is_restarted(facts: &ServerFacts, seen_writable: Option<Mono>, now: Mono) -> bool {
    if facts.is_writable() || facts.offline || facts.replica_is_running() {
        return false;
    }
    match seen_writable {
        Some(at) => facts.uptime_seconds <= now.since(at).0 / 1_000_000 + 1,
        None => facts.uptime_seconds < YOUNG_SECONDS,
    }
}

impl ServerFacts {
    /// It replicates from somebody right now.
    pub fn replica_is_running(&self) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.receiver != Receiver::Off)
    }
}

fn name(cluster: &ClusterState) -> ClusterName {
    cluster.definition.name.clone()
}

fn propose(command: Command) -> Move {
    Move::Propose { command: Box::new(command) }
}

/// Whether what was found is the server that was first seen under this name; as long as none was,
/// whether it is no other member.
pub fn is_itself(cluster: &ClusterState, server: &ServerName, found: &ServerFacts) -> bool {
    match known_uuid(cluster, server) {
        Some(known) => known == found.uuid,
        None => namesake(cluster, server, &found.uuid).is_none(),
    }
}

/// Another member with that identity.
pub fn namesake<'a>(
    cluster: &'a ClusterState,
    server: &ServerName,
    uuid: &str,
) -> Option<&'a ServerName> {
    let mut others = cluster.members.keys().filter(|other| *other != server);
    others.find(|other| known_uuid(cluster, other) == Some(uuid))
}

/// The identity that a member was first seen with.
pub fn known_uuid<'a>(cluster: &'a ClusterState, server: &ServerName) -> Option<&'a str> {
    cluster.members.get(server).and_then(|member: &Member| member.uuid.as_deref())
}
