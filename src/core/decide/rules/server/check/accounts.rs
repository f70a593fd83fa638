//! The checks on accounts and privileges.

use std::collections::BTreeSet;

use super::{Need, Remedy, Subject, link};
use crate::{
    decide::{case::Case, rules::server::readiness},
    model::{
        Account, ClusterDefinition, Family, LoginFault, Password, PromotionRule, RouteTrial,
        ServerDefinition, ServerName,
    },
};

/// The longest name of an account.
/// **Source:** MySQL manual, "Account User Names and Passwords".
const LONGEST_NAME: usize = 32;

/// Locking the configured account would not lock out a replica that uses another one.
pub(super) fn configured_account(subject: Subject<'_>) -> Option<Need> {
    let replica = subject.member()?.link()?;
    let (wanted, found) = (&subject.server.replication_account, &replica.account);
    let is_shared = !subject.definition.sharing_account(&subject.server.name).is_empty();
    (!found.is_empty() && found != wanted && !is_shared).then(|| {
        let what = format!("replication with the configured account {wanted:?} (it is {found:?})");
        let (account, heartbeat_ms) = (wanted.clone(), link::period(subject, replica));
        let on_primary = subject.case.zip(subject.cluster.primary());
        let entries =
            on_primary.and_then(|(case, it)| readiness::accounts_of(case.seen, it, wanted));
        match subject.facts.can_relink() && entries.is_some_and(|it| it.is_empty()) {
            true => Need::new(what, Remedy::Account { account, heartbeat_ms }),
            false => link::relink(subject, what, Some(account), heartbeat_ms),
        }
    })
}

/// Servers that share an account cannot be locked out separately. The primary has no channel, so it keeps the account.
pub(super) fn own_account(subject: Subject<'_>) -> Option<Need> {
    let Subject { definition, server, facts, .. } = subject.member()?;
    let others = Some(definition.sharing_account(&server.name)).filter(|it| !it.is_empty())?;
    let what = format!(
        "a replication account of its own (it shares {:?} with {}, so none of them can be locked out \
         separately)",
        server.replication_account,
        others.iter().map(|name| name.as_str()).collect::<Vec<_>>().join(", ")
    );
    let account = format!("repl_{}", server.name);
    let is_taken = definition.servers.iter().any(|it| it.replication_account == account);
    Some(match facts.replica.as_ref().filter(|_| facts.can_relink()) {
        None if subject.is_primary() => Need::by_hand(
            what,
            "-- nothing to do here: this server keeps the account once the other servers have their own",
        ),
        Some(replica) if !is_taken && account.len() <= LONGEST_NAME => Need::new(
            what,
            Remedy::Account { account, heartbeat_ms: link::period(subject, replica) },
        ),
        Some(_) | None => Need::by_hand(
            what,
            "-- in this order: create an account on the primary, make this server replicate with it, \
             and set it as the server's replication_account in the cluster configuration",
        ),
    })
}

/// The primary uses its replication account only after it was replaced. The managers cannot match every host pattern as the
/// server does, so they report only an account whose entries all belong to other servers.
pub(super) fn primary_account(subject: Subject<'_>) -> Option<Need> {
    let Subject { definition, server, case, .. } =
        subject.settled().filter(|it| it.is_primary())?;
    let (seen, account) = (case?.seen, server.replication_account.as_str());
    let fits = |entry: &Account, server: &ServerDefinition| {
        let addresses = seen.addresses_of(&server.name).into_iter().map(|it| it.to_string());
        addresses.chain([server.host.clone()]).any(|it| readiness::is_like(&it, &entry.host))
    };
    let entries = readiness::accounts_of(seen, &server.name, account)?;
    let is_missing = seen.resolved.contains_key(&server.name)
        && readiness::is_current(seen, &server.name, (account, LoginFault::NoAccount))
        && entries.iter().all(|entry| {
            !fits(entry, server) && definition.servers.iter().any(|it| fits(entry, it))
        });
    is_missing.then(|| {
        let entry = crate::model::sql::account(account, &server.host);
        let what = format!("the replication account {account} for its own host: it could not rejoin as a replica");
        // Only the managers may know the password of an account that was dropped.
        if entries.is_empty() && definition.mode.counts_acks() {
            return Need::new(what, Remedy::WitnessAccount { account: account.into() });
        }
        Need::by_hand(
            what,
            format!(
                "CREATE USER {entry} IDENTIFIED BY '...'\nGRANT REPLICATION SLAVE ON *.* TO {entry}\n\
                 -- with skip_name_resolve, write the server's IP address as the host"
            ),
        )
    })
}

/// The primary's host tries the login with which it would rejoin behind each candidate.
pub(super) fn way_back(subject: Subject<'_>) -> Option<Need> {
    let Subject { definition, server, case, .. } =
        subject.settled().filter(|it| it.is_primary() && primary_account(*it).is_none())?;
    let (case, account) = (case?, &server.replication_account);
    let mut candidates = definition
        .servers
        .iter()
        .filter(|it| it.promotion != PromotionRule::Never && case.facts(&it.name).is_some());
    candidates.find_map(|ServerDefinition { name, .. }| {
        let (RouteTrial::Missing(why) | RouteTrial::Refused(why)) = readiness::route(case.seen, &server.name, name)? else {
            return None;
        };
        Some(Need::by_hand(
            format!("a login to {name} as {account} from its own host ({why}): it could not rejoin as a replica"),
            format!("-- check the firewall between the two hosts, and the account {account} on {name}"),
        ))
    })
}

/// The accounts are created one after the other, so only the first missing one is named.
pub(super) fn witness_accounts(subject: Subject<'_>) -> Option<Need> {
    let case = subject.member().filter(|it| it.is_primary())?.case?;
    let mut witnesses = subject.definition.policy.witnesses.iter();
    let witness = witnesses.find(|it| {
        crate::decide::rules::server::readiness::lacks_witness_account(case, &it.name)
    })?;
    let account = witness.replication_account.clone();
    let what = format!("the replication account {account} for witness {}", witness.name);
    Some(Need::new(what, Remedy::WitnessAccount { account }))
}

/// Without these privileges the server would refuse steps, and only a failover would show it.
pub fn managers_privileges(subject: Subject<'_>) -> Option<Need> {
    let lacking = Some(&subject.facts.inbound.as_ref()?.lacking).filter(|it| !it.is_empty())?;
    let named = lacking.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    let account = subject.definition.admin_account_on(subject.server);
    let what = format!(
        "{named} for the managers' account {account}: the server would refuse failover steps"
    );
    Some(Need::by_hand(
        what,
        format!("GRANT {named} ON *.* TO {}", crate::model::sql::account(account, "%")),
    ))
}

/// MySQL 8 boots with `super_read_only`, so only the accounts that are connected to the primary are checked there.
/// Every other release boots with `read_only`, which stops no privileged account.
pub(super) fn unprivileged_applications(subject: Subject<'_>) -> Option<Need> {
    let Subject { definition, server, facts, .. } =
        subject.member().filter(|it| it.may_be_primary())?;
    let (privileges, revoke) = match facts.family() {
        Family::MariaDb if facts.release() >= (10, 11) => ("READ_ONLY ADMIN", "READ_ONLY ADMIN"),
        Family::MariaDb => ("SUPER and READ_ONLY ADMIN", "SUPER, READ_ONLY ADMIN"),
        Family::Mysql if facts.has_persist() => {
            ("SUPER and CONNECTION_ADMIN", "IF EXISTS SUPER, CONNECTION_ADMIN")
        }
        Family::Mysql => ("SUPER", "SUPER"),
    };
    let what = format!("application accounts without {privileges}");
    let (found, verb) = match facts.has_persist() {
        true if subject.is_primary() && !facts.read_only && is_quorum(subject) => {
            let setup =
                subject.case.and_then(|it| it.seen.audits.get(&server.name)?.setup.as_ref());
            let audited = setup.into_iter().flat_map(|(_, it)| &it.privileged_clients).flatten();
            (
                facts.inbound.as_ref()?.privileged.iter().chain(audited).cloned().collect(),
                "connected with these privileges",
            )
        }
        true => return None,
        false => match subject.traits().privileged {
            Some(found) => (found, "privileged accounts"),
            None => {
                let account = definition.admin_account_on(server);
                let need = Need::by_hand(
                    what,
                    format!(
                        "GRANT SELECT ON mysql.* TO {}",
                        crate::model::sql::account(account, "%")
                    ),
                );
                return Some(need.unchecked("the managers' account cannot read the grants"));
            }
        },
    };
    let accounts = application_accounts(definition, &found);
    let named = accounts.join(", ");
    let mut lines: Vec<String> = accounts
        .iter()
        .map(|it| format!("REVOKE {revoke} ON *.* FROM {}", crate::model::sql::account(it, "%")))
        .collect();
    lines.push("-- this takes effect at the account's next connection".into());
    lines.push("-- or list an administrator's account under administrators in [policy]".into());
    let what = format!("{what} ({verb}: {named}): read_only does not stop them");
    (!accounts.is_empty()).then(|| Need::by_hand(what, lines.join("\n")))
}

/// The accounts that belong neither to the managers nor to an administrator.
pub(crate) fn application_accounts<'a>(
    definition: &ClusterDefinition,
    accounts: &'a BTreeSet<String>,
) -> Vec<&'a str> {
    let is_foreign = |account: &&String| {
        !definition.policy.administrators.contains(*account)
            && definition.servers.iter().all(|it| definition.admin_account_on(it) != *account)
    };
    accounts.iter().filter(is_foreign).map(String::as_str).collect()
}

fn is_quorum(subject: Subject<'_>) -> bool {
    subject.definition.mode.counts_acks()
}

/// The accounts with which the other servers would replicate from a candidate.
pub(super) fn replication_accounts(case: Case<'_>, server: &ServerDefinition) -> Vec<Need> {
    let (definition, name) = (&case.cluster.definition, &server.name);
    let lacks = |on: &ServerName, account: &str| {
        readiness::accounts_of(case.seen, on, account)
            .filter(|all| !all.iter().any(|it| it.may_replicate))
    };
    let mut out = Vec::new();
    for account in definition.accounts_to_follow(server) {
        let entries = readiness::accounts_of(case.seen, name, account).unwrap_or_default();
        if !entries.is_empty() && entries.iter().all(|it| it.password == Password::Wrong) {
            out.push(Need::by_hand(
                format!("the password of account {account} on {name} is not the configured one"),
                "Correct the password in the managers' secrets file, or repl_password in the MHA configuration file.",
            ));
        }
        let Some(found) = lacks(name, account) else { continue };
        let entry = crate::model::sql::account(account, found.first().map_or("%", |it| &it.host));
        let grant = format!("GRANT REPLICATION SLAVE ON *.* TO {entry}");
        let (what, mend) = match found.is_empty() {
            true => (
                format!(
                    "{name} has no account {account}, which a replica needs if {name} becomes the primary"
                ),
                format!("CREATE USER {entry} IDENTIFIED BY '...'; {grant}"),
            ),
            false => (format!("account {account} lacks REPLICATION SLAVE on {name}"), grant),
        };
        // Every server gets a statement of the primary.
        out.push(Need::by_hand(what, match case.cluster.primary().filter(|it| {
let is_asked = definition.server(it).is_some_and(|it| definition.accounts_to_follow(it).contains(account));
is_asked && lacks(it, account).is_some()
}) {
            Some(primary) => format!("Run on {primary}: {mend}"),
            None => format!("Run on {name} only: SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; {mend}; SET GLOBAL super_read_only = ON"),
        }));
    }
    out
}
