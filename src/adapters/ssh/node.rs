//! Where this program is installed on a dead server's host, a long log is gone through there: its bytes then travel once,
//! while they are executed, and not once more before. Whatever goes wrong with that, the manager reads it itself.

use conclave_binlog::tail::{PROTOCOL, Question, Said};
use conclave_core::{
    model::{DiskLog, Micros, Rescue},
    ports::Place,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    time::timeout,
};

use super::{Shared, files::seconds, session::Held, target};

/// More than any host says, in bytes.
const SAID: u64 = 16 << 20;

impl Shared {
    /// `None`: it is not worth starting a program, or none there has answered.
    pub(super) async fn ask_node(
        &self,
        place: &Place,
        question: &Question,
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Option<DiskLog> {
        if question.bytes() <= Rescue::PART {
            return None;
        }
        let server = &place.server.name;
        let log = self.hear_node(place, question, patience, told).await;
        match log {
            Some(_) => tracing::info!("the binary log of {server} was scanned on its host"),
            None => tracing::info!(
                "the binary log of {server} is read over SSH: conclave node read-tail did not answer on its host"
            ),
        }
        log
    }

    async fn hear_node(
        &self,
        place: &Place,
        question: &Question,
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Option<DiskLog> {
        let script = format!(
            "PATH=/usr/local/sbin:/usr/local/bin:$PATH; exec conclave node read-tail --protocol {PROTOCOL}"
        );
        let mut channel =
            Held::from(self.start(target(place).ok()?, &script, patience).await.ok()?);
        let asking = async {
            channel.data_bytes(serde_json::to_vec(question).ok()?).await.ok()?;
            channel.eof().await.ok()
        };
        timeout(seconds(patience), asking).await.ok()??;
        let mut lines = Box::pin(BufReader::new(channel.make_reader().take(SAID))).lines();
        while let Ok(Ok(Some(line))) = timeout(seconds(patience), lines.next_line()).await {
            match serde_json::from_str(&line).ok()? {
                Said::Read(bytes) => told(bytes),
                Said::Found(log) => return Some(log),
            }
        }
        None
    }
}
