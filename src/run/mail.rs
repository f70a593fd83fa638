//! What do a mail and `report_script` say of a failover? MHA's words first, then our report.

use conclave_core::{
    decide::rules::failover::stage,
    model::{HookCall, ServerName},
    ports::HookOrder,
    state::GroupState,
};

use crate::{
    adapters::{hook::Mail, mail::host_name},
    api::{
        mha, report,
        text::{self, Paint},
    },
};

/// The mail about the attempt that a script is called for. That one is still open, but for its end all is
/// settled by then.
pub fn write(group: &GroupState, order: &HookOrder) -> Mail {
    let cluster = group.clusters.get(&order.cluster);
    let attempt = cluster.and_then(|cluster| {
        let corrected = cluster.closed().rfind(|it| it.step(order.step).is_some());
        corrected.or_else(|| cluster.attempt_of(order.token.epoch))
    });
    let Some((cluster, attempt)) = cluster.zip(attempt) else { return Mail::default() };
    let place = |name: &ServerName| cluster.definition.server(name);
    let called = |name: &ServerName| match place(name) {
        Some(server) => format!("{}({}:{})", server.host, server.host, server.port),
        None => name.to_string(),
    };
    let host = host_name().unwrap_or_default();
    let mut attempt = attempt.clone();
    // What is being written now is no news to who reads it.
    attempt.steps.retain(|step| step.id != order.step);
    attempt.outcome = attempt.outcome.take().or_else(|| stage::outcome(cluster, &attempt));
    let notice = mha::notice(&attempt, &called, &host);
    let document = report::document(cluster, &attempt);
    let hosts = notice.new_replicas.iter().filter_map(place).map(|server| server.host.clone());
    let (subject, lead) = match order.call.note == HookCall::CORRECTION {
        true => (
            format!("{}: correction of the report on failover {}", order.cluster, attempt.id),
            format!("The managers have examined the old primary.\nLost: {}", document.loss),
        ),
        false => (notice.subject, notice.body),
    };
    Mail {
        subject,
        body: format!("{lead}\n\n{}", text::report(&document, Paint::Plain)),
        new_replicas: hosts.collect(),
    }
}
