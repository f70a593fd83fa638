//! Waits for a receiver that has just been started to log in to its source.
//!
//! With TLS that login takes about 20 ms of the replica's processor time. Repeated probes would compete with it, so one
//! cheap statement is repeated in their place. A probe then reads the result.

use conclave_core::{
    model::{Micros, Mono},
    ports::Clock,
};

use super::{dialect::receiver8, fault::Fault, wire::Wire};
use crate::clock::SystemClock;

/// The wait costs one more round trip, so it is used only if `START REPLICA` was answered within this time.
pub(super) const NEAR: Micros = Micros(20_000);

const PAUSE: Micros = Micros(2_000);

/// A slower login is left to the step's own probes.
const LONGEST: Micros = Micros(100_000);

pub(super) async fn wait(wire: &mut Wire, channel: &str, deadline: Mono) -> Result<(), Fault> {
    let until = SystemClock.now().plus(LONGEST).min(deadline.minus(LONGEST));
    while SystemClock.now() < until {
        let sets = wire.run(receiver8::ASK, deadline).await?;
        if !sets.first().is_some_and(|rows| receiver8::is_logging_in(rows, channel)) {
            break;
        }
        SystemClock.sleep(PAUSE).await;
    }
    Ok(())
}
