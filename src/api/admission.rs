//! Could every server replicate from every other one? What an account lacks matters only once its server
//! has another source: in the middle of a failover.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::{
    decide::{ClusterView, case::Case, rules::server::check, view::place},
    model::{Account, ClusterDefinition, Mono, Password, ServerDefinition, ServerName, Setup},
    observe::unwatched,
    ports::Trouble,
    state::ClusterState,
};
use futures::future::join_all;

use super::document::{FindingDocument, Health};
use crate::adapters::mysql::{Entry, MysqlPort};

/// What each server says of the accounts that would replicate from it, or why it does not.
pub type Entries = BTreeMap<ServerName, Result<Vec<Entry>, String>>;

/// The accounts with which others would replicate from a server; none if it is never to be primary.
pub fn accounts<'d>(
    definition: &'d ClusterDefinition,
    server: &ServerDefinition,
) -> BTreeSet<&'d str> {
    definition.accounts_to_follow(server)
}

/// Asks every server that may be primary. Those that are not reached are left out: that is told elsewhere.
pub async fn ask(mysql: &MysqlPort, cluster: &ClusterState, deadline: Mono) -> Entries {
    let servers = cluster.definition.servers.iter();
    let asked = servers.filter_map(|server| {
        let accounts = accounts(&cluster.definition, server);
        let at = place(cluster, &server.name).filter(|_| !accounts.is_empty())?;
        Some(async move {
            let found = mysql.entries(&at, &accounts, deadline).await;
            let answers = |trouble| matches!(trouble, Trouble::Denied | Trouble::Answered);
            let is_reached = found.as_ref().err().is_none_or(|error| answers(error.trouble));
            is_reached.then(|| (at.server.name, found.map_err(|error| error.to_string())))
        })
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// What is missing, where, and the statement that mends it.
pub fn findings(
    definition: &ClusterDefinition,
    primary: Option<&ServerName>,
    entries: &Entries,
) -> Vec<FindingDocument> {
    let (mut seen, mut out) = (ClusterView::default(), Vec::new());
    let account = |it: &Entry| Account {
        user: it.account.clone(),
        host: it.host.clone(),
        may_replicate: it.may_replicate,
        is_locked: false,
        is_expired: false,
        needs_tls: false,
        password: if it.has_other_password { Password::Wrong } else { Password::Unknown },
    };
    for (name, found) in entries {
        match found {
            Ok(found) => {
                let setup = Setup {
                    accounts: Some(found.iter().map(account).collect()),
                    ..Setup::default()
                };
                seen.audits.entry(name.clone()).or_default().record_setup(Mono::default(), setup);
            }
            Err(why) => out.push(FindingDocument {
                server: Some(name.to_string()),
                code: Some(check::REPLICATION_ACCOUNTS.into()),
                health: Health::Warning,
                what: format!("the managers cannot read the replication accounts on {name}: {why}"),
                remedy: "Grant SELECT on mysql.user to the managers' MySQL account.".into(),
            }),
        }
    }
    let view = unwatched::view(definition.clone(), seen, primary);
    if let Some(case) = Case::of(&view, &definition.name) {
        let is_of_accounts = |it: &check::Check| it.code == check::REPLICATION_ACCOUNTS;
        let found =
            definition.servers.iter().flat_map(|it| check::of_server(case, it, is_of_accounts));
        out.extend(found.map(|it| super::build::finding::for_check(&it)));
    }
    out
}

#[cfg(test)]
mod tests {
    use conclave_core::model::PromotionRule;

    use super::*;

    fn app1() -> ClusterDefinition {
        let text = include_str!("../../deploy/samples/app1.toml");
        crate::config::cluster::parse("app1.toml", text).expect("the sample is right")
    }

    /// Every server has every account, and each may replicate.
    fn well(definition: &ClusterDefinition) -> Entries {
        let all = definition.servers.iter();
        let entry = |server: &ServerDefinition| Entry {
            account: server.replication_account.clone(),
            host: "10.%".into(),
            may_replicate: true,
            has_other_password: false,
        };
        let entries: Vec<Entry> = all.clone().map(entry).collect();
        all.map(|server| (server.name.clone(), Ok(entries.clone()))).collect()
    }

    fn told(definition: &ClusterDefinition, entries: &Entries) -> Vec<[String; 2]> {
        let found = findings(definition, Some(&"db1".into()), entries);
        found.into_iter().map(|finding| [finding.what, finding.remedy]).collect()
    }

    #[test]
    fn what_an_account_lacks_is_told_with_the_statement_for_the_server_that_has_to_run_it() {
        let definition = app1();
        let mut entries = well(&definition);
        assert_eq!(told(&definition, &entries), [[""; 2]; 0]);
        // Nobody else follows db2 with its own account.
        let strip = |entries: &mut Entries, server: &str, account: &str| {
            let found = entries.get_mut(&server.into()).unwrap().as_mut().unwrap();
            found
                .iter_mut()
                .filter(|it| it.account == account)
                .for_each(|it| it.may_replicate = false);
        };
        strip(&mut entries, "db2", "repl_db2");
        assert_eq!(told(&definition, &entries), [[""; 2]; 0]);
        strip(&mut entries, "db2", "repl_db3");
        let grant = "GRANT REPLICATION SLAVE ON *.* TO 'repl_db3'@'10.%'";
        assert_eq!(
            told(&definition, &entries),
            [[
                "account repl_db3 lacks REPLICATION SLAVE on db2".to_owned(),
                format!(
                    "Run on db2 only: SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; {grant}; SET \
                     GLOBAL super_read_only = ON"
                )
            ]]
        );
        strip(&mut entries, "db1", "repl_db3");
        let remedies: Vec<String> =
            told(&definition, &entries).into_iter().map(|[_, remedy]| remedy).collect();
        assert_eq!(remedies, [format!("Run on db1: {grant}"), format!("Run on db1: {grant}")]);
    }

    #[test]
    fn account_that_is_not_there_and_a_server_that_does_not_tell_are_two_things() {
        let mut definition = app1();
        let mut entries = well(&definition);
        entries.insert("db2".into(), Err("access denied".into()));
        entries.insert("db3".into(), Ok(Vec::new()));
        let whats: Vec<String> =
            told(&definition, &entries).into_iter().map(|[what, _]| what).collect();
        assert_eq!(
            whats,
            [
                "the managers cannot read the replication accounts on db2: access denied",
                "db3 has no account repl_db1, which a replica needs if db3 becomes the primary",
                "db3 has no account repl_db2, which a replica needs if db3 becomes the primary",
            ]
        );
        // Who is never promoted is never replicated from.
        definition.servers[2].promotion = PromotionRule::Never;
        assert_eq!(accounts(&definition, &definition.servers[2]), BTreeSet::new());
        assert_eq!(told(&definition, &entries).len(), 1);
    }
}
