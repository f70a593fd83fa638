//! A keeper's connection to the primary: receive, sync, acknowledge.

use std::{
    collections::VecDeque,
    future::pending,
    time::{Duration, Instant},
};

use conclave_core::model::{GtidSet, LogPoint, WitnessDuty, WitnessFault, WitnessFaultKind};
use conclave_proxy::link::LinkError;
use futures::{FutureExt, future::LocalBoxFuture};
use tokio::time::timeout;

use super::{Context, Work};
use crate::{
    peers::Pairing,
    session::{self, Session},
    store::Store,
    stream::{Broken, Stream},
};

/// The pause before a new connection. A refused TCP connection costs the primary nothing, so it is repeated sooner.
const RETRY: Duration = Duration::from_secs(1);
const QUICK_RETRY: Duration = Duration::from_millis(200);
/// At most this many bytes are read before the next sync.
const BATCH: usize = 1 << 20;
/// The most positions that wait for a peer.
const WAITING: usize = 1024;
/// A primary without semi-sync does not read acknowledgements, so only so many are sent unasked.
const UNASKED: u32 = 100;
/// The errors of a primary that cannot continue a copy, and of one that refuses the account.
const CANNOT_SEND: [u16; 2] = [1236, 13114];
const DENIED: [u16; 11] = [1045, 1130, 1227, 1524, 1698, 1820, 1862, 3118, 3159, 3955, 4151];
const TOO_MANY_CONNECTIONS: u16 = 1040;
/// The errors of a primary that shuts down or is in `offline_mode`.
const GOING_AWAY: [u16; 3] = [1053, 1927, 3032];

#[derive(Default)]
pub(super) enum Link {
    #[default]
    None,
    Resting(Instant),
    Connecting(LocalBoxFuture<'static, Result<Session, LinkError>>),
    Streaming(Box<Streaming>),
}

pub(super) struct Streaming {
    session: Session,
    heard: Instant,
    pairing: Option<Pairing>,
    /// Durable positions that are not acknowledged yet, each with the transactions before it.
    waiting: VecDeque<(LogPoint, GtidSet)>,
    /// The newest position that was put among those.
    due: LogPoint,
    unasked: u32,
}

pub(super) enum News {
    Rested,
    Connected(Box<Result<Session, LinkError>>),
    /// So many bytes were passed to the store.
    Received(usize, Result<(), Broken>),
    Peer,
}

impl Link {
    /// Nothing is lost if the call is cancelled.
    pub(super) async fn next(&mut self, store: &mut Store) -> News {
        match self {
            Self::None => pending().await,
            Self::Resting(until) => {
                tokio::time::sleep_until((*until).into()).await;
                News::Rested
            }
            Self::Connecting(future) => News::Connected(Box::new(future.await)),
            Self::Streaming(streaming) => {
                let Streaming { session, pairing, .. } = &mut **streaming;
                let peer = async {
                    match pairing {
                        Some(pairing) => drop(pairing.held.changed().await),
                        None => pending().await,
                    }
                };
                tokio::select! {
                    () = peer => News::Peer,
                    news = receive(session, store) => news,
                }
            }
        }
    }

    pub(super) fn is_streaming(&self) -> bool {
        matches!(self, Self::Streaming(it) if it.session.stream.has_begun())
    }

    pub(super) fn has_peer(&self) -> bool {
        matches!(self, Self::Streaming(it) if it.pairing.as_ref().is_some_and(Pairing::has_peer))
    }

    pub(super) fn silent_peers(&self) -> Vec<(String, u16)> {
        let Self::Streaming(it) = self else { return Vec::new() };
        it.pairing.as_ref().map(Pairing::silent).unwrap_or_default()
    }

    pub(super) fn has_caught_up(&self, store: &Store) -> bool {
        let is_level = matches!(self, Self::Streaming(it) if it.session.executed.beyond(&store.received).is_empty());
        is_level && self.is_streaming() && (self.has_peer() || !store.record.is_mariadb)
    }
}

/// Waits for bytes, and then takes all that have arrived.
async fn receive(Session { upstream, stream, .. }: &mut Session, store: &mut Store) -> News {
    let (mut next, mut total) = (Some(upstream.receive().await), 0);
    while let Some(bytes) = next {
        let pushed = bytes.map_err(Broken::Link).and_then(|bytes| {
            total += bytes.len();
            stream.push(bytes, store)
        });
        if pushed.is_err() || total >= BATCH {
            return News::Received(total, pushed);
        }
        next = upstream.receive().now_or_never();
    }
    News::Received(total, Ok(()))
}

impl Context {
    fn pairing(&self, store: &Store) -> Option<Pairing> {
        let start =
            || Pairing::start(&self.runtime, &self.peers, &self.cluster, &store.record.source);
        (store.record.is_mariadb && store.record.acknowledges).then(start)
    }
}

impl Work<'_> {
    /// Begins to connect, if the stored order needs a connection.
    pub(super) fn connect(&mut self) {
        let (Link::None, Some(store)) = (&self.link, &mut self.store) else { return };
        let acknowledges = match store.duty() {
            WitnessDuty::Copy if !store.record.is_complete => false,
            WitnessDuty::Acknowledge => true,
            WitnessDuty::Copy | WitnessDuty::Sealed => return,
        };
        let has_failed = self.fault.as_ref().is_some_and(|it| it.kind == WitnessFaultKind::Disk);
        if let Err(error) = if has_failed { store.recover() } else { store.rewind() } {
            return self.fail(Broken::Disk(error));
        }
        let (source, logins) = (store.record.source.clone(), store.record.logins.clone());
        let keys = self.context.tls_keys(&store.record);
        let pairing = self.context.pairing(store);
        self.link = Link::Connecting(
            session::open(source, (logins, keys), store.received.clone(), acknowledges, pairing)
                .boxed_local(),
        );
    }

    pub(super) async fn take(&mut self, news: News) {
        let taken = match news {
            News::Rested => {
                self.link = Link::None;
                Ok(())
            }
            News::Connected(session) => {
                session.map_err(Broken::Link).and_then(|it| self.connected(it))
            }
            News::Received(bytes, pushed) => self.received(bytes, pushed),
            News::Peer => Ok(()),
        };
        if let Err(broken) = match taken {
            Ok(()) => self.acknowledge_due().await,
            broken => broken,
        } {
            self.fail(broken);
        }
    }

    fn connected(&mut self, session: Session) -> Result<(), Broken> {
        let found = (session.upstream.is_mariadb(), session.upstream.has_tls());
        if let Some(store) =
            self.store.as_mut().filter(|it| (it.record.is_mariadb, it.record.has_tls) != found)
        {
            store.change(|record| (record.is_mariadb, record.has_tls) = found)?;
        }
        let (waiting, due) = Default::default();
        self.link = Link::Streaming(Box::new(Streaming {
            session,
            heard: Instant::now(),
            pairing: None,
            waiting,
            due,
            unasked: UNASKED,
        }));
        self.pair();
        Ok(())
    }

    /// Follows the peers of the stored order, if the primary is MariaDB.
    pub(super) fn pair(&mut self) {
        if let (Link::Streaming(streaming), Some(store)) = (&mut self.link, &self.store) {
            streaming.pairing = self.context.pairing(store);
        }
    }

    fn received(&mut self, bytes: usize, pushed: Result<(), Broken>) -> Result<(), Broken> {
        let (Link::Streaming(streaming), Some(store)) = (&mut self.link, &mut self.store) else {
            return Ok(());
        };
        self.moved_bytes += bytes as u64;
        streaming.heard = Instant::now();
        let is_written = !matches!(pushed, Err(Broken::Disk(_)));
        let pushed =
            if is_written { store.sync().map_err(Broken::Disk).and(pushed) } else { pushed };
        if matches!(&pushed, Err(Broken::Disk(it)) if it.kind() == std::io::ErrorKind::StorageFull)
        {
            store.make_room()?;
        }
        let Session { stream, executed, .. } = &mut streaming.session;
        match pushed {
            // A killed request ends with the same packet as a complete one.
            Err(Broken::End)
                if !store.record.acknowledges
                    && executed.beyond(&store.received).is_empty()
                    && stream.has_begun() =>
            {
                store.change(|record| record.is_complete = true)?;
                (self.link, self.fault) = (Link::None, None);
                return Ok(());
            }
            pushed => pushed?,
        }
        let is_new = stream.complete.is_beyond(&streaming.due);
        // A disk counts as sound again once it has stored a transaction, or none is missing.
        let is_sound = is_new
            || stream.has_begun()
                && self.fault.as_ref().is_none_or(|it| it.kind != WitnessFaultKind::Disk);
        if self.fault.take_if(|_| is_sound).is_some() {
            tracing::info!(
                cluster = self.context.cluster,
                "receiving from {} again",
                store.record.source.primary
            );
        }
        if is_new {
            self.position.clone_from(&stream.complete);
        }
        // The primary does not send a transaction again whose acknowledgement was lost with the last connection.
        let is_offered = std::mem::take(&mut stream.is_idle) && streaming.unasked > 0;
        if is_new && store.record.acknowledges && (stream.is_asked || is_offered) {
            streaming.unasked =
                if std::mem::take(&mut stream.is_asked) { 0 } else { streaming.unasked - 1 };
            streaming.due.clone_from(&stream.complete);
            let transactions =
                if streaming.pairing.is_some() { store.received.clone() } else { GtidSet::empty() };
            streaming.waiting.drain(..streaming.waiting.len().saturating_sub(WAITING));
            streaming.waiting.push_back((stream.complete.clone(), transactions));
        }
        Ok(())
    }

    /// Acknowledges the newest durable position that may be acknowledged.
    async fn acknowledge_due(&mut self) -> Result<(), Broken> {
        let Link::Streaming(streaming) = &mut self.link else { return Ok(()) };
        let Streaming { session, pairing, waiting, .. } = &mut **streaming;
        let Some(last) =
            waiting.iter().rposition(|(_, all)| pairing.as_ref().is_none_or(|it| it.holds(all)))
        else {
            return Ok(());
        };
        let packet = Stream::acknowledgement(&waiting[last].0);
        waiting.drain(..=last);
        let sent = timeout(RETRY, session.upstream.send(&packet)).await;
        sent.unwrap_or_else(|_| Err(LinkError::Network("it does not read acknowledgements".into())))
            .map_err(Broken::Link)
    }

    /// A silent primary may be searching a large binlog file, so the connection stays open.
    pub(super) fn note_silence(&mut self) {
        let (Link::Streaming(streaming), Some(store)) = (&self.link, &self.store) else { return };
        let source = &store.record.source;
        let limit = Duration::from_millis(source.heartbeat_ms.0 * 3) + RETRY;
        if streaming.heard.elapsed() >= limit && store.record.acknowledges && self.fault.is_none() {
            let why = format!("{} is silent", source.primary);
            tracing::warn!(cluster = self.context.cluster, "{why}");
            self.fault = Some(WitnessFault { kind: WitnessFaultKind::Network, why });
        }
    }

    fn fail(&mut self, broken: Broken) {
        let Some(store) = &mut self.store else { return };
        let primary = &store.record.source.primary;
        let (kind, why) = match broken {
            Broken::Disk(error) => (WitnessFaultKind::Disk, format!("write to its disk: {error}")),
            Broken::End => {
                (WitnessFaultKind::Network, format!("{primary} has ended the connection"))
            }
            Broken::NotSemiSync => {
                (WitnessFaultKind::Source, format!("{primary} has no semi-sync source plugin"))
            }
            Broken::Link(error) => {
                let kind = match &error {
                    LinkError::Network(_) => WitnessFaultKind::Network,
                    LinkError::Answered(code, _) if GOING_AWAY.contains(code) => {
                        WitnessFaultKind::Network
                    }
                    LinkError::Answered(code, _) if CANNOT_SEND.contains(code) => {
                        WitnessFaultKind::Refused
                    }
                    LinkError::Answered(code, _) if DENIED.contains(code) => {
                        WitnessFaultKind::Login
                    }
                    LinkError::Answered(TOO_MANY_CONNECTIONS, _) => WitnessFaultKind::Crowded,
                    LinkError::Answered(..) | LinkError::Other(_) => WitnessFaultKind::Source,
                };
                (kind, format!("replicate from {primary}: {error}"))
            }
        };
        // The next connection repeats this if it fails now. It frees the space of a large incomplete transaction.
        drop(store.rewind());
        let fault = WitnessFault { kind, why };
        if self.fault.as_ref().is_none_or(|old| old.kind != kind) {
            tracing::warn!(cluster = self.context.cluster, "{}", fault.why);
        }
        self.link = Link::Resting(
            Instant::now()
                + if matches!(kind, WitnessFaultKind::Network | WitnessFaultKind::Crowded) {
                    QUICK_RETRY
                } else {
                    RETRY
                },
        );
        self.fault = Some(fault);
    }
}
