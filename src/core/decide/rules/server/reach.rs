//! Tells a refused connection and a server's own error from a fault of the network.

use crate::{
    decide::case::Case,
    model::{Evidence, Micros, Observation, Receiver, ServerFacts, ServerName},
};

/// Whether the server's host refuses connections to its port. The network then works.
pub(crate) fn refuses_managers(case: Case<'_>, server: &ServerName) -> bool {
    let tally = case.seen.tally.as_ref().filter(|it| it.primary == *server);
    let is_refused = |evidence: &Evidence| {
        matches!(evidence, Evidence::Refused { .. } | Evidence::Doubtful { refusals: 1.., .. })
    };
    error(case, server).is_some_and(|it| it.contains(Observation::REFUSED))
        || tally.is_some_and(|it| it.majority_says(Micros::MAX, |it| is_refused(&it.evidence)))
}

/// Whether mysqld itself has answered the last probe with an error.
pub(crate) fn answers_with_error(case: Case<'_>, server: &ServerName) -> bool {
    // The system's error numbers are shorter than mysqld's.
    let has_code = |rest: &str| rest.bytes().take_while(u8::is_ascii_digit).count() >= 4;
    error(case, server).is_some_and(|it| it.split("error ").skip(1).any(has_code))
}

fn error<'a>(case: Case<'a>, server: &ServerName) -> Option<&'a String> {
    case.seen.observations.get(server)?.seen.as_ref().err()
}

/// Whether the source's host has refused the receiver's last connection. The error's text ends with Linux's `ECONNREFUSED`.
pub(crate) fn is_receiver_refused(facts: &ServerFacts) -> bool {
    let link = facts.replica.as_ref().filter(|it| it.receiver != Receiver::On);
    let error = link.and_then(|it| it.receiver_error.as_ref());
    error.is_some_and(|(_, text)| text.contains("(111)") || text.contains("(111 "))
}
