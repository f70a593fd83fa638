//! The conditions of the tool that copies a donor into a server, and the fate of that server's old data.
//! **Source:** MySQL manual, "Cloning Remote Data", the prerequisites.

use super::{
    member, traits,
    variables::{CLONE_PLUGIN, EQUAL_FOR_CLONE, PACKET, TABLESPACE_FOLDERS, setup},
};
use crate::{
    decide::case::Case,
    model::{ClusterName, Copier, Discard, HostReport, OldData, ServerName, UnfitDonor, size},
};

const SMALLEST_PACKET: u64 = 2 << 20;

fn variable<'a>(case: Case<'a>, server: &ServerName, name: &str) -> Option<&'a String> {
    setup(case.seen, server)?.variables.get(name)
}

/// The reason why `donor` cannot be copied into `server`. Evidence that is missing refuses nothing, because the tool checks too.
pub(crate) fn unfit_donor(
    case: Case<'_>,
    server: &ServerName,
    donor: &ServerName,
) -> Option<UnfitDonor> {
    let theirs = case.cluster.definition.server(donor).zip(case.facts(donor))?;
    let copier = traits::copier(case, server).ok()?;
    copier
        .rejects(case.seen.last_answer(server)?, theirs)
        .or_else(|| other_setting(case, server, donor).filter(|_| copier == Copier::Clone))
        .or_else(|| no_room(case, &copier, (server, donor)))
}

/// The audit of a server that is down may be older than a correction of its option file.
fn other_setting(case: Case<'_>, server: &ServerName, donor: &ServerName) -> Option<UnfitDonor> {
    case.facts(server)?;
    let differing = EQUAL_FOR_CLONE.into_iter().find_map(|name| {
        let (own, theirs) = variable(case, server, name).zip(variable(case, donor, name))?;
        (own != theirs).then(|| UnfitDonor::OtherValue {
            variable: name,
            donor: (donor.clone(), theirs.clone()),
            recipient: (server.clone(), own.clone()),
        })
    });
    let is_small = |it: &&ServerName| {
        let bytes = variable(case, it, PACKET).and_then(|it| it.parse::<u64>().ok());
        bytes.is_some_and(|it| it < SMALLEST_PACKET)
    };
    let small = [server, donor].into_iter().find(is_small);
    differing.or(small.map(|it| UnfitDonor::SmallPacket { name: it.clone() }))
}

fn host<'a>(case: Case<'a>, server: &ServerName) -> Option<&'a HostReport> {
    case.seen.audits.get(server)?.host.as_ref()
}

/// The size of a server's tables.
pub(crate) fn bytes(case: Case<'_>, server: &ServerName) -> Option<u64> {
    host(case, server)?.data_bytes
}

/// The disk may hold a manager's or a witness's data, so the same amount, up to 1 GB, must stay free. The host checks that too.
fn with_reserve(bytes: u64) -> u64 {
    bytes + bytes.min(1_000_000_000)
}

/// Why the old data of `server` could not stay beside a copy of `donor`. Evidence that is missing refuses nothing here, because
/// the host decides before the copy begins.
pub(crate) fn cannot_keep(
    case: Case<'_>,
    server: &ServerName,
    donor: &ServerName,
) -> Option<String> {
    if case.cluster.definition.server(server)?.ssh.is_none() {
        return Some("it has no ssh login in the cluster configuration".into());
    }
    let copier = traits::copier(case, server).ok()?;
    let folders = variable(case, server, TABLESPACE_FOLDERS).filter(|it| !it.is_empty());
    if copier == Copier::Clone && folders.is_some() {
        return Some(format!("a clone would replace its tablespaces in {TABLESPACE_FOLDERS}"));
    }
    let copied = if matches!(copier, Copier::Hook(_)) { server } else { donor };
    let needs = with_reserve(bytes(case, copied)?);
    let has = case.facts(server).and(host(case, server))?.free_bytes?;
    (has < needs).then(|| {
        format!("its data disk needs {} of free space, and has {}", size(needs), size(has))
    })
}

/// [`cannot_keep`], if that holds for every donor.
pub(crate) fn cannot_keep_at_all(case: Case<'_>, server: &ServerName) -> Option<String> {
    let donors = case.cluster.members.keys().filter(|it| *it != server && case.facts(it).is_some());
    donors.map(|it| cannot_keep(case, server, it)).collect::<Option<Vec<_>>>()?.pop()
}

/// The refusal of a copy that would destroy the old data.
pub(crate) fn only_on_request(cluster: &ClusterName, server: &ServerName, why: &str) -> String {
    format!(
        "a copy would overwrite the data of {server}, because {why}. Remove that cause; or back up {server}, and run \
         `conclave rejoin {cluster} {server} --discard-all`"
    )
}

/// A server that `conclave server add` copies is proved to be empty. `mariadb-backup` cannot overwrite any server.
pub(crate) fn old_data(case: Case<'_>, server: &ServerName) -> OldData {
    let Case { cluster, .. } = case;
    let request = cluster.members.get(server).and_then(|it| it.rejoin.as_ref());
    let has_ssh = cluster.definition.server(server).is_some_and(|it| it.ssh.is_some());
    match request.map(|it| it.discard) {
        _ if traits::copier(case, server) == Ok(Copier::Backup) => OldData::Kept,
        Some(Discard::All) if has_ssh => OldData::KeptIfPossible,
        Some(Discard::All) => OldData::Overwritten,
        None if !cluster.members.contains_key(server) => OldData::Overwritten,
        Some(Discard::Nothing | Discard::Proved) | None => OldData::Kept,
    }
}

/// Whether the server's files and a copy may have begun to change places. Its start then completes or undoes that.
pub(crate) fn may_be_swapped(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let has_ssh = cluster.definition.server(server).is_some_and(|it| it.ssh.is_some());
    match (cluster.members.get(server), traits::copier(case, server)) {
        (_, Ok(Copier::Hook(_))) => false,
        (Some(member), _) => member.way_back.is_copying && has_ssh,
        (None, copier) => copier == Ok(Copier::Backup),
    }
}

/// A clone that overwrites deletes the recipient's tables first.
fn no_room(
    case: Case<'_>,
    copier: &Copier,
    (server, donor): (&ServerName, &ServerName),
) -> Option<UnfitDonor> {
    let (own, needs) = (case.facts(server).and(host(case, server))?, bytes(case, donor)?);
    let (needs, has) = match copier {
        Copier::Clone => (needs, own.free_bytes? + own.data_bytes?),
        Copier::Backup => (with_reserve(needs), own.free_bytes?),
        Copier::Hook(_) => return None,
    };
    (has < needs).then(|| UnfitDonor::NoRoom {
        name: donor.clone(),
        recipient: server.clone(),
        needs,
        has,
    })
}

/// The faults on which the copy itself would fail without a change of the recipient. A routine may still correct them first.
fn unprepared(case: Case<'_>, server: &ServerName, donor: &ServerName) -> Option<UnfitDonor> {
    let copier = traits::copier(case, server).ok().filter(|it| !matches!(it, Copier::Hook(_)))?;
    let is_read = variable(case, donor, EQUAL_FOR_CLONE[0]).is_some();
    if copier == Copier::Clone && is_read && variable(case, donor, CLONE_PLUGIN).is_none() {
        return Some(UnfitDonor::NoPlugin { name: donor.clone() });
    }
    [donor, server].into_iter().find_map(|name| {
        if copier == Copier::Backup && host(case, name).is_some_and(|it| it.lacks_backup_tool) {
            return Some(UnfitDonor::NoBackupTool { name: name.clone() });
        }
        let privilege = setup(case.seen, name)?.lacking_for_copy.first()?.clone();
        Some(UnfitDonor::NoPrivilege { name: name.clone(), privilege })
    })
}

/// The reason why no other member could be copied into `server`.
pub(crate) fn without_donor(case: Case<'_>, server: &ServerName) -> Option<UnfitDonor> {
    let donors = case.cluster.members.keys().filter(|it| {
        *it != server && member::is_member(case.cluster, it) && case.facts(it).is_some()
    });
    let reasons =
        donors.map(|it| unfit_donor(case, server, it).or_else(|| unprepared(case, server, it)));
    reasons.collect::<Option<Vec<UnfitDonor>>>()?.into_iter().next()
}
