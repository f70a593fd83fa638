//! The bank workload: tellers move money through the writer VIP, and readers add the accounts up through both VIPs.
//!
//! A transfer is one transaction. It changes two accounts, adds a row to `app.transfers`, and stores its number in its
//! teller's row. A read is one statement, so it shows the total and each teller's last transfer in one snapshot.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Context;
use conclave_lab::{Application, Host, Outcome, now_us};
use conclave_sim::rng::Rng;
use serde::{Deserialize, Serialize};

/// The number of accounts.
pub const ACCOUNTS: usize = 8;
/// Each account's first balance. A balance may become negative.
pub const BALANCE: i64 = 1000;
const TELLERS: usize = 2;

const PAUSE: Duration = Duration::from_millis(40);
const CONNECT: Duration = Duration::from_millis(500);
const STATEMENT: Duration = Duration::from_secs(2);
/// A reader connects again after this many reads, so that it tests the address and not only one connection.
const READS_PER_CONNECTION: usize = 25;

/// One transfer, as its teller saw it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The teller, from 0.
    pub teller: usize,
    /// The teller's count of transfers, from 1.
    pub number: u64,
    /// The account that pays.
    pub from: usize,
    /// The account that is paid.
    pub to: usize,
    /// The amount.
    pub amount: i64,
    /// When the outcome was known.
    pub completed_us: u64,
    /// `Fail`: `COMMIT` was never sent.
    pub outcome: Outcome,
    /// The server that the connection led to.
    pub server_id: u32,
}

/// One read that was answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Read {
    /// It went through the writer VIP, and not through the reader VIP.
    pub is_at_writer: bool,
    /// When it was sent.
    pub invoked_us: u64,
    /// The server that answered.
    pub server_id: u32,
    /// The sum of all balances.
    pub total: i64,
    /// The number of each teller's last transfer.
    pub last: Vec<u64>,
}

/// One server's tables at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Books {
    /// The server.
    pub server: String,
    /// The balance of each account.
    pub balances: Vec<i64>,
    /// The teller and the number of each transfer, ascending.
    pub transfers: Vec<(usize, u64)>,
}

/// Everything that the workload saw.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bank {
    /// The transfers.
    pub transfers: Vec<Transfer>,
    /// The reads.
    pub reads: Vec<Read>,
    /// The final tables, of the primary first.
    pub books: Vec<Books>,
}

/// The running tellers and readers. They end when this is dropped.
#[derive(Debug)]
pub struct Workload {
    is_over: Arc<AtomicBool>,
    tellers: Vec<JoinHandle<Vec<Transfer>>>,
    readers: Vec<JoinHandle<Vec<Read>>>,
}

impl Workload {
    /// Creates the tables on the primary, and starts the clients on the host `client`.
    ///
    /// # Errors
    /// The primary refuses.
    pub fn start(
        primary: &Host,
        (client, [writer, reader_address]): (&Host, [Ipv4Addr; 2]),
        seed: u64,
    ) -> anyhow::Result<Self> {
        let rows = |count: usize, value: i64| {
            (0..count).map(|id| format!("({id}, {value})")).collect::<Vec<_>>().join(",")
        };
        let tables = format!(
            "CREATE TABLE app.accounts (id INT PRIMARY KEY, balance BIGINT NOT NULL); \
             CREATE TABLE app.tellers (id INT PRIMARY KEY, last BIGINT NOT NULL); \
             CREATE TABLE app.transfers (teller INT, number BIGINT, PRIMARY KEY (teller, number)); \
             BEGIN; INSERT INTO app.accounts VALUES {}; INSERT INTO app.tellers VALUES {}; COMMIT",
            rows(ACCOUNTS, BALANCE),
            rows(TELLERS, 0)
        );
        primary.sql_within(crate::stage::SOON, &tables).context("create the bank's tables")?;
        let is_over = Arc::new(AtomicBool::new(false));
        let line = |address| Line {
            host: client.clone(),
            address,
            is_at_writer: address == writer,
            is_over: is_over.clone(),
            open: None,
        };
        let teller = |teller| {
            let (line, rng) = (line(writer), Rng::new(seed.wrapping_add(teller as u64)));
            thread::spawn(move || transfer(line, teller, rng))
        };
        let reader = |address| {
            let line = line(address);
            thread::spawn(move || read(line))
        };
        let (tellers, readers) =
            ((0..TELLERS).map(teller).collect(), [writer, reader_address].map(reader).into());
        Ok(Self { is_over, tellers, readers })
    }

    /// Ends the clients after their present statements.
    pub fn stop(mut self) -> Bank {
        self.is_over.store(true, Ordering::Relaxed);
        let transfers = self
            .tellers
            .drain(..)
            .flat_map(|it| it.join().expect("a teller does not panic"))
            .collect();
        let reads = self
            .readers
            .drain(..)
            .flat_map(|it| it.join().expect("a reader does not panic"))
            .collect();
        Bank { transfers, reads, books: Vec::new() }
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// One client's connection, which is made again after every error.
struct Line {
    host: Host,
    address: Ipv4Addr,
    is_at_writer: bool,
    is_over: Arc<AtomicBool>,
    open: Option<(Application, u32)>,
}

impl Line {
    /// Waits for the next turn, and returns a connection with its server's id. `None`: the workload has ended.
    fn next(&mut self) -> Option<(Application, u32)> {
        while !self.is_over.load(Ordering::Relaxed) {
            thread::sleep(PAUSE);
            if let Some(open) = self.open.take().or_else(|| self.connect()) {
                return Some(open);
            }
        }
        None
    }

    fn connect(&self) -> Option<(Application, u32)> {
        let mut session = self.host.application(self.address, CONNECT).ok()?;
        // A commit that waits for an acker keeps its row locks. Sessions must not pile up behind it.
        let rows =
            session.sql(CONNECT, "SET innodb_lock_wait_timeout = 1; SELECT @@server_id").ok()?;
        Some((session, rows.first()?.first()?.parse().ok()?))
    }
}

fn transfer(mut line: Line, teller: usize, mut rng: Rng) -> Vec<Transfer> {
    let mut all = Vec::new();
    while let Some((mut session, server_id)) = line.next() {
        let from = rng.below(ACCOUNTS as u64) as usize;
        let to = (from + rng.range(1, ACCOUNTS as u64 - 1) as usize) % ACCOUNTS;
        let (number, amount) = (all.len() as u64 + 1, rng.range(1, 100) as i64);
        // Accounts are locked in the order of their ids, so tellers do not deadlock.
        let mut changes = [(from, -amount), (to, amount)];
        changes.sort_unstable();
        let updates = changes
            .map(|(id, by)| {
                format!("UPDATE app.accounts SET balance = balance + {by} WHERE id = {id};")
            })
            .concat();
        let statements = format!(
            "BEGIN; {updates} INSERT INTO app.transfers VALUES ({teller}, {number}); \
             UPDATE app.tellers SET last = GREATEST(last, {number}) WHERE id = {teller}"
        );
        let outcome = match session.sql(STATEMENT, &statements) {
            Ok(_) => session.sql(STATEMENT, "COMMIT").map_or(Outcome::Unknown, |_| Outcome::Ok),
            Err(_) => Outcome::Fail,
        };
        all.push(Transfer {
            teller,
            number,
            from,
            to,
            amount,
            completed_us: now_us(),
            outcome,
            server_id,
        });
        line.open = (outcome == Outcome::Ok).then_some((session, server_id));
    }
    all
}

fn read(mut line: Line) -> Vec<Read> {
    const READ: &str = "SELECT SUM(balance), (SELECT GROUP_CONCAT(last ORDER BY id) FROM app.tellers) FROM app.accounts";
    let mut all = Vec::new();
    while let Some((mut session, server_id)) = line.next() {
        let invoked_us = now_us();
        let Ok(rows) = session.sql(STATEMENT, READ) else { continue };
        let row = rows.concat();
        // A replica may not have the first rows yet.
        if row == ["NULL", "NULL"] && !line.is_at_writer && all.is_empty() {
            continue;
        }
        let total = row.first().and_then(|it| it.parse().ok()).unwrap_or(0);
        let last = row
            .get(1)
            .into_iter()
            .flat_map(|it| it.split(','))
            .filter_map(|it| it.parse().ok())
            .collect();
        all.push(Read { is_at_writer: line.is_at_writer, invoked_us, server_id, total, last });
        line.open = (all.len() % READS_PER_CONNECTION != 0).then_some((session, server_id));
    }
    all
}

/// Reads a server's tables.
///
/// # Errors
/// The server does not answer.
pub fn books(server: &Host) -> anyhow::Result<Books> {
    let balances = server.sql("SELECT balance FROM app.accounts ORDER BY id")?.concat();
    let transfers = server
        .sql_within(crate::stage::SOON, "SELECT teller, number FROM app.transfers ORDER BY 1, 2")?;
    Ok(Books {
        server: server.name(),
        balances: balances.iter().map(|it| it.parse()).collect::<Result<_, _>>()?,
        transfers: transfers
            .iter()
            .map(|row| Ok((row[0].parse()?, row[1].parse()?)))
            .collect::<anyhow::Result<_>>()?,
    })
}
