//! Reads the starts and the shutdowns in a server's error log, and in its rotated files.

use conclave_core::{
    model::{LogMark, Mono, Trail},
    ports::{Place, PortError},
};

use super::script::{Script, script};
use super::{SshPort, command::MYSQLD, routine::assign, unit::FIND};

/// MySQL's codes, and MariaDB's words.
const MARKS: [(&str, LogMark); 9] = [
    ("[MY-010116]", LogMark::Starting),
    ("[MY-010931]", LogMark::Ready),
    ("[MY-013172]", LogMark::ShutdownAsked),
    ("[MY-011153]", LogMark::TimedOut),
    ("Starting MariaDB", LogMark::Starting),
    (": ready for connections", LogMark::Ready),
    ("Normal shutdown", LogMark::ShutdownAsked),
    ("Timeout waiting for reply of binlog", LogMark::TimedOut),
    // The files or the journal reach back to the failover, although the line of the server's start has been rotated away.
    ("reaches back", LogMark::Ready),
];

const READ: Script = script!("error_log.sh");

impl SshPort {
    pub(crate) async fn log_marks(
        &self,
        place: &Place,
        since_ms: Option<u64>,
        deadline: Mono,
    ) -> Result<Trail, PortError> {
        let timeouts = MARKS.into_iter().filter(|it| it.1 == LogMark::TimedOut).map(|it| it.0);
        let values = assign(&[
            ("timeouts", &Vec::from_iter(timeouts).join("\n")),
            ("LC_ALL", "C"),
            ("data_dir", &place.server.data_dir),
            ("unit", place.server.service.as_deref().unwrap_or_default()),
            ("since", &since_ms.map(|it| (it / 1000).to_string()).unwrap_or_default()),
            ("marks", &MARKS.map(|it| it.0)[..8].join("\n")),
        ]);
        let script = format!("{values}export LC_ALL{MYSQLD}{FIND}{READ}");
        let printed = self.ask(place, "read the error log", script, deadline).await?;
        let found = printed.lines().filter_map(|line| MARKS.into_iter().find(|it| it.0 == line));
        let marks: Vec<LogMark> = found.map(|it| it.1).collect();
        Ok(Trail {
            files: Vec::new(),
            marks: Some(marks).filter(|it| !it.is_empty()),
            timed_out_at: printed
                .lines()
                .find_map(|it| it.strip_prefix("timed out at ")?.parse().ok()),
        })
    }
}
