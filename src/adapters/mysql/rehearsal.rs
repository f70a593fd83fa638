//! Tries the logins and privileges that a failover will need on a server, over new connections.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use conclave_core::{
    decide::rules::server::readiness::is_like,
    model::{Account, LoginFault, Micros, Mono, Password, Rehearsal},
    ports::{Clock, Place, PortError},
};
use mysql_async::Row;
use secrecy::ExposeSecret;
use sha2::{Digest, Sha256};

use super::{
    MysqlPort,
    act::UNKNOWN_VARIABLE,
    audit::{TOO_MANY_CONNECTIONS, has_limit},
    dialect::{audit, rehearsal},
    fault::{DENIED_OR_MISSING, Fault},
    privilege::{self, Release},
    reply::Named,
    wire::{Target, Wire, if_granted, optional},
};
use crate::clock::SystemClock;

/// Status warns this many days before a password expires.
const NOTICE_DAYS: u64 = 7;

/// The pause before a login is repeated after an unexpected error. It doubles with each repeat.
const FIRST_PAUSE: Micros = Micros(15_000_000);
const LONGEST_PAUSE: Micros = Micros(3_600_000_000);

/// The errors of a server that is full, shutting down or in `offline_mode`. Other checks report these states.
pub(super) const OF_THE_SERVER: [u16; 3] = [TOO_MANY_CONNECTIONS, 1053, 3032];

/// Why a login has failed.
#[derive(Clone)]
enum Refusal {
    Known(LoginFault),
    /// The server's error.
    Other(String),
    /// The server has not answered in time. A busy server does that once.
    Late,
}

/// The last failed login of each account. Quick repeats could lock the account, or make the server delay its logins.
#[derive(Default)]
pub struct Denials(BTreeMap<String, Denial>);

struct Denial {
    /// A digest of the account's entry and of the password. A change of either one allows a new try.
    digest: Vec<u8>,
    refusal: Refusal,
    at: Mono,
    /// `None`: the login is not repeated.
    pause: Option<Micros>,
}

impl Denials {
    /// A restart may have ended an unexpected error, for example by loading a plugin.
    pub(crate) fn note_restart(&mut self) {
        self.0.retain(|_, it| it.pause.is_none());
    }
}

/// The end of a rehearsal.
#[derive(Debug, PartialEq, Eq)]
pub enum Rehearsed {
    Done(Rehearsal),
    /// The server has no free connection, which the audit of blockages reports.
    Crowded,
    /// The login has worked, and a query has failed with this error.
    Unread(String),
}

impl MysqlPort {
    /// Tries a failover's logins and privileges.
    ///
    /// # Errors
    /// The managers' account got no working connection.
    pub async fn rehearse(
        &self,
        place: &Place,
        (accounts, denials): (&BTreeSet<&str>, &mut Denials),
        deadline: Mono,
    ) -> Result<Rehearsed, PortError> {
        let target = self.shared.target(place)?;
        let mut wire = match Wire::open(&target, deadline).await {
            Err(fault) if fault.code() == Some(TOO_MANY_CONNECTIONS) => {
                return Ok(Rehearsed::Crowded);
            }
            other => other
                .map_err(|fault| fault.not_done(&format!("log in as {}", place.admin_account)))?,
        };
        let asked = async {
            let privileges = try_privileges(&mut wire, deadline).await?;
            let all = accounts.iter().copied().chain([place.admin_account.as_str()]);
            let days = days_left(&mut wire, all, deadline).await?;
            let peer = wire.run(rehearsal::ASK_PEER, deadline).await?;
            let entries =
                [if_granted(&mut wire, &audit::ask_accounts(accounts.iter().copied()), deadline)
                    .await?];
            let known =
                self.shared.accounts(place, &entries).await.map_err(|odd| Fault::Odd(odd.0))?;
            Ok::<_, Fault>((privileges, days, peer, entries, known))
        };
        let (privileges, days, peer, entries, known) = match asked.await {
            Ok(found) => found,
            // An account that has used up its queries, or whose password has expired, gets no further than its login.
            Err(fault)
                if matches!(fault.code(), None | Some(1226 | 1820))
                    && !matches!(fault, Fault::Late | Fault::Odd(_)) =>
            {
                return Err(fault.not_done(&format!("log in as {}", place.admin_account)));
            }
            Err(fault) => return Ok(Rehearsed::Unread(fault.found())),
        };
        wire.close(deadline).await;
        let mut out = Rehearsal { privileges, ..Rehearsal::default() };
        for (account, days) in days {
            let has_expired =
                days.iter().all(|left| *left == Some(0)) && accounts.contains(account.as_str());
            out.logins.extend(has_expired.then(|| (account.clone(), Err(LoginFault::Expired))));
            let least = days.into_iter().flatten().min().filter(|left| *left <= NOTICE_DAYS);
            out.expiring.extend(least.map(|left| (account, left)));
        }
        let peer =
            peer.iter().flatten().find_map(|row| Named(row).text("peer").ok()).unwrap_or_default();

        for (account, row) in known.iter().zip(entries.iter().flatten()) {
            let is_only = known.iter().filter(|it| it.user == account.user).count() == 1;
            if is_only
                && may_be_tried(account, row, &peer)
                && !out.logins.contains_key(&account.user)
            {
                let user = account.user.clone();
                match self.try_login(place, (&user, row), denials, deadline).await {
                    Some(Ok(())) => drop(out.logins.insert(user, Ok(()))),
                    Some(Err(Refusal::Known(fault))) => drop(out.logins.insert(user, Err(fault))),
                    Some(Err(Refusal::Other(why))) => drop(out.errors.insert(user, why)),
                    Some(Err(Refusal::Late)) => {
                        return Ok(Rehearsed::Unread(format!(
                            "the login of {user} did not end in time"
                        )));
                    }
                    None => {}
                }
            }
        }
        Ok(Rehearsed::Done(out))
    }

    /// `None`: the result says nothing about the account.
    async fn try_login(
        &self,
        place: &Place,
        (account, entry): (&str, &Row),
        denials: &mut Denials,
        deadline: Mono,
    ) -> Option<Result<(), Refusal>> {
        let password = self.shared.password(&place.cluster, account).ok()?;
        let digest = Sha256::new_with_prefix(format!("{entry:?}"))
            .chain_update(Named(entry).bytes("authentication_string"))
            .chain_update(password.expose_secret());
        let digest = digest.finalize().to_vec();
        let at = SystemClock.now();
        let last = denials.0.get(account).filter(|it| it.digest == digest);
        if let Some(last) = last.filter(|it| it.pause.is_none_or(|pause| at.since(it.at) < pause)) {
            return Some(Err(last.refusal.clone()));
        }
        let longer =
            last.and_then(|it| it.pause).map_or(FIRST_PAUSE, |it| it.plus(it).min(LONGEST_PAUSE));
        let (server, tls) = (&place.server, self.shared.tls(&place.cluster));
        let admin = self.shared.target(place).ok()?;
        let target =
            Target::new(admin.label.clone(), &server.host, server.port, account, &password, &tls);
        let target = Arc::new(target.with_trial_of(&admin));
        let login = async { may_replicate(Wire::open(&target, deadline).await?, deadline).await };
        let fault = match login.await {
            Ok(may_replicate) => {
                denials.0.remove(account);
                return Some(
                    may_replicate.then_some(()).ok_or(Refusal::Known(LoginFault::NoPrivilege)),
                );
            }
            Err(fault) => fault,
        };
        let (refusal, pause) = match fault.code().filter(|code| !OF_THE_SERVER.contains(code)) {
            Some(1820 | 1862) => return Some(Err(Refusal::Known(LoginFault::Expired))),
            Some(3118 | 3955 | 4150 | 4151) => {
                return Some(Err(Refusal::Known(LoginFault::Locked)));
            }
            Some(1045 | 1698) => (Refusal::Known(LoginFault::Denied), None),
            Some(_) => (Refusal::Other(fault.found()), Some(longer)),
            None if matches!(fault, Fault::Late) => {
                (last.map_or(Refusal::Late, |_| Refusal::Other(fault.found())), Some(longer))
            }
            // Only a success ends an earlier finding.
            None => (last?.refusal.clone(), Some(longer)),
        };
        denials
            .0
            .insert(account.to_owned(), Denial { digest, refusal: refusal.clone(), at, pause });
        Some(Err(refusal))
    }
}

/// Whether the account of a new connection has `REPLICATION SLAVE`. Closes the connection.
pub(super) async fn may_replicate(mut wire: Wire, deadline: Mono) -> Result<bool, Fault> {
    // A server may admit an expired password, and refuse the first statement.
    let grants = wire.run("SHOW GRANTS", deadline).await?;
    wire.close(deadline).await;
    // Unlike `mysql.user`, these lines include the privileges of the active roles.
    let mut lines = grants.iter().flatten().filter_map(|row| Named(row).first().ok());
    Ok(lines.any(|line: String| privilege::allows_replication(&line)))
}

/// Whether a login from this manager shows what a replica would get, and costs the replicas nothing.
fn may_be_tried(account: &Account, entry: &Row, peer: &str) -> bool {
    is_like(peer, &account.host)
        && !account.is_locked
        && !account.needs_tls
        && account.password != Password::Wrong
        && !has_limit(entry)
}

async fn try_privileges(wire: &mut Wire, deadline: Mono) -> Result<BTreeMap<String, bool>, Fault> {
    let trials = match Release::of(wire.version()) {
        Release::Mysql84 | Release::Mysql80 => rehearsal::TRIALS_MYSQL8,
        Release::Mysql57 => rehearsal::TRIALS_OLDER,
        Release::MariaDb => rehearsal::TRIALS_MARIADB,
    };
    let mut out = BTreeMap::new();
    for (privilege, sql) in trials {
        let is_granted = match wire.run(sql, deadline).await {
            Err(fault) if fault.is_denial() => false,
            Err(fault)
                if !fault.code().is_some_and(|code| rehearsal::TRIAL_ERRORS.contains(&code)) =>
            {
                return Err(fault);
            }
            Ok(_) | Err(_) => true,
        };
        out.insert((*privilege).to_owned(), is_granted);
    }
    Ok(out)
}

/// The days until each entry of each account expires, rounded up; `None`: it does not. Empty if the server does not tell.
async fn days_left(
    wire: &mut Wire,
    accounts: impl Iterator<Item = &str>,
    deadline: Mono,
) -> Result<BTreeMap<String, Vec<Option<u64>>>, Fault> {
    let ask = rehearsal::ask_lifetimes(Release::of(wire.version()) == Release::MariaDb, accounts);
    let mut out: BTreeMap<String, Vec<Option<u64>>> = BTreeMap::new();
    // MySQL 5.6 has no `default_password_lifetime`.
    let errors = [DENIED_OR_MISSING, &[UNKNOWN_VARIABLE]].concat();
    let sets = optional(wire, &ask, &errors, deadline).await?;
    for row in sets.iter().flatten().flatten().map(Named) {
        let days = row
            .value::<i64>("seconds")
            .ok()
            .map(|left| u64::try_from(left).unwrap_or(0).div_ceil(86_400));
        out.entry(row.text("User").unwrap_or_default()).or_default().push(days);
    }
    Ok(out)
}
