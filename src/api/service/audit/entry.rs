//! What the audit log says of each call: the action, the server, and the changed keys. It never has a secret.

use conclave_core::{
    decide::rules::repair::routine,
    model::{ClusterDefinition, routine::Kind},
    state::{AccessChange, GroupState},
};

use crate::{
    adapters::secrets::stored::Entries,
    api::{
        pb::{ClusterApplyRequest, GroupMember, Intervention, JobKind},
        service::{Call, cluster::known_version, job::kind_of, secrets::changed_by},
    },
    config::difference,
};

/// Joins the arguments that are set.
fn details<const N: usize>(parts: [(bool, String); N]) -> String {
    parts
        .into_iter()
        .filter_map(|(is_set, part)| is_set.then_some(part))
        .collect::<Vec<_>>()
        .join(", ")
}

fn managers(verb: &str, members: &[GroupMember]) -> (bool, String) {
    let named: Vec<String> = members.iter().map(|it| format!("{}={}", it.id, it.address)).collect();
    (!named.is_empty(), format!("{verb} {}", named.join(" ")))
}

impl Call {
    /// The action, the cluster and the arguments of a call that changes something.
    pub(in crate::api::service) fn change(
        &self,
        group: &GroupState,
    ) -> Option<(&'static str, String, String)> {
        let to = |server: &str| (!server.is_empty(), format!("to {server}"));
        let from = |cluster: &str| {
            let primary = group.get(&cluster.into()).and_then(|it| it.primary());
            (primary.is_some(), primary.map(|it| format!("from {it}")).unwrap_or_default())
        };
        let text = |text: &str| (!text.is_empty(), text.to_owned());
        Some(match self {
            Self::Failover(ask) => (
                "failover",
                ask.cluster.clone(),
                details([
                    from(&ask.cluster),
                    to(&ask.to),
                    (ask.old_primary_is_dead, "old primary declared dead".into()),
                    (ask.ignore_last_failover, "last-failover interval ignored".into()),
                    (ask.leave_read_only, "left read-only".into()),
                    (ask.accept_loss, "possible loss of acknowledged writes accepted".into()),
                ]),
            ),
            Self::Switchover(ask) => (
                "switchover",
                ask.cluster.clone(),
                details([
                    from(&ask.cluster),
                    to(&ask.to),
                    (ask.cut, "long sessions killed".into()),
                    (ask.leave_old, "old primary left out".into()),
                ]),
            ),
            Self::Intervene(ask) => {
                let action = match ask.what() {
                    Intervention::Unspecified => return None,
                    Intervention::Abandon => "abandon",
                    Intervention::EndInterval => "end_interval",
                    Intervention::AcceptIdentity => "accept_identity",
                    Intervention::AcceptKey => "accept_key",
                    Intervention::Expire => "expire",
                    Intervention::AdoptPrimary => "adopt_primary",
                };
                let end = (ask.what() == Intervention::Expire, format!("in {} s", ask.seconds));
                let old = (ask.what() == Intervention::AdoptPrimary, from(&ask.cluster).1);
                (
                    action,
                    ask.cluster.clone(),
                    details([text(&ask.server), text(&ask.tls_key), end, old]),
                )
            }
            Self::Pause(ask) => ("pause", ask.cluster.clone(), ask.reason.clone()),
            Self::Resume(ask) => ("resume", ask.cluster.clone(), String::new()),
            Self::Drain(ask) => (
                if ask.is_over { "undrain" } else { "drain" },
                ask.cluster.clone(),
                details([text(&ask.server), text(&ask.reason)]),
            ),
            Self::Rejoin(ask) if !ask.dry_run => (
                "rejoin",
                ask.cluster.clone(),
                details([
                    (true, ask.server.clone()),
                    (ask.discard_all, "discard all".into()),
                    (ask.discard_proved, "discard proved".into()),
                    (!ask.extra.is_empty(), ask.extra.clone()),
                ]),
            ),
            Self::ClusterApply(ask) => {
                let (cluster, lines) = of_definition(group, ask);
                ("cluster_apply", cluster, lines)
            }
            Self::ClusterHarden(ask) if ask.apply => {
                ("cluster_harden", ask.cluster.clone(), "all servers".into())
            }
            Self::Errant(ask) if !ask.inject.is_empty() => {
                let parts = [text(&ask.server), text(&ask.inject)];
                ("errant_inject", ask.cluster.clone(), details(parts))
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::Cancel => {
                let running =
                    group.get(&ask.cluster.as_str().into()).and_then(|it| it.running_routine());
                let what = running.map(|it| format!("{} {}", it.kind.code(), of_routine(&it.kind)));
                ("routine_cancel", ask.cluster.clone(), what.unwrap_or_default())
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::WorkDone => {
                ("work_done", ask.cluster.clone(), ask.argument.clone())
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::WorkFailed => {
                ("work_failed", ask.cluster.clone(), ask.argument.clone())
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::Verify => {
                ("verify", ask.cluster.clone(), ask.argument.clone())
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::VerifyCancel => {
                ("verify_cancel", ask.cluster.clone(), String::new())
            }
            Self::Job(ask) if !ask.dry_run && ask.id == 0 => {
                let kind = kind_of(ask)?;
                (kind.code(), ask.cluster.clone(), of_routine(&kind))
            }
            Self::ClusterRemove(ask) => ("cluster_remove", ask.cluster.clone(), String::new()),
            Self::ClusterTakeOver(ask) => ("cluster_take_over", ask.cluster.clone(), String::new()),
            Self::GroupChange(ask) => {
                let removed: Vec<String> = ask.removed.iter().map(u64::to_string).collect();
                (
                    "group_change",
                    String::new(),
                    details([
                        managers("add", &ask.added),
                        managers("move", &ask.moved),
                        (!removed.is_empty(), format!("remove {}", removed.join(" "))),
                    ]),
                )
            }
            Self::Access(ask) => {
                let (action, details) = match serde_json::from_str(&ask.change).ok()? {
                    AccessChange::CreateToken { name, token } => {
                        ("token_create", format!("{name}, {}", token.role.as_str()))
                    }
                    AccessChange::RenewToken { name, token } => {
                        ("token_renew", format!("{name}, {}", token.role.as_str()))
                    }
                    AccessChange::RevokeToken { name } => ("token_revoke", name),
                    AccessChange::RevokeCertificate { name, sha256 } => {
                        ("certificate_revoke", format!("{name}, {sha256}"))
                    }
                    AccessChange::Record { .. } | AccessChange::RecordFailure { .. } => {
                        return None;
                    }
                };
                (action, String::new(), details)
            }
            Self::Secrets(ask) => {
                let (cluster, details) = of_secrets(&changed_by(ask))?;
                ("secrets", cluster, details)
            }
            // There is no log before the group exists, and guards and proxies are no operators.
            Self::GroupInit(_) | Self::Lease(_) | Self::Proxy(_) => return None,
            Self::Job(_)
            | Self::Status(_)
            | Self::Explain(_)
            | Self::Report(_)
            | Self::Check(_)
            | Self::ClusterList(_)
            | Self::ClusterShow(_)
            | Self::ClusterHarden(_)
            | Self::TryAccount(_)
            | Self::FailoverPlan(_)
            | Self::SwitchoverPlan(_)
            | Self::Rejoin(_)
            | Self::GroupExport(_)
            | Self::Errant(_)
            | Self::Audit(_) => return None,
        })
    }
}

/// The cluster's name, and one line for each key that the request changes.
fn of_definition(group: &GroupState, ask: &ClusterApplyRequest) -> (String, String) {
    let Ok(new) = serde_json::from_slice::<ClusterDefinition>(ask.definition.as_bytes()) else {
        return (String::new(), "a configuration that the leader cannot read".into());
    };
    let name = new.name.to_string();
    let lines = match group.get(&new.name) {
        // A wrong value may be a secret in the wrong place.
        _ if !new.mistakes().is_empty() => vec!["a configuration with mistakes".into()],
        None => {
            let servers = Vec::from_iter(new.servers.iter().map(|it| it.name.as_str())).join(" ");
            vec![format!("new cluster, mode {}, servers {servers}", new.mode.as_str())]
        }
        Some(old) => {
            let merged =
                known_version(ask).and_then(|it| routine::merge(old, new.clone(), it).ok());
            let new = merged.map_or(new, |it| it.definition);
            let lines = difference::between(&old.definition, &new);
            lines.iter().map(|it| without_secrets(it)).collect()
        }
    };
    (name, if lines.is_empty() { "no key differs".into() } else { lines.join("\n") })
}

/// The cluster's name, and the kinds of the changed secrets. An SSH key's own name has a digest of the key, so it stays out.
fn of_secrets(entries: &Entries) -> Option<(String, String)> {
    let (mut cluster, mut changes) = ("", Vec::<String>::new());
    for (key, entry) in entries {
        let (owner, name) = key.split_once('/').unwrap_or(("", key.as_str()));
        let what = match name.split_once('/').unwrap_or((name, "")) {
            ("ssh_key", _) => "an SSH key of the managers".to_owned(),
            ("mysql", account) => format!("the password of {account}"),
            ("known_hosts", "") => "the SSH host keys".to_owned(),
            ("known_hosts", host) => format!("the SSH host keys of {host}"),
            ("ssl_mode" | "file", _) => "the TLS settings for the servers".to_owned(),
            _ => "a secret".to_owned(),
        };
        let change = format!("{} {what}", if entry.value.is_some() { "store" } else { "delete" });
        if !changes.contains(&change) {
            changes.push(change);
        }
        cluster = cluster.max(owner);
    }
    (!changes.is_empty()).then(|| (cluster.to_owned(), changes.join(", ")))
}

/// An agent's option may be a credential, and so may each part of a URL but its host.
fn without_secrets(line: &str) -> String {
    if let Some((key, _)) = line.split_once(": ").filter(|(key, _)| key.contains("options.")) {
        return format!("{key} is changed");
    }
    let cut = |word: &str| {
        let Some((scheme, rest)) = word.split_once("://") else { return word.to_owned() };
        let url = rest.trim_end_matches(['"', '\'', ',', ']']);
        let authority = url.split(['/', '?', '#']).next().unwrap_or_default();
        let host = authority.rsplit('@').next().unwrap_or_default();
        let path = if authority.len() < url.len() { "/..." } else { "" };
        format!("{scheme}://{host}{path}{}", &rest[url.len()..])
    };
    Vec::from_iter(line.split(' ').map(cut)).join(" ")
}

fn of_routine(kind: &Kind) -> String {
    match kind {
        Kind::Harden { gtids: false } => "all servers".into(),
        Kind::Harden { gtids: true } => "all servers, with GTIDs".into(),
        Kind::Prepare => "the files on all hosts".into(),
        Kind::Gtids => "the switch to GTIDs".into(),
        Kind::Account { account } => format!("replication account {account}"),
        Kind::Passwords { accounts } if accounts.is_empty() => "all accounts".into(),
        Kind::Passwords { accounts } => format!("accounts {}", accounts.join(" ")),
        Kind::Restart { .. } | Kind::Purge => "all servers".into(),
        Kind::Add { server, donor, .. } => {
            let donor = donor.as_ref().map(|it| format!(", copied from {it}")).unwrap_or_default();
            format!("{} at {}:{}{donor}", server.name, server.host, server.port)
        }
        Kind::Rebuild { server, extra, .. } => details([
            (true, format!("{server}, by a copy")),
            (!extra.is_empty(), format!("discard {extra}")),
        ]),
        Kind::Remove { server, anyway } => {
            details([(true, server.to_string()), (*anyway, "anyway".into())])
        }
        Kind::Replace { request, anyway } => {
            let (lost, new) = (&request.lost, request.host_after(&request.lost));
            details([(true, format!("host {lost}, by {new}")), (*anyway, "anyway".into())])
        }
        Kind::Drill { crash } => if *crash { "with a crash" } else { "with switchovers" }.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        adapters::secrets::stored::{Entry, Name},
        api::{
            pb::{DrainRequest, JobRequest, SecretsRequest, SwitchoverRequest},
            scene::{Story, app1},
            service::call::Route,
        },
    };

    fn said(call: Call) -> String {
        let (action, cluster, details) = call.change(&Story::adopted().group).unwrap();
        format!("{action} {cluster} {details}")
    }

    #[test]
    fn changed_keys_are_named_with_both_values() {
        let mut new = Story::adopted().group.clusters[&app1()].definition.clone();
        new.policy.automatic = false;
        new.servers[2].rack = "r9".into();
        let definition = serde_json::to_string(&new).unwrap();
        let text =
            said(Call::ClusterApply(ClusterApplyRequest { definition, ..Default::default() }));
        assert!(text.starts_with("cluster_apply app1 policy.automatic: true -> false\n"), "{text}");
        assert!(text.contains("server.db3.rack: ") && text.ends_with("-> \"r9\""), "{text}");
    }

    #[test]
    fn calls_name_their_server() {
        let (cluster, server) = (|| "app1".to_owned(), "db3".to_owned());
        let argument = r#"{"remove":{"server":"db3","anyway":true}}"#.into();
        let kind = JobKind::Routine.into();
        let remove = JobRequest { cluster: cluster(), kind, argument, ..Default::default() };
        assert_eq!(said(Call::Job(remove)), "server_remove app1 db3, anyway");
        let reason = "new disk".into();
        let drain = DrainRequest { cluster: cluster(), server, reason, ..Default::default() };
        assert_eq!(said(Call::Drain(drain)), "drain app1 db3, new disk");
        let switch = SwitchoverRequest { cluster: cluster(), ..Default::default() };
        assert_eq!(said(Call::Switchover(switch)), "switchover app1 from db1");
    }

    #[test]
    fn changed_secrets_are_named_without_their_values_and_go_to_the_leader() {
        let call = |all: &[(Name<'_>, Option<&str>)], spread| {
            let mut entries = Entries::new();
            for (name, value) in all {
                let entry = Entry { value: value.map(String::from), ..Entry::default() };
                entries.insert(name.key(&app1()), entry);
            }
            let entries = serde_json::to_string(&entries).unwrap();
            Call::Secrets(SecretsRequest { entries, spread, ..Default::default() })
        };
        let new = [(Name::RotatedSshKey("public"), Some("private"))];
        assert_eq!(call(&new, true).route(), Route::Leader);
        assert_eq!(said(call(&new, true)), "secrets  store an SSH key of the managers");
        let former = [(Name::RotatedSshKey("a"), None), (Name::RotatedSshKey("b"), None)];
        assert_eq!(said(call(&former, true)), "secrets  delete an SSH key of the managers");
        let password = [(Name::Password("repl"), Some("pw"))];
        assert_eq!(said(call(&password, true)), "secrets app1 store the password of repl");
        // One manager passes the entries on to another, and a command asks for the public keys.
        for call in [call(&new, false), call(&[], true)] {
            assert_eq!(call.route(), Route::Here);
            assert!(call.change(&Story::adopted().group).is_none());
        }
    }

    #[test]
    fn token_in_a_url_and_an_agents_option_stay_out() {
        let line = r#"publisher.a.addresses: ["https://u:pw@a:1/T0/key", "http://b"] is added"#;
        let wanted = r#"publisher.a.addresses: ["https://a:1/...", "http://b"] is added"#;
        assert_eq!(without_secrets(line), wanted);
        let line = r#"server.db1.fence.options.api_key: "a" -> "b""#;
        assert_eq!(without_secrets(line), "server.db1.fence.options.api_key is changed");
    }
}
