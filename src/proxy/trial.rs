//! Tries the sessions' logins on the candidate of a dry run, and counts the sessions that the candidate would not take.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use conclave_core::model::{Listed, LoginTrial};
use tokio::time::{Instant, timeout_at};

use crate::{
    fault::Fault,
    login::Credentials,
    protocol::error_code,
    route::Port,
    session::{restore::restore, snapshot::Snapshot},
    shared::Shared,
    sql::Unmovable,
};

/// The time for all logins. The dry run waits a second longer.
const PATIENCE: Duration = Duration::from_secs(2);

/// One session's login, with its present database.
pub(crate) struct Account {
    pub(crate) credentials: Credentials,
    pub(crate) names: Snapshot,
    /// When a server has accepted it.
    pub(crate) since: Instant,
    /// `init_connect` may write, and then fails on a replica.
    pub(crate) writes_at_login: bool,
}

/// The further connections that the server takes, and those that it takes from one account.
type Room = (u64, u64);

pub(crate) async fn answer(shared: Arc<Shared>) {
    let mut asked = shared.trial.subscribe();
    while asked.changed().await.is_ok() {
        let trial = asked.borrow_and_update().clone();
        if let Some(trial) = trial {
            shared.registry.note_refusals(&refusals(&shared, &trial).await);
            shared.progress.send_modify(|it| it.tried = trial.id);
        }
    }
}

/// The sessions that the candidate would not take. One login stands for all with its password and its settings.
pub(crate) async fn refusals(shared: &Shared, trial: &LoginTrial) -> HashMap<u32, Unmovable> {
    let end = Instant::now() + PATIENCE;
    let mut accounts = BTreeMap::<_, Vec<(u32, Arc<Account>)>>::new();
    for (id, account) in shared.registry.accounts() {
        let Credentials { login, secret, .. } = &account.credentials;
        let key = (login.user.clone(), secret.as_ref().map(|it| it.native_hash()));
        accounts.entry(key).or_default().push((id, account));
    }
    let (mut out, mut taken) = (HashMap::new(), trial.other_connections);
    for sessions in accounts.into_values() {
        // Repeated dry runs must not lock an account, so a wrong password is tried again only after a newer login.
        let round = format!("{:?}", sessions.iter().map(|it| it.1.since).max());
        let (mut tried, mut own) = (BTreeMap::<Snapshot, Result<Room, Unmovable>>::new(), 0);
        for (id, account) in sessions {
            let mut result = tried.get(&account.names).copied();
            if result.is_none() && Instant::now() < end {
                result =
                    timeout_at(end, log_in(shared, &trial.server, &account, &round)).await.ok();
            }
            let result = result.unwrap_or(Err(Unmovable::Unreached));
            tried.insert(account.names.clone(), result);
            match result {
                Ok((all, of_account)) if taken < all && own < of_account => {
                    (taken, own) = (taken + 1, own + 1)
                }
                Ok(_) => _ = out.insert(id, Unmovable::NoRoom),
                Err(why) => _ = out.insert(id, why),
            }
        }
    }
    out
}

async fn log_in(
    shared: &Shared,
    server: &Listed,
    account: &Account,
    round: &str,
) -> Result<Room, Unmovable> {
    let credentials = &account.credentials;
    let database = &credentials.login.database;
    let opened = credentials.log_in_again(shared, (Port::Reader, server), database, round).await;
    let mut backend = opened.map_err(|fault| match fault {
        Fault::Answered(error) => match error_code(&error) {
            1040 | 1203 | 1226 => Unmovable::NoRoom,
            1129 | 1130 => Unmovable::RefusedHost,
            _ => Unmovable::RefusedLogin,
        },
        _ => Unmovable::Unreached,
    })?;
    let queries = [
        "SELECT @@max_connections, @@max_user_connections LIMIT 1",
        "SHOW GLOBAL STATUS LIKE 'Threads_connected'",
    ];
    let replies = backend.both(queries.map(str::as_bytes), |_| ()).await;
    let restored = match &replies {
        Ok([Ok(_), Ok(_)]) => restore(&mut backend, &account.names).await,
        Ok(_) | Err(_) => Ok(()),
    };
    backend.quit();
    if let Err(fault) = restored {
        return Err(if fault.is_outage() {
            Unmovable::Unreached
        } else {
            Unmovable::RefusedSetting
        });
    }
    match replies {
        Ok([Ok(limits), Ok(threads)]) => {
            let number = |text: &[u8]| String::from_utf8_lossy(text).parse::<u64>().unwrap_or(0);
            let (all, of_account) = limits.pairs().next().unwrap_or_default();
            let others = number(threads.pairs().next().unwrap_or_default().1).saturating_sub(1);
            let of_account = Some(number(of_account)).filter(|it| *it > 0).unwrap_or(u64::MAX);
            Ok((number(all).saturating_sub(others), of_account))
        }
        // The password has expired.
        Ok([Err(Fault::Answered(error)), _]) if error_code(&error) == 1820 => {
            Err(Unmovable::RefusedLogin)
        }
        _ if account.writes_at_login => Ok((u64::MAX, u64::MAX)),
        _ => Err(Unmovable::RefusedLogin),
    }
}
