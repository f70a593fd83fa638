//! Turns the missing settings of the servers into items. Each item is tried once.

use super::turn::{PATIENCE_S, Turn, Verdict};
use crate::{
    decide::{
        case::Case,
        rules::server::{
            check::{self, Remedy},
            harden::{self, Hardening},
            traits, variables, witness,
        },
    },
    model::{
        Actor, Millis, ServerName, Setting, StepKind, Supervision, Task,
        routine::{Ending, Entry, Item},
    },
    state::{Amendment, Command},
};

/// Items of which each needs the one before.
type Chain = Vec<Item>;

/// The changes of a server's files, and of MariaDB's channel.
pub(super) fn on_host(each: &Hardening) -> Vec<Chain> {
    let task = |task| Item::task(&each.server, task);
    let chain = |remedy: Remedy| match remedy {
        Remedy::Options { assignments, is_of_boot } => {
            Some(vec![task(Task::Options { assignments, is_of_boot })])
        }
        Remedy::KillSignal { unit } => Some(vec![task(Task::DropIn { unit, only_updates: false })]),
        Remedy::UseGtid => Some(vec![task(Task::UseGtid)]),
        _ => None,
    };
    each.needs.iter().filter_map(|it| chain(it.remedy.clone())).collect()
}

/// An earlier release has written its drop-in without the stop script.
pub(super) fn newer_drop_in(case: Case<'_>, server: &ServerName) -> Option<Item> {
    let Supervision::Unit { name, kill_signal, lacks_control: false, .. } =
        traits::of(case, server).supervision?
    else {
        return None;
    };
    let is_killed = case.cluster.definition.mode.counts_acks()
        && check::kill_signal_in(&name, &Ok(kill_signal)).is_none();
    is_killed.then(|| Item::task(server, Task::DropIn { unit: name, only_updates: true }))
}

/// `service` is the unit of a server whose host has not been audited.
pub(super) fn for_packages(
    case: Case<'_>,
    server: &ServerName,
    service: Option<&String>,
) -> Option<Item> {
    let unit = match traits::of(case, server).supervision {
        Some(Supervision::Unit { name, .. }) => name,
        Some(Supervision::None) | None => service?.clone(),
    };
    Some(Item::task(server, Task::PreparePackages { unit }))
}

/// The plugins come alone, because their variables are found missing only afterwards.
fn settings(each: &Hardening, by: &Actor) -> Option<Chain> {
    let mut settings = each.settings();
    if settings.contains(&Setting::Plugins) {
        settings = [Setting::Plugins].into();
    }
    (!settings.is_empty()).then(|| {
        vec![Item::Step(each.server.clone(), StepKind::Harden { settings, by: by.clone() })]
    })
}

/// Creates an account on every server. A server that is down gets it by replication, unless it has filters.
pub(super) fn account(case: Case<'_>, primary: &ServerName, account: &str) -> Chain {
    let has_filters = |it: &ServerName| {
        case.seen
            .last_answer(it)
            .and_then(|it| it.replica.as_ref())
            .is_some_and(|it| !it.filters.is_empty())
    };
    let replicas = case
        .cluster
        .members
        .keys()
        .filter(|it| *it != primary && (case.facts(it).is_some() || has_filters(it)));
    // While a statement about accounts waits for an acknowledgement, no client can log in.
    let first = [Item::Ackers, Item::task(primary, Task::Account(account.into()))];
    first
        .into_iter()
        .chain(replicas.map(|it| Item::task(it, Task::CopyAccount(account.into()))))
        .collect()
}

fn links(Turn { case, primary, .. }: Turn<'_>, each: &Hardening) -> Vec<Chain> {
    let relink = |account: Option<String>, heartbeat_ms: Millis| {
        vec![
            Item::Ackers,
            Item::Relink {
                server: each.server.clone(),
                account,
                heartbeat_ms,
                renews_password: false,
            },
        ]
    };
    let chain = |remedy: Remedy| match remedy {
        Remedy::WitnessAccount { account: it } => Some(account(case, primary, &it)),
        Remedy::Account { account: it, heartbeat_ms } => {
            Some([account(case, primary, &it), relink(Some(it), heartbeat_ms)].concat())
        }
        Remedy::Relink { account, heartbeat_ms } => {
            let login = account
                .iter()
                .map(|it| Item::task(primary, Task::TryAccount(it.clone())))
                .collect();
            Some([login, relink(account, heartbeat_ms)].concat())
        }
        _ => None,
    };
    let mut all: Vec<Chain> = each.needs.iter().filter_map(|it| chain(it.remedy.clone())).collect();
    // A change of the account sets the heartbeat period too.
    all.sort_by_key(|it| std::cmp::Reverse(it.len()));
    all
}

/// Semi-sync is enabled last, because it rests on the other settings.
pub(super) fn next<'a>(turn: Turn<'a>, only: Option<&ServerName>) -> Verdict<'a> {
    let Turn { case, routine, .. } = turn;
    let mut list = harden::list(case.view, &turn.name());
    list.retain(|it| only.is_none_or(|only| it.server == *only));
    let is_audited = |it: &Hardening| {
        it.is_reached
            && case.seen.audits.get(&it.server).is_some_and(|audit| {
                audit.setup.is_some()
                    && (audit.host.is_some()
                        || case
                            .cluster
                            .definition
                            .server(&it.server)
                            .is_some_and(|it| it.ssh.is_none()))
            })
    };
    if !turn.is_current() || !list.iter().all(is_audited) && turn.waited_ms() < 3_000 {
        return turn.wait(PATIENCE_S, "");
    }
    let is_new = |chain: &Chain| chain.last().is_some_and(|it| !routine.has_tried(it));
    let mut needs =
        list.iter().flat_map(|each| each.needs.iter().map(move |it| (&each.server, it)));
    let arms = needs.clone().filter_map(|(_, it)| match it.remedy {
        Remedy::Arm { acks } if !witness::are_awaited(case.cluster) => Some(vec![Item::Arm(acks)]),
        _ => None,
    });
    let first =
        list.iter().flat_map(|it| on_host(it).into_iter().chain(settings(it, &routine.actor)));
    let mut chains: Vec<Chain> = first.filter(is_new).collect();
    if chains.is_empty() {
        chains.extend(list.iter().flat_map(|it| links(turn, it)).chain(arms).find(is_new));
    }
    if !chains.is_empty() {
        return Verdict::planned(
            chains.into_iter().flat_map(optional).chain([Item::Harden(only.cloned()).into()]),
        );
    }
    let has_failed = routine.done.iter().any(|(_, it)| matches!(it, Ending::Failed(_)));
    let left = needs
        .find(|(_, it)| !matches!(it.remedy, Remedy::Hand { .. }))
        .map(|(server, it)| format!("{server} is not ready: {}", it.what));
    let silent =
        list.iter().find(|it| !it.is_reached).map(|it| format!("{} does not answer", it.server));
    turn.until(if has_failed || silent.is_some() { 3 } else { PATIENCE_S }, left.or(silent))
}

/// A failure ends the chain, and the routine goes on with the next one.
pub(super) fn optional(chain: Chain) -> impl Iterator<Item = Entry> {
    (0..chain.len()).rev().zip(chain).map(|(later, item)| Entry { item, skips: Some(later) })
}

pub(super) fn arm(turn: Turn<'_>, acks: u32) -> Verdict<'_> {
    if let Some(why) = variables::writing_login(turn.case, turn.primary) {
        return Verdict::failed(format!("{why}; change it on {} first", turn.primary));
    }
    let ackers = turn.case.cluster.primary_term().map(|it| it.ackers.clone()).unwrap_or_default();
    Verdict::planned([Item::Step(
        turn.primary.clone(),
        StepKind::Arm { acks, ackers, by: turn.routine.actor.clone() },
    )])
}

/// If the cluster has no spare acker at all, commits wait while this one reconnects.
pub(super) fn relink<'a>(
    turn: Turn<'a>,
    server: &ServerName,
    (account, heartbeat_ms, renews_password): (Option<String>, Millis, bool),
) -> Verdict<'a> {
    let cluster = turn.case.cluster;
    let is_stopped = turn.case.facts(server).is_some_and(|it| it.has_receiver_stopped_on_request());
    if is_stopped && cluster.members.get(server).is_some_and(|it| !it.is_half_linked) {
        return turn.wait(
            3,
            format!("replication on {server} is stopped; start it, and repeat the command"),
        );
    }
    let former_account = cluster.account_of(server).cloned();
    if account.is_some()
        && account != former_account
        && cluster.members.get(server).is_some_and(|it| it.amendment.is_none())
    {
        let amendment = Some(Amendment { after: cluster.version, former_account });
        return Verdict::command(Command::Amend {
            cluster: turn.name(),
            server: server.clone(),
            amendment,
        });
    }
    let (acks, ackers) =
        cluster.primary_term().map(|it| (it.acks, it.ackers.clone())).unwrap_or_default();
    let acks = acks.min(ackers.iter().filter(|it| *it != server).count() as u32);
    let by = turn.routine.actor.clone();
    Verdict::planned([Item::Step(
        server.clone(),
        StepKind::Relink { account, heartbeat_ms, acks, ackers, by, renews_password },
    )])
}
