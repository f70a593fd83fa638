//! Asks a host when it has started, and what has become of the last start of its mysqld.

use conclave_core::{
    model::{Micros, Mono, process::Life, rewind::NO_START},
    ports::Place,
};

use super::script::script;
use super::{
    SshPort,
    shell::assign,
    unit::{self, FIND, MYSQLD},
};

impl SshPort {
    /// Seconds since 1970, by the host's clock. `None`: the host does not answer.
    pub(crate) async fn booted_at(&self, place: &Place, deadline: Mono) -> Option<u64> {
        let script = script!("boot.sh").to_string();
        let printed = self.ask(place, "read the time of the boot", script, deadline).await.ok()?;
        printed.lines().find_map(|it| it.strip_prefix("booted ")?.parse().ok())
    }

    /// The state of a server's mysqld, and the first error of its last start if that start has failed.
    pub(crate) async fn last_start(&self, place: &Place, deadline: Mono) -> (Life, Option<String>) {
        let unit = place.server.service.as_deref().unwrap_or_default();
        let values = assign(&[("unit", unit), ("data_dir", &place.server.data_dir)]);
        let (life, last) = (script!("life.sh"), script!("last_start.sh"));
        let script = format!("{values}{MYSQLD}{FIND}{}{life}{last}", unit::failed_start());
        let printed = self.ask(place, "read mysqld's last start", script, deadline).await;
        let after = |word: &str| {
            printed.as_ref().ok()?.lines().find_map(|it| it.strip_prefix(word).map(str::to_owned))
        };
        let life = match after("life ").as_deref() {
            Some("starting") => Life::Starting,
            Some("running") => Life::Running,
            Some("ended") => Life::Ended,
            Some(_) | None => Life::Unknown,
        };
        (life, after(NO_START))
    }

    /// Whether a fence has kept the last start of this unit from running, and that start is younger than `age`.
    pub(crate) async fn has_skipped_start(
        &self,
        place: &Place,
        (unit, age): (&str, Micros),
        deadline: Mono,
    ) -> bool {
        let values = assign(&[("unit", unit), ("seconds", &(age.0 / 1_000_000).to_string())]);
        let script = format!("{values}{FIND}{}", script!("skipped_start.sh"));
        let printed = self.ask(place, "read the unit's last start", script, deadline).await;
        printed.is_ok_and(|it| it.lines().any(|line| line == "skipped"))
    }
}
