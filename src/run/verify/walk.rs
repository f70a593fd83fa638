//! Takes a pass through its objects, and compares their definitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use conclave_core::{
    decide::view::place,
    model::{
        ServerName,
        comparison::{Cursor, Found, Object, ObjectKind, Omission, Pass, Scope},
    },
};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::{
    book::{Book, Halt},
    rows::{Job, Servers},
    settle::{Side, settle, suspects},
};
use crate::{
    adapters::mysql::compare::{Listed, Part, Storage, Table, Trouble, TroubleKind},
    api::desk::Desk,
};

/// The work for one definition, as a number of bytes.
const DEFINITION: u64 = 200_000;

/// An object is begun this many times if its definition changes.
const TRIES: u32 = 5;

/// The time for which the pass waits for a locked table.
const LOCKED: Duration = Duration::from_secs(30);

/// The compared objects, each with the primary of that time and its [`Storage::identity`] there.
pub(super) type Done = BTreeMap<Object, (ServerName, String)>;

struct Walk<'a> {
    servers: Servers<'a>,
    replication_accounts: Vec<String>,
}

/// Runs the pass from its recorded place to its end. `done` has the objects that this leader need not compare.
pub(super) async fn run(book: &mut Book, done: &mut Option<Done>) -> Result<(), Halt> {
    let (pass, replicas) = book.open().await?;
    let group = book.desk.group();
    let (cluster, mysql) =
        group.get(&book.cluster).zip(book.desk.mysql()).ok_or(Halt::Interrupted)?;
    let open = async |name: &ServerName| {
        Ok::<_, Halt>(mysql.reader(&place(cluster, name).ok_or(Halt::Interrupted)?).await?)
    };
    let (primary, mut sides) = (open(&pass.primary).await?, Vec::new());
    for replica in replicas {
        sides.push(Side { reader: open(&replica.name).await?, replica });
    }
    let replication_accounts =
        cluster.definition.replication_accounts().into_iter().map(Into::into).collect();
    drop(group);
    let mut walk = Walk {
        servers: Servers { book, primary, sides, recorded: pass.cursor.clone() },
        replication_accounts,
    };
    let ended = walk.sweeps(&pass, done).await;
    let Servers { primary, sides, .. } = walk.servers;
    for reader in sides.into_iter().map(|it| it.reader).chain([primary]) {
        reader.close().await;
    }
    ended
}

impl Walk<'_> {
    /// The second sweep takes the objects that have got their names during the first one.
    async fn sweeps(&mut self, pass: &Pass, done: &mut Option<Done>) -> Result<(), Halt> {
        let mut unrecorded = Done::new();
        for sweep in 0..2 {
            let listed = self.list(&pass.scope).await?;
            if let Some(schema) =
                pass.scope.schema.as_ref().filter(|_| listed.is_empty() && sweep == 0)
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
            let done = done.get_or_insert_with(|| {
                let earlier = listed.iter().filter(|(it, _)| {
                    pass.cursor.as_ref().is_some_and(|cursor| **it < cursor.object)
                });
                earlier
                    .map(|(object, it)| {
                        (object.clone(), (pass.primary.clone(), it.identity.clone()))
                    })
                    .collect()
            });
            for compared in [&mut *done, &mut unrecorded] {
                compared.retain(|object, (primary, identity)| {
                    *primary != pass.primary
                        || listed.get(object).is_some_and(|it| it.identity == *identity)
                });
            }
            let tally = &mut self.servers.book.tally;
            (tally.done_bytes, tally.all_bytes, tally.done_tables, tally.all_tables) =
                Default::default();
            for (object, Storage { bytes, .. }) in &listed {
                let (is_done, tables) = (
                    done.contains_key(object) || unrecorded.contains_key(object),
                    u64::from(object.kind == ObjectKind::Table),
                );
                (tally.all_bytes, tally.all_tables) =
                    (tally.all_bytes + bytes + DEFINITION, tally.all_tables + tables);
                tally.done_bytes += u64::from(is_done) * (bytes + DEFINITION);
                tally.done_tables += u64::from(is_done) * tables;
            }
            let mut advances = self.servers.book.advances;
            for (object, Storage { bytes, identity }) in listed {
                if done.contains_key(&object) || unrecorded.contains_key(&object) {
                    continue;
                }
                let mut job = Job::new(
                    (pass, sweep == 0),
                    &object,
                    (self.servers.book.tally.done_bytes, bytes),
                );
                let compared = async {
                    if self.servers.book.is_checkpoint_due() {
                        self.servers.checkpoint(&job.cursor).await?;
                    }
                    self.object(&mut job).await
                };
                let compared = compared.await;
                if let Err(Halt::Trouble(Trouble { server, kind: TroubleKind::Lost(_) })) =
                    &compared
                {
                    self.servers.book.losses.push((server.clone(), job.cursor.clone()));
                }
                // An interruption drops the findings that are not recorded, so their objects are compared again.
                if std::mem::replace(&mut advances, self.servers.book.advances) != advances {
                    done.append(&mut unrecorded);
                }
                compared?;
                let tally = &mut self.servers.book.tally;
                tally.done_bytes = job.begins_at + bytes + DEFINITION;
                tally.done_tables += u64::from(object.kind == ObjectKind::Table);
                unrecorded.insert(object, (pass.primary.clone(), identity));
            }
        }
        self.servers.book.advance(None).await
    }

    /// The objects of all servers, with their sizes on the primary.
    async fn list(&mut self, scope: &Scope) -> Result<Listed, Halt> {
        let Servers { primary, sides, .. } = &mut self.servers;
        let readers = sides.iter_mut().map(|it| &mut it.reader).chain([primary]);
        Ok(try_join_all(readers.map(|it| it.objects(scope))).await?.into_iter().flatten().collect())
    }

    /// Compares one object, and turns its errors into findings.
    async fn object(&mut self, job: &mut Job) -> Result<(), Halt> {
        let object = job.cursor.object.clone();
        for at in 0..self.servers.sides.len() {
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
        while self.servers.is_any_open(job) {
            let place = job.cursor.rows;
            let (server, omission) = match self.try_object(job).await {
                Ok(true) => break,
                Ok(false) | Err(Halt::Trouble(Trouble { kind: TroubleKind::Changed, .. })) => {
                    tries += 1;
                    (None, (tries >= TRIES).then_some(Omission::KeepsChanging))
                }
                Err(Halt::Trouble(Trouble { server, kind: TroubleKind::Slow })) => {
                    slow_since.take_if(|_| job.cursor.rows != place);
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
        self.servers.book.rest(DEFINITION).await?;
        let object = job.cursor.object.clone();
        let table = if object.kind == ObjectKind::Table {
            self.servers.primary.table(&object).await?
        } else {
            None
        };
        self.definition(job, table.as_ref()).await?;
        let Some(table) = table.filter(|_| self.servers.is_any_open(job)) else { return Ok(true) };
        if job.cursor.shape != table.shape {
            job.cursor =
                Cursor { object: object.clone(), after: Vec::new(), rows: 0, shape: table.shape };
        }
        self.servers.rows(job, &table).await?;
        Ok(self.servers.primary.table(&object).await?.is_none_or(|it| it.shape == table.shape))
    }

    async fn definition(&mut self, job: &mut Job, table: Option<&Table>) -> Result<(), Halt> {
        let probe = self.servers.primary.definition(&job.cursor.object, &self.replication_accounts);
        let (ours, theirs) = self.servers.on_all(job, |it| Box::pin(it.read(&probe, 1))).await;
        let ours = ours?.pop().unwrap_or_default();
        for (at, sample) in theirs {
            let parts = suspects(&ours, &sample?.pop().unwrap_or_default());
            // The other parts of an object that one server lacks say nothing more.
            let head: BTreeSet<_> =
                parts.iter().filter(|it| Part::of(it) == Part::Head).cloned().collect();
            let Servers { book, primary, sides, .. } = &mut self.servers;
            let of_head =
                settle((book, primary, &mut sides[at]), head.clone(), |_| probe.clone(), 100)
                    .await?;
            let found = match of_head.differing.first() {
                Some((_, true, false)) => Found::Missing,
                Some((_, false, true)) => Found::Extra,
                _ => {
                    let (salted, parts): (Vec<_>, Vec<_>) = parts
                        .into_iter()
                        .filter(|it| !head.contains(it))
                        .partition(|it| Part::of(it) == Part::Password);
                    let of_rest =
                        settle((book, primary, &mut sides[at]), parts, |_| probe.clone(), 100)
                            .await?;
                    let keys: Vec<_> = of_head
                        .differing
                        .into_iter()
                        .chain(of_rest.differing)
                        .map(|it| it.0)
                        .collect();
                    if !salted.is_empty() {
                        let of_salted =
                            settle((book, primary, &mut sides[at]), salted, |_| probe.clone(), 100)
                                .await?;
                        let both = of_salted
                            .differing
                            .into_iter()
                            .filter(|it| it.1 && it.2)
                            .take(Pass::KEYS);
                        let accounts: Vec<String> = both.filter_map(|mut it| it.0.pop()).collect();
                        if !accounts.is_empty() {
                            self.servers.report(
                                job,
                                at,
                                Found::Omitted(Omission::Salted(accounts)),
                            );
                        }
                    }
                    let index = table
                        .and_then(|it| it.index.as_ref())
                        .map(|it| vec!["index".to_owned(), it.clone()]);
                    let is_of_rows = keys
                        .iter()
                        .any(|it| Part::of(it) == Part::Column || Some(it) == index.as_ref());
                    let names = keys
                        .iter()
                        .take(Pass::KEYS)
                        .map(|it| it.join(" ").trim_end().to_owned())
                        .collect();
                    let found =
                        if is_of_rows { Found::Columns(names) } else { Found::Definition(names) };
                    if let Some(omission) = of_head.omission.or(of_rest.omission) {
                        self.servers.report(job, at, Found::Omitted(omission));
                    }
                    if keys.is_empty() {
                        continue;
                    }
                    found
                }
            };
            self.servers.report(job, at, found);
        }
        Ok(())
    }
}
