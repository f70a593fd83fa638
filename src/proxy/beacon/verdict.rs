//! Decides whether a probe of the beacon passes. It reads no clock.

use conclave_core::model::{Listed, ServerName};
use tokio::time::Instant;

use crate::route::{Answers, Port, Route};

/// The reason why a probe fails.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Down {
    #[error("no manager answers; the beacon's log has the reason")]
    NoManager,
    #[error("the beacon reaches no majority of the managers")]
    NoMajority,
    #[error("the beacon has not checked the server's address yet")]
    Unchecked,
    #[error("the cluster has no server {0}; start the beacon with one of these names: {1}")]
    NoSuchServer(ServerName, String),
    #[error(
        "{0} has the address {1}, which does not belong to this host; start the beacon with the name of this host's \
         server, or with --no-address-check if that address is translated"
    )]
    OtherHost(ServerName, String),
    #[error("the cluster has no writable primary")]
    NoPrimary,
    #[error("the server is not the primary")]
    NotPrimary,
    #[error("the server takes no readers")]
    NotReader,
}

impl Down {
    /// Whether an operator must look at it.
    pub(super) fn is_fault(&self) -> bool {
        match self {
            Self::NoManager | Self::NoMajority | Self::NoSuchServer(..) | Self::OtherHost(..) => {
                true
            }
            Self::Unchecked | Self::NoPrimary | Self::NotPrimary | Self::NotReader => false,
        }
    }
}

/// Where a server's address leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    ThisHost,
    OtherHost,
    /// The name does not resolve, which is no evidence against the server.
    Unknown,
}

#[derive(Default)]
pub(super) struct Knowledge {
    pub(super) answers: Answers,
    /// The host name or address that was checked last, and the result.
    pub(super) place: Option<(String, Place)>,
}

impl Knowledge {
    /// The server's entry in the cluster configuration.
    pub(super) fn entry(&self, server: &ServerName) -> Option<&Listed> {
        self.answers.newest()?.servers.iter().find(|it| it.name == *server)
    }

    /// Whether a load balancer may send the clients of `port` to the server.
    pub(super) fn verdict(
        &self,
        server: &ServerName,
        port: Port,
        now: Instant,
    ) -> Result<(), Down> {
        let newest = self.answers.newest().ok_or(Down::NoManager)?;
        match self.answers.valid_until(now) {
            Some(end) if now >= end => return Err(Down::NoMajority),
            // With `cut_off = "keep"` one manager is enough. Without any, a replaced primary would pass for ever.
            None if !self.answers.is_any_fresh(now) => return Err(Down::NoManager),
            Some(_) | None => {}
        }
        let not_named = match port {
            Port::Writer => Down::NotPrimary,
            Port::Reader => Down::NotReader,
        };
        let Some(entry) = self.entry(server) else {
            let names: Vec<&str> = newest.servers.iter().map(|it| it.name.as_str()).collect();
            return Err(match names.is_empty() {
                true => not_named,
                false => Down::NoSuchServer(server.clone(), names.join(", ")),
            });
        };
        match self.place.as_ref().filter(|(host, _)| *host == entry.host) {
            None => return Err(Down::Unchecked),
            Some((host, Place::OtherHost)) => {
                return Err(Down::OtherHost(server.clone(), host.clone()));
            }
            Some((_, Place::ThisHost | Place::Unknown)) => {}
        }
        let route = Route { routing: self.answers.routing(now), ..Route::default() };
        match route.targets(port) {
            [] => Err(Down::NoPrimary),
            targets if targets.contains(entry) => Ok(()),
            _ => Err(not_named),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use conclave_core::model::{ProxyAnswer, Writes};

    use super::*;
    use crate::route::tests::{answer, server};

    /// A beacon on the host of db1, after one answer.
    fn beacon(now: Instant, answer: ProxyAnswer) -> Knowledge {
        let mut known =
            Knowledge { place: Some(("db1".into(), Place::ThisHost)), ..Knowledge::default() };
        let servers = vec![server("db1"), server("db2")];
        known.answers.note(0, now, ProxyAnswer { servers, ..answer });
        known
    }

    fn verdicts(known: &Knowledge, now: Instant) -> [Option<Down>; 2] {
        [Port::Writer, Port::Reader].map(|port| known.verdict(&"db1".into(), port, now).err())
    }

    #[test]
    fn primary_passes_while_it_takes_writes_and_takes_readers_only_without_a_replica() {
        let now = Instant::now();
        let seen = |primary, writes, readers: &[&str]| {
            let mut answer = answer(0, primary, writes, Some(0));
            answer.routing.readers = readers.iter().map(|it| server(it)).collect();
            verdicts(&beacon(now, answer), now)
        };
        assert_eq!(seen("db1", Writes::Open, &["db2"]), [None, Some(Down::NotReader)]);
        assert_eq!(seen("db1", Writes::Open, &[]), [None, None]);
        assert_eq!(seen("db2", Writes::Open, &["db1"]), [Some(Down::NotPrimary), None]);
        for writes in [Writes::Held, Writes::Closed] {
            assert_eq!(seen("db1", writes, &[]), [Some(Down::NoPrimary), Some(Down::NoPrimary)]);
            assert_eq!(seen("db2", writes, &["db1"]), [Some(Down::NoPrimary), None]);
        }
    }

    #[test]
    fn beacon_needs_a_majority_or_with_keep_one_manager() {
        let (now, ms) = (Instant::now(), Duration::from_millis);
        let primary = |known: &Knowledge, at| verdicts(known, at)[0].clone();
        assert_eq!(primary(&Knowledge::default(), now), Some(Down::NoManager));
        let stop = beacon(now, answer(0, "db1", Writes::Open, Some(0)));
        assert_eq!(primary(&stop, now + ms(2999)), None);
        assert_eq!(primary(&stop, now + ms(3000)), Some(Down::NoMajority));
        let unconfirmed = answer(0, "db1", Writes::Open, None);
        assert_eq!(primary(&beacon(now, unconfirmed.clone()), now), Some(Down::NoMajority));
        let keep = beacon(now, ProxyAnswer { cut_off_ms: None, ..unconfirmed });
        assert_eq!(primary(&keep, now + ms(2999)), None);
        assert_eq!(primary(&keep, now + ms(3000)), Some(Down::NoManager));
    }

    #[test]
    fn beacon_answers_for_no_server_of_another_host() {
        let now = Instant::now();
        let mut known = beacon(now, answer(0, "db1", Writes::Open, Some(0)));
        assert_eq!(
            known.verdict(&"db9".into(), Port::Writer, now),
            Err(Down::NoSuchServer("db9".into(), "db1, db2".into()))
        );
        for (host, place, wanted) in [
            ("db1", Place::OtherHost, Some(Down::OtherHost("db1".into(), "db1".into()))),
            ("db1", Place::Unknown, None),
            ("former address", Place::ThisHost, Some(Down::Unchecked)),
        ] {
            known.place = Some((host.into(), place));
            assert_eq!(verdicts(&known, now), [wanted.clone(), wanted]);
        }
    }
}
