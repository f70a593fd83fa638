//! Finds out whether a server's TLS can be used, where plain text is allowed too.
//!
//! A server counts each failed TLS handshake against `max_connect_errors`, and then blocks the manager's host. So one
//! connection tries TLS, and the others use its result.

use std::{
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use conclave_core::{
    model::{Micros, Mono},
    ports::Clock,
};
use mysql_async::{DriverError, Error, Result};
use tokio::time::timeout;

use super::fault;
use crate::{clock::SystemClock, contain::Unpoisoned};

/// How long a connection waits for the TLS handshake of another one, whose packets may have been lost.
const PATIENCE: Duration = Duration::from_millis(300);
/// Pause between two trials of TLS that could not be used.
const PAUSE: Micros = Micros(60_000_000);

/// How a connection is made.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Transport {
    Tls,
    Plain,
}

#[derive(Clone, Default)]
enum Finding {
    #[default]
    Unknown,
    Usable,
    /// The TLS handshake has failed with this error. The server has not yet accepted a login without TLS.
    Failed(String),
    Unusable {
        until: Mono,
    },
}

/// The knowledge about the TLS of one server.
#[derive(Default)]
pub(super) struct Trial {
    /// Held during the one TLS handshake whose result counts.
    turn: tokio::sync::Mutex<()>,
    finding: Mutex<Finding>,
    has_warned: AtomicBool,
}

impl Trial {
    /// Logs in to `server` with TLS if possible, and otherwise without.
    pub(super) async fn connect<C, F: Future<Output = Result<C>>>(
        &self,
        server: &str,
        log_in: impl Fn(Transport) -> F,
    ) -> Result<C> {
        let mut turn = timeout(PATIENCE, self.turn.lock()).await.ok();
        let finding = self.finding().clone();
        match finding {
            Finding::Unusable { until } if SystemClock.now() < until => {
                drop(turn);
                return log_in(Transport::Plain).await;
            }
            Finding::Failed(error) => {
                drop(turn);
                return match self.conclude(server, &error, log_in(Transport::Plain).await) {
                    Some(conn) => Ok(conn),
                    None => log_in(Transport::Tls).await,
                };
            }
            Finding::Usable => turn = None,
            Finding::Unknown | Finding::Unusable { .. } => {}
        }
        let is_trial = turn.is_some();
        let end_turn = |finding| {
            if let Some(_turn) = turn {
                *self.finding() = finding;
            }
        };
        match log_in(Transport::Tls).await {
            Ok(conn) => {
                end_turn(Finding::Usable);
                Ok(conn)
            }
            Err(Error::Driver(DriverError::NoClientSslFlagFromServer)) => {
                end_turn(Finding::Unusable { until: SystemClock.now().plus(PAUSE) });
                log_in(Transport::Plain).await
            }
            Err(error) if fault::is_of_tls(&error) => {
                let text = error.to_string();
                end_turn(Finding::Failed(text.clone()));
                let plain = log_in(Transport::Plain).await;
                let conn = match is_trial {
                    true => self.conclude(server, &text, plain),
                    false => plain.ok().inspect(|_| self.warn(server, &text)),
                };
                // A server that insists on TLS is better described by the first error.
                conn.ok_or(error)
            }
            Err(error) => Err(error),
        }
    }

    /// Records the result of a login without TLS that followed a failed TLS handshake.
    fn conclude<C>(&self, server: &str, error: &str, plain: Result<C>) -> Option<C> {
        let mut finding = self.finding();
        if plain.is_ok() {
            *finding = Finding::Unusable { until: SystemClock.now().plus(PAUSE) };
            self.warn(server, error);
        } else if matches!(*finding, Finding::Failed(_)) {
            *finding = Finding::Unknown;
        }
        plain.ok()
    }

    fn warn(&self, server: &str, error: &str) {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "connections to {server} are not encrypted, because its TLS cannot be used ({error}); give it an \
                 X.509 version 3 certificate and TLS 1.2 with ECDHE, or forbid plain text in manager.toml: set \
                 the cluster's ssl_mode, or else [mysql] tls, to \"required\""
            );
        }
    }

    fn finding(&self) -> MutexGuard<'_, Finding> {
        self.finding.lock().unpoisoned()
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::RefCell, future::pending};

    use futures::future::join_all;
    use tokio::time::sleep;

    use super::{
        Transport::{Plain, Tls},
        *,
    };

    fn bad_certificate() -> Error {
        let cause = rustls::Error::InvalidCertificate(rustls::CertificateError::BadEncoding);
        std::io::Error::new(std::io::ErrorKind::InvalidData, cause).into()
    }

    /// A server whose TLS handshake takes a third of [`PATIENCE`], and whose login without TLS is slow.
    #[derive(Default)]
    struct Server {
        has_good_tls: bool,
        requires_tls: bool,
        logins: RefCell<Vec<Transport>>,
    }

    impl Server {
        async fn log_in(&self, transport: Transport) -> Result<Transport> {
            self.logins.borrow_mut().push(transport);
            sleep(if transport == Tls { PATIENCE / 3 } else { PATIENCE * 10 }).await;
            match transport {
                Tls if !self.has_good_tls => Err(bad_certificate()),
                Plain if self.requires_tls => Err(DriverError::ConnectionClosed.into()),
                _ => Ok(transport),
            }
        }

        async fn ten_at_once(&self, trial: &Trial) -> Vec<Result<Transport>> {
            join_all((0..10).map(|_| trial.connect("db1", |it| self.log_in(it)))).await
        }

        fn count(&self, transport: Transport) -> usize {
            self.logins.borrow().iter().filter(|it| **it == transport).count()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn usable_tls_is_used_by_every_connection() {
        let server = Server { has_good_tls: true, ..Server::default() };
        let all = server.ten_at_once(&Trial::default()).await;
        assert!(all.iter().all(|it| matches!(it, Ok(Tls))));
        assert_eq!(server.count(Plain), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn unusable_tls_is_tried_once_although_the_login_without_it_is_slow() {
        let (server, trial) = (Server::default(), Trial::default());
        for _ in 0..2 {
            assert!(server.ten_at_once(&trial).await.iter().all(|it| matches!(it, Ok(Plain))));
        }
        assert_eq!(server.count(Tls), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn lost_login_holds_up_no_other_connection() {
        for lost in [Tls, Plain] {
            let (server, trial) = (Server::default(), Trial::default());
            let first = trial.connect("db1", async |it| {
                if it == lost { pending().await } else { server.log_in(it).await }
            });
            let second = timeout(PATIENCE * 20, trial.connect("db1", |it| server.log_in(it)));
            tokio::select! {
                biased;
                _ = first => unreachable!("its login is lost"),
                second = second => assert!(matches!(second, Ok(Ok(Plain))), "{lost:?}: {second:?}"),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn server_that_requires_tls_is_reported_with_the_tls_error_and_reached_after_its_repair()
    {
        let (mut server, trial) =
            (Server { requires_tls: true, ..Server::default() }, Trial::default());
        let all = server.ten_at_once(&trial).await;
        assert!(all.iter().all(|it| it.as_ref().is_err_and(fault::is_of_tls)), "{all:?}");
        server.has_good_tls = true;
        server.logins.take();
        assert!(server.ten_at_once(&trial).await.iter().all(|it| matches!(it, Ok(Tls))));
        assert_eq!(server.count(Plain), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn one_failed_handshake_does_not_end_the_use_of_tls_that_has_worked() {
        let trial = Trial::default();
        for (has_good_tls, wanted) in [(true, Tls), (false, Plain), (true, Tls)] {
            let server = Server { has_good_tls, ..Server::default() };
            assert_eq!(trial.connect("db1", |it| server.log_in(it)).await.unwrap(), wanted);
        }
    }
}
