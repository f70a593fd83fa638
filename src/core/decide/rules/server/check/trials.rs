//! The needs of a failover that only a trial shows. A need without its trial is "not known".

use super::{Need, Subject, validity::CHECKING};
use crate::{
    decide::{
        case::Case,
        rules::server::{member, variables::setup},
    },
    model::{
        Assumption, ClusterDefinition, OptionalCheck, PromotionRule, RouteTrial, ServerDefinition,
        ServerName, Setup, Unproved, Vip,
    },
};

/// These agents change only the host's own interface.
const LOCAL_AGENTS: [&str; 3] = ["IPaddr2", "IPaddr", "IPv6addr"];

fn not_known(what: String) -> Need {
    Need { is_certain: false, ..Need::reason(what) }
}

/// The servers and witnesses to which `server` may have to connect in the next failover. Empty if the cluster file accepts
/// untried routes.
fn peers<'a>(case: Case<'a>, server: &ServerDefinition) -> Vec<&'a ServerName> {
    let Case { view, cluster, seen } = case;
    let policy = &cluster.definition.policy;
    let is_in_service =
        |name: &ServerName| member::is_member(cluster, name) && case.facts(name).is_some();
    if policy.watch_only
        || policy.skip_checks.contains(&OptionalCheck::Routes)
        || policy.assume.contains(&Assumption::ProvedRoutes)
        || cluster.primary().is_none()
        || !is_in_service(&server.name)
    {
        return Vec::new();
    }
    let may_be_promoted = |it: &ServerDefinition| {
        it.promotion != PromotionRule::Never && !cluster.is_primary(&it.name)
    };
    let candidates = cluster.definition.servers.iter().filter(|it| may_be_promoted(it));
    let candidates = candidates.map(|it| &it.name).filter(|it| {
        **it != server.name && is_in_service(it) && case.facts(it).is_some_and(|it| !it.offline)
    });
    let witnesses = policy.witnesses.iter().map(|it| &it.name);
    let witnesses =
        witnesses.filter(|it| may_be_promoted(server) && seen.witness(it, view.now).is_some());
    candidates.chain(witnesses).collect()
}

/// The gap of each route that is not proved. `None` stands for a route whose first try is still to come. A host that the
/// managers cannot check has a finding of its own.
fn gaps(case: Case<'_>, server: &ServerDefinition) -> Vec<Option<Unproved>> {
    let Case { view, seen, .. } = case;
    let audit = seen.audits.get(&server.name);
    let gap = |peer: &ServerName| {
        if server.ssh.is_none() {
            return Some(Some(Unproved::NoSsh));
        }
        let (audit, host) = audit.and_then(|it| Some((it, it.host.as_ref()?)))?;
        match host.routes.get(peer) {
            Some(RouteTrial::Unproved(why)) => Some(Some(why.clone())),
            Some(_) => None,
            None => {
                let contacts = [&server.name, peer].map(|it| seen.contacts.get(it));
                let since = contacts.into_iter().flatten().map(|it| it.since).max()?;
                let since = since.max(view.leads_since).max(audit.begun_at).max(seen.progress_at);
                view.term.map(|_| (view.now.since(since) > CHECKING).then_some(Unproved::Late))
            }
        }
    };
    peers(case, server).into_iter().filter_map(gap).collect()
}

pub(super) fn proved_routes(case: Case<'_>, server: &ServerDefinition) -> Vec<Need> {
    let mut found: Vec<Unproved> = gaps(case, server).into_iter().flatten().collect();
    found.sort();
    found.dedup();
    found.iter().map(|it| not_known(it.sentence())).collect()
}

/// Whether the first try of one of the server's routes is still to come.
pub(super) fn awaits_route(case: Case<'_>, server: &ServerDefinition) -> bool {
    gaps(case, server).contains(&None)
}

/// The VIP's agent, if its checks do not show that it can move the address, and no operator vouches for it.
pub(crate) fn untried_agent<'a>(definition: &ClusterDefinition, vip: &'a Vip) -> Option<&'a str> {
    let agent = vip.agent.as_ref().filter(|it| !LOCAL_AGENTS.contains(&it.ocf_name().1))?;
    (!definition.policy.assume.contains(&Assumption::AddressAgents)).then_some(&agent.name)
}

pub(super) fn address_agents(case: Case<'_>, server: &ServerDefinition) -> Vec<Need> {
    let definition = &case.cluster.definition;
    let writer = definition.writer.as_ref().filter(|_| super::is_candidate(case, server));
    let agent = writer.and_then(|it| untried_agent(definition, it));
    Vec::from_iter(
        agent.map(|it| not_known(format!("the agent {it} may move the writer VIP here"))),
    )
}

pub(super) fn valid_certificate(subject: Subject<'_>) -> Option<Need> {
    let variables = &setup(subject.member()?.case?.seen, &subject.server.name)?.variables;
    let (days, end) =
        variables.get(Setup::CERTIFICATE_DAYS).zip(variables.get(Setup::CERTIFICATE_END))?;
    let state = match days.as_str() {
        "0" => format!("it has expired on {end}"),
        days => format!("it expires within {days} day(s), on {end}"),
    };
    Some(Need::by_hand(
        format!("a valid TLS certificate ({state})"),
        "-- renew the file of ssl_cert; then run ALTER INSTANCE RELOAD TLS (MariaDB: FLUSH SSL), or restart the server",
    ))
}
