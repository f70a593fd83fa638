//! The conditions of the tool that copies a donor into a server.
//! **Source:** MySQL manual, "Cloning Remote Data", the prerequisites.

use super::{
    member, traits,
    variables::{CLONE_PLUGIN, EQUAL_FOR_CLONE, PACKET, setup},
};
use crate::{
    decide::case::Case,
    model::{Copier, ServerName, UnfitDonor},
};

const SMALLEST_PACKET: u64 = 2 << 20;

fn variable<'a>(case: Case<'a>, server: &ServerName, name: &str) -> Option<&'a String> {
    setup(case.seen, server)?.variables.get(name)
}

/// The reason why `donor` cannot be copied into `server`. Evidence that is missing refuses nothing, because the tool checks too.
pub(super) fn unfit_donor(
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

/// A clone deletes the recipient's tables first. `mariadb-backup` puts the copy beside them.
fn no_room(
    case: Case<'_>,
    copier: &Copier,
    (server, donor): (&ServerName, &ServerName),
) -> Option<UnfitDonor> {
    let host = |name: &ServerName| case.seen.audits.get(name)?.host.as_ref();
    let (own, needs) = (case.facts(server).and(host(server))?, host(donor)?.data_bytes?);
    let has = match copier {
        Copier::Clone => own.free_bytes? + own.data_bytes?,
        Copier::Backup => own.free_bytes?,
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
        let host = case.seen.audits.get(name).and_then(|it| it.host.as_ref());
        if copier == Copier::Backup && host.is_some_and(|it| it.lacks_backup_tool) {
            return Some(UnfitDonor::NoBackupTool { name: name.clone() });
        }
        let privilege = setup(case.seen, name)?.lacking_for_copy.first()?.clone();
        Some(UnfitDonor::NoPrivilege { name: name.clone(), privilege })
    })
}

/// The reason why no other member could be copied into `server`.
pub(super) fn without_donor(case: Case<'_>, server: &ServerName) -> Option<UnfitDonor> {
    let donors = case.cluster.members.keys().filter(|it| {
        *it != server && member::is_member(case.cluster, it) && case.facts(it).is_some()
    });
    let reasons =
        donors.map(|it| unfit_donor(case, server, it).or_else(|| unprepared(case, server, it)));
    reasons.collect::<Option<Vec<UnfitDonor>>>()?.into_iter().next()
}
