//! Servers that come back: at once, all together, or with transactions of their own.

use super::{await_failover, kill_if_running, split};
use crate::record::Deed;
use crate::stage::Stage;

/// The primary's mysqld is killed and comes back by itself, before, during or after the verdict.
pub fn restart(stage: &mut Stage<'_>) -> anyhow::Result<()> {
    let primary = stage.primary();
    let after_ms = *stage.rng.pick(&[0, 20, 50, 100, 200, 500, 1000, 3000]).expect("some");
    stage.perform(Deed::RestartServer { server: primary, after_ms })?;
    let length = stage.between(3000, 10_000);
    stage.pass(length);
    Ok(())
}

/// Every mysqld and every manager is killed, and started again in an order by chance.
pub fn restart_all(stage: &mut Stage<'_>) -> anyhow::Result<()> {
    for server in stage.servers() {
        kill_if_running(stage, &server)?;
    }
    for manager in stage.managers() {
        stage.perform(Deed::KillManager { manager })?;
    }
    stage.repair(2000)
}

/// Every host loses power, and boots again in an order by chance.
pub fn power_cut(stage: &mut Stage<'_>) -> anyhow::Result<()> {
    for host in stage.servers().into_iter().chain(stage.managers()) {
        stage.perform(Deed::PowerOff { host })?;
    }
    stage.repair(2000)
}

/// The primary dies and is replaced; out of everybody's sight somebody starts it and writes to it,
/// with all rights; then it is seen again.
pub fn errant(stage: &mut Stage<'_>) -> anyhow::Result<()> {
    let primary = stage.primary();
    stage.perform(Deed::KillServer { server: primary.clone() })?;
    if !await_failover(stage, &primary) {
        return Ok(());
    }
    for peer in stage.managers().into_iter().chain(stage.others(&primary)) {
        stage.perform(Deed::Cut { from: peer, to: primary.clone() })?;
    }
    stage.perform(Deed::StartServer { server: primary.clone() })?;
    stage.perform(Deed::WriteErrant { server: primary })?;
    // Long enough for the managers to miss it.
    let length = stage.between(500, 3000);
    stage.pass(length);
    Ok(())
}

/// The primary, cut off from managers and replicas while clients write to it, is rebooted. Its unit
/// has `KillSignal=SIGKILL` (docs/internals/quorum-requirements.md), so that whoever waits is told nothing.
pub fn reboot(stage: &mut Stage<'_>) -> anyhow::Result<()> {
    let primary = stage.primary();
    for peer in stage.managers().into_iter().chain(stage.others(&primary)) {
        split(stage, &peer, &primary)?;
    }
    let before = stage.between(0, 4000);
    stage.pass(before);
    kill_if_running(stage, &primary)?;
    stage.perform(Deed::PowerOff { host: primary.clone() })?;
    let down = stage.between(500, 3000);
    stage.pass(down);
    stage.perform(Deed::PowerOn { host: primary.clone() })?;
    await_failover(stage, &primary);
    Ok(())
}

/// Somebody writes to a replica, with all rights; then the primary dies.
pub fn errant_replica(stage: &mut Stage<'_>) -> anyhow::Result<()> {
    let primary = stage.primary();
    let others = stage.others(&primary);
    let replica = stage.pick(&others);
    stage.perform(Deed::WriteErrant { server: replica })?;
    let before = stage.between(0, 3000);
    stage.pass(before);
    stage.perform(Deed::KillServer { server: primary.clone() })?;
    await_failover(stage, &primary);
    Ok(())
}

/// Another server answers at a replica's address for a time, in which the primary dies or not.
pub fn swapped(stage: &mut Stage<'_>) -> anyhow::Result<()> {
    let primary = stage.primary();
    let others = stage.others(&primary);
    let replica = stage.pick(&others);
    stage.perform(Deed::SwapServer { server: replica.clone() })?;
    let before = stage.between(500, 4000);
    stage.pass(before);
    if stage.rng.chance(50) {
        stage.perform(Deed::KillServer { server: primary })?;
        let alone = stage.between(2000, 6000);
        stage.pass(alone);
    }
    stage.perform(Deed::SwapBack { server: replica })
}
