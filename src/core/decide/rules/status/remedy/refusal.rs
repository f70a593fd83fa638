//! The action for a refusal of the gate.

use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            failover::{gate, request},
            repair::tasks,
            server::{
                fault::Fault,
                hosts,
                next::{Awaited, Cause, Next},
            },
        },
        view::{OperatorRequest, View},
    },
    model::{Actor, ClusterName, Refusal, ServerName},
};

/// An action for a refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// The refusal ends when this drained server returns to service.
    Undrain(ServerName),
    /// The refusal's own remedy.
    Usual,
    /// Its own remedy, and then its [last resort](Refusal::last_resort).
    OrLastResort,
    /// One of those two, whose `conclave failover` needs these flags for the other refusals too.
    WithFlags { is_last_resort: bool, flags: String },
    /// The command of its own remedy would be refused for another reason.
    OthersFirst,
}

impl Remedy {
    /// The sentences for the operator. `usual` is the refusal's own remedy.
    pub fn text(&self, refusal: &Refusal, usual: &str) -> String {
        match (self, refusal.last_resort()) {
            (Self::Undrain(server), _) => {
                format!(
                    "When {server} may return to service, run `conclave undrain CLUSTER {server}`."
                )
            }
            (Self::OrLastResort, Some(last)) => format!("{usual} {last}"),
            (Self::WithFlags { is_last_resort: true, flags }, Some(last)) => {
                format!("{usual} {}", with_flags(last, flags))
            }
            (Self::WithFlags { flags, .. }, _) => with_flags(usual, flags),
            (Self::OthersFirst, _) => "Remove the other reasons first.".into(),
            (Self::Usual | Self::OrLastResort, _) => usual.into(),
        }
    }
}

const FAILOVER: &str = "conclave failover CLUSTER";

fn with_flags(text: &str, flags: &str) -> String {
    let part =
        |it: &str| if it.starts_with(FAILOVER) { format!("{FAILOVER}{flags}") } else { it.into() };
    text.split('`').map(part).collect::<Vec<String>>().join("`")
}

/// The action for a refusal.
pub fn of_refusal(view: &View, name: &ClusterName, refusal: &Refusal) -> Remedy {
    let Some(case) = Case::of(view, name) else { return Remedy::Usual };
    if let Some(server) = helpful_undrain(case, refusal) {
        return Remedy::Undrain(server.clone());
    }
    if !is_primary_down(case) {
        return Remedy::Usual;
    }
    let is_last_resort = refusal.last_resort().is_some();
    let is_waived = matches!(
        refusal,
        Refusal::LastFailoverInterval { .. } | Refusal::NotAutomatic | Refusal::NoFence { .. }
    );
    if is_last_resort && server_to_start(case).is_some() || !is_last_resort && !is_waived {
        return Remedy::Usual;
    }
    match failover(case) {
        None => Remedy::OrLastResort,
        Some(it) if it.accepts_loss && is_waived => Remedy::OthersFirst,
        Some(it) => Remedy::WithFlags { is_last_resort, flags: it.flags() },
    }
}

/// The options of a `conclave failover`.
#[derive(Clone, Copy)]
pub(crate) struct Failover {
    ignores_interval: bool,
    pub asserts_death: bool,
    pub accepts_loss: bool,
}

impl Failover {
    pub(crate) fn flags(self) -> String {
        let flags = [
            (self.ignores_interval, " --ignore-last-failover"),
            (self.asserts_death, " --old-primary-is-dead"),
            (self.accepts_loss, " --accept-loss"),
        ];
        flags.into_iter().filter(|it| it.0).map(|it| it.1).collect()
    }
}

/// The mildest `conclave failover` that the gate would accept. `None`: no flag is enough.
pub(crate) fn failover(case: Case<'_>) -> Option<Failover> {
    let Case { view, cluster, .. } = case;
    let ignores_interval = crate::decide::rules::failover::interval::left_ms(view, cluster) > 0;
    let is_accepted = |it: &Failover| {
        let request = OperatorRequest {
            interval_waived: it.ignores_interval,
            asserted_dead: it.asserts_death,
            accepts_loss: it.accepts_loss,
            switchover: None,
            ..OperatorRequest::switchover(Actor::Group, None)
        };
        // The command asks for fresh votes.
        let refusals = request::refusals(view, &cluster.definition.name, Some(&request));
        refusals.iter().all(|it| it.is_passing() || matches!(it, Refusal::NotDown { .. }))
    };
    [(false, false), (true, false), (false, true), (true, true)]
        .map(|(asserts_death, accepts_loss)| Failover {
            ignores_interval,
            asserts_death,
            accepts_loss,
        })
        .into_iter()
        .find(is_accepted)
}

/// A server beside the primary whose mysqld is down on a host that answers, or is starting. Its return may end a refusal.
pub(crate) fn server_to_start(case: Case<'_>) -> Option<&ServerName> {
    case.cluster.members.keys().find(|it| {
        !case.cluster.is_primary(it)
            && case.facts(it).is_none()
            && case.seen.logins.get(*it) == Some(&Ok(()))
            && !hosts::is_silent(case, it)
            && !matches!(
                tasks::of_server(case, it),
                Next::Retry(_)
                    | Next::Wait(Awaited::Attempt | Awaited::Primary | Awaited::OtherServer)
                    | Next::NeedsOperator(Cause::Drained)
            )
    })
}

/// Whether the managers would accept an operator's word that the primary is dead.
fn is_primary_down(case: Case<'_>) -> bool {
    let Case { cluster, seen, .. } = case;
    let Some(primary) = cluster.primary() else {
        let links = || cluster.members.keys().filter_map(|it| case.facts(it)?.replica.as_ref());
        return cluster.definition.servers.iter().any(|server| {
            seen.observations.get(&server.name).is_some_and(|it| it.seen.is_err())
                && links().any(|it| it.follows(server))
        });
    };
    let tally = seen.tally.as_ref().filter(|it| it.primary == *primary);
    let votes = tally.map(|it| verdict::count(it, cluster.epoch, &cluster.definition.policy));
    seen.observations.get(primary).is_some_and(|it| it.seen.is_err())
        && votes.is_none_or(|it| it.up == 0 && it.heard_by.is_empty())
}

/// A drained server without which the refusal would not apply. An undrain that also vouches for rows is not offered.
fn helpful_undrain<'a>(case: Case<'a>, refusal: &Refusal) -> Option<&'a ServerName> {
    let is_of_servers =
        matches!(refusal, Refusal::TooFewAckers { .. } | Refusal::NoCandidate { .. });
    let drained = case.cluster.members.iter().filter(|(name, it)| {
        is_of_servers
            && it.left_out.is_some()
            && it.missing_rows().all(|it| !it.ends_with_drain())
            && case.facts(name).is_some_and(|it| it.read_only)
            && (case.cluster.running_routine().is_none() || is_primary_down(case))
    });
    let drained: Vec<&ServerName> = drained.map(|(name, _)| name).collect();
    let helps = |servers: &[&ServerName]| {
        let mut cluster = case.cluster.clone();
        let returning = cluster.members.iter_mut().filter(|(name, _)| servers.contains(name));
        returning.for_each(|(_, it)| (it.left_out, it.aside) = (None, None));
        let left = gate::feasible(Case { cluster: &cluster, ..case }, Fault::Present, None);
        left.iter().all(|it| it.code() != refusal.code())
    };
    let alone = drained.iter().find(|it| helps(&[it]));
    alone.or_else(|| drained.first().filter(|_| helps(&drained))).copied()
}
