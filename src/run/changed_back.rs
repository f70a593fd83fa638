//! After a rotation, an operator may give an account the password of the managers' own secrets again. Those files have not
//! changed then, so only the primary can tell.

use std::time::Duration;

use conclave_core::{decide::view::place, ports::Trouble, state::GroupState};

use crate::{adapters::mysql::MysqlPort, clock::SystemClock};

const LOGIN: Duration = Duration::from_secs(3);

/// Returns to each configured password that the primary accepts in place of the stored one. The other managers fetch that entry.
pub(super) async fn adopt(mysql: &MysqlPort, group: &GroupState) {
    let secrets = mysql.secrets();
    for (name, cluster) in group.iter() {
        let Some(primary) = cluster.primary().and_then(|it| place(cluster, it)) else { continue };
        for account in [primary.admin_account.as_str()]
            .into_iter()
            .chain(cluster.definition.replication_accounts())
        {
            let Some(configured) = secrets.replaced_password(name, account) else { continue };
            // A login to an account that is tied to a replica's host would fail with either password.
            let may_try = account == primary.admin_account
                || mysql
                    .accounts(&primary, account, SystemClock.after(LOGIN))
                    .await
                    .is_ok_and(|all| all.iter().any(|it| it.ends_with("@'%'")));
            if may_try
                && mysql
                    .try_account(&primary, account, SystemClock.after(LOGIN))
                    .await
                    .is_err_and(|it| it.trouble == Trouble::Denied)
                && mysql
                    .try_password(&primary, (account, &configured), SystemClock.after(LOGIN))
                    .await
                    .is_ok()
            {
                let stored = secrets
                    .stored()
                    .merge([secrets.next_password(name, account, &configured)].into());
                match stored.and_then(|_| mysql.refresh().map_err(|it| it.to_string())) {
                    Ok(()) => {
                        tracing::info!(cluster = %name, account, "the password of the secrets file is in use again")
                    }
                    Err(error) => tracing::error!(cluster = %name, account, "{error}"),
                }
            }
        }
    }
}
