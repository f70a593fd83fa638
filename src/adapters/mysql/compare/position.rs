//! Lets one server wait for the transactions of another one.

use conclave_core::model::GtidSet;
use mysql_async::Row;

use super::{Probe, Reader, Sample, Trouble, first, number, text};
use crate::adapters::mysql::dialect::{Dialect, quote};

/// The longest wait of one statement, in seconds.
const WAIT: &str = "0.5";

/// The transactions of a server at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    Gtids(String),
    /// A binlog file of a MySQL server without GTIDs, and an offset.
    File(String, u64),
}

impl Reader {
    fn ask_position(&self) -> &'static str {
        match self.origin {
            _ if self.is_mariadb() => "SELECT @@global.gtid_binlog_pos",
            Some(_) => "SELECT @@global.gtid_executed",
            None => self.dialect.ask_log_status(),
        }
    }

    fn position(&self, set: Option<Vec<Row>>) -> Position {
        match set.as_ref().and_then(|it| it.first()).filter(|it| it.len() > 1) {
            Some(row) => Position::File(text(row, 0), number(row, 1)),
            None => Position::Gtids(first(set.as_ref())),
        }
    }

    fn ask_wait(&self, position: &Position) -> String {
        match (position, self.dialect) {
            (Position::Gtids(all), Dialect::MariaDb) => {
                format!("SELECT MASTER_GTID_WAIT({}, {WAIT}) = 0", quote(all))
            }
            (Position::Gtids(all), _) => {
                format!("SELECT WAIT_FOR_EXECUTED_GTID_SET({}, {WAIT}) = 0", quote(all))
            }
            (Position::File(file, at), Dialect::Mysql8 { .. }) => {
                format!("SELECT SOURCE_POS_WAIT({}, {at}, {WAIT}) >= 0", quote(file))
            }
            (Position::File(file, at), _) => {
                format!("SELECT MASTER_POS_WAIT({}, {at}, {WAIT}) >= 0", quote(file))
            }
        }
    }

    /// One read, and the server's position after it.
    pub(crate) async fn read_at(
        &mut self,
        probe: &Probe,
    ) -> Result<(Vec<Sample>, Position), Trouble> {
        if probe.is_streamed {
            let samples = self.read(probe, 1).await?;
            let set = self.run(self.ask_position()).await?.pop();
            return Ok((samples, self.position(set)));
        }
        let mut sets = self.run(&format!("{}; {}", probe.sql, self.ask_position())).await?;
        let position = self.position(sets.pop());
        Ok((probe.samples(&sets, 1), position))
    }

    /// On a replica: waits a moment for the primary's position, and tells whether it was reached.
    pub(crate) async fn reaches(&mut self, position: &Position) -> Result<bool, Trouble> {
        Ok(first(self.run(&self.ask_wait(position)).await?.first()) == "1")
    }

    /// [`Self::reaches`], with reads directly after the wait. `None`: the position was not reached.
    pub(crate) async fn read_from(
        &mut self,
        position: &Position,
        probe: &Probe,
        times: usize,
    ) -> Result<Option<(Vec<Sample>, Position)>, Trouble> {
        if probe.is_streamed {
            return match self.reaches(position).await? {
                true => self.read_at(probe).await.map(Some),
                false => Ok(None),
            };
        }
        let sql = format!(
            "{}; {}; {}",
            self.ask_wait(position),
            probe.repeated(times),
            self.ask_position()
        );
        let mut sets = self.run(&sql).await?;
        let own = self.position(sets.pop());
        Ok((first(sets.first()) == "1").then(|| (probe.samples(&sets[1..], times), own)))
    }

    /// On the primary: whether its readers see each transaction that a replica at this position has. A semi-sync replica can
    /// apply a transaction whose commit still waits on the primary.
    pub(crate) async fn has_committed(&mut self, replica: &Position) -> Result<bool, Trouble> {
        if let (Some(origin), Position::Gtids(all)) = (&self.origin, replica) {
            let Ok(all) = all.replace('\n', "").parse::<GtidSet>() else { return Ok(false) };
            return self.reaches(&Position::Gtids(all.of_origins(&[origin]).to_string())).await;
        }
        let is_mariadb = self.is_mariadb();
        let status = match is_mariadb {
            true => {
                "SHOW MASTER STATUS; DO SLEEP(0.005); SHOW SESSION STATUS LIKE 'Binlog\\_snapshot\\_%'"
            }
            false => "SHOW GLOBAL STATUS LIKE 'Rpl\\_semi\\_sync\\_%\\_wait\\_sessions'",
        };
        let sets = self.run(status).await?;
        Ok(match &sets[..] {
            [logged, committed] => match (&logged[..], &committed[..]) {
                ([logged], [file, offset]) => {
                    (text(file, 1), number(offset, 1)) >= (text(logged, 0), number(logged, 1))
                }
                _ => false,
            },
            waiting => !is_mariadb && waiting.iter().flatten().all(|it| number(it, 1) == 0),
        })
    }
}
