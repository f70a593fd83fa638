//! Lists the limits of the managers' knowledge about a cluster.

use std::collections::BTreeMap;

use crate::{
    decide::{
        case::Case,
        rules::server::{check, doubt, member},
        view::View,
    },
    model::{
        Assumption, ClusterDefinition, ClusterName, Family, HookDefinition, HookEvent, MhaScript,
        MissingRows, Note, OptionalCheck, ServerDefinition, ServerName,
    },
};

/// The newest release in the tables of `tests/cases/promise/settings/`.
pub fn newest_reviewed(family: Family) -> (u32, u32) {
    match family {
        Family::Mysql => (9, 7),
        Family::MariaDb => (11, 8),
    }
}

/// Every note of a cluster, as this manager sees it.
pub fn list(view: &View, name: &ClusterName) -> Vec<Note> {
    let Some(case) = Case::of(view, name).filter(|it| !it.seen.is_taken_over) else {
        return Vec::new();
    };
    let mut out = of_definition(&case.cluster.definition);
    out.retain(|it| {
        *it != Note::NoClientRoute || case.seen.proxies.listed(view.now).next().is_none()
    });
    let texts = |server: &ServerDefinition, code| {
        check::of_server(case, server, |it| it.code == code).into_iter().map(|it| it.need.what)
    };
    let routes = grouped(case, |server| texts(server, check::PROVED_ROUTES));
    out.extend(routes.map(|(why, servers)| Note::RouteUnproved { servers, why }));
    let settings = grouped(case, |server| texts(server, check::USUAL_SETTINGS));
    out.extend(settings.map(|(what, servers)| Note::UnusualSetting { servers, what }));
    out.extend(unseen_roles(case));
    out.extend(case.cluster.members.keys().filter_map(|it| of_doubt(case, it)));
    let releases = grouped(case, |server| {
        let facts = case.seen.last_answer(&server.name);
        facts.filter(|it| it.release() > newest_reviewed(it.family())).map(|it| it.product())
    });
    out.extend(releases.map(|(product, servers)| Note::NewerRelease { servers, product }));
    let all_hosts = || {
        let servers = case.cluster.members.keys();
        servers.filter_map(|it| Some((it.clone(), case.seen.audits.get(it)?.host.as_ref()?)))
    };
    out.extend(all_hosts().filter_map(|(server, host)| {
        let ((count, bytes), files) = host.old_saves.zip(host.files.as_ref())?;
        let path = format!("{}.extra", files.data_dir.trim_end_matches('/'));
        Some(Note::OldSavedFiles { server, path, count, bytes })
    }));
    for (server, host) in all_hosts() {
        out.extend(host.kept_data.iter().map(|kept| {
            let (server, bytes, removal) = (server.clone(), kept.bytes, kept.removal());
            match kept.is_failed_copy {
                true => Note::FailedCopy { server, bytes, removal },
                false => Note::OldData { server, bytes, removal },
            }
        }));
    }
    let hosts = || all_hosts().filter(|it| case.facts(&it.0).is_some());
    let servers: Vec<ServerName> =
        hosts().filter(|it| it.1.updates_itself).map(|it| it.0).collect();
    out.extend((!servers.is_empty()).then_some(Note::AutomaticUpdates { servers }));
    let refusing = hosts().filter(|it| it.1.refuses_maintenance);
    out.extend(refusing.map(|(server, _)| Note::MaintenanceAccount { server }));
    let servers = crate::decide::rules::repair::verify::never_compared(case);
    out.extend((!servers.is_empty()).then_some(Note::NeverVerified { servers }));
    let definitions = grouped(case, |ServerDefinition { name, .. }| {
        let member = case.cluster.members.get(name).filter(|_| !case.cluster.is_primary(name));
        let differing = member.filter(|it| it.compared.differs_in_definitions());
        differing.map(|it| it.compared.summary(false))
    });
    out.extend(definitions.map(|(objects, servers)| Note::DefinitionsDiffer { servers, objects }));
    out
}

/// A crash, and a reset that only a copy repairs, are problems.
fn of_doubt(case: Case<'_>, server: &ServerName) -> Option<Note> {
    let reasons = doubt::of(case, server);
    let is_problem = |it: &MissingRows| match it {
        MissingRows::HistoryReplaced => doubt::persists(case, server, *it),
        _ => *it == MissingRows::Crashed,
    };
    (member::is_member(case.cluster, server) && !reasons.iter().all(is_problem))
        .then(|| Note::RowsInDoubt { server: server.clone(), why: doubt::words(&reasons) })
}

/// The notes that follow from the cluster file alone.
pub fn of_definition(definition: &ClusterDefinition) -> Vec<Note> {
    let policy = &definition.policy;
    let has_route = definition.writer.is_some()
        || !policy.publishers.is_empty()
        || definition.hooks.iter().any(may_route)
        || policy.assume.contains(&Assumption::ClientRoute);
    let mut out: Vec<Note> = (!has_route).then_some(Note::NoClientRoute).into_iter().collect();
    let vips = definition.writer.iter().chain(&definition.readers);
    out.extend(vips.filter_map(|vip| {
        let agent = check::untried_agent(definition, vip)?.into();
        Some(Note::AgentUnproved { vip: vip.address.clone(), agent })
    }));
    let count = definition.servers.iter().filter(|it| it.acker).count();
    out.extend(definition.are_too_many_ackers(count).then_some(Note::TooManyAckers { count }));
    let skipped = OptionalCheck::NAMED.iter().filter(|(_, it)| policy.skip_checks.contains(it));
    let checks: Vec<String> = skipped.map(|(name, _)| (*name).into()).collect();
    out.extend((!checks.is_empty()).then_some(Note::ChecksSkipped { checks }));
    out
}

/// Whether a failover tells this hook of the new primary.
pub(crate) fn may_route(hook: &HookDefinition) -> bool {
    hook.mha.is_some_and(|it| it.script == MhaScript::MasterIpFailover)
        || hook.on.iter().any(|it| {
            matches!(it, HookEvent::Promoting | HookEvent::Published | HookEvent::Finished)
        })
}

/// Each text, with the servers that have it.
fn grouped<Texts: IntoIterator<Item = String>>(
    case: Case<'_>,
    texts: impl Fn(&ServerDefinition) -> Texts,
) -> impl Iterator<Item = (String, Vec<ServerName>)> {
    let mut all: BTreeMap<String, Vec<ServerName>> = BTreeMap::new();
    for server in &case.cluster.definition.servers {
        for text in texts(server) {
            let servers = all.entry(text).or_default();
            servers.push(server.name.clone());
            servers.dedup();
        }
    }
    all.into_iter()
}

fn unseen_roles(case: Case<'_>) -> Option<Note> {
    let definition = &case.cluster.definition;
    let primary = definition.server(case.cluster.primary()?)?;
    let (_, setup) = case.seen.audits.get(&primary.name)?.setup.as_ref()?;
    let is_unseen = definition.mode.counts_acks()
        && case.facts(&primary.name)?.has_persist()
        && setup.privileged_clients.is_none()
        && !definition.policy.assume.contains(&Assumption::UnprivilegedApplications);
    is_unseen.then(|| Note::RolesUnseen {
        primary: primary.name.clone(),
        account: definition.admin_account_on(primary).clone(),
    })
}
