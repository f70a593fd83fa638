//! Whom would a server let replicate from it? Asked of its table of accounts, as nobody can try that out
//! without a password that only replicas have.

use std::collections::BTreeSet;

use conclave_core::{
    model::{Account, Mono, Password},
    ports::{Place, PortError},
};

use super::{MysqlPort, dialect::audit, fault::Fault, wire::Wire};

/// One entry of a server's accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Name.
    pub account: String,
    /// From where, as a pattern.
    pub host: String,
    /// It has the privilege `REPLICATION SLAVE`.
    pub may_replicate: bool,
    /// Its password is known not to be the one that this program was given.
    pub has_other_password: bool,
}

impl MysqlPort {
    /// The entries of these accounts on a server.
    ///
    /// # Errors
    /// It is not reached, or the managers' account may not read `mysql.user`.
    pub async fn entries(
        &self,
        place: &Place,
        accounts: &BTreeSet<&str>,
        deadline: Mono,
    ) -> Result<Vec<Entry>, PortError> {
        let target = self.shared.target(place)?;
        let fail = |fault: Fault| {
            fault.not_done(&format!("list the accounts that may replicate from {}", target.label))
        };
        let ask = audit::ask_accounts(accounts.iter().copied());
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let sets = wire.run(&ask, deadline).await.map_err(fail)?;
        wire.close(deadline).await;
        let found =
            self.shared.accounts(place, &sets).await.map_err(|odd| fail(Fault::Odd(odd.0)))?;
        let entry = |account: Account| Entry {
            account: account.user,
            host: account.host,
            may_replicate: account.may_replicate,
            has_other_password: account.password == Password::Wrong,
        };
        Ok(found.into_iter().map(entry).collect())
    }
}
