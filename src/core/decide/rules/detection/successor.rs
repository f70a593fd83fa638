//! Finds a primary that a person has promoted. The servers then outrank the record: no repair and no failover begins.

use super::verdict;
use crate::{
    decide::{
        case::Case,
        rules::server::{aside, fault::Fault, member, owner, witness},
        view::View,
    },
    model::{
        ClusterName, GtidSet, Interference, MissingRows, Problem, Receiver, Refusal, ReplicaFacts,
        ServerFacts, ServerName,
    },
    state::{Command, Standing},
};

/// A server that has taken the place of the primary on record.
pub(crate) struct Successor<'a> {
    server: &'a ServerName,
    facts: &'a ServerFacts,
    /// The transactions of the recorded primary that it is known to lack.
    lacks: GtidSet,
    /// The servers that replicate from it.
    followers: Vec<&'a ServerName>,
    /// It is neither a former primary nor quarantined.
    is_member: bool,
}

/// The promoted server, once current probes show that the recorded primary takes no writes.
pub(crate) fn find(case: Case<'_>) -> Option<Successor<'_>> {
    let Case { cluster, seen, .. } = case;
    let is_current = seen.stage.is_none_or(|(stage, since)| {
        let mut answers = seen.observations.values().filter(|it| case.facts(&it.server).is_some());
        stage == (cluster.epoch, false) && answers.all(|it| it.at >= since)
    });
    let primary = cluster.primary().filter(|_| is_current)?;
    promoted(case).filter(|new| match case.facts(primary) {
        Some(old) => !old.is_writable() || new.followers.contains(&primary),
        // A replaced primary that was never closed is a second writer.
        None => new.is_member && votes(case).is_none_or(|it| it.up == 0 && it.heard_by.is_empty()),
    })
}

/// Whether a missing or failed probe may hide a move by hand. No repair begins until the probes can tell.
pub(crate) fn may_be_hidden(case: Case<'_>, primary: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    !case.facts(primary).is_some_and(ServerFacts::is_writable)
        && (cluster.members.keys().any(|it| !seen.observations.contains_key(it))
            || unreached_source(case, primary).is_some()
            || promoted(case).is_some_and(|it| it.is_member))
}

/// A server that the managers do not reach, and from which the primary or one of its replicas receives against the record.
pub(crate) fn unreached_source(case: Case<'_>, primary: &ServerName) -> Option<Problem> {
    let Case { cluster, .. } = case;
    // The managers' own unfinished promotion leaves such links too.
    cluster.primary_term().filter(|it| it.is_open)?;
    cluster.members.iter().filter(|(_, it)| it.left_out.is_none()).find_map(|(name, _)| {
        let facts = case.facts(name).filter(|it| !cluster.has_own_source(name, it))?;
        let link = facts.replica.as_ref().filter(|it| it.receiver == Receiver::On)?;
        let source = &cluster.definition.server_at(&link.source_host, link.source_port)?.name;
        // A replica that has missed a failover still receives from the former primary.
        let may_lead = name == primary || member::is_member(cluster, source);
        (may_lead && case.facts(source).is_none())
            .then(|| Problem::SourceUnreached { server: source.clone(), replica: name.clone() })
    })
}

/// A promoted server is writable, and receives from no source. A restart can leave a replica so too, but only a person
/// removes its channel or gives it a replica.
fn promoted(case: Case<'_>) -> Option<Successor<'_>> {
    let Case { cluster, seen, .. } = case;
    let primary_term =
        cluster.primary_term().filter(|it| it.is_open && cluster.attempt.is_none())?;
    let reached = || cluster.members.keys().filter_map(|it| Some((it, case.facts(it)?)));
    let mut heads = reached().filter(|(name, facts)| {
        **name != primary_term.primary
            && facts.is_writable()
            && !facts.replica_is_running()
            && !facts.has_no_gtids()
            && member::is_itself(cluster, name, facts)
    });
    let (Some((server, facts)), None) = (heads.next(), heads.next()) else { return None };
    let (defined, member) = cluster.definition.server(server).zip(cluster.members.get(server))?;
    let follows = |it: &ServerFacts| {
        // The person may have used another name of the host.
        let is_source = |link: &ReplicaFacts| {
            link.follows(defined) || link.receiver == Receiver::On && link.source_uuid == facts.uuid
        };
        it.replica_is_running() && it.replica.as_ref().is_some_and(is_source)
    };
    let followers: Vec<_> = reached().filter(|(_, it)| follows(it)).map(|(it, _)| it).collect();
    let lacks = lacks(case, facts);
    let is_loading =
        member.aside.max(aside::unrecorded(case, server)) == Some(Interference::HistoryReplaced);
    let is_member = member.standing == Standing::Member;
    let is_promoted = !followers.is_empty()
        || facts.replica.is_none()
            && is_member
            && !member.is_half_linked
            && lacks.is_empty()
            && !is_loading
            && seen.stuck.is_none();
    is_promoted.then_some(Successor { server, facts, lacks, followers, is_member })
}

fn votes(case: Case<'_>) -> Option<verdict::Verdict> {
    let Case { cluster, seen, .. } = case;
    let tally = seen.tally.as_ref().filter(|it| cluster.primary() == Some(&it.primary))?;
    Some(verdict::count(tally, cluster.epoch, &cluster.definition.policy))
}

/// The transactions that the recorded primary had, by its own answer or by its replicas and witnesses.
fn lacks(case: Case<'_>, successor: &ServerFacts) -> GtidSet {
    let Case { cluster, seen, .. } = case;
    let Some(primary_term) = cluster.primary_term() else { return GtidSet::empty() };
    let uuid = member::known_uuid(cluster, &primary_term.primary).unwrap_or_default();
    let received = cluster.members.keys().filter_map(|it| Some(case.facts(it)?.received()));
    let witnessed = witness::holdings(case, Fault::Present).into_values().map(|it| it.received);
    let all = GtidSet::union_of(received.chain(witnessed)).of_origins(&[uuid]);
    let own = seen.last_answer(&primary_term.primary).map(|it| member::errant(successor, it));
    let known = all
        .union(&primary_term.base)
        .union(&crate::decide::rules::failover::coverage::committed(case));
    known.beyond(&successor.executed).union(&own.unwrap_or_default())
}

impl Successor<'_> {
    fn command(&self, case: Case<'_>) -> Command {
        Command::Readopt {
            cluster: case.cluster.definition.name.clone(),
            epoch: case.cluster.epoch,
            primary: self.server.clone(),
            executed: self.facts.executed.clone(),
        }
    }

    /// Why the managers do not adopt this server by themselves.
    fn obstacle(&self, case: Case<'_>) -> Option<String> {
        let Case { cluster, .. } = case;
        let (old, new) = (cluster.primary()?, self.server);
        if !self.lacks.is_empty() {
            return Some(format!("{new} lacks transactions of {old}: {}", self.lacks));
        }
        // Every replica lacks the rows that the primary's binlog still omits.
        let is_own = |it| {
            it != MissingRows::Withheld
                || !crate::decide::rules::server::doubt::persists(case, new, it)
        };
        if cluster.members.get(new).is_some_and(|it| it.missing_rows().any(is_own)) {
            return Some(format!("the rows of {new} are in doubt"));
        }
        let others = || cluster.members.keys().filter(|it| ![old, new].contains(it));
        let is_bound = |it: &&ServerName| {
            case.facts(it).is_some_and(|facts| {
                let primary = cluster.definition.server(old);
                facts.replica.as_ref().zip(primary).is_some_and(|(link, it)| link.follows(it))
            })
        };
        if let Some(replica) = others().find(is_bound) {
            return Some(format!("{replica} still has {old} as its source"));
        }
        if case.facts(old).is_none() {
            // A replica or a witness that the managers do not see could still acknowledge its commits.
            let is_down = votes(case).is_some_and(|it| it.down >= it.needed);
            let is_alone =
                cluster.witnesses.is_empty() && others().all(|it| case.facts(it).is_some());
            if !is_down || !is_alone {
                return Some(format!("{old} does not answer, and may still take writes"));
            }
        }
        if self.followers.is_empty() {
            return Some(format!("no server replicates from {new}"));
        }
        let states = [
            (owner::rival(case).is_some(), "another manager may be in charge of the cluster"),
            (cluster.definition.policy.watch_only, "the managers only watch"),
            (cluster.pause.is_some(), "the cluster is paused"),
        ];
        states.into_iter().find_map(|(is_so, why)| is_so.then(|| why.into()))
    }

    /// The command, if the servers agree on the successor and no write is lost.
    pub(crate) fn adoption(&self, case: Case<'_>) -> Option<Command> {
        let is_due = self.obstacle(case).is_none() && owner::may_repair(case.cluster, case.seen);
        is_due.then(|| self.command(case))
    }

    pub(crate) fn refusal(&self) -> Refusal {
        Refusal::MovedByHand { server: self.server.clone() }
    }

    pub(crate) fn problem(&self, case: Case<'_>) -> Option<Problem> {
        Some(Problem::MovedByHand {
            server: self.server.clone(),
            recorded: case.cluster.primary()?.clone(),
            obstacle: self.obstacle(case),
        })
    }
}

/// The command for `conclave cluster adopt`.
///
/// # Errors
/// No server has taken the primary's place.
pub fn requested(view: &View, name: &ClusterName) -> Result<Command, String> {
    let case = Case::of(view, name).ok_or_else(|| format!("there is no cluster {name}"))?;
    find(case).map(|it| it.command(case)).ok_or_else(|| {
        "no other server has taken the primary's place. That server must be the only writable one, and must have no \
         source"
            .into()
    })
}
