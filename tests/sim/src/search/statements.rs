//! The effect of a story's statements and option lines on a model server.

use crate::{network::Ix, server::Trx, world::World};

/// `rpl_semi_sync_source_timeout` of a server with a short one.
const SHORT_TIMEOUT_MS: u64 = 1000;

impl World {
    pub(super) fn statement(&mut self, text: &str, ix: Ix, named: Ix) -> Result<(), String> {
        if !self.servers[ix].is_serving() {
            return Ok(());
        }
        self.touched.insert(ix);
        if let Some(unlogged) = text.strip_prefix("SET sql_log_bin = 0; ") {
            if unlogged.starts_with("ALTER USER") {
                return self.one_statement(unlogged, ix, named);
            }
            let unlogged = unlogged.replace("SERVER_ID", &(named + 1).to_string());
            let id = unlogged.strip_suffix(')').and_then(|it| it.rsplit_once('(')?.1.parse().ok());
            match id.filter(|it| conclave_search::UNLOGGED_ROWS.contains(it)) {
                Some(id) => self.insert_unlogged(ix, id),
                None => self.servers[ix].config.has_conflict = unlogged.starts_with("INSERT"),
            }
            return Ok(());
        }
        text.split("; ").try_for_each(|one| self.one_statement(one, ix, named))
    }

    fn one_statement(&mut self, text: &str, ix: Ix, named: Ix) -> Result<(), String> {
        let server = &mut self.servers[ix];
        let words: Vec<&str> = text.split_whitespace().collect();
        match words[..] {
            [verb @ ("STOP" | "START"), "REPLICA", ref thread @ ..] => {
                let threads = (thread != ["SQL_THREAD"], thread != ["IO_THREAD"]);
                self.switch_threads(ix, verb == "START", threads);
            }
            [.., "SOURCE_DELAY", "=", seconds] => server.config.is_delayed = seconds != "0",
            [.., "SOURCE_CONNECT_RETRY", "=", "60"] => {
                server.link.iter_mut().for_each(|link| link.options.connect_retry_s = 60);
            }
            ["CHANGE", "REPLICATION", "FILTER", ..] => server.config.has_filter = true,
            ["SET", "GLOBAL", name, "=", value, ..] => self.set_global(ix, name, value)?,
            ["SET", "timestamp", ..] | ["FLUSH", _, "BINARY", "LOGS"] => {}
            ["SHUTDOWN"] => {
                server.config.is_stopped = true;
                self.shut_down_server(ix);
            }
            ["PURGE", ..] => server.config.purged = server.binlog.len(),
            ["FLUSH", .., "READ", "LOCK"] => server.config.is_read_locked = true,
            ["FLUSH", "PRIVILEGES"] => self.delete(ix, Vec::new()),
            ["CREATE", "TABLE", ..] => self.delete(ix, Vec::new()),
            ["INSERT", "INTO", table, ..] => {
                let row = Some(server.commit(None));
                match table {
                    "app.myisam" => self.tables.myisam = row,
                    "app.memory" => self.tables.memory = row,
                    _ => self.tables.last_inserted = row,
                }
            }
            ["DELETE", ..] => {
                let rows: Vec<Trx> = self.tables.last_inserted.into_iter().collect();
                self.delete(ix, rows);
            }
            ["ALTER", "USER", .., "'rotated'"] => self.passwords.0 += 1,
            ["ALTER", "USER", .., last] => {
                self.servers[named].config.has_expired_password = last != "NEVER"
            }
            _ => return Err(format!("the simulator has no model of {text:?}")),
        }
        Ok(())
    }

    fn switch_threads(&mut self, ix: Ix, starts: bool, (receiver, applier): (bool, bool)) {
        self.servers[ix].config.were_threads_switched = true;
        let is_in_attempt = self.state().is_some_and(|it| it.attempt.is_some());
        self.servers[ix].is_loose |= starts && receiver && is_in_attempt;
        let Some(link) = self.servers[ix].link.as_mut() else { return };
        if !starts {
            receiver.then(|| link.stop_receiver());
            applier.then(|| link.stop_applier());
            return;
        }
        receiver.then(|| self.start_receiver(ix));
        applier.then(|| self.start_applier(ix));
    }

    fn set_global(&mut self, ix: Ix, name: &str, value: &str) -> Result<(), String> {
        let server = &mut self.servers[ix];
        let (config, is_on) = (&mut server.config, value == "ON");
        match name {
            "binlog_group_commit_sync_delay" => config.apply_delay = value.parse().unwrap_or(0),
            "sync_binlog" => {
                (server.sync_binlog, server.flush_log, server.was_unflushed_by_hand) = (0, 2, true)
            }
            "offline_mode" => server.set_offline(is_on),
            "read_only" => (server.read_only, server.super_read_only) = (is_on, is_on),
            "gtid_strict_mode" => config.is_lax = !is_on,
            "max_connections" => config.spare_connections = (value == "35").then_some(5),
            "rpl_semi_sync_source_enabled" => {
                (server.semi.source, server.is_loose) = (is_on, true);
                server.release();
            }
            "rpl_semi_sync_source_wait_no_replica" => config.waits_only_with_replicas = !is_on,
            "rpl_semi_sync_source_timeout" => {
                config.has_short_timeout = true;
                self.time_waits_out(ix, None);
            }
            _ => return Err(format!("the simulator has no model of the variable {name}")),
        }
        Ok(())
    }

    /// Semi-sync falls back if the commit at `oldest` in the binary log still waits after the timeout.
    fn time_waits_out(&mut self, ix: Ix, oldest: Option<usize>) {
        let server = &mut self.servers[ix];
        let waiting = server.waits.front().map(|wait| wait.index);
        if server.config.has_short_timeout
            && server.is_serving()
            && waiting.is_some()
            && waiting == oldest
        {
            server.semi.has_fallen_back = true;
            server.release();
        }
        self.later(SHORT_TIMEOUT_MS, SHORT_TIMEOUT_MS, move |world| {
            world.time_waits_out(ix, waiting)
        });
    }

    pub(super) fn option(&mut self, lines: &str, ix: Ix) -> Result<(), String> {
        let server = &mut self.servers[ix];
        let words: Vec<&str> = lines.split_whitespace().collect();
        match words[..] {
            ["read_only", "=", "OFF", ..] => {
                (server.boots_read_only, server.config.has_new_options) = (false, true)
            }
            ["skip_replica_start", "=", "OFF"] => {
                (server.config.replicates_at_boot, server.config.has_new_options) = (true, true);
            }
            ["relay_log_recovery", "=", "OFF"] => server.relay_log_recovery = false,
            ["log_replica_updates", "=", value] => server.config.logs_no_updates = value == "OFF",
            _ => return Err(format!("the simulator has no model of the option {lines:?}")),
        }
        Ok(())
    }
}
