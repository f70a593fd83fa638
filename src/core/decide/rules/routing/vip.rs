//! The problems of a cluster's VIPs.

use super::vip_placement;
use crate::{
    decide::{
        case::Case,
        rules::server::{hosts, member},
    },
    model::{Micros, Problem, ServerFacts, ServerName, StepKind, Vip, VipHistory},
    state::ClusterState,
};

/// An older vote says nothing about the VIP.
const RECENT: Micros = Micros(10_000_000);

pub(crate) fn problems(case: Case<'_>) -> Vec<Problem> {
    let Case { cluster, .. } = case;
    let Some(primary) = cluster.primary().filter(|_| cluster.attempt.is_none()) else {
        return Vec::new();
    };
    let homes = vip_placement::reader_homes(case);
    let writer = cluster.definition.writer.iter().map(|vip| (vip, vec![primary]));
    let readers = cluster.definition.readers.iter().map(|vip| (vip, homes.clone()));
    let mut out = Vec::new();
    for (vip, homes) in writer.chain(readers) {
        let history = case.seen.vip_histories.get(&vip.address);
        let newest = case.seen.vips.get(&vip.address).or(history.and_then(VipHistory::fault));
        let is_writer = cluster.definition.writer.as_ref() == Some(vip);
        let missed = missed_by_majority(case, primary).filter(|_| is_writer);
        let is_outage =
            is_writer && history.is_some_and(VipHistory::is_lasting) || missed.is_some();
        let why = newest.and_then(|it| misplaced(cluster, it, &homes)).or(missed);
        let rival = history.and_then(VipHistory::rival).map(|uuid| holder(cluster, uuid));
        let rival = rival.or_else(|| {
            second_holder(case, primary, vip).filter(|_| why.is_none()).map(ToString::to_string)
        });
        out.extend(rival.map(|rival| Problem::VipContested { vip: vip.address.clone(), rival }));
        out.extend(why.map(|why| Problem::VipMisplaced {
            vip: vip.address.clone(),
            why,
            is_outage,
        }));
    }
    out
}

/// A leader on the primary's host reaches the writer VIP even if no client does. So the other managers' probes count too.
fn missed_by_majority(case: Case<'_>, primary: &ServerName) -> Option<String> {
    let tally = case.seen.tally.as_ref().filter(|it| it.epoch == case.cluster.epoch)?;
    let missing =
        tally.ballots.values().filter(|it| it.ballot.misses_vip && it.age < RECENT).count();
    let all = case.view.voters.len();
    (2 * missing > all).then(|| {
        format!("{primary} should answer at that address, but {missing} of {all} managers get no answer there")
    })
}

/// The step that takes the writer VIP from a former primary. Its host may have refused SSH during the failover, or it may add the
/// address at each boot.
pub(crate) fn left_behind(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let vip = cluster.definition.writer.as_ref().filter(|it| it.agent.is_none())?;
    let addresses = |name| Some(&seen.audits.get(name)?.host.as_ref()?.addresses);
    let (own, primary) = (addresses(server)?, cluster.primary().filter(|it| *it != server)?);
    let is_due = own.contains(&vip.address.parse().ok()?)
        && cluster.replacement_of(server).is_some()
        && addresses(primary) != Some(own)
        && !hosts::is_lost_with(case, primary, server)
        && matches!(seen.logins.get(server), Some(Ok(())))
        && case.facts(primary).is_some_and(ServerFacts::is_writable)
        && case
            .facts(server)
            .is_none_or(|it| it.read_only && member::is_itself(cluster, server, it))
        && cluster.members.get(server).is_some_and(|it| it.left_out.is_none())
        && cluster.definition.policy.repair
        && cluster.pause.is_none();
    is_due.then(|| StepKind::DropVips { vips: vec![vip.clone()] })
}

/// A replica whose host has the writer VIP too. The leader's probes may reach the primary while clients reach that host. In a cloud
/// the route decides, so a second holder does no harm there.
fn second_holder<'a>(case: Case<'a>, primary: &ServerName, vip: &Vip) -> Option<&'a ServerName> {
    let Case { cluster, seen, .. } = case;
    let writer =
        cluster.definition.writer.as_ref().filter(|it| *it == vip && it.agent.is_none())?;
    let address = writer.address.parse().ok()?;
    let addresses = |name: &ServerName| {
        let audit = seen.audits.get(name)?;
        let is_current =
            seen.ended.values().chain([&seen.progress_at]).all(|at| *at <= audit.host_at);
        audit.host.as_ref().map(|it| &it.addresses).filter(|it| is_current && it.contains(&address))
    };
    let own = addresses(primary)?;
    cluster.members.keys().find(|name| {
        addresses(name).is_some_and(|theirs| theirs != own)
            && case.facts(name).is_some()
            && member::is_member(cluster, name)
            && !hosts::is_lost_with(case, primary, name)
    })
}

fn holder(cluster: &ClusterState, uuid: &str) -> String {
    let found = cluster.members.iter().find(|(_, it)| it.uuid.as_deref() == Some(uuid));
    found.map_or_else(|| format!("an unknown server ({uuid})"), |(name, _)| name.to_string())
}

/// Why an address is not where it belongs; `None`: it is.
fn misplaced(
    cluster: &ClusterState,
    at: &Result<String, String>,
    homes: &[&ServerName],
) -> Option<String> {
    let names: Vec<&str> = homes.iter().map(|name| name.as_str()).collect();
    let wanted = match names.len() {
        0..=3 => names.join(" or "),
        _ => "a healthy replica".to_owned(),
    };
    match at {
        Ok(uuid) => {
            let is_home = |name: &&ServerName| member::known_uuid(cluster, name) == Some(uuid);
            let is_right = homes.is_empty() || homes.iter().any(is_home);
            let who = holder(cluster, uuid);
            (!is_right).then(|| format!("{who} answers at that address instead of {wanted}"))
        }
        Err(why) => {
            Some(format!("{wanted} should answer at that address, but no server does: {why}"))
        }
    }
}
