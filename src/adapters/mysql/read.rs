//! Looking at a server: one round trip for everything, in most cases.

use conclave_core::{
    model::{Applier, Family, GtidSet, Micros, Mono, Receiver, ServerFacts},
    observe::schedule::Size,
    ports::Clock,
};
use mysql_async::Row;

use super::{
    dialect::{Age, Dialect, premises, receiver8},
    fault::Fault,
    neighbours, past,
    reply::{Named, Odd, Plugins, Wide},
    wire::Wire,
};
use crate::clock::SystemClock;

/// The server's error for a variable it does not know.
const UNKNOWN_VARIABLE: u16 = 1193;

/// How long such an answer is good for.
const SELDOM_AGE: Micros = Micros(5_000_000);

/// The replies to a look's statements behind its glance: how links are set up and who is connected. Clients
/// may wait for who looks again and again, and these cost most.
#[derive(Clone, Debug)]
struct Settled {
    connection: u32,
    at: Mono,
    /// The names of the channels at that time.
    channels: Vec<String>,
    sight: Sight,
    wide: Wide,
    replies: Vec<Vec<Row>>,
}

/// How long they are good for.
const SETTLED_AGE: Micros = Micros(100_000);

/// The same for an awaited poll of a replica whose receivers are disconnected. These replies hold the count of
/// heartbeats, so a connected replica always needs recent ones.
const DISCONNECTED_AGE: Micros = Micros(1_500_000);

impl Settled {
    /// Three statements are before them, and what changes seldom is behind them.
    fn of(
        connection: u32,
        at: Mono,
        (sight, wide): (Sight, Wide),
        sets: &[Vec<Row>],
    ) -> Option<Self> {
        let replies = sets.get(3..sets.len().min(6))?.to_vec();
        Some(Self { connection, at, channels: channel_names(sets), sight, wide, replies })
    }

    fn is_recent(&self, now: Mono) -> bool {
        now.since(self.at) < SETTLED_AGE
    }

    /// Whether a probe with this sight may begin without asking for these replies.
    fn may_serve(&self, sight: Sight, is_awaited: bool, now: Mono) -> bool {
        let limit = if is_awaited { DISCONNECTED_AGE } else { SETTLED_AGE };
        sight == Sight::Brief || self.sight == Sight::Whole && now.since(self.at) < limit
    }

    /// Whether these replies may complete that probe's own. A channel may have been added, removed or replaced.
    fn completes(&self, sight: Sight, sets: &[Vec<Row>], now: Mono) -> bool {
        let is_disconnected = || sets.first().is_some_and(|rows| receiver8::are_disconnected(rows));
        channel_names(sets) == self.channels
            && (sight == Sight::Brief || self.is_recent(now) || is_disconnected())
    }
}

/// The channels in the first reply of a probe, which is that of `SHOW REPLICA STATUS`.
fn channel_names(sets: &[Vec<Row>]) -> Vec<String> {
    let rows = sets.first().into_iter().flatten();
    rows.map(|row| Named(row).text("Channel_Name").unwrap_or_default()).collect()
}

/// How much is to be seen, and how old some of it may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sight {
    /// All that the account may see.
    Whole,
    /// Nobody's sessions; how links are set up is not asked for again over the same connection.
    Brief,
}

/// How a server is probed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Poll {
    pub(crate) sight: Sight,
    /// The start-up settings and the privileges may be older by this.
    pub(crate) grace: Micros,
    /// The manager has so many servers that it stretches its probes.
    pub(crate) is_stretched: bool,
    /// A slow standing connection is waited for until the deadline, and not replaced by a new one.
    pub(crate) is_patient: bool,
    /// The primary refuses connections, and the start of a failover waits for this poll of a replica.
    pub(crate) is_awaited: bool,
    /// The probe is repeated all the time. It leaves out the locked accounts, and reads a large server's lists less often.
    pub(crate) is_periodic: bool,
}

impl Poll {
    pub(super) fn of(sight: Sight) -> Self {
        Self {
            sight,
            grace: Micros(0),
            is_stretched: false,
            is_patient: false,
            is_awaited: false,
            is_periodic: false,
        }
    }
}

/// What a connection has learnt about its server, so that the next look asks right away.
#[derive(Clone, Debug, Default)]
pub(super) struct Eye {
    plugins: Option<Plugins>,
    /// For this probe, answers that change seldom count for so much longer than [`SELDOM_AGE`].
    pub(super) grace: Micros,
    /// [`Poll::is_stretched`] of this probe.
    pub(super) is_stretched: bool,
    /// [`Poll::is_awaited`] of this probe.
    pub(super) is_awaited: bool,
    /// [`Poll::is_periodic`] of this probe.
    pub(super) is_periodic: bool,
    /// The last probe found a read-only replica that receives. No decision needs its newest sessions.
    is_replica: bool,
    /// The last probe found such a replica, or a writable server. Any other server may be about to be cloned, and that
    /// decision needs its privileged sessions.
    is_in_service: bool,
    /// The account lacks the privileges for a wide look.
    is_narrow: bool,
    /// The account may read no table. Only `conclave init --check` accepts such a probe.
    is_tableless: bool,
    /// The last probe found a server without GTIDs.
    lacks_gtids: bool,
    /// When the first probe began. The server may have restarted before, so older cached replies do not count.
    first_probe: Option<Mono>,
    settled: Option<Settled>,
    /// What its binary log leaves out, and over which connection it said so: only a restart changes it.
    binlog_filters: Option<(u32, String)>,
    /// The connection of the last probe, its `gtid_purged`, and its `purged_in_first_binlog`.
    purged: Option<(u32, GtidSet, bool)>,
    /// How often a session had started replication, at the last probe.
    starts: u64,
    /// The connection, those starts and whether the applier had failed, when the error log was last read, and the result.
    applier_error: Option<((u32, u64, bool), Option<u64>)>,
    /// The last look found a MySQL 5.6 that waits for the rest of a transaction.
    pub(super) waits_for_rest: bool,
}

impl Eye {
    /// A probe for an account that has only `PROCESS` and `REPLICATION CLIENT`.
    pub(super) fn tableless() -> Self {
        Self { is_narrow: true, is_tableless: true, ..Self::default() }
    }

    /// Sees the whole server.
    pub(super) async fn look(
        &mut self,
        wire: &mut Wire,
        deadline: Mono,
    ) -> Result<ServerFacts, Fault> {
        self.see(wire, Sight::Whole, deadline).await
    }

    /// A brief probe with a recent configuration of the channel. Only MySQL 8 with GTIDs has one; other servers get a
    /// whole probe.
    pub(super) async fn glimpse(
        &mut self,
        wire: &mut Wire,
        deadline: Mono,
    ) -> Result<ServerFacts, Fault> {
        if !self.lacks_gtids && matches!(Dialect::of(wire.version()), Ok(Dialect::Mysql8 { .. })) {
            self.settled.take_if(|it| !it.is_recent(SystemClock.now()));
            let facts = self.see(wire, Sight::Brief, deadline).await?;
            if !self.lacks_gtids {
                return Ok(facts);
            }
        }
        self.look(wire, deadline).await
    }

    /// Looks as one does who watches it. Steps do not ask their own server for the status of its binary log, which
    /// waits for commits under way.
    pub(super) async fn watch(
        &mut self,
        wire: &mut Wire,
        (sight, is_periodic): (Sight, bool),
        deadline: Mono,
    ) -> Result<ServerFacts, Fault> {
        let mut facts = self.see(wire, sight, deadline).await?;
        neighbours::discount_stale_dumps(wire, &mut facts, deadline).await?;
        if wire.started_at.is_none() {
            wire.started_at = past::started_at(wire, deadline).await?;
        }
        facts.conditions.started_at = wire.started_at;
        self.note_purge(wire, (&mut facts, sight), deadline).await?;
        // Clients wait for a step's brief probe, which often follows a `START REPLICA`. No step needs the error log.
        if sight == Sight::Whole || is_periodic {
            self.note_applier_error(wire, &mut facts, deadline).await?;
        }
        if sight == Sight::Whole {
            neighbours::note_connected(wire, &mut facts, deadline).await?;
        }
        if sight == Sight::Whole && facts.replica.is_some() {
            let filters = match self.binlog_filters.take() {
                Some((connection, filters)) if connection == wire.id() => filters,
                Some(_) | None => {
                    let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
                    let sets = wire.run(dialect.ask_log_status(), deadline).await?;
                    dialect.binlog_filters(&sets).map_err(odd)?
                }
            };
            self.binlog_filters = Some((wire.id(), filters.clone()));
            facts.settings.binlog_filters = filters;
        }
        Ok(facts)
    }

    /// Tells a purge from a reset, by the number of the binary log file. The question needs the log's lock, so it is asked only
    /// after a change of `gtid_purged` and on a new connection to a replica, and never of a semi-sync primary.
    async fn note_purge(
        &mut self,
        wire: &mut Wire,
        (facts, sight): (&mut ServerFacts, Sight),
        deadline: Mono,
    ) -> Result<(), Fault> {
        let is_asked = facts.family() == Family::Mysql
            && facts.gtid_mode
            && facts.not_logging().is_none()
            && facts.semi_sync.as_ref().is_none_or(|it| !it.source_enabled);
        let may_be_reloaded =
            is_asked && sight == Sight::Whole && facts.read_only && !facts.purged.is_empty();
        let is_first = match self.purged.take().filter(|it| it.0 == wire.id() && is_asked) {
            Some((_, purged, is_first)) if purged == facts.purged => is_first,
            None if !may_be_reloaded => false,
            Some(_) | None => {
                let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
                let sets = wire.run(dialect.ask_log_status(), deadline).await?;
                let file = sets.iter().flatten().next().and_then(|it| Named(it).text("File").ok());
                file.is_some_and(|it| it.ends_with(".000001"))
            }
        };
        self.purged = is_asked.then(|| (wire.id(), facts.purged.clone(), is_first));
        facts.conditions.purged_in_first_binlog = is_first;
        Ok(())
    }

    /// `START REPLICA` clears an applier's error, so only the error log shows one that a person has skipped between two probes.
    /// That log is read after each such statement.
    async fn note_applier_error(
        &mut self,
        wire: &mut Wire,
        facts: &mut ServerFacts,
        deadline: Mono,
    ) -> Result<(), Fault> {
        let has_failed = facts.invites_skip();
        let is_asked = facts.has_persist() && (self.starts > 0 || has_failed);
        let Some(link) = facts.replica.as_ref().filter(|_| is_asked) else { return Ok(()) };
        let now = (wire.id(), self.starts, has_failed);
        let failed_at = match self.applier_error.filter(|it| it.0 == now) {
            Some((_, known)) => known,
            None => past::applier_failed_at(wire, &link.options.channel, deadline).await?,
        };
        (self.applier_error, facts.conditions.applier_failed_at) =
            (Some((now, failed_at)), failed_at);
        Ok(())
    }

    /// The reply about a replica's settings, of some seconds ago at most.
    async fn settings(
        &mut self,
        wire: &mut Wire,
        dialect: Dialect,
        deadline: Mono,
    ) -> Result<Vec<Vec<Row>>, Fault> {
        let now = SystemClock.now();
        if let Some(known) = wire.target().cache().settings.since(self.earliest(now)) {
            return Ok(known);
        }
        let reply = wire.run(&dialect.ask_settings(), deadline).await?;
        wire.target().cache().settings.keep(now, reply.clone());
        Ok(reply)
    }

    /// The time of the oldest cached reply that a probe may use now.
    fn earliest(&mut self, now: Mono) -> Mono {
        self.earliest_after(now, Micros(0))
    }

    /// The same for a reply that may be older by `grace`.
    fn earliest_after(&mut self, now: Mono, grace: Micros) -> Mono {
        now.minus(SELDOM_AGE.plus(self.grace.max(grace))).max(*self.first_probe.get_or_insert(now))
    }

    /// Looks. The first look at a server takes another round trip if it lacks a plugin.
    async fn see(
        &mut self,
        wire: &mut Wire,
        sight: Sight,
        deadline: Mono,
    ) -> Result<ServerFacts, Fault> {
        let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
        let mut plugins = self.plugins.unwrap_or(dialect.usual_plugins());
        // Plugins can be loaded and unloaded between and during looks; four times they are not.
        for _ in 0..4 {
            let now = SystemClock.now();
            let cache = wire.target().cache();
            let size = if self.is_periodic && self.is_in_service {
                *cache.size()
            } else {
                Size::default()
            };
            let earliest = self.earliest_after(now, size.between_account_lists());
            // This connection lacks the privileges for the query, so the settings would vanish when the reply expires.
            let known = cache.seldom.since(earliest).filter(|_| !self.is_narrow);
            let earliest = earliest.max(now.minus(size.between_session_lists()));
            let may_reuse =
                self.is_replica && sight == Sight::Whole && known.is_some() && earliest < now;
            let inbound = may_reuse.then(|| cache.inbound.since(earliest)).flatten();
            let wide = match (sight, self.is_narrow, &known) {
                (Sight::Brief, _, _) | (Sight::Whole, true, _) => Wide::No,
                (Sight::Whole, false, None) => Wide::InboundAndSeldom,
                (Sight::Whole, false, Some(_)) if inbound.is_some() => Wide::No,
                (Sight::Whole, false, Some(_)) if self.is_periodic => Wide::Sessions,
                (Sight::Whole, false, Some(_)) => Wide::Inbound,
            };
            let is_good = |it: &Settled| {
                it.connection == wire.id()
                    && it.may_serve(sight, self.is_awaited, now)
                    && it.wide >= wide
                    && wide != Wide::InboundAndSeldom
            };
            let settled = self.settled.take().filter(is_good);
            let (sql, settled) = match (dialect.glance(plugins), settled) {
                (Some(sql), _) if self.is_tableless => (sql, None),
                (Some(sql), Some(settled)) => (sql, Some(settled)),
                (Some(_), None) | (None, _) => (dialect.look(plugins, wide), None),
            };
            let mut sets = match wire.run(&sql, deadline).await {
                Err(fault) if fault.is_denial() && wide != Wide::No => {
                    self.is_narrow = true;
                    continue;
                }
                Err(fault)
                    if fault.code() == Some(UNKNOWN_VARIABLE) && plugins != Plugins::default() =>
                {
                    plugins = Plugins::default();
                    continue;
                }
                other => other?,
            };
            self.settled = match settled {
                Some(settled) if !settled.completes(sight, &sets, now) => continue,
                Some(settled) => {
                    let count = if sight == Sight::Brief { 1 } else { settled.replies.len() };
                    sets.extend(settled.replies.iter().take(count).cloned());
                    Some(settled)
                }
                // These rows take much memory, and the stretched polls of a replica never use them again.
                None if self.is_stretched && sets.first().is_some_and(|it| !it.is_empty()) => None,
                None => Settled::of(wire.id(), now, (sight, wide), &sets),
            };
            let there = dialect.plugins(&sets).map_err(odd)?;
            if there == plugins {
                self.plugins = Some(plugins);
                let target = wire.target().clone();
                let seldom = dialect.seldom(&sets).map_err(odd)?;
                if let Some(seldom) = &seldom {
                    target.cache().seldom.keep(now, seldom.clone());
                }
                let known = seldom.or(known);
                let channels = target.sources.sort(&mut sets).map_err(odd)?;
                let mut facts = dialect.facts(&sets, plugins, known).map_err(odd)?;
                target.sources.identify(target.address(), &facts.uuid);
                channels.tell(&mut facts);
                let receives = facts.replica.as_ref().is_some_and(|it| it.receiver == Receiver::On);
                self.is_replica = facts.read_only && receives;
                self.is_in_service = self.is_replica || facts.is_writable();
                match &facts.inbound {
                    None if inbound.is_some() && !self.is_replica => continue,
                    Some(read) => target.cache().inbound.keep(now, read.clone()),
                    None => facts.inbound = inbound,
                }
                self.lacks_gtids = facts.has_no_gtids();
                let counters = sets.get(2).map_or(&[][..], Vec::as_slice);
                tell_counters(&mut facts, counters).map_err(odd)?;
                let is_start =
                    |it: &Named<'_>| it.is("Variable_name", "Com_replica_start") == Ok(true);
                let starts = counters.iter().map(Named).find(is_start);
                self.starts = starts.and_then(|it| it.value("Value").ok()).unwrap_or(0);
                if self.is_tableless {
                    return Ok(facts);
                }
                if sight == Sight::Whole && facts.replica.is_some() {
                    let settings = self.settings(wire, dialect, deadline).await?;
                    dialect.tell_settings(&mut facts, &sets, &settings).map_err(odd)?;
                }
                if let Some(ask) = dialect.ask_places(&facts) {
                    let sets = wire.run(&ask, deadline).await?;
                    dialect.tell_places(&mut facts, &sets).map_err(odd)?;
                }
                if let Some(ask) = dialect.ask_through(&facts) {
                    let sets = wire.run(ask, deadline).await?;
                    dialect.tell_through(&mut facts, &sets).map_err(odd)?;
                }
                self.waits_for_rest = false;
                if let Some(ask) = dialect.ask_half(&facts) {
                    let sets = wire.run(&ask, deadline).await?;
                    self.waits_for_rest = dialect.tell_half(&mut facts, &sets).map_err(odd)?;
                }
                if let Some(ask) = dialect.ask_cause(&facts) {
                    let sets = wire.run(ask, deadline).await?;
                    dialect.tell_cause(&mut facts, &sets).map_err(odd)?;
                }
                self.note_hazards(wire, dialect, &mut facts, deadline).await?;
                note_commits(wire, &mut facts, deadline).await?;
                past::note_clone(wire, &mut facts, self.earliest(now), deadline).await?;
                return Ok(facts);
            }
            plugins = there;
        }
        Err(Fault::Local("the semi-sync plugins were installed or removed during the probe".into()))
    }
}

impl Eye {
    /// Asks a replica the further questions whose answer can be yes: whether it has begun a partial transaction, and
    /// whether it would repeat transactions after a restart.
    async fn note_hazards(
        &self,
        wire: &mut Wire,
        dialect: Dialect,
        facts: &mut ServerFacts,
        deadline: Mono,
    ) -> Result<(), Fault> {
        let Some(link) = &facts.replica else { return Ok(()) };
        let is_routine = self.is_stretched && link.receiver == Receiver::On;
        let may_be_partial = link.applier == Applier::On
            && link.read_to.is_beyond(&link.applied_to)
            && link.is_applied(&facts.executed);
        if may_be_partial && !is_routine && facts.changes_links() && facts.gtid_mode {
            let owned = ask_owned(wire, deadline).await?.of_origins(&[&link.source_uuid]);
            facts.conditions.has_partial_transaction = !owned.is_subset(&facts.received());
        }
        if dialect == Dialect::Older(Age::Five7) && facts.has_no_gtids() {
            let sets = wire.run(premises::ASK_REPOSITORY, deadline).await?;
            let is_table = sets.iter().flatten().any(|row| Named(row).flag("is_table") == Ok(true));
            facts.conditions.repeats_under_super_read_only = is_table;
        }
        Ok(())
    }

    /// Links or sessions were changed: they are asked for anew.
    pub(super) fn forget_settled(&mut self) {
        self.settled = None;
    }
}

/// Asks a server that takes no writes for its waiting commits. A replica may have received them already.
async fn note_commits(
    wire: &mut Wire,
    facts: &mut ServerFacts,
    deadline: Mono,
) -> Result<(), Fault> {
    let do_commits_wait = facts.semi_sync.as_ref().is_some_and(|it| it.waiting > 0);
    let has_owners = facts.family() == Family::Mysql && facts.gtid_mode;
    if do_commits_wait && has_owners && !facts.is_writable() {
        facts.conditions.committing = ask_owned(wire, deadline).await?.of_origins(&[&facts.uuid]);
    }
    Ok(())
}

/// The transactions that have a GTID and are not committed yet.
async fn ask_owned(wire: &mut Wire, deadline: Mono) -> Result<GtidSet, Fault> {
    let sets = wire.run(premises::ASK_OWNED, deadline).await?;
    let owned = sets.iter().flatten().find_map(|row| Named(row).text("owned").ok());
    Ok(owned_gtids(&owned.unwrap_or_default()))
}

/// The GTIDs in `gtid_owned`. It puts `#` and a thread's id behind each number, and the next UUID follows that id without a comma.
/// **Source:** MySQL, `Owned_gtids::to_string` in `sql/rpl_gtid.h`.
fn owned_gtids(owned: &str) -> GtidSet {
    const UUID_LENGTH: usize = 36;
    let without_thread = |word: &str| {
        let Some((number, rest)) = word.split_once('#') else { return word.to_owned() };
        let next_uuid = rest.len().checked_sub(UUID_LENGTH).and_then(|at| rest.get(at..));
        next_uuid.map_or_else(|| number.to_owned(), |uuid| format!("{number},{uuid}"))
    };
    owned.split(':').map(without_thread).collect::<Vec<_>>().join(":").parse().unwrap_or_default()
}

/// Puts the rows of `SHOW GLOBAL STATUS` that mean the same on all releases into the facts.
fn tell_counters(facts: &mut ServerFacts, rows: &[Row]) -> Result<(), Odd> {
    for row in rows.iter().map(Named) {
        let (name, value) = (row.text("Variable_name")?.to_lowercase(), row.text("Value")?);
        // The other `Com_` counters of a probe are those of START REPLICA and STOP REPLICA.
        facts.conditions.were_threads_switched |=
            name.starts_with("com_") && name != "com_kill" && value != "0";
        let is_status =
            ["rpl_semi_sync_source_status", "rpl_semi_sync_master_status"].contains(&&*name);
        if let Some(semi_sync) = facts.semi_sync.as_mut().filter(|_| is_status) {
            semi_sync.has_fallen_back = semi_sync.source_enabled && value == "OFF";
        }
    }
    Ok(())
}

/// Whether a session holds the global read lock. It needs no performance schema.
pub(super) async fn is_read_locked(wire: &mut Wire, deadline: Mono) -> Result<bool, Fault> {
    let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
    let statements = dialect.probe_read_lock();
    if wire.version() >= (5, 7, 0) {
        return are_blocked(wire, statements, deadline).await;
    }
    // Older releases ignore the statement's limit, and wait for `lock_wait_timeout`. One wait of its least value is
    // enough. After a longer one, the audit's last finding would have expired.
    wire.run("SET SESSION lock_wait_timeout = 1", deadline).await?;
    let is_locked = are_blocked(wire, &statements[..1], deadline).await?;
    wire.run("SET SESSION lock_wait_timeout = 2", deadline).await?;
    Ok(is_locked)
}

/// The errors of a statement that has not waited for the global read lock: no such schema or table, and a read-only server
/// or transaction.
const PAST_THE_LOCK: [u16; 6] = [1049, 1146, 1036, 1290, 1792, 1836];

async fn are_blocked(wire: &mut Wire, statements: &[&str], deadline: Mono) -> Result<bool, Fault> {
    for statement in statements {
        match wire.run(statement, deadline).await {
            Err(fault) if fault.code().is_some_and(Dialect::is_timed_out) => {}
            Err(fault)
                if !fault.is_denial()
                    && !fault.code().is_some_and(|code| PAST_THE_LOCK.contains(&code)) =>
            {
                return Err(fault);
            }
            Ok(_) | Err(_) => return Ok(false),
        }
    }
    Ok(true)
}

fn odd(odd: Odd) -> Fault {
    Fault::Odd(odd.0)
}

#[cfg(test)]
mod tests {
    use super::{super::dialect::other_tests::rows, *};

    #[test]
    fn owned_gtids_of_two_origins_are_told_apart() {
        let [a, b] = ["1", "2"].map(|it| format!("{it}e11fa47-71ca-11e1-9e33-c80aa9429562"));
        let expected: GtidSet = format!("{a}:5-6,{b}:7").parse().unwrap();
        for separator in ["", ",", ",\n"] {
            assert_eq!(owned_gtids(&format!("{a}:6#12:5#130{separator}{b}:7#13")), expected);
        }
        assert!(owned_gtids("").is_empty());
    }

    #[test]
    fn old_heartbeats_and_sessions_serve_only_an_awaited_poll_of_a_disconnected_replica() {
        let sets = |running| {
            let status = rows(&format!("***\nChannel_Name:\nReplica_IO_Running: {running}"));
            [status, vec![], vec![], vec![]]
        };
        let settled = Settled::of(1, Mono(0), (Sight::Whole, Wide::Inbound), &sets("Yes")).unwrap();
        for (age_ms, is_awaited, running, expected) in [
            (50, false, "Yes", true),
            (500, true, "Connecting", true),
            (500, true, "Yes", false),
            (500, false, "Connecting", false),
            (1500, true, "Connecting", false),
        ] {
            let now = Mono(age_ms * 1000);
            let serves = settled.may_serve(Sight::Whole, is_awaited, now)
                && settled.completes(Sight::Whole, &sets(running), now);
            assert_eq!(serves, expected, "{age_ms} ms, {is_awaited}, {running}");
        }
    }
}
