//! Sets a manager up on the new host with the files of a surviving one, and gives it the lost manager's vote.

use std::{path::Path, time::Duration};

use conclave_core::{model::replacement::Replacement, state::GroupState};
use tokio::time::{Instant, sleep};

use crate::{
    api::{
        client,
        document::{GroupDocument, ManagerDocument},
        kind::ManagerRole,
        pb::GroupChangeRequest,
    },
    cli::{
        Failure,
        fleet::{
            Hosts, address_of, check_authority,
            files::{Pack, Request},
            host_of, moving, or_without_ssh,
        },
        members::{self, Member},
        reach::Reach,
        waits::POLL,
    },
};

/// The longest wait for the new manager to answer. Without systemd, the operator starts it meanwhile.
const START: Duration = Duration::from_secs(300);

pub(super) struct Change {
    lost: u64,
    by: Member,
    /// An earlier run or the operator has started the new manager.
    is_running: bool,
}

/// The files of a surviving manager, and the port of the witness beside the new one.
pub(super) struct Files(Pack, Option<u16>);

/// The managers' addresses after the change. Those that answer come first.
pub(super) fn addresses(group: &GroupDocument, change: Option<&Change>) -> Vec<String> {
    let stays = |it: &&ManagerDocument| {
        it.is_voter && change.is_none_or(|change| ![change.lost, change.by.id].contains(&it.id))
    };
    let mut all: Vec<&ManagerDocument> = group.managers.iter().filter(stays).collect();
    all.sort_by_key(|it| it.is(ManagerRole::Silent));
    let new = change.map(|it| it.by.address.clone());
    all.into_iter().map(|it| it.address.clone()).chain(new).collect()
}

impl Change {
    /// `None`: the lost host has no manager, or that manager has been replaced.
    pub async fn of(
        reach: &Reach,
        (group, state): (&GroupDocument, &GroupState),
        request: &Replacement,
    ) -> Result<Option<Self>, Failure> {
        let refused = |why: String| Err(Failure::refused(format!("nothing was changed: {why}")));
        let voters = || group.managers.iter().filter(|it| it.is_voter);
        let own = voters().filter(|it| request.addresses.contains(host_of(&it.address)));
        let (silent, running): (Vec<_>, Vec<_>) = own.partition(|it| it.is(ManagerRole::Silent));
        if let Some(it) = running.first().filter(|_| request.host.is_some()) {
            return refused(format!("manager {} answers, so its host is not lost", it.id));
        }
        let lost = match silent[..] {
            [] => return Ok(None),
            [lost] => lost,
            _ => {
                return refused(
                    "that host has several managers; replace each with conclave group replace"
                        .into(),
                );
            }
        };
        let (_, tls) = reach.managers()?.into_parts();
        let id_at = async |address: &str| {
            client::greet(address, tls.as_ref()).await.ok().map(|(_, hello)| hello.manager)
        };
        if id_at(&lost.address).await == Some(lost.id) {
            return refused(format!(
                "manager {} answers at {}, although the leader does not hear it. If its data is lost, stop it and empty its data directory",
                lost.id, lost.address
            ));
        }
        let port = lost.address.rsplit(':').next().unwrap_or_default();
        let address = address_of(request.host_after(host_of(&lost.address)), port);
        let found = id_at(&address).await;
        // After an interrupted change, the lost manager and its successor may both have a vote.
        let is_other = |it: &&ManagerDocument| request.host.is_some() || it.address != address;
        if let Some(it) = voters().filter(is_other).find(|it| Some(it.id) == found) {
            return refused(format!(
                "{address} is manager {} already; choose another host, or run conclave group remove {}",
                it.id, lost.id
            ));
        }
        if let Some(id) = found.filter(|it| state.former_managers.contains(it)) {
            return refused(format!(
                "the removed manager {id} runs at {address}; stop it, and empty its data directory"
            ));
        }
        let unused = state.unused_manager_id(group.managers.iter().map(|it| it.id));
        let by =
            Member { id: found.unwrap_or(unused), address, rack: request.rack_after(&lost.rack) };
        Ok(Some(Self { lost: lost.id, by, is_running: found.is_some() }))
    }

    pub fn sentence(&self) -> String {
        let Member { id, address, .. } = &self.by;
        format!("replace manager {} by manager {id} at {address}", self.lost)
    }

    /// Fetches the files, and checks that the new host can take them. `None`: it needs none.
    pub fn check(
        &self,
        reach: &Reach,
        hosts: &Hosts,
        (managers, certificates): (&[String], &Path),
        witness_port: Option<u16>,
    ) -> Result<Option<Files>, Failure> {
        if self.is_running {
            return Ok(None);
        }
        check_authority(reach, certificates)?;
        let others = Vec::from_iter(managers.iter().filter(|it| **it != self.by.address).cloned());
        let way =
            "start an empty manager with an unused id on the new host, and repeat this command.";
        let (_, pack) = hosts.any_pack(reach, &others).map_err(or_without_ssh(way))?;
        let request = Request::Restore { pack: pack.clone(), id: Some(self.by.id), is_dry: true };
        hosts.ask(&self.by.address, &request)?;
        Ok(Some(Files(pack, witness_port)))
    }

    pub async fn make(
        &self,
        reach: &Reach,
        hosts: &Hosts,
        files: Option<Files>,
        (managers, certificates): (&[String], &Path),
    ) -> Result<(), Failure> {
        let (by, config) = (&self.by, &hosts.manager_config);
        if let Some(Files(pack, witness_port)) = files {
            let pack = moving::moved(pack, (by, managers), config, certificates)
                .and_then(|it| moving::of_its_own(it, (by, witness_port), config))
                .map_err(Failure::refused)?;
            println!("starting manager {} on {}", by.id, host_of(&by.address));
            print!(
                "{}",
                hosts
                    .ask(&by.address, &Request::Restore { pack, id: Some(by.id), is_dry: false })?
            );
        }
        let (there, until) = (reach.managers()?.only(&by.address), Instant::now() + START);
        while let Err(failure) = there.any().await {
            if Instant::now() > until {
                return Err(failure);
            }
            sleep(POLL).await;
        }
        let (added, removed) = (vec![by.clone().into()], vec![self.lost]);
        let ask = GroupChangeRequest { added, removed, resumed: true, ..Default::default() };
        members::change(reach, ask).await.map(drop)
    }
}
