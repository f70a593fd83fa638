//! The headline while the primary is down, and no failover starts. The act that loses nothing comes first.

use super::{Assessment, Headline, Situation, advised, commanded};
use crate::{
    decide::{
        case::Case,
        rules::status::remedy::{self, Failover, Remedy},
    },
    model::{Refusal, ServerName},
};

pub(super) fn of(case: Case<'_>, primary: &ServerName, found: Assessment<'_>) -> Option<Headline> {
    let Case { view, cluster, seen } = case;
    let name = &cluster.definition.name;
    // A refusal that no mild flag overrides is the real obstacle.
    let is_mild = |it: &Refusal| {
        matches!(
            it,
            Refusal::Paused { .. }
                | Refusal::NotAutomatic
                | Refusal::RetryPause { .. }
                | Refusal::LastFailoverInterval { .. }
                | Refusal::NoFence { .. }
        )
    };
    let lasting = found
        .refusals
        .iter()
        .filter(|it| !it.is_passing() && !matches!(it, Refusal::NotDown { .. }));
    let first = lasting.min_by_key(|it| is_mild(it))?;
    let cause = format!("{primary} is down, and no failover starts: {}", first.sentence());
    let is_host_up =
        seen.logins.get(primary) == Some(&Ok(())) && !seen.silent_hosts.contains_key(primary);
    let command = |it: Failover| format!("conclave failover {name}{}", it.flags());
    let failover = remedy::failover(case);
    if let Some(it) = failover.filter(|it| !it.accepts_loss) {
        let lead = match (is_host_up, it.asserts_death) {
            (true, false) => {
                format!("Start mysqld on {primary}. To replace {primary} instead, run")
            }
            (true, true) => format!(
                "Start mysqld on {primary}. To replace it instead, make sure that it is off, then run"
            ),
            (false, true) => format!("Make sure that {primary} is off, then run"),
            (false, false) => "Run".into(),
        };
        return Some(commanded(Situation::Outage, cause, &lead, command(it)));
    }
    let start = if is_host_up { format!("Start mysqld on {primary}. ") } else { String::new() };
    if let Remedy::Undrain(server) = remedy::of_refusal(view, name, first) {
        let lead =
            format!("{start}{server} is out of service, and would be enough for a failover. Run");
        return Some(commanded(
            Situation::Outage,
            cause,
            &lead,
            format!("conclave undrain {name} {server}"),
        ));
    }
    let entry = remedy::server_to_start(case).and_then(|server| {
        let of_server = found.problems.iter().filter(|it| it.server() == Some(server));
        of_server.filter_map(|it| Some((super::consequence::rank(it)?, it))).min_by_key(|it| it.0)
    });
    let last_resort = |condition: String| {
        let effect = match first {
            Refusal::TooFewAckers { .. } => {
                "Commits then wait for fewer replicas or for none, so acknowledged writes can be lost."
            }
            _ => "That can lose acknowledged writes.",
        };
        let offer = |it| format!(" {condition}, run `{}`. {effect}", command(it));
        failover.map(offer).unwrap_or_default()
    };
    let remedy = match (is_host_up, entry) {
        (true, Some(_)) => start.trim_end().into(),
        (true, None) => {
            format!("Start mysqld on {primary}.{}", last_resort("Only if it cannot start".into()))
        }
        (false, Some((_, problem))) => remedy::advice(case, problem).text(case, problem),
        (false, None) => format!(
            "Bring back the host of {primary}, and start mysqld on {primary}.{}{}",
            match first {
                Refusal::NoCoverage { restarted, .. } if !restarted.is_empty() => String::new(),
                Refusal::NoCoverage { .. } | Refusal::WritesMissing { .. } =>
                    " Or bring back the missing semi-sync replica.".into(),
                _ => format!(
                    " Or do this for a failover: {}",
                    remedy::fill(first.remedy(), name, first.server())
                ),
            },
            last_resort(format!(
                "Only if the host of {primary} is permanently lost, and nothing else helps"
            ))
        ),
    };
    Some(advised(Situation::Outage, cause, remedy))
}
