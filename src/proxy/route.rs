//! Decides from the managers' answers which server a session may use. It reads no clock.

use std::{collections::BTreeSet, time::Duration};

use conclave_core::model::{Epoch, Listed, ProxyAnswer, Routing, ServerName, Writes};
use tokio::time::Instant;

/// An older answer says nothing about the replicas.
const FRESH: Duration = Duration::from_secs(3);

/// With `cut_off = "keep"`, a hold ends after this time without a majority.
const LONGEST_HOLD: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Writer,
    Reader,
}

/// The route of all sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Route {
    /// `None`: no manager has answered yet.
    pub(crate) routing: Option<Routing>,
    /// No majority has confirmed the routing within `cut_off_ms`.
    pub(crate) is_cut_off: bool,
    /// The proxy keeps a routing that no majority has confirmed lately.
    pub(crate) is_unconfirmed: bool,
    /// The proxy is about to exit.
    pub(crate) is_stopping: bool,
}

/// Whether a session may go on using its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    Serving,
    /// The session may finish its transaction.
    Leaving,
    /// The session must send no command until the managers answer again.
    Unknown,
    /// The session must drop its connection now.
    Gone,
}

impl Route {
    pub(crate) fn standing(&self, port: Port, server: &Listed) -> Standing {
        let Some(routing) = &self.routing else { return Standing::Unknown };
        let is_primary = routing.primary.as_ref() == Some(server);
        let is_gone = match port {
            Port::Writer => !is_primary || routing.writes == Writes::Closed,
            Port::Reader if is_primary => routing.writes == Writes::Closed,
            Port::Reader => routing.lost.contains(&server.name),
        };
        let targets = self.targets(port);
        match port {
            _ if is_gone => Standing::Gone,
            _ if self.is_cut_off => Standing::Unknown,
            _ if targets.contains(server) => Standing::Serving,
            Port::Reader if targets.is_empty() && !is_primary => Standing::Serving,
            Port::Writer | Port::Reader => Standing::Leaving,
        }
    }

    /// The servers that take new sessions. Readers use the primary while no replica is healthy.
    pub(crate) fn targets(&self, port: Port) -> &[Listed] {
        match self.routing.as_ref().filter(|_| !self.is_cut_off) {
            Some(routing) if port == Port::Reader && !routing.readers.is_empty() => {
                &routing.readers
            }
            Some(routing) if routing.writes == Writes::Open => routing.primary.as_slice(),
            Some(_) | None => &[],
        }
    }

    /// The server that is about to take writes. A waiting session logs in there beforehand.
    pub(crate) fn next(&self, port: Port) -> Option<&Listed> {
        self.routing.as_ref()?.next.as_ref().filter(|_| port == Port::Writer && !self.is_cut_off)
    }

    /// The switchover that asks for a hold.
    pub(crate) fn hold(&self) -> Option<Epoch> {
        self.routing.as_ref().filter(|it| it.writes == Writes::Held).map(|it| it.version.epoch)
    }

    /// The switchover that is about to ask for a hold.
    pub(crate) fn preparation(&self) -> Option<Epoch> {
        self.routing.as_ref().filter(|it| it.prepares).map(|it| it.version.epoch)
    }

    /// Why no server takes new sessions.
    pub(crate) fn obstacle(&self) -> &'static str {
        match &self.routing {
            None => "no manager has answered",
            Some(_) if self.is_cut_off => "the proxy reaches no majority of the managers",
            Some(_) => "the cluster has no writable primary",
        }
    }
}

/// The newest answer of each manager.
#[derive(Default)]
pub(crate) struct Answers {
    all: Vec<Option<(Instant, ProxyAnswer)>>,
    /// The answer with the newest routing, and when a manager last gave that version.
    newest: Option<(Instant, ProxyAnswer)>,
    confirmed_at: Option<Instant>,
    /// The former primaries that no manager has listed as replicas since. Readers may still be connected to them.
    replaced: BTreeSet<ServerName>,
    /// Neither a majority of the managers nor the primary's ackers have been reachable for a while.
    pub(crate) is_isolated: bool,
}

impl Answers {
    /// Notes the answer to a call that was sent at `sent`. Its age counts from then, because this process may have been
    /// paused before it read the answer.
    pub(crate) fn note(&mut self, manager: usize, sent: Instant, mut answer: ProxyAnswer) {
        // A restored group knows no primary until it has probed the servers.
        if answer.routing.primary.is_none()
            && self.newest().is_some_and(|it| it.routing.primary.is_some())
        {
            return;
        }
        let confirmed_at = answer.confirmed_us.and_then(|micros| {
            match Duration::from_micros(micros.unsigned_abs()) {
                span if micros < 0 => sent.checked_sub(span),
                span => sent.checked_add(span),
            }
        });
        self.confirmed_at = self.confirmed_at.max(confirmed_at);
        // A manager that has restarted without a majority knows no risks.
        if confirmed_at.is_none()
            && self.newest().is_some_and(|it| it.routing.version == answer.routing.version)
        {
            answer.keeps_route = self.keeps_route();
        }
        // A version falls only if the cluster is removed and added again. A majority then confirms the lower one.
        let is_newest = self.newest.as_ref().is_none_or(|(at, newest)| {
            answer.routing.version >= newest.routing.version
                || confirmed_at.is_some_and(|it| it > *at + FRESH)
        });
        if is_newest {
            let at = self.newest.as_ref().map_or(sent, |(at, _)| sent.max(*at));
            let Routing { primary, readers, .. } = &answer.routing;
            let before =
                self.newest.replace((at, answer.clone())).and_then(|(_, it)| it.routing.primary);
            self.replaced.extend(before.map(|it| it.name));
            self.replaced.retain(|name| !primary.iter().chain(readers).any(|it| it.name == *name));
        }
        self.all.resize_with(self.all.len().max(manager + 1), || None);
        self.all[manager] = Some((sent, answer));
    }

    /// The time after which no command may be sent; `None`: there is no limit.
    pub(crate) fn valid_until(&self, started: Instant) -> Option<Instant> {
        let limit = Duration::from_millis(self.newest.as_ref()?.1.cut_off_ms?.0);
        Some(self.confirmed_at.map_or(started, |at| at + limit))
    }

    /// Whether the last answers agree that the route is safe without the managers.
    pub(crate) fn keeps_route(&self) -> bool {
        self.newest.as_ref().is_some_and(|(last, newest)| {
            let mut latest = self.all.iter().flatten().filter(|(at, it)| {
                *last - *at < FRESH && it.routing.version == newest.routing.version
            });
            newest.keeps_route && latest.all(|(_, it)| it.keeps_route)
        })
    }

    pub(crate) fn is_confirmed(&self, now: Instant) -> bool {
        self.confirmed_at.is_some_and(|at| now - at < FRESH)
    }

    /// Begins with the answer that an earlier process has stored. Any confirmed answer replaces it.
    pub(crate) fn stored(answer: Option<ProxyAnswer>, now: Instant) -> Self {
        Self {
            newest: answer.map(|it| (now.checked_sub(2 * FRESH).unwrap_or(now), it)),
            ..Self::default()
        }
    }

    /// The managers that have answered, the latest first.
    pub(crate) fn latest(&self) -> Vec<usize> {
        let mut all: Vec<(Instant, usize)> = self
            .all
            .iter()
            .enumerate()
            .filter_map(|(manager, it)| Some((it.as_ref()?.0, manager)))
            .collect();
        all.sort();
        all.into_iter().rev().map(|(_, manager)| manager).collect()
    }

    /// The answer with the newest routing.
    pub(crate) fn newest(&self) -> Option<&ProxyAnswer> {
        self.newest.as_ref().map(|(_, answer)| answer)
    }

    /// Whether any manager has answered lately.
    pub(crate) fn is_any_fresh(&self, now: Instant) -> bool {
        self.all.iter().flatten().any(|(at, _)| now - *at < FRESH)
    }

    /// The answer with the strictest TLS to the servers.
    pub(crate) fn strictest(&self) -> Option<&ProxyAnswer> {
        self.all
            .iter()
            .flatten()
            .map(|(_, answer)| answer)
            .max_by_key(|answer| answer.ssl_mode)
            .or(self.newest())
    }

    /// The servers' keys in the latest answer of any manager, and in the answers that came just before it.
    pub(crate) fn tls_keys(&self) -> conclave_core::model::ServerKeys {
        let all = || self.all.iter().flatten().chain(&self.newest);
        let last = all().map(|(at, _)| *at).max();
        let mut keys = conclave_core::model::ServerKeys::new();
        for (_, answer) in all().filter(|(at, _)| last.is_some_and(|last| last - *at < FRESH)) {
            for (server, own) in &answer.tls_keys {
                keys.entry(server.clone()).or_default().extend(own.iter().cloned());
            }
        }
        keys
    }

    /// A replica serves if any manager finds it healthy, and is lost if all of them say so.
    pub(crate) fn routing(&self, now: Instant) -> Option<Routing> {
        let mut routing = self.newest.as_ref()?.1.routing.clone();
        let fresh = self
            .all
            .iter()
            .flatten()
            .filter(|(at, it)| now - *at < FRESH && it.routing.version == routing.version);
        for other in fresh.map(|(_, it)| &it.routing).collect::<Vec<_>>() {
            routing.readers.extend(other.readers.iter().cloned());
            // An older manager announces no hold.
            routing.prepares |= other.prepares;
            routing.lost.retain(|name| other.lost.contains(name));
        }
        routing.readers.sort_by(|one, other| one.name.cmp(&other.name));
        routing.readers.dedup();
        routing.lost.extend(self.replaced.iter().cloned());
        if routing.writes == Writes::Held
            && self.confirmed_at.is_none_or(|at| now - at > LONGEST_HOLD)
        {
            // The managers make a primary read-only before they replace it, so this server refuses writes if it must.
            (routing.writes, routing.next) = (Writes::Open, None);
        }
        Some(routing)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use conclave_core::model::{Millis, RoutingVersion, ServerTls};

    use super::*;

    pub(crate) fn server(name: &str) -> Listed {
        Listed { name: name.into(), host: name.into(), port: 3306 }
    }

    pub(crate) fn answer(
        epoch: u64,
        primary: &str,
        writes: Writes,
        confirmed_us: Option<i64>,
    ) -> ProxyAnswer {
        let version = RoutingVersion { epoch: Epoch(epoch), phase: 0, configuration: 1 };
        let routing = Routing {
            version,
            primary: Some(server(primary)),
            writes,
            next: None,
            readers: Vec::new(),
            lost: Vec::new(),
            last_loss: None,
            hold_ms: 1000,
            prepares: false,
        };
        ProxyAnswer {
            routing,
            confirmed_us,
            cut_off_ms: Some(Millis(3000)),
            keeps_route: false,
            ackers: Default::default(),
            ssl_mode: ServerTls::Preferred,
            ssl_ca: String::new(),
            tls_keys: Default::default(),
            servers: Vec::new(),
            trial: None,
            foreign_locks: Default::default(),
        }
    }

    fn route(answers: &Answers, now: Instant) -> Route {
        Route { routing: answers.routing(now), ..Route::default() }
    }

    #[test]
    fn manager_without_a_majority_never_leads_back_to_a_replaced_primary() {
        let (mut answers, now) = (Answers::default(), Instant::now());
        answers.note(0, now, answer(1, "db2", Writes::Open, Some(0)));
        let later = now + 10 * FRESH;
        answers.note(1, later, answer(0, "db1", Writes::Open, Some(-60_000_000)));
        assert_eq!(route(&answers, later).standing(Port::Writer, &server("db1")), Standing::Gone);
        assert_eq!(answers.valid_until(now), Some(now + Duration::from_secs(3)));
        answers.note(1, later, answer(0, "db1", Writes::Open, Some(0)));
        assert_eq!(
            route(&answers, later).targets(Port::Writer),
            [server("db1")],
            "the cluster was added again"
        );
    }

    #[test]
    fn reader_leaves_a_replaced_primary_although_the_proxy_has_missed_the_failover() {
        let (mut answers, now) = (Answers::default(), Instant::now());
        answers.note(0, now, answer(0, "db1", Writes::Open, Some(0)));
        answers.note(0, now, answer(1, "db2", Writes::Open, Some(0)));
        assert_eq!(route(&answers, now).standing(Port::Reader, &server("db1")), Standing::Gone);
    }

    #[test]
    fn route_is_kept_only_if_every_manager_allows_it() {
        let (now, strict) = (Instant::now(), answer(1, "db1", Writes::Open, Some(0)));
        let kept = ProxyAnswer { keeps_route: true, ..strict.clone() };
        let mut answers = Answers::stored(Some(kept.clone()), now);
        assert!(answers.keeps_route() && !answers.is_confirmed(now));
        answers.note(0, now, strict);
        answers.note(1, now, kept);
        assert!(!answers.keeps_route());
    }

    #[test]
    fn hold_ends_without_a_majority() {
        let (mut answers, now) = (Answers::default(), Instant::now());
        answers.note(0, now, answer(1, "db1", Writes::Held, Some(0)));
        let standing = |at| route(&answers, at).standing(Port::Writer, &server("db1"));
        assert_eq!(
            [standing(now), standing(now + 2 * LONGEST_HOLD)],
            [Standing::Leaving, Standing::Serving]
        );
        let cut_off = Route { is_cut_off: true, ..route(&answers, now + 2 * LONGEST_HOLD) };
        assert_eq!(cut_off.standing(Port::Writer, &server("db1")), Standing::Unknown);
    }

    #[test]
    fn one_manager_without_a_route_takes_no_replica_out() {
        let (mut answers, now) = (Answers::default(), Instant::now());
        let (mut seeing, mut blind) =
            (answer(0, "db1", Writes::Open, Some(0)), answer(0, "db1", Writes::Open, Some(0)));
        (seeing.routing.readers, blind.routing.lost) = (vec![server("db2")], vec!["db2".into()]);
        answers.note(0, now, seeing);
        answers.note(1, now, blind.clone());
        assert_eq!(route(&answers, now).standing(Port::Reader, &server("db2")), Standing::Serving);
        answers.note(0, now, blind);
        assert_eq!(route(&answers, now).standing(Port::Reader, &server("db2")), Standing::Gone);
        assert_eq!(route(&answers, now).targets(Port::Reader), [server("db1")]);
    }

    #[test]
    fn route_stays_while_a_restored_group_knows_no_primary() {
        let (mut answers, now) = (Answers::default(), Instant::now());
        answers.note(0, now, answer(3, "db1", Writes::Open, Some(0)));
        let mut restored = answer(1_000_000, "db1", Writes::Closed, Some(0));
        restored.routing.primary = None;
        answers.note(0, now, restored);
        assert_eq!(
            answers.routing(now).map(|it| (it.primary, it.writes)),
            Some((Some(server("db1")), Writes::Open))
        );
    }
}
