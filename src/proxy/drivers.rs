//! Knows which clients send their password without TLS. The protocol does not show that, and a client that refuses ends its login.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use tokio::time::Instant;

use crate::{
    protocol::handshake::Login,
    registry::{lock, printable},
};

/// These drivers fetch an RSA key with their default settings.
const FETCH_KEYS: [&[u8]; 4] = [b"pymysql", b"Go-MySQL-Driver", b"mysqlnd", b"rust-mysql-async"];

/// Parts of the names of drivers that fetch it only with an option.
const FETCH_NO_KEYS: [&str; 3] = ["libmysql", "Connector", "Node"];

const MOST: usize = 10_000;

/// Status names so many logins, each for this long after its last use.
const NAMED: usize = 5;
const LISTED: Duration = Duration::from_secs(24 * 3600);

/// Each key names an account and a driver.
#[derive(Default)]
pub(crate) struct Drivers {
    /// Whether the client has sent its password when it was last asked.
    answers: Mutex<BTreeMap<String, bool>>,
    cached: Mutex<BTreeMap<String, Instant>>,
}

fn key(login: &Login) -> String {
    let driver = Some(login.driver()).filter(|it| !it.is_empty()).unwrap_or(b"an unnamed driver");
    format!("{} with {}", printable(&login.user), printable(driver))
}

pub(crate) fn fetches_keys(login: &Login) -> bool {
    FETCH_KEYS.contains(&login.driver())
}

fn needs_option(login: &Login) -> bool {
    FETCH_NO_KEYS.iter().any(|it| String::from_utf8_lossy(login.driver()).contains(it))
}

impl Drivers {
    /// Whether the proxy may ask for the password although the server does not need it.
    pub(crate) fn is_willing(&self, login: &Login, has_secure_way: bool) -> bool {
        let answer = lock(&self.answers).get(&key(login)).copied();
        answer.unwrap_or_else(|| has_secure_way || !needs_option(login))
    }

    pub(crate) fn note_answer(&self, login: &Login, has_sent: bool) {
        let mut answers = lock(&self.answers);
        if answers.len() >= MOST {
            answers.retain(|_, has_sent| *has_sent);
        }
        if has_sent {
            lock(&self.cached).remove(&key(login));
        }
        if has_sent && !needs_option(login) {
            answers.remove(&key(login));
        } else if answers.len() < MOST {
            answers.insert(key(login), has_sent);
        }
    }

    /// Notes an accepted login with `caching_sha2_password` and without TLS.
    pub(crate) fn note_login(&self, login: &Login) {
        if !self.is_willing(login, false) {
            let (mut cached, key) = (lock(&self.cached), key(login));
            if cached.len() < NAMED || cached.contains_key(&key) {
                cached.insert(key, Instant::now());
            }
        }
    }

    /// The clients that may be unable to log in on a server that has not cached their password.
    pub(crate) fn cached_logins(&self) -> Vec<String> {
        let mut cached = lock(&self.cached);
        cached.retain(|_, at| at.elapsed() < LISTED);
        cached.keys().cloned().collect()
    }

    /// The clients that have shown their driver's option for the RSA key. The next process asks them too.
    pub(crate) fn senders(&self) -> Vec<String> {
        lock(&self.answers).iter().filter(|it| *it.1).map(|it| it.0.clone()).collect()
    }

    pub(crate) fn restore(&self, senders: Vec<String>) {
        lock(&self.answers).extend(senders.into_iter().map(|it| (it, true)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn driver_that_has_sent_its_password_is_asked_after_a_restart_and_needs_no_warning() {
        let (first, second) = (Drivers::default(), Drivers::default());
        let mut login = Login { user: "app".into(), ..Login::default() };
        login.set_attribute(b"_client_name", b"Node-MySQL-2");
        first.note_login(&login);
        assert!(!first.is_willing(&login, false));
        assert_eq!(first.cached_logins(), ["app with Node-MySQL-2"]);
        first.note_answer(&login, true);
        second.restore(first.senders());
        assert!(first.cached_logins().is_empty() && second.is_willing(&login, false));
        second.note_answer(&login, false);
        assert!(!second.is_willing(&login, false) && second.senders().is_empty());
    }
}
