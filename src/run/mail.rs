//! What do a mail and `report_script` say of a failover? MHA's words first, then our report.

use conclave_core::{decide::stage, model::ServerName, ports::HookOrder, state::GroupState};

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
    let attempt = cluster.and_then(|cluster| cluster.attempt_of(order.token.epoch));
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
    Mail {
        subject: notice.subject,
        body: format!("{}\n\n{}", notice.body, text::report(&document, Paint::Plain)),
        new_replicas: hosts.collect(),
    }
}
