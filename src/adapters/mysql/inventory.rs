//! Lists a server's engines and files, and reads its errant transactions. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::{
    decide::rules::server::errant,
    model::{GtidSet, Inventory, Mono, NontransactionalTables},
    ports::{Place, PortError},
};
use mysql_async::Row;

use super::{
    MysqlPort,
    dialect::premises,
    errant::LoggedTransaction,
    fault::Fault,
    reply::{Named, Odd},
};

/// With one of these on `*.*`, an account sees every table.
const SEES_ALL: [&str; 7] =
    ["ALL PRIVILEGES", "SELECT", "INSERT", "UPDATE", "DELETE", "ALTER", "REFERENCES"];

/// `ssh/sh/copy_files.sh` and `copy_prepare.sh` read these variables.
const ASK_FILES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('datadir', 'innodb_data_home_dir', \
    'innodb_data_file_path', 'innodb_undo_directory', 'innodb_log_group_home_dir', 'innodb_doublewrite_dir', \
    'innodb_directories', 'innodb_temp_tablespaces_dir', 'innodb_tmpdir', 'aria_log_dir_path', 'log_bin_basename', \
    'log_bin_index', 'relay_log_basename', 'relay_log_index', 'relay_log_info_file', 'log_error', 'tmpdir', \
    'slave_load_tmpdir', 'secure_file_priv')";

/// The most transactions that are read from a binary log.
const TRANSACTIONS: usize = 1000;

/// The grants, the tables of other engines than InnoDB, and a list of names.
struct Listing {
    sees_all: bool,
    others: Vec<(String, String)>,
    names: Vec<String>,
}

impl MysqlPort {
    /// The server's tables that cannot roll back. `None`: there are none that the account sees, and it does not see all.
    ///
    /// # Errors
    /// The server did not answer in time.
    pub async fn nontransactional_tables(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Option<NontransactionalTables>, PortError> {
        Ok(self.engines(place, deadline).await?.0)
    }

    /// [`Self::nontransactional_tables`], and the `BLACKHOLE` tables that the account sees.
    pub(crate) async fn engines(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<(Option<NontransactionalTables>, BTreeSet<String>), PortError> {
        let Listing { sees_all, mut others, names } = self.listing(place, deadline).await?;
        let blackholes = others.extract_if(.., |it| it.0 == "BLACKHOLE").map(|it| it.1).collect();
        others.retain(|(engine, _)| !names.contains(engine));
        Ok(((sees_all || !others.is_empty()).then(|| others.into_iter().collect()), blackholes))
    }

    /// Those of the `errant` transactions that the server's binary log holds, and that change no row. The
    /// second set is the inert part of the first one.
    ///
    /// # Errors
    /// As [`MysqlPort::transactions`].
    pub(crate) async fn harmless(
        &self,
        place: &Place,
        errant: &GtidSet,
        deadline: Mono,
    ) -> Result<(GtidSet, GtidSet), PortError> {
        let (found, is_whole) =
            self.read_transactions(place, (errant, TRANSACTIONS), deadline).await?;
        // MariaDB's GTIDs do not name single transactions of a set, so all of them count together.
        if !errant.is_exact() {
            let is_inert = |it: &LoggedTransaction| {
                !it.statements.is_empty()
                    && it.statements.iter().all(|it| errant::is_inert_on_mariadb(it))
            };
            let is_harmless = is_whole && found.iter().all(is_inert);
            return Ok((
                if is_harmless { errant.clone() } else { GtidSet::empty() },
                GtidSet::empty(),
            ));
        }
        let with_only = |is_wanted: fn(&str) -> bool| {
            let wanted = found.iter().filter(|it| it.statements.iter().all(|it| is_wanted(it)));
            GtidSet::union_of(wanted.filter_map(|it| it.gtid.parse::<GtidSet>().ok()))
        };
        Ok((with_only(errant::changes_no_row), with_only(errant::is_inert)))
    }

    pub(super) async fn list_tables(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Inventory, PortError> {
        let Listing { sees_all, others, .. } = self.listing(place, deadline).await?;
        Ok(Inventory {
            others: others.into_iter().filter(|it| it.0 != "BLACKHOLE").collect(),
            is_complete: sees_all,
        })
    }

    pub(super) async fn list_file_variables(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<BTreeMap<String, String>, PortError> {
        let pair = |row: Named<'_>| Ok((row.first()?, row.text("Value")?));
        Ok(self.rows(place, ASK_FILES, pair, deadline).await?.into_iter().collect())
    }

    async fn listing(&self, place: &Place, deadline: Mono) -> Result<Listing, PortError> {
        let sql = premises::ask_engines();
        let sets = self.shared.borrow(place, deadline, async |wire| wire.run(&sql, deadline).await);
        let listing = sets.await?.and_then(|sets| read(&sets).map_err(|odd| Fault::Odd(odd.0)));
        listing
            .map_err(|fault| fault.not_done(&format!("list the tables of {}", place.server.name)))
    }
}

fn read(sets: &[Vec<Row>]) -> Result<Listing, Odd> {
    let [grants, others, names] = sets else {
        return Err(Odd(format!("expected 3 result sets, found {}", sets.len())));
    };
    let firsts =
        |rows: &[Row]| rows.iter().map(|row| Named(row).first()).collect::<Result<Vec<_>, _>>();
    let other = |row| Ok((Named(row).text("engine")?, Named(row).text("name")?));
    Ok(Listing {
        sees_all: super::newcomer::has_global(&firsts(grants)?, &SEES_ALL),
        others: others.iter().map(other).collect::<Result<_, Odd>>()?,
        names: firsts(names)?,
    })
}
