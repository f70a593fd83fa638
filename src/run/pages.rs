//! Where each manager serves its web page. Every manager asks, so that one without a leader can still link to the others.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_raft::Node;
use futures::future::join_all;

use super::ballot::Booths;
use crate::{config::HttpConfig, contain::Unpoisoned};

/// The pause between two rounds of asking.
const PAUSE: Duration = Duration::from_secs(3);

/// The URL of each manager's page, by the manager's id.
#[derive(Clone, Default)]
pub(super) struct Pages(Arc<Mutex<BTreeMap<u64, String>>>);

impl Pages {
    pub(super) fn all(&self) -> BTreeMap<u64, String> {
        self.0.lock().unpoisoned().clone()
    }

    /// Runs until it is dropped. A manager that does not answer keeps its last answer.
    pub(super) async fn collect(self, node: Node, booths: Booths) {
        loop {
            let members = node.status().voters;
            let answers = join_all(members.values().map(|it| booths.certificate(&it.addr))).await;
            let before = self.all();
            let found = members.iter().zip(answers).filter_map(|((id, member), answer)| {
                let url = match answer {
                    Some(answer) => url(&answer.http, &member.addr),
                    None => before.get(id).cloned(),
                };
                Some((*id, url?))
            });
            *self.0.lock().unpoisoned() = found.collect();
            tokio::time::sleep(PAUSE).await;
        }
    }
}

/// A manager's answer: the scheme and the address on which it listens. It is empty without `[http]`.
pub(super) fn listener(http: Option<&HttpConfig>, has_tls: bool) -> String {
    String::from_iter(http.map(|it| {
        format!("{}://{}", if has_tls && !it.is_insecure { "https" } else { "http" }, it.listen)
    }))
}

/// `member` is the manager's `host:port` in the group. `None`: it has no page, or only its own host reaches the page.
fn url(listener: &str, member: &str) -> Option<String> {
    let (scheme, listen) = listener.split_once("://")?;
    let (listen, host) = (listen.parse::<SocketAddr>().ok()?, member.rsplit_once(':')?.0);
    if listen.ip().is_unspecified() {
        return Some(format!("{scheme}://{host}:{}/", listen.port()));
    }
    let is_local =
        host == "localhost" || member.parse::<SocketAddr>().is_ok_and(|it| it.ip().is_loopback());
    (is_local || !listen.ip().is_loopback()).then(|| format!("{listener}/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_at_its_own_port_and_at_the_members_host_unless_it_listens_on_one_address() {
        for (listener, member, wanted) in [
            ("https://0.0.0.0:8443", "m1.example:7300", Some("https://m1.example:8443/")),
            ("https://[::]:7380", "[2001:db8::1]:7300", Some("https://[2001:db8::1]:7380/")),
            ("http://192.0.2.9:80", "192.0.2.1:7300", Some("http://192.0.2.9:80/")),
            ("http://127.0.0.1:81", "127.0.0.1:7300", Some("http://127.0.0.1:81/")),
            ("http://127.0.0.1:81", "192.0.2.1:7300", None),
            ("", "192.0.2.1:7300", None),
        ] {
            assert_eq!(url(listener, member).as_deref(), wanted);
        }
    }
}
