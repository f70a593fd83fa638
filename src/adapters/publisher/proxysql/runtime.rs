//! A copy of one proxy's runtime tables, which all clusters share.
//!
//! For each query of such a table, ProxySQL rebuilds its list of all servers and locks its connection pool meanwhile. One
//! read therefore serves every cluster that has not used the proxy since that read began.
//!
//! **Source:** ProxySQL 2.7, `GenericRefreshStatistics` and `dump_table_mysql`.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::{
    model::{Micros, Mono},
    ports::Clock,
};
use tokio::sync::Semaphore;

use super::{Admin, COLUMNS, RUNTIME, Server};
use crate::{
    adapters::publisher::{Result, lock},
    clock::SystemClock,
};

/// An older copy is not used.
const FRESH: Micros = Micros(1_000_000);

/// The longest wait for another cluster's read, whose connection may hang.
const WAIT: Duration = Duration::from_millis(100);

pub(in crate::adapters::publisher) struct Runtime {
    newest: Mutex<Option<Arc<Tables>>>,
    turn: Semaphore,
    /// The statements that put other hostgroups' rows back into `mysql_servers`. A load holds this lock.
    pub(super) undo: tokio::sync::Mutex<Vec<String>>,
}

pub(super) struct Tables {
    began: Mono,
    pub(super) servers: Vec<Server>,
    /// The pairs of writer and reader hostgroups in which ProxySQL's own monitor moves servers.
    pub(super) monitored: Vec<(u32, u32)>,
}

impl Runtime {
    pub(super) fn new() -> Self {
        Self { newest: Mutex::default(), turn: Semaphore::new(1), undo: Default::default() }
    }

    /// Whether ProxySQL's monitor moved servers in this hostgroup at the last read.
    pub(super) fn is_monitored(&self, group: u32) -> bool {
        let has =
            |tables: &Arc<Tables>| tables.monitored.iter().any(|it| group == it.0 || group == it.1);
        lock(&self.newest).as_ref().is_some_and(has)
    }

    /// Tables whose read began after `last_use`.
    pub(super) async fn tables(
        &self,
        admin: &mut Admin<'_>,
        last_use: Mono,
    ) -> Result<Arc<Tables>> {
        let _turn = tokio::time::timeout(WAIT, self.turn.acquire()).await;
        let began = SystemClock.now();
        let is_fresh = |it: &Arc<Tables>| it.began > last_use && began.since(it.began) < FRESH;
        let newest = lock(&self.newest).clone();
        if let Some(tables) = newest.filter(is_fresh) {
            return Ok(tables);
        }
        let pairs =
            "SELECT writer_hostgroup, reader_hostgroup FROM runtime_mysql_replication_hostgroups";
        let monitored = admin.rows(pairs).await?;
        let servers = admin.rows(&format!("SELECT {COLUMNS} FROM {RUNTIME}")).await?;
        let tables = Arc::new(Tables { began, servers, monitored });
        *lock(&self.newest) = Some(tables.clone());
        Ok(tables)
    }
}
