//! Lists a server's tables and engines, and reads its errant transactions. It changes nothing.

use std::collections::BTreeSet;

use conclave_core::{
    decide::errant,
    model::{GtidSet, Inventory, Mono, NontransactionalTables},
    ports::{Place, PortError},
};
use mysql_async::Row;

use super::{
    MysqlPort,
    dialect::{Dialect, premises},
    errant::LoggedTransaction,
    fault::Fault,
    reply::{Named, Odd},
};

/// With one of these on `*.*`, an account sees every table.
const SEES_ALL: [&str; 7] =
    ["ALL PRIVILEGES", "SELECT", "INSERT", "UPDATE", "DELETE", "ALTER", "REFERENCES"];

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
    #[doc(hidden)]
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
        let Listing { sees_all, mut others, names } =
            self.listing(place, |_| premises::ask_engines(), read, deadline).await?;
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
        transactions: &GtidSet,
        deadline: Mono,
    ) -> Result<Inventory, PortError> {
        let Listing { sees_all, others, names } =
            self.listing(place, |_| premises::ask_inventory(), read, deadline).await?;
        let innodb = match sees_all {
            true => names.into_iter().collect(),
            false => {
                self.listing(place, premises::ask_innodb_tables, innodb_tables, deadline).await?
            }
        };
        let logged = match transactions.is_empty() {
            true => Vec::new(),
            false => self.transactions(place, (transactions, TRANSACTIONS), deadline).await?,
        };
        Ok(Inventory {
            innodb,
            others: others.into_iter().map(|(engine, name)| (name, engine)).collect(),
            statements: logged.into_iter().flat_map(|it| it.statements).collect(),
            is_complete: sees_all,
        })
    }

    /// `sql` gets whether the server is MySQL 8 or newer.
    async fn listing<T>(
        &self,
        place: &Place,
        sql: fn(bool) -> String,
        read: fn(&[Vec<Row>]) -> Result<T, Odd>,
        deadline: Mono,
    ) -> Result<T, PortError> {
        let sets = self.shared.borrow(place, deadline, async |wire| {
            let is_mysql8 = matches!(Dialect::of(wire.version()), Ok(Dialect::Mysql8 { .. }));
            wire.run(&sql(is_mysql8), deadline).await
        });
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

/// InnoDB lists each partition, and the auxiliary tables of full-text indexes and of running `ALTER TABLE` statements.
fn innodb_tables(sets: &[Vec<Row>]) -> Result<BTreeSet<String>, Odd> {
    let names: Vec<String> =
        sets.iter().flatten().map(|row| Named(row).first()).collect::<Result<_, _>>()?;
    let table = |name: &String| {
        let (schema, table) = name.split_once('/')?;
        let table = table.split("#p#").next()?.split("#P#").next()?;
        let is_auxiliary = table.starts_with("#sql") || table.to_lowercase().starts_with("fts_0");
        (!is_auxiliary).then(|| format!("{schema}.{table}"))
    };
    Ok(names.iter().filter_map(table).collect())
}
