//! What would each mode mean for this cluster, before one is chosen? By the same servers that MHA looks
//! after now.

use std::collections::BTreeMap;

use conclave_core::{
    decide::mariadb,
    model::{ClusterDefinition, Family, Mode, ServerFacts},
};

use super::Found;

/// One mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outlook {
    /// Which.
    pub mode: Mode,
    /// What follows if mysqld of the primary dies.
    pub process: String,
    /// What follows if its host is lost, or cannot be reached any more.
    pub host: String,
    /// What has to be done before that is true.
    pub missing: Vec<String>,
}

/// All modes, the strongest first. `found` is by block, in the order of the definition's servers.
pub fn outlooks(definition: &ClusterDefinition, found: &[(String, Found)]) -> Vec<Outlook> {
    let servers = definition.servers.iter().map(|server| server.name.as_str());
    let facts: BTreeMap<&str, &ServerFacts> = servers
        .clone()
        .zip(found)
        .filter_map(|(name, (_, it))| Some((name, it.facts.as_ref()?)))
        .collect();
    let basics = |needs_gtids| basics(definition, &facts, needs_gtids);
    let quorum = [basics(true), quorum(definition, &facts)].concat();
    let basics = basics(false);
    let until = |missing: &[String], then: &str| match missing.is_empty() {
        true => then.to_owned(),
        false => format!("no failover until the missing items below are added; then: {then}"),
    };
    let whole = "failed over in about a second; no acknowledged write is lost";
    let whole_host = "failed over in about two seconds; no acknowledged write is lost";
    let cut = match definition.has_power_switch() {
        true => {
            "failed over once your shutdown_script has cut its power; transactions that no replica had received are lost"
                .to_owned()
        }
        false => format!(
            "NO failover: the managers cannot prove that the primary is dead. Writes wait until you run conclave failover \
             {} --old-primary-is-dead. A guard on each host (conclave guard --help) makes this failover automatic",
            definition.name
        ),
    };
    vec![
        Outlook {
            mode: Mode::Quorum,
            process: until(&quorum, whole),
            host: until(&quorum, whole_host),
            missing: quorum,
        },
        Outlook {
            mode: Mode::Fenced,
            process: until(
                &basics,
                "failed over once mysqld is seen dead over SSH; unreplicated transactions are read from its binary log",
            ),
            host: until(&basics, &cut),
            missing: basics.clone(),
        },
        Outlook {
            mode: Mode::BestEffort,
            process: until(&basics, "failed over, as with MHA"),
            host: until(
                &basics,
                "failed over after three tries to fence it, as with MHA. If it was only cut off, two \
                 primaries take writes, and one side's are lost",
            ),
            missing: basics,
        },
    ]
}

/// Servers for which something holds, as `on db1, db2`; `None`: none.
fn on(
    facts: &BTreeMap<&str, &ServerFacts>,
    is_so: impl Fn(&ServerFacts) -> bool,
) -> Option<String> {
    let names: Vec<&str> =
        facts.iter().filter(|(_, facts)| is_so(facts)).map(|(name, _)| *name).collect();
    (!names.is_empty()).then(|| format!("on {}", names.join(", ")))
}

/// What every mode needs, `quorum` GTIDs in any case.
fn basics(
    definition: &ClusterDefinition,
    facts: &BTreeMap<&str, &ServerFacts>,
    needs_gtids: bool,
) -> Vec<String> {
    let mut out = Vec::new();
    let unknown: Vec<&str> = definition
        .servers
        .iter()
        .map(|server| server.name.as_str())
        .filter(|name| !facts.contains_key(name))
        .collect();
    if !unknown.is_empty() {
        out.push(format!(
            "a connection to {}, which this host could not reach",
            unknown.join(", ")
        ));
    }
    // All of them by file and position: that will do where nothing rests on acknowledgements.
    let by_place = !needs_gtids && facts.values().all(|facts| facts.goes_by_place());
    let gtid = on(facts, |it| it.has_no_gtids() && !by_place);
    out.extend(gtid.map(|on| format!("gtid_mode = ON {on}")));
    let logs = on(facts, |it| !it.can_be_followed() || needs_gtids && !it.log_replica_updates);
    out.extend(logs.map(|on| format!("log_bin and log_replica_updates {on}")));
    let auto = on(facts, |it| {
        !by_place && it.replica.as_ref().is_some_and(|replica| !replica.auto_position)
    });
    out.extend(auto.map(|on| format!("replication by GTIDs (SOURCE_AUTO_POSITION = 1) {on}")));
    out
}

/// What the promise of `quorum` needs beside that.
fn quorum(definition: &ClusterDefinition, facts: &BTreeMap<&str, &ServerFacts>) -> Vec<String> {
    let mut out = Vec::new();
    if let Some(on) = on(facts, |it| it.family() == Family::MariaDb && !mariadb::is_new_enough(it))
    {
        return vec![format!("MariaDB 10.11.9, or 11.4.3 or newer, {on}")];
    }
    let ackers = definition.servers.iter().filter(|server| server.acker).count();
    if ackers < 3 {
        out.push(format!(
            "three servers with acker = true, so that one lost replica does not stop writes; found {ackers}"
        ));
    }
    let plugins = on(facts, |it| !it.semi_sync.as_ref().is_some_and(|it| it.has_source));
    out.extend(plugins.map(|on| format!("the semi-sync plugins {on}")));
    let silent = on(facts, |it| {
        let is_active = it.semi_sync.as_ref().is_some_and(|it| it.replica_active);
        it.replica.is_some() && !is_active
    });
    out.extend(silent.map(|on| format!("semi-synchronous replication, which is off {on}")));
    let shares = |account: &String| {
        let mut servers = definition.servers.iter();
        let mine =
            |it: &&conclave_core::model::ServerDefinition| it.replication_account == *account;
        servers.by_ref().filter(mine).count() > 1
    };
    let accounts = definition.servers.iter().map(|server| &server.replication_account);
    if let Some(account) = accounts.into_iter().find(|account| shares(account)) {
        out.push(format!(
            "a replication account for each server, so that one can be locked out: all use {account:?}"
        ));
    }
    out
}
