//! Takes a pass through its objects, those with the oldest results first.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use conclave_core::{
    decide::view::place,
    model::{
        ServerName,
        comparison::{Cursor, Finding, Found, Object, ObjectKind, Omission, Pass, Run},
    },
    state::ClusterState,
};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::{
    book::{Book, Halt},
    seen::Seen,
    servers::{Job, Servers},
    settle::Side,
};
use crate::{
    adapters::mysql::compare::{Layout, Listed, Table, Trouble, TroubleKind},
    api::handle::ManagerHandle,
};

/// The work for one definition, as a number of bytes.
const DEFINITION: u64 = 200_000;

/// The round trips for one object take as long as the reading of this many bytes. The progress counts them.
const ROUND_TRIPS: u64 = 2_000_000;

/// An object is begun this many times if its definition changes.
const TRIES: u32 = 5;

/// The time for which the pass waits for a locked table.
const LOCKED: Duration = Duration::from_secs(30);

/// A cluster may never stop creating tables, so a pass reads the new ones only in this many sweeps.
const SWEEPS: u32 = 3;

struct Walk<'a> {
    servers: Servers<'a>,
    seen: &'a mut Seen,
    replication_accounts: Vec<String>,
}

/// Runs the pass from its recorded place to its end.
pub(super) async fn run(book: &mut Book, seen: &mut Seen) -> Result<(), Halt> {
    let (pass, replicas) = book.open().await?;
    let group = book.handle.group();
    let (cluster, mysql) =
        group.get(&book.cluster).zip(book.handle.mysql()).ok_or(Halt::Interrupted)?;
    let open = async |name: &ServerName| {
        Ok::<_, Halt>(mysql.reader(&place(cluster, name).ok_or(Halt::Interrupted)?).await?)
    };
    let (primary, mut sides) = (open(&pass.primary).await?, Vec::new());
    for replica in replicas {
        sides.push(Side { reader: open(&replica.name).await?, replica });
    }
    let replication_accounts =
        cluster.definition.replication_accounts().into_iter().map(Into::into).collect();
    let servers = Servers { book, primary, sides, weighs_at: Instant::now() };
    let mut walk = Walk { servers, seen, replication_accounts };
    let ended = walk.sweeps(cluster).await;
    let Servers { primary, sides, .. } = walk.servers;
    for reader in sides.into_iter().map(|it| it.reader).chain([primary]) {
        reader.close().await;
    }
    ended
}

impl Walk<'_> {
    /// Each further sweep takes the objects that have got their names since the last listing. A pass ends with a listing.
    async fn sweeps(&mut self, cluster: &ClusterState) -> Result<(), Halt> {
        for sweep in 1.. {
            let pass = self.servers.book.last_record().await?;
            let listed = self.list(&pass).await?;
            if listed.is_empty() {
                return self.nothing(cluster, &pass).await;
            }
            if sweep > SWEEPS {
                self.name_late(&pass, &listed).await?;
                break;
            }
            let has_read = self.sweep(cluster, &pass, &listed).await?;
            self.servers.book.advance(None).await?;
            self.forget_recorded();
            let is_last = !has_read || sweep == SWEEPS;
            let has_waited = is_last && self.servers.book.await_absent().await?;
            if !has_read && !has_waited {
                break;
            }
        }
        self.servers.book.finish().await
    }

    /// Reports the objects that no sweep is left for. A renamed table may have rows that the pass has never read.
    async fn name_late(&mut self, pass: &Pass, listed: &Listed) -> Result<(), Halt> {
        for object in listed.keys() {
            for server in pass.compared().filter(|it| self.seen.is_renewed(object, it)).cloned() {
                let why = match self.seen.is_old(&pass.primary, object) {
                    true => Omission::KeepsChanging,
                    false => Omission::New,
                };
                let found = Found::Omitted(why);
                self.servers.book.note(Finding { server, object: object.clone(), found });
            }
            if self.servers.book.is_checkpoint_due() {
                self.servers.book.advance(None).await?;
            }
        }
        Ok(())
    }

    /// A pass over a dropped table ends the differences that were found in it.
    async fn nothing(&mut self, cluster: &ClusterState, pass: &Pass) -> Result<(), Halt> {
        let mut marks = cluster.members.values().flat_map(|it| &it.compared.differing);
        if let Some(schema) =
            pass.scope.schema.as_ref().filter(|_| !marks.any(|it| pass.has(&it.0)))
        {
            let wanted = pass
                .scope
                .table
                .as_ref()
                .map_or(format!("schema {schema}"), |it| format!("table {schema}.{it}"));
            self.servers
                .book
                .stop(format!("the servers have no {wanted} that can be compared"))
                .await;
            return Ok(());
        }
        for server in pass.compared().cloned() {
            self.servers.book.note_run(Run {
                server,
                from: Object::FIRST,
                until: None,
                has_gap: false,
            });
        }
        self.servers.book.finish().await
    }

    /// Returns whether any object was due.
    async fn sweep(
        &mut self,
        cluster: &ClusterState,
        pass: &Pass,
        listed: &Listed,
    ) -> Result<bool, Halt> {
        let mut agenda = Vec::new();
        let (present, tally) = (&self.servers.sides, &mut self.servers.book.tally);
        (tally.done_bytes, tally.all_bytes, tally.done_tables, tally.all_tables) =
            Default::default();
        // A run ends at the next object, so that the runs also cover the names of dropped objects.
        let first = Object::FIRST;
        let starts = [&first].into_iter().chain(listed.keys().skip(1));
        let ends = listed.keys().skip(1).map(Some).chain([None]);
        for ((object, storage), span) in listed.iter().zip(starts.zip(ends)) {
            let is_due = |name: &&ServerName| {
                pass.replicas.get(*name).is_some_and(|it| !it.done.has(object))
                    || self.seen.is_renewed(object, name)
            };
            let due: BTreeSet<ServerName> =
                present.iter().map(|it| &it.replica.name).filter(is_due).cloned().collect();
            let (bytes, tables) = (storage.bytes + ROUND_TRIPS, u64::from(object.has_rows()));
            (tally.all_bytes, tally.all_tables) =
                (tally.all_bytes + bytes, tally.all_tables + tables);
            if due.is_empty() {
                (tally.done_bytes, tally.done_tables) =
                    (tally.done_bytes + bytes, tally.done_tables + tables);
                continue;
            }
            let is_begun = pass.cursor.as_ref().is_some_and(|it| it.object == *object);
            let age = due
                .iter()
                .filter_map(|it| cluster.members.get(it))
                .map(|it| it.compared.ages.of(object))
                .min();
            agenda.push(((!is_begun, age, object), storage.bytes, span, due));
        }
        agenda.sort();
        let has_read = !agenda.is_empty();
        for ((_, _, object), bytes, (from, until), mut due) in agenda {
            let begins_at = self.servers.book.tally.done_bytes;
            let mut resumes = due.iter().all(|it| !self.seen.is_renewed(object, it));
            // Replicas with different definitions of a table are compared one group after the other.
            while !due.is_empty() {
                let mut job = Job::new(object, due.clone(), (begins_at, bytes));
                if std::mem::take(&mut resumes) {
                    job.resume(pass);
                }
                self.job(&mut job).await?;
                for server in job.replicas {
                    due.remove(&server);
                    let has_gap = job.gaps.contains(&server);
                    self.servers.book.note_run(Run {
                        server,
                        from: from.clone(),
                        until: until.cloned(),
                        has_gap,
                    });
                }
            }
            let tally = &mut self.servers.book.tally;
            tally.done_bytes = begins_at + bytes + ROUND_TRIPS;
            tally.done_tables += u64::from(object.has_rows());
        }
        Ok(has_read)
    }

    fn forget_recorded(&mut self) {
        self.seen.forget(&std::mem::take(&mut self.servers.book.recorded));
    }

    /// The objects of all servers, with their sizes on the primary.
    async fn list(&mut self, pass: &Pass) -> Result<Listed, Halt> {
        let Servers { book, primary, sides, .. } = &mut self.servers;
        let readers = sides.iter_mut().map(|it| &mut it.reader).chain([primary]);
        let all = try_join_all(readers.map(|it| it.objects(&pass.scope))).await?;
        let names = sides.iter().map(|it| it.replica.name.clone()).chain([pass.primary.clone()]);
        let in_pass =
            all.into_iter().map(|own| own.into_iter().filter(|it| pass.has(&it.0)).collect());
        let (listed, listing) = self.seen.update(pass, names.zip(in_pass).collect());
        book.tally.listing = listing;
        Ok(listed)
    }

    async fn job(&mut self, job: &mut Job) -> Result<(), Halt> {
        let mut compared = Ok(());
        if self.servers.book.is_checkpoint_due() {
            compared = self.servers.book.advance(Some(job.cursor.clone())).await;
        }
        if compared.is_ok() {
            compared = self.object(job).await;
        }
        self.forget_recorded();
        if let Err(Halt::Trouble(Trouble { server, kind: TroubleKind::Lost(_) })) = &compared {
            self.servers.book.losses.push((server.clone(), job.cursor.clone()));
        }
        compared
    }

    /// Compares one object, and turns its errors into findings.
    async fn object(&mut self, job: &mut Job) -> Result<(), Halt> {
        let object = job.cursor.object.clone();
        for at in self.servers.open(job) {
            let replica = &self.servers.sides[at].replica;
            let omission = match (object.kind, &*object.schema, &*object.name) {
                _ if replica.filters.omit(&object) => Omission::Filtered,
                (ObjectKind::Accounts, ..) if replica.has_other_release => Omission::OtherRelease,
                (ObjectKind::Table, "percona", "checksums") => Omission::Checksums,
                _ => continue,
            };
            self.servers.report(job, at, Found::Omitted(omission));
        }
        // A damaged page can crash mysqld each time that it is read.
        for server in self.servers.book.lost_twice_at(&job.cursor) {
            let why = Omission::Error(format!(
                "{server} has ended the connection twice while it read this object"
            ));
            self.servers.omit(job, Some(&server), &why);
        }
        let (mut tries, mut slow_since) = (0, None);
        while !job.open.is_empty() {
            let place = job.cursor.after.clone();
            let (server, omission) = match self.try_object(job).await {
                Ok(true) => break,
                Ok(false) | Err(Halt::Trouble(Trouble { kind: TroubleKind::Changed, .. })) => {
                    tries += 1;
                    (None, (tries >= TRIES).then_some(Omission::KeepsChanging))
                }
                Err(Halt::Trouble(Trouble { server, kind: TroubleKind::Slow })) => {
                    slow_since.take_if(|_| job.cursor.after != place);
                    let is_hopeless =
                        slow_since.get_or_insert_with(Instant::now).elapsed() >= LOCKED;
                    sleep(Duration::from_secs(1)).await;
                    (Some(server), is_hopeless.then_some(Omission::TooSlow))
                }
                Err(Halt::Trouble(Trouble { server, kind: TroubleKind::Error(why) })) => (
                    Some(server.clone()),
                    Some(Omission::Error(format!("{server} has answered with {why}"))),
                ),
                Err(halt) => return Err(halt),
            };
            if let Some(omission) = omission {
                self.servers.omit(job, server.as_ref(), &omission);
            }
        }
        Ok(())
    }

    /// `false`: the table has changed meanwhile.
    async fn try_object(&mut self, job: &mut Job) -> Result<bool, Halt> {
        self.servers.rest(DEFINITION).await?;
        let object = job.cursor.object.clone();
        let layout = match object.has_rows() {
            true => self.servers.primary.layout(&object).await?,
            false => None,
        };
        let others =
            self.servers.definition(job, layout.as_ref(), &self.replication_accounts).await?;
        let Some(layout) = layout else { return Ok(true) };
        let Some(table) = self.table(job, &layout, &others).await? else {
            return Ok(job.open.is_empty());
        };
        if job.cursor.shape != table.shape {
            let servers = BTreeSet::new();
            job.cursor = Cursor {
                object: object.clone(),
                after: Vec::new(),
                rows: 0,
                shape: table.shape,
                servers,
            };
            job.rows.clear();
        }
        self.servers.rows(job, &table).await?;
        Ok(self.servers.primary.layout(&object).await?.is_none_or(|it| it.shape == layout.shape))
    }

    /// The columns and the index for the first open replica. The job keeps the replicas that share them.
    async fn table(
        &mut self,
        job: &mut Job,
        layout: &Layout,
        others: &[usize],
    ) -> Result<Option<Table>, Halt> {
        let mut tables = BTreeMap::new();
        for at in self.servers.open(job) {
            let mut table = layout.table();
            if others.contains(&at) {
                let theirs = self.servers.sides[at].reader.layout(&job.cursor.object).await?;
                let Some(theirs) = theirs else { return Ok(None) };
                table = layout.shared(&theirs).table();
                let mut unread = layout.unshared(&theirs);
                unread.truncate(Pass::KEYS);
                if !unread.is_empty() {
                    self.servers.report(job, at, Found::Omitted(Omission::Columns(unread)));
                }
            }
            tables.insert(self.servers.sides[at].replica.name.clone(), table);
        }
        let first = tables.values().next().cloned();
        job.keep(|name| tables.get(name).map(|it| it.shape) == first.as_ref().map(|it| it.shape));
        Ok(first)
    }
}
