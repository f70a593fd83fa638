//! The calls about the group of managers.

use std::collections::BTreeMap;

use conclave_raft::{Change, FormError, MemberNode};

use super::{
    Service,
    call::Asker,
    document,
    error::{ApiError, ErrorKind},
};
use crate::api::{
    advice,
    export::Export,
    handle::{ManagerHandle, Snapshot},
    pb::{
        Document, GroupChangeReply, GroupChangeRequest, GroupInitReply, GroupInitRequest,
        GroupMember,
    },
};

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn group_init(
        &self,
        ask: GroupInitRequest,
    ) -> Result<GroupInitReply, ApiError> {
        let members = members(ask.members)?;
        let warnings = advice::on_managers(&members);
        let group = self.handle.init_group(members).await;
        let group = group.map_err(ApiError::failed_precondition)?;
        Ok(GroupInitReply { group, warnings })
    }

    pub(super) fn group_export(&self) -> Result<Document, ApiError> {
        let Snapshot { view, raft } = self.handle.snapshot();
        let group = raft.group.ok_or_else(|| {
            ApiError::failed_precondition("this manager is not part of a group yet")
        })?;
        let export = Export {
            format: Export::FORMAT,
            group: group.to_string(),
            manager: raft.id,
            wall_ms: view.wall_ms,
            managers: raft.voters,
            state: (*view.group).clone(),
        };
        document(&export, 0)
    }

    pub(super) async fn group_change(
        &self,
        asker: &Asker,
        ask: GroupChangeRequest,
    ) -> Result<GroupChangeReply, ApiError> {
        let change = Change {
            added: members(ask.added)?,
            removed: ask.removed.into_iter().collect(),
            moved: members(ask.moved)?,
            is_resumed: ask.resumed,
        };
        let group = self.handle.group();
        if let Some(id) = change.added.keys().find(|id| group.former_managers.contains(*id)) {
            let unused = group.unused_manager_id(self.handle.raft().voters.into_keys());
            return Err(ApiError::failed_precondition(format!(
                "nothing was done: manager {id} was removed, and its ID cannot be used again; start the new manager with an \
                 empty data directory and id = {unused}"
            )));
        }
        let who = &asker.name;
        tracing::info!(who, ?change, "an operator changes the members of the group");
        let after = self.handle.change_group(change).await;
        let after = after.map_err(|error| {
            let code = match error {
                FormError::LeaderLeaves { .. } => ErrorKind::Aborted,
                FormError::Unfinished(_) => ErrorKind::Unknown,
                FormError::Members(_)
                | FormError::AlreadyFormed { .. }
                | FormError::BegunElsewhere { .. }
                | FormError::Peers(_)
                | FormError::Storage(_) => ErrorKind::FailedPrecondition,
            };
            ApiError::new(code, error.to_string())
        })?;
        let warnings = advice::on_managers(&after);
        let member = |(id, node): (u64, MemberNode)| {
            let MemberNode { addr: address, rack } = node;
            GroupMember { id, address, rack }
        };
        let members = after.into_iter().map(member).collect();
        Ok(GroupChangeReply { members, warnings })
    }
}

/// Managers by their ids.
fn members(named: Vec<GroupMember>) -> Result<BTreeMap<u64, MemberNode>, ApiError> {
    let mut members = BTreeMap::new();
    for GroupMember { id, address: addr, rack } in named {
        if members.insert(id, MemberNode { addr, rack }).is_some() {
            let text = format!("manager {id} is named twice; nothing was done");
            return Err(ApiError::invalid_argument(text));
        }
    }
    Ok(members)
}
