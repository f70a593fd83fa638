//! Asks a host when it has started.

use conclave_core::{model::Mono, ports::Place};

use super::SshPort;
use super::script::script;

impl SshPort {
    /// Seconds since 1970, by the host's clock. `None`: the host does not answer.
    pub(crate) async fn booted_at(&self, place: &Place, deadline: Mono) -> Option<u64> {
        let script = script!("boot.sh").to_string();
        let printed = self.ask(place, "read the time of the boot", script, deadline).await.ok()?;
        printed.lines().find_map(|it| it.strip_prefix("booted ")?.parse().ok())
    }
}
