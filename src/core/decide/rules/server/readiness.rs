//! Whether the steps of a failover would work on a server, by this manager's looks and audits.
//!
//! A blocker never makes a server ineligible: it may end before it matters, or be mistaken. It puts the
//! server last among the candidates, and status names it.

use std::collections::BTreeSet;

use super::variables::setup;
use crate::{
    decide::{case::Case, view::ClusterView},
    model::{
        Account, Applier, Audit, Blockage, Blocker, ClusterDefinition, Family, GtidSet, HostFault,
        LoginFault, Micros, Mode, Mono, Password, Receiver, Rehearsal, RouteTrial,
        ServerDefinition, ServerFacts, ServerName, StallPolicy, StepEvidence, StepKind,
    },
    state::{ClusterState, Standing},
};

/// A blockage counts once two audits in a row have found it.
const TWICE: Micros = Micros(500_000);

/// The locks and waits that would hold a candidate.
pub(crate) fn blocked(case: Case<'_>, name: &ServerName) -> Vec<Blocker> {
    let Case { cluster, seen, .. } = case;
    // An audit may be a second old: an applier that an attempt has read back as level is blocked no more.
    let frozen = cluster.attempt.as_ref().and_then(|attempt| attempt.frozen().remove(name));
    let is_level = matches!(frozen, Some(StepEvidence::Server { received, executed, .. }) if received.is_subset(executed));
    let blocked = blockages(seen, name, case.view.now)
        .filter(|it| !is_level || !matches!(it, Blockage::Applier { .. }))
        .map(|by| Blocker::Blocked { by: by.clone() });
    blocked.collect()
}

/// The settings with which a candidate would make a poor primary.
pub(crate) fn settings(case: Case<'_>, name: &ServerName) -> Vec<Blocker> {
    let has_events = case.cluster.duties.as_ref().is_some_and(|held| held.duties.runs_scheduler);
    let lacks_scheduler =
        has_events && setup(case.seen, name).is_some_and(|it| it.is_scheduler_disabled);
    let offline = case.facts(name).filter(|it| it.offline).map(|_| Blocker::Offline);
    let mut variables = super::variables::blockers(case, name);
    // The operator may have corrected the setting since, so expired evidence refuses nothing.
    let has_expired = case
        .seen
        .audits
        .get(name)
        .and_then(|it| it.failure(crate::model::AuditKind::Setup))
        .is_some_and(|it| it.1);
    for blocker in &mut variables {
        if let Blocker::Setting { is_fatal, .. } = blocker {
            *is_fatal &= !has_expired;
        }
    }
    offline
        .into_iter()
        .chain(variables)
        .chain(lacks_scheduler.then_some(Blocker::NoScheduler))
        .collect()
}

pub(crate) fn vip_login(case: Case<'_>, name: &ServerName) -> Vec<Blocker> {
    let has_failed = matches!(case.seen.logins.get(name), Some(Err(_)));
    Vec::from_iter(
        (case.cluster.definition.writer.is_some() && has_failed).then_some(Blocker::NoLogin),
    )
}

/// The reasons why a replica could not follow a candidate.
pub(crate) fn replicas(case: Case<'_>, name: &ServerName) -> Vec<Blocker> {
    let Case { cluster, seen, .. } = case;
    let Some(facts) = case.facts(name) else { return Vec::new() };
    let logs_statements = |name: &ServerName| setup(seen, name)?.logs_statements;
    let mut out = Vec::new();
    for replica in followers(case, name) {
        let Some(theirs) = case.facts(&replica.name) else { continue };
        let login = login_fault(
            cluster,
            seen,
            name,
            (&replica.name, &replica.host),
            theirs.replica.as_ref(),
        );
        let (replica, account) = (replica.name.clone(), replica.replication_account.clone());
        out.extend(login_error(seen, name, &replica, &account).filter(|_| login.is_none()));
        out.extend(login.map(|fault| Blocker::Login { replica: replica.clone(), account, fault }));
        let replica_may_acknowledge = cluster.definition.ackers_of(name).contains(&replica);
        let is_locked = blockages(seen, &replica, case.view.now)
            .any(|it| matches!(it, Blockage::Locked { .. }) && it.stops_commits());
        if (is_locked || theirs.replica.as_ref().is_some_and(|it| it.delay_seconds > 0))
            && replica_may_acknowledge
            && theirs.family() == Family::MariaDb
            && cluster.definition.mode.counts_acks()
            && !cluster.is_primary(&replica)
        {
            out.push(Blocker::ReplicaHeld { replica: replica.clone() });
        }
        let gtids = purged(facts, theirs);
        if !gtids.is_empty() {
            out.push(Blocker::Purged { replica: replica.clone(), gtids });
        }
        let formats = (logs_statements(name), logs_statements(&replica));
        if formats == (Some(false), Some(true)) && theirs.log_replica_updates {
            out.push(Blocker::LogsRows { replica: replica.clone() });
        }
        if theirs.server_id == facts.server_id && theirs.uuid != facts.uuid {
            out.push(Blocker::SameServerId { replica });
        }
    }
    out
}

/// The reasons why a witness could not follow a candidate.
pub(crate) fn witnesses(case: Case<'_>, name: &ServerName) -> Vec<Blocker> {
    let Case { cluster, seen, .. } = case;
    let Some(facts) = case.facts(name) else { return Vec::new() };
    let mut out = Vec::new();
    for witness in &cluster.definition.policy.witnesses {
        let (replica, account) = (witness.name.clone(), witness.replication_account.clone());
        let is_admitted = cluster.witnesses.get(&replica).is_some_and(|it| it.is_admitted);
        if lacks_route(seen, name, &replica) {
            out.push(Blocker::NoRouteToWitness { witness: replica, port: witness.mysql_port() });
            continue;
        }
        let theirs = seen.witness(&replica, case.view.now);
        let gtids = theirs
            .and_then(|it| it.copy.as_ref())
            .filter(|_| is_admitted)
            .map(|it| super::witness::imported(facts, it))
            .filter(|it| !it.is_empty());
        out.extend(gtids.map(|gtids| Blocker::Purged { replica: replica.clone(), gtids }));
        let fault = if theirs.is_some_and(|it| it.unreachable.contains(name)) {
            Some(LoginFault::NoRoute)
        } else if accounts_of(seen, name, &account).is_some_and(|it| it.is_empty()) {
            Some(LoginFault::NoAccount)
                .filter(|it| is_admitted && is_current(seen, name, (&account, *it)))
        } else if is_admitted {
            login_fault(cluster, seen, name, (&replica, &witness.host), None)
        } else {
            tried(seen, name, &account).and_then(Result::err)
        };
        let refusal = theirs
            .and_then(|it| it.refusals.iter().find(|it| it.0 == *name))
            .filter(|_| fault.is_none());
        let refusal = refusal.map(|(_, why)| Blocker::LoginError {
            replica: replica.clone(),
            account: account.clone(),
            why: why.clone(),
        });
        out.extend(refusal.or_else(|| login_error(seen, name, &replica, &account)));
        out.extend(fault.map(|fault| Blocker::Login { replica, account, fault }));
    }
    out
}

/// What hinders the steps on a server whether it is promoted, repointed or fenced.
pub fn of_any_role(cluster: &ClusterState, seen: &ClusterView, name: &ServerName) -> Vec<Blocker> {
    let Some((audit, server)) = seen.audits.get(name).zip(cluster.definition.server(name)) else {
        return Vec::new();
    };
    // `requirement` reports those.
    let inbound = seen.answer_if_up(name).and_then(|facts| facts.inbound.as_ref());
    let is_told =
        |privilege: &&String| inbound.is_some_and(|inbound| inbound.lacking.contains(*privilege));
    let lacking = audit.setup.iter().flat_map(|(_, setup)| &setup.lacking);
    // The result of a statement overrides the reading of the grants.
    let Rehearsal { refusal, privileges: tried, expiring, .. } = &audit.rehearsal;
    let denied = tried.iter().filter(|(_, is_granted)| !**is_granted).map(|(name, _)| name);
    let lacking = lacking.filter(|it| !tried.contains_key(*it)).chain(denied);
    let lacking: BTreeSet<String> = lacking.filter(|it| !is_told(it)).cloned().collect();
    let refusal = refusal.clone().map(|why| Blocker::NoNewConnections { why });
    let mut expiring = expiring.clone();
    expiring.retain(|account, _| {
        !seen.account_changes.outdate((account, LoginFault::Expired), name, audit.rehearsed_at)
    });
    let expiry = expiring.values().min().map(|days| {
        let first = expiring.iter().filter(|(_, left)| *left == days);
        Blocker::PasswordsExpire {
            accounts: first.map(|(name, _)| name.clone()).collect(),
            days: *days,
        }
    });
    let account = cluster.definition.admin_account_on(server).clone();
    let privileges = (!lacking.is_empty()).then_some(Blocker::Privileges { account, lacking });
    let faults = audit.host.iter().flat_map(|host| &host.faults);
    let is_needed = cluster.definition.writer.is_some() || cluster.definition.mode == Mode::Fenced;
    let newer = audit.host.as_ref().map(|host| host.token_epoch).filter(|it| *it > cluster.epoch);
    privileges
        .into_iter()
        .chain(newer.map(|epoch| Blocker::NewerToken { epoch, is_needed }))
        .chain(refusal)
        .chain(expiry)
        .chain(faults.map(|fault| Blocker::Host { fault: fault.clone() }))
        .collect()
}

/// What keeps a replica from applying or committing. A lock counts at first sight: backups hold it for long.
pub fn blockages<'a>(
    seen: &'a ClusterView,
    name: &ServerName,
    now: Mono,
) -> impl Iterator<Item = &'a Blockage> + use<'a> {
    let is_lock = |it: &&Blockage| matches!(it, Blockage::Locked { .. });
    seen.audits.get(name).into_iter().flat_map(move |audit| {
        let others = audit.lasting(TWICE, now).filter(move |it| !is_lock(it));
        audit.lasting(Micros(0), now).filter(is_lock).chain(others)
    })
}

/// The blocker, if any, with which a candidate could not take writes at all. It would have `ackers`, and its
/// commits would wait for `acks` of them.
pub fn fatal(blockers: Vec<Blocker>, ackers: &BTreeSet<ServerName>, acks: u32) -> Option<Blocker> {
    let is_hindered = |acker: &&ServerName| blockers.iter().any(|it| it.replica() == Some(acker));
    let is_short = ackers.iter().filter(|acker| !is_hindered(acker)).count() < acks as usize;
    blockers.into_iter().find(|blocker| match blocker {
        Blocker::Blocked { by } => by.stops_commits() || matches!(by, Blockage::Applier { .. }),
        Blocker::Login { .. }
        | Blocker::LoginError { .. }
        | Blocker::NoRouteToWitness { .. }
        | Blocker::Purged { .. }
        | Blocker::ReplicaHeld { .. }
        | Blocker::SameServerId { .. } => is_short,
        Blocker::NoLogin | Blocker::NoNewConnections { .. } | Blocker::DonorHeld { .. } => true,
        Blocker::NewerToken { is_needed, .. } => *is_needed,
        Blocker::Setting { is_fatal, .. } => *is_fatal,
        Blocker::Offline
        | Blocker::LogsRows { .. }
        | Blocker::Backlog { .. }
        | Blocker::PasswordsExpire { .. }
        | Blocker::NoScheduler
        | Blocker::Privileges { .. }
        | Blocker::Host { .. } => false,
    })
}

/// The blocker with which the writer VIP would not work on a candidate's host.
pub(crate) fn keeps_writer_away(
    definition: &ClusterDefinition,
    blockers: &[Blocker],
) -> Option<Blocker> {
    let writer = definition.writer.as_ref()?;
    let is_fatal = |fault: &HostFault| match fault {
        HostFault::NoInterface { interface } => *interface == writer.interface,
        HostFault::NoIpv6 { interface } => writer.is_ipv6() && *interface == writer.interface,
        HostFault::NotListeningOnIpv6 => writer.is_ipv6(),
        HostFault::AddressAgent { why } => why.split(' ').next() == Some(&writer.address),
        // Without an announcement, the clients go on sending to the old host.
        HostFault::NoProgram { program } => match program.split(' ').next() {
            Some("arping") => !writer.is_ipv6() && writer.agent.is_none(),
            Some("ndptool") => writer.is_ipv6(),
            other => other == Some("ip"),
        },
        HostFault::NoCapability { capability } => capability == "CAP_NET_ADMIN",
        HostFault::OtherHost | HostFault::DamagedToken => true,
        HostFault::DataDirUnknown
        | HostFault::OtherUnit { .. }
        | HostFault::Fenced { .. }
        | HostFault::CannotWakeClients { .. }
        | HostFault::ToolFails { .. } => false,
    };
    blockers.iter().find(|it| matches!(it, Blocker::Host { fault } if is_fatal(fault))).cloned()
}

/// Why applications cannot write to a primary that answers.
pub fn cannot_commit<'a>(
    seen: &'a ClusterView,
    primary: &ServerName,
    now: Mono,
) -> Option<&'a Blockage> {
    stalls(seen, primary, Audit::THRICE, now).next()
}

/// The oldest cause of the stall that status reports. It may rest on an older audit, so no decision uses it.
pub(crate) fn reported_stall<'a>(
    cluster: &ClusterState,
    seen: &'a ClusterView,
    primary: &ServerName,
    now: Mono,
) -> Option<&'a Blockage> {
    let stall = seen.audits.get(primary)?.stall(now, seen.answer_if_up(primary).is_some());
    let oldest = stall.filter(|it| is_stall(seen, primary, it.0)).min_by_key(|it| it.1);
    // With that policy, the operator must hear of the cause before the failover.
    let is_urgent = cluster.definition.policy.stalled_primary == StallPolicy::Failover;
    oldest.map(|it| it.0).or_else(|| cannot_commit(seen, primary, now).filter(|_| is_urgent))
}

/// Whether this manager's ballot asks to replace the primary because it cannot commit. A lock is a person's
/// doing, and is no reason for that.
pub fn votes_to_replace(
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
    now: Mono,
) -> bool {
    let policy = &cluster.definition.policy;
    let mut stalls = stalls(seen, primary, policy.stalled_primary_ms.into(), now);
    policy.stalled_primary == StallPolicy::Failover
        && stalls.any(|it| !matches!(it, Blockage::Locked { .. }))
}

fn stalls<'a, 'b>(
    seen: &'a ClusterView,
    primary: &'b ServerName,
    span: Micros,
    now: Mono,
) -> impl Iterator<Item = &'a Blockage> + use<'a, 'b> {
    let lasting =
        seen.audits.get(primary).into_iter().flat_map(move |audit| audit.lasting(span, now));
    lasting.filter(move |it| is_stall(seen, primary, it))
}

/// Commits that wait for acknowledgements are a matter of the ackers, and have problems of their own.
fn is_stall(seen: &ClusterView, primary: &ServerName, blockage: &Blockage) -> bool {
    let semi_sync = seen.answer_if_up(primary).and_then(|facts| facts.semi_sync.as_ref());
    let waits_for_acks = semi_sync.is_some_and(|semi_sync| semi_sync.waiting > 0);
    blockage.stops_clients() && !(waits_for_acks && matches!(blockage, Blockage::Commit { .. }))
}

/// The replicas that would have to follow `candidate`. A server that is set aside counts if it may become an acker.
fn followers<'a>(
    case: Case<'a>,
    candidate: &'a ServerName,
) -> impl Iterator<Item = &'a ServerDefinition> {
    let Case { cluster, .. } = case;
    cluster.definition.servers.iter().filter(move |server| {
        let member = cluster.members.get(&server.name);
        let is_in = member
            .is_some_and(|it| it.standing == Standing::Member && it.left_out.is_none())
            || super::aside::is_recallable(case, &server.name);
        is_in && server.name != *candidate && !cluster.is_set_apart(&server.name)
    })
}

/// What `replica` has not received and `candidate` can no longer send. Errant transactions are told elsewhere,
/// and the two looks are of different moments, so only a replica's sure lack counts.
fn purged(candidate: &ServerFacts, replica: &ServerFacts) -> GtidSet {
    let lacks = candidate.purged.minus(&replica.received());
    match candidate.log_replica_updates {
        true => lacks.minus(&lacks.of_origins(&[&candidate.uuid])),
        false => GtidSet::empty(),
    }
}

fn login_error(
    seen: &ClusterView,
    candidate: &ServerName,
    replica: &ServerName,
    account: &str,
) -> Option<Blocker> {
    let why = match route(seen, replica, candidate) {
        Some(RouteTrial::Refused(why)) => why.clone(),
        _ => seen.audits.get(candidate)?.rehearsal.errors.get(account)?.clone(),
    };
    Some(Blocker::LoginError { replica: replica.clone(), account: account.into(), why })
}

fn login_fault(
    cluster: &ClusterState,
    seen: &ClusterView,
    candidate: &ServerName,
    (replica, host): (&ServerName, &str),
    link: Option<&crate::model::ReplicaFacts>,
) -> Option<LoginFault> {
    let audit = |server: &ServerName| seen.audits.get(server);
    if lacks_route(seen, replica, candidate) {
        return Some(LoginFault::NoRoute);
    }
    let setup = cluster.primary().and_then(audit).and_then(|it| it.setup.as_ref());
    let user = cluster.account_of(replica)?.as_str();
    if setup.is_some_and(|(_, it)| it.rotated.contains(user))
        && cluster.primary().is_some_and(|it| is_current(seen, it, (user, LoginFault::Rotated)))
    {
        return Some(LoginFault::Rotated);
    }
    let is_locked_by_us =
        cluster.locks.get(candidate).is_some_and(|locked| locked.contains(replica));
    let has_expired = tried(seen, candidate, user) == Some(Err(LoginFault::Expired));
    // The replica keeps its stored password if the managers' one is wrong everywhere. A receiver that is not
    // connected to a running primary does not show whether the stored one is still right.
    let is_unproved = cluster.attempt.is_none()
        && link.is_some_and(|link| link.receiver != Receiver::On)
        && cluster.primary().and_then(|it| seen.answer_if_up(it)).is_some();
    let is_wrong_everywhere = !is_unproved
        && !cluster.witnesses.contains_key(replica)
        && cluster
            .primary()
            .is_some_and(|it| tried(seen, it, user) == Some(Err(LoginFault::Denied)));
    let refused = tried(seen, candidate, user).and_then(Result::err);
    if let Some(fault) = refused.filter(|_| has_expired || !is_locked_by_us && !is_wrong_everywhere)
    {
        return Some(fault);
    }
    let here = accounts_of(seen, candidate, user)?;
    let on_primary =
        cluster.primary().and_then(|primary| accounts_of(seen, primary, user)).unwrap_or_default();
    // The managers do not know under which address a server sees the replica. Where the primary has an entry
    // that fits the replica's defined host, that is taken to be the one.
    let fits = |account: &&Account| is_like(host, &account.host);
    let here: Vec<&Account> = match on_primary.iter().any(fits) {
        true => here.into_iter().filter(fits).collect(),
        false => here,
    };
    let is_right_on_primary = on_primary.iter().any(|account| account.password == Password::Right);
    // The account may have the privilege through a role.
    let has_logged_in = tried(seen, candidate, user) == Some(Ok(()))
        || route(seen, replica, candidate) == Some(&RouteTrial::Works);
    let has_tls = link.is_none_or(|link| link.options.tls);
    let counts = |fault: &LoginFault| is_current(seen, candidate, (user, *fault));
    let fault = |account: &&Account| {
        let faults = [
            (!account.may_replicate && !has_logged_in, LoginFault::NoPrivilege),
            (account.is_locked && !is_locked_by_us, LoginFault::Locked),
            (account.is_expired, LoginFault::Expired),
            (account.needs_tls && !has_tls, LoginFault::NeedsTls),
            (account.password == Password::Wrong && is_right_on_primary, LoginFault::OtherPassword),
        ];
        faults.into_iter().find_map(|(is_so, fault)| is_so.then_some(fault).filter(counts))
    };
    let faults: Option<Vec<LoginFault>> = here.iter().map(fault).collect();
    faults.map(|faults| faults.first().copied().unwrap_or(LoginFault::NoAccount)).filter(counts)
}

/// Whether the last audit of a server's setup is newer than each change that corrects this fault of an account.
pub(crate) fn is_current(
    seen: &ClusterView,
    server: &ServerName,
    finding: (&str, LoginFault),
) -> bool {
    let setup = seen.audits.get(server).and_then(|it| it.setup.as_ref());
    setup.is_some_and(|(began, _)| !seen.account_changes.outdate(finding, server, *began))
}

/// The last try of one server's host to log in to another server.
pub(crate) fn route<'a>(
    seen: &'a ClusterView,
    from: &ServerName,
    to: &ServerName,
) -> Option<&'a RouteTrial> {
    seen.audits.get(from)?.host.as_ref()?.routes.get(to)
}

/// Whether one server's host cannot connect to another server. If that host cannot be asked, the opposite direction counts.
pub(crate) fn lacks_route(seen: &ClusterView, from: &ServerName, to: &ServerName) -> bool {
    let report = |server: &ServerName| seen.audits.get(server)?.host.as_ref();
    let is_missing = |from, to| report(from).is_some_and(|it| it.unreachable.contains(to));
    let is_asked = !matches!(seen.logins.get(from), Some(Err(_)))
        && report(from).is_some_and(|it| !it.undecided.contains(to));
    is_missing(from, to) || !is_asked && is_missing(to, from)
}

/// The result of this manager's last login to `server` with a replication account, unless a change has outdated it.
fn tried(seen: &ClusterView, server: &ServerName, account: &str) -> Option<Result<(), LoginFault>> {
    let audit = seen.audits.get(server)?;
    let is_outdated =
        |fault| seen.account_changes.outdate((account, fault), server, audit.rehearsed_at);
    audit.rehearsal.logins.get(account).copied().filter(|it| !it.is_err_and(is_outdated))
}

/// Whether a replica's source refuses its stored login, and accepts this manager's password for the account in the cluster file.
pub(crate) fn has_stale_password(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let link = seen.answer_if_up(server).and_then(|facts| facts.replica.as_ref());
    let link = link.filter(|link| {
        link.is_refused_with(crate::model::ReplicaFacts::ACCESS_DENIED)
            && link.applier == Applier::On
    });
    link.zip(cluster.definition.server(server)).is_some_and(|(link, replica)| {
        let Some(source) = cluster.definition.server_at(&link.source_host, link.source_port) else {
            return false;
        };
        let account = &replica.replication_account;
        let entries = accounts_of(seen, &source.name, account).unwrap_or_default();
        tried(seen, &source.name, account) == Some(Ok(()))
            || entries.iter().any(|it| it.password == Password::Right)
    })
}

/// The entries on `server` of a replication account; `None` if they are not known.
pub(crate) fn accounts_of<'a>(
    seen: &'a ClusterView,
    server: &ServerName,
    user: &str,
) -> Option<Vec<&'a Account>> {
    let (_, setup) = seen.audits.get(server)?.setup.as_ref()?;
    Some(setup.accounts.as_ref()?.iter().filter(|it| it.user == user).collect())
}

/// SQL's `LIKE`, without regard to case.
pub fn is_like(text: &str, pattern: &str) -> bool {
    let rest = |text: &str| text.chars().skip(1).collect::<String>();
    match (text.chars().next(), pattern.chars().next()) {
        (found, None) => found.is_none(),
        (found, Some('%')) => {
            is_like(text, &rest(pattern)) || found.is_some() && is_like(&rest(text), pattern)
        }
        (None, Some(_)) => false,
        (Some(found), Some(wanted)) => {
            (wanted == '_' || wanted.eq_ignore_ascii_case(&found))
                && is_like(&rest(text), &rest(pattern))
        }
    }
}

/// Whether the last audit of the primary has found no account for the witness, and no step has created it since.
pub(crate) fn lacks_witness_account(case: Case<'_>, name: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    cluster.primary().zip(cluster.account_of(name)).is_some_and(|(primary, user)| {
        let goal = cluster.repairs.get(primary).map(|it| &it.goal);
        let is_pending =
            matches!(goal, Some(StepKind::MakeAccount { account, .. }) if account == user);
        accounts_of(seen, primary, user).is_some_and(|it| it.is_empty())
            && (is_pending || is_current(seen, primary, (user, LoginFault::NoAccount)))
    })
}
