//! Checks that money is neither made nor lost: in every read, and in the final tables.
//!
//! **Source:** Jepsen's `bank` workload. A transfer of unknown outcome may be there or not, but never in part.

use std::collections::BTreeSet;

use conclave_lab::Outcome;

use super::{Finding, acknowledged::may_be_lost};
use crate::bank::{ACCOUNTS, BALANCE, Bank};
use crate::record::Record;

const NAME: &str = "bank";

pub fn check(record: &Record, bank: &Bank) -> Finding {
    let Some((primary, replicas)) = bank.books.split_first() else {
        return Finding::unknown(NAME, "there was no final read".into());
    };
    let total = BALANCE * ACCOUNTS as i64;
    let unbalanced = bank.reads.iter().filter(|read| read.total != total);
    let mut wrong: Vec<String> = unbalanced
        .map(|it| {
            format!(
                "a read on db{} at {} us shows a total of {} instead of {total}",
                it.server_id, it.invoked_us, it.total
            )
        })
        .collect();
    let mut unmatched: BTreeSet<_> = primary.transfers.iter().copied().collect();
    let mut balances = vec![BALANCE; ACCOUNTS];
    for transfer in &bank.transfers {
        let (teller, number, server) = (transfer.teller, transfer.number, &primary.server);
        let is_there = unmatched.remove(&(teller, number));
        if is_there {
            balances[transfer.from] -= transfer.amount;
            balances[transfer.to] += transfer.amount;
        }
        match (transfer.outcome, is_there) {
            (Outcome::Ok, false)
                if !may_be_lost(record, transfer.server_id, transfer.completed_us) =>
            {
                wrong.push(format!(
                    "transfer {number} of teller {teller} was acknowledged, and {server} lacks it"
                ));
            }
            (Outcome::Fail, true) => wrong.push(format!(
                "transfer {number} of teller {teller} was never committed, and {server} has it"
            )),
            (Outcome::Ok | Outcome::Fail | Outcome::Unknown, _) => {}
        }
    }
    wrong.extend(
        unmatched
            .iter()
            .map(|(teller, number)| format!("teller {teller} never sent transfer {number}")),
    );
    if balances != primary.balances {
        wrong.push(format!(
            "{} has the balances {:?}, and its transfers give {balances:?}",
            primary.server, primary.balances
        ));
    }
    let differing = replicas
        .iter()
        .filter(|it| (&it.balances, &it.transfers) != (&primary.balances, &primary.transfers));
    wrong.extend(differing.map(|it| {
        format!("the bank's tables on {} differ from those on {}", it.server, primary.server)
    }));
    let acknowledged = bank.transfers.iter().filter(|it| it.outcome == Outcome::Ok).count();
    if wrong.is_empty() && acknowledged == 0 {
        return Finding::unknown(NAME, "no transfer was acknowledged".into());
    }
    let looked_at = format!(
        "{acknowledged} acknowledged of {} transfers, {} reads of the total",
        bank.transfers.len(),
        bank.reads.len()
    );
    Finding::new(NAME, looked_at, wrong)
}
