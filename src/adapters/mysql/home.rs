//! Where does a server keep its files, and as whom does it replicate? For definitions that are made of
//! running servers.

use conclave_core::{
    model::Mono,
    ports::{Place, PortError, Trouble},
};

use super::{MysqlPort, dialect::Dialect, fault::Fault, reply::Named, wire::Wire};

/// What a definition has to say of a server and nobody but the server knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Home {
    /// `@@datadir`, without a slash at its end.
    pub data_dir: String,
    /// `@@log_bin_basename`; `None`: there is no binary log.
    pub log_bin: Option<String>,
    /// Account that it replicates with; `None`: it has no source.
    pub replication_account: Option<String>,
}

impl MysqlPort {
    /// Asks a server over a connection of its own.
    ///
    /// # Errors
    /// Nothing was done in any case.
    pub async fn home(&self, place: &Place, deadline: Mono) -> Result<Home, PortError> {
        let target = self.shared.target(place)?;
        let fail =
            |fault: Fault| fault.not_done(&format!("read the file paths of {}", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let dialect = Dialect::of(wire.version())
            .map_err(|why| PortError::not_done(Trouble::Answered, why))?;
        let sets = wire.run(&dialect.ask_home(), deadline).await.map_err(fail)?;
        wire.close(deadline).await;
        let row = |at: usize| sets.get(at).and_then(|rows| rows.first()).map(Named);
        let home = || {
            let Some(paths) = row(0) else { return Ok(Home::default()) };
            let replica = row(1).map(|row| row.text("Source_User").or(row.text("Master_User")));
            Ok(Home {
                data_dir: paths.text("datadir")?.trim_end_matches('/').to_owned(),
                log_bin: paths.maybe("base")?.filter(|base| !base.is_empty()),
                replication_account: replica.transpose()?.filter(|account| !account.is_empty()),
            })
        };
        home().map_err(|odd: super::reply::Odd| fail(Fault::Odd(odd.0)))
    }
}
