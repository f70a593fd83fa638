//! Asks a host when it has started, and whether it has tried to start a fenced mysqld.

use conclave_core::{
    model::{Micros, Mono},
    ports::Place,
};

use super::script::script;
use super::{SshPort, shell::assign, unit::FIND};

impl SshPort {
    /// Seconds since 1970, by the host's clock. `None`: the host does not answer.
    pub(crate) async fn booted_at(&self, place: &Place, deadline: Mono) -> Option<u64> {
        let script = script!("boot.sh").to_string();
        let printed = self.ask(place, "read the time of the boot", script, deadline).await.ok()?;
        printed.lines().find_map(|it| it.strip_prefix("booted ")?.parse().ok())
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
