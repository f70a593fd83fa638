//! Checks that a read through the writer VIP shows every transfer that was acknowledged before the read was sent, and
//! that no read shows a transfer that was never committed.
//!
//! A replaced primary may serve stale reads while it still has the VIP or a connection. That is allowed for a few
//! seconds, and for as long as a fault may keep the managers from its host. Such reads are counted.
//!
//! **Source:** docs/reference/limits.md, "Reads and VIPs".

use std::collections::{BTreeMap, BTreeSet};

use conclave_lab::Outcome;

use super::Finding;
use crate::bank::{Bank, Read, Transfer};
use crate::record::Record;
use crate::world::World;

const NAME: &str = "reads";
/// The managers have this long to take the VIP and the clients from a replaced primary.
const GRACE_US: u64 = 5_000_000;
/// They have this long after the end of a fault that kept them from its host.
const AFTERMATH_US: u64 = 15_000_000;

pub fn check(record: &Record, bank: &Bank) -> Finding {
    let Some(primary) = bank.books.first() else {
        return Finding::unknown(NAME, "there was no final read".into());
    };
    // The checker `bank` judges lost transfers.
    let kept: BTreeSet<_> = primary.transfers.iter().collect();
    let is_owed =
        |it: &&Transfer| it.outcome == Outcome::Ok && kept.contains(&(it.teller, it.number));
    let owed: BTreeMap<_, _> =
        bank.transfers.iter().filter(is_owed).map(|it| ((it.teller, it.number), it)).collect();
    let sent = bank.transfers.iter().filter(|it| it.outcome != Outcome::Fail);
    let sent: BTreeSet<_> = sent.map(|it| (it.teller, it.number)).collect();
    let (mut wrong, mut tolerated) = (Vec::new(), 0);
    for read in &bank.reads {
        let about = || format!("a read on db{} at {} us", read.server_id, read.invoked_us);
        let mut is_tolerated = false;
        for (teller, last) in read.last.iter().copied().enumerate() {
            if last > 0 && !sent.contains(&(teller, last)) {
                wrong.push(format!(
                    "{} shows transfer {last} of teller {teller}, which was never committed",
                    about()
                ));
            }
            let next = owed.range((teller, last + 1)..(teller + 1, 0)).next().map(|(_, it)| *it);
            match next.filter(|it| read.is_at_writer && it.completed_us < read.invoked_us) {
                Some(missed) if may_be_stale(record, read, missed) => is_tolerated = true,
                Some(missed) => wrong.push(format!(
                    "{} lacks transfer {} of teller {teller}, which db{} had acknowledged {} us earlier",
                    about(), missed.number, missed.server_id, read.invoked_us - missed.completed_us
                )),
                None => {}
            }
        }
        tolerated += usize::from(is_tolerated);
    }
    let count = bank.reads.iter().filter(|read| read.is_at_writer).count();
    if wrong.is_empty() && count == 0 {
        return Finding::unknown(NAME, "no read through the writer VIP was answered".into());
    }
    let looked_at = format!(
        "{count} through the writer VIP, {} through the reader VIP, {tolerated} stale on a replaced primary",
        bank.reads.len() - count
    );
    Finding::new(NAME, looked_at, wrong)
}

fn may_be_stale(record: &Record, read: &Read, missed: &Transfer) -> bool {
    let is_replaced = record.server(read.server_id).is_some_and(|server| {
        let reigns = record.primaries();
        let begun: Vec<&str> = reigns
            .iter()
            .filter(|(from, _)| *from <= read.invoked_us)
            .map(|(_, name)| *name)
            .collect();
        begun.contains(&server) && begun.last() != Some(&server)
    });
    is_replaced
        && missed.server_id != read.server_id
        && (read.invoked_us - missed.completed_us < GRACE_US
            || were_managers_hindered(record, read.invoked_us))
}

fn were_managers_hindered(record: &Record, at_us: u64) -> bool {
    let hinders = |world: &World| {
        !world.is_network_whole() || !record.managers.iter().all(|it| world.is_running(it))
    };
    let mut world = World::default();
    for action in record.actions.iter().filter(|action| action.at_us <= at_us) {
        if action.done_us + AFTERMATH_US >= at_us && hinders(&world) {
            return true;
        }
        world.apply(&action.deed);
    }
    hinders(&world)
}
