//! Prepares a database host for its distribution's package upgrades (docs/operating/patching.md).

use conclave_core::{
    model::{Mono, Token},
    ports::{Place, PortError},
};

use super::script::{Script, script};
use super::{SshPort, shell::assign, unit};

const WRAPPER: &str = include_str!("../../../deploy/mysqld-for-dpkg.sh");

/// apt gives the packages' scripts a `PATH` of its own. dpkg alone uses root's, which begins with `/usr/local/sbin`.
const WRITE: Script = script!("prepare_packages.sh");

/// Undoes [`WRITE`] for the unit `id`.
pub(super) const REMOVE: Script = script!("remove_for_packages.sh");

impl SshPort {
    /// Keeps needrestart and unattended-upgrades away from this unit, and lets the package's own mysqld end. A host without apt stays as it is.
    pub(crate) async fn prepare_for_packages(
        &self,
        place: &Place,
        token: Token,
        name: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let script =
            format!("{}{}{WRITE}", assign(&[("unit", name), ("wrapper", WRAPPER)]), unit::FIND);
        self.pass(place, token, ("prepare for package upgrades", &script), deadline).await.map(drop)
    }
}
