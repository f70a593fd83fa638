//! The statements that only the guard of a `quorum` cluster sends.

use conclave_core::{model::Mono, ports::PortError};

use super::{MysqlSession, dialect::quote, reply::Named};

const ASK_DUMPS: &str = "SELECT USER AS account, HOST AS host FROM information_schema.processlist \
    WHERE COMMAND LIKE 'Binlog Dump%'";

/// The end of the guard's statement in `init_connect`. The operator's own statements follow it.
const END: &str = "SET MESSAGE_TEXT = 'closed by conclave guard'; END IF; END;";

impl MysqlSession {
    /// The peer's TCP port of each dump thread that serves one of these accounts.
    pub(crate) async fn dump_ports(
        &mut self,
        accounts: &[String],
        deadline: Mono,
    ) -> Result<Vec<u16>, PortError> {
        let sets = self.wire.run(ASK_DUMPS, deadline).await;
        let sets = sets.map_err(|fault| self.failed(&fault, "list the dump threads"))?;
        let port = |row| {
            let row = Named(row);
            row.text("account").ok().filter(|it| accounts.contains(it))?;
            row.text("host").ok()?.rsplit_once(':')?.1.parse().ok()
        };
        Ok(sets.iter().flatten().filter_map(port).collect())
    }

    /// MariaDB has no `offline_mode`. This makes it refuse the logins of unprivileged accounts while it is read-only,
    /// except for the accounts in `but_for`. `None` lets all accounts in again. A restart does so too.
    pub(crate) async fn refuse_logins(
        &mut self,
        but_for: Option<&[String]>,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let what = "change init_connect";
        let sets = self.wire.run("SELECT @@GLOBAL.init_connect AS value", deadline).await;
        let sets = sets.map_err(|fault| self.failed(&fault, what))?;
        let before = sets.iter().flatten().next().and_then(|row| Named(row).text("value").ok());
        let before = before.unwrap_or_default();
        let after = init_connect(&before, but_for);
        if after == before {
            return Ok(());
        }
        let set = format!("SET GLOBAL init_connect = {}", quote(&after));
        let done = self.wire.run(&set, deadline).await;
        done.map(drop).map_err(|fault| self.failed(&fault, what))
    }
}

fn init_connect(before: &str, but_for: Option<&[String]>) -> String {
    let own = before.split_once(END).map_or(before, |(_, own)| own);
    let Some(accounts) = but_for else { return own.to_owned() };
    let accounts: String = accounts.iter().flat_map(|it| [", ".into(), quote(it)]).collect();
    format!(
        "BEGIN NOT ATOMIC IF @@read_only NOT IN ('0', 'OFF') AND SUBSTRING_INDEX(USER(), '@', 1) \
         NOT IN (''{accounts}) THEN SIGNAL SQLSTATE 'HY000' {END}{own}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operators_init_connect_comes_back_unchanged() {
        for own in ["", "SET NAMES utf8mb4; SET @a = 'END;'"] {
            let closed = init_connect(own, Some(&["repl_db2".into()]));
            assert!(closed.contains("'repl_db2'") && closed.ends_with(own));
            assert_eq!(init_connect(&closed, Some(&["repl_db2".into()])), closed);
            assert_eq!(init_connect(&closed, None), own);
        }
    }
}
