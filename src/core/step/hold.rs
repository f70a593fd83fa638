//! Waits for the proxies of a switchover. The committed beginning of the step is their order to hold, so every manager passes
//! it on.

use super::journal::{End, begin, bounded, end};
use crate::{
    decide::StepOrder,
    model::{Micros, Millis, Mono, StepEvidence, StepOutcome},
    ports::{Clock, Ports},
};

const POLL: Micros = Micros(1_000);

pub(super) async fn run<P: Ports>(ports: &P, order: &StepOrder, limit: Millis, began: Mono) -> End {
    if let Err(error) = begin(ports, order).await {
        return End::NotBegun(error);
    }
    let outcome = loop {
        let proxies = ports.proxies(&order.place.cluster);
        let late = proxies.iter().filter(|it| it.holds != Some(order.token.epoch));
        let late: Vec<&str> = late.map(|it| it.name.as_str()).collect();
        if late.is_empty() {
            let unmovable: u64 = proxies.iter().flat_map(|it| it.unmovable.values()).sum();
            let text = format!("the proxies hold their sessions; {unmovable} cannot move");
            break StepOutcome::Done { evidence: StepEvidence::Host { text } };
        }
        if ports.clock().now() >= began.plus(limit) {
            let names = late.join(", ");
            let why = format!(
                "proxy {names} has not reported the end of its transactions within proxy_hold_ms; the switchover continues"
            );
            break StepOutcome::failed(bounded(&why));
        }
        ports.clock().sleep(POLL).await;
    };
    end(ports, order, began, outcome).await
}
