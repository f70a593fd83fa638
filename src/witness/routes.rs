//! Tries the route to each candidate. Each try is a whole login, because MySQL counts a bare connection towards
//! `max_connect_errors`.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use conclave_core::model::{Listed, ServerName, WitnessSource};
use conclave_proxy::link::LinkError;

use crate::{lock, session, store::Record};

const PATIENCE: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_secs(10);
/// Frequent refused logins could lock the account.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(60);
/// The errors for a wrong password or account, and for a host without any account. A server pretends that an unknown account
/// has a random plugin, which gives 1524 on MySQL 8.4 and 1698 on MariaDB.
const REFUSED: [u16; 4] = [1045, 1130, 1524, 1698];
const QUIT: u8 = 1;

struct Route {
    server: Listed,
    /// `None`: a try runs.
    due: Option<Instant>,
    failures: u32,
    /// The server's error, if it has refused the last login.
    refusal: Option<String>,
}

#[derive(Clone, Default)]
pub(crate) struct Routes(Arc<Mutex<BTreeMap<ServerName, Route>>>);

impl Routes {
    pub(crate) fn want(&self, candidates: Vec<Listed>) {
        let mut routes = lock(&self.0);
        routes.retain(|_, it| candidates.contains(&it.server));
        for server in candidates {
            routes.entry(server.name.clone()).or_insert(Route {
                server,
                due: Some(Instant::now() + PATIENCE),
                failures: 0,
                refusal: None,
            });
        }
    }

    pub(crate) fn unreachable(&self) -> Vec<ServerName> {
        lock(&self.0)
            .iter()
            .filter(|(_, it)| it.failures >= 2 && it.refusal.is_none())
            .map(|(name, _)| name.clone())
            .collect()
    }

    pub(crate) fn refusals(&self) -> Vec<(ServerName, String)> {
        lock(&self.0)
            .iter()
            .filter(|(_, it)| it.failures >= 2)
            .filter_map(|(name, it)| Some((name.clone(), it.refusal.clone()?)))
            .collect()
    }

    /// Starts the tries that are due. They run outside the thread that acknowledges.
    pub(crate) fn try_due(&self, record: &Record, runtime: &tokio::runtime::Handle) {
        for route in lock(&self.0).values_mut() {
            if route.due.take_if(|it| *it <= Instant::now()).is_none() {
                continue;
            }
            let Listed { name: primary, host, port } = route.server.clone();
            let (source, logins, routes) = (
                WitnessSource { primary, host, port, ..record.source.clone() },
                record.logins.clone(),
                self.clone(),
            );
            let keys = record.tls_keys.clone();
            runtime.spawn(async move {
                let tried = tokio::time::timeout(PATIENCE, async {
                    session::log_in(&source, &logins, &keys).await?.send(&[QUIT]).await
                })
                .await;
                if let Some(route) = lock(&routes.0).get_mut(&source.primary) {
                    route.refusal = None;
                    let (failures, pause) = match tried {
                        Ok(Ok(())) => (0, PAUSE),
                        Err(_) | Ok(Err(LinkError::Network(_))) => {
                            (route.failures.saturating_add(1), Duration::ZERO)
                        }
                        Ok(Err(LinkError::Answered(code, why))) if REFUSED.contains(&code) => {
                            route.refusal = Some(why);
                            (
                                route.failures.saturating_add(1),
                                if route.failures == 0 { PATIENCE } else { PAUSE_AFTER_REFUSAL },
                            )
                        }
                        Ok(Err(_)) => (0, PAUSE_AFTER_REFUSAL),
                    };
                    (route.failures, route.due) = (
                        failures,
                        Some(Instant::now() + if failures > 5 { pause.max(PAUSE) } else { pause }),
                    );
                }
            });
        }
    }
}
