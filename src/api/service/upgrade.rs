//! The group's stored format. Below [`GroupState::SUPPORTED`] the service refuses changes, and status gives the way out.

use conclave_core::state::GroupState;
use tokio::time::Instant;

use super::{
    Service, access,
    call::{Answer, Call},
    document,
    error::ApiError,
    route,
};
use crate::api::{
    build::protection,
    document::{Health, StatusDocument},
    handle::ManagerHandle,
};

const TOO_OLD: &str = "the group has the stored format of a release before 0.2.3";

impl<D: ManagerHandle> Service<D> {
    /// Whether the group uses this format. A new group adopts it as soon as the leader knows each manager's version.
    pub(super) async fn has_format(&self, format: u32) -> bool {
        let until = Instant::now() + route::PATIENCE;
        while self.handle.group().format < format {
            let has_older = self.handle.raft().formats.values().any(|known| *known < format);
            if has_older || Instant::now() >= until {
                return false;
            }
            tokio::time::sleep(route::PAUSE).await;
        }
        true
    }

    /// Refuses a change, and a call that describes a failover. A lost manager blocks the upgrade, so it can still be replaced.
    pub(super) async fn check_format(&self, call: &Call) -> Result<(), ApiError> {
        let needs_rules = match call {
            Call::GroupChange(_) => false,
            Call::Explain(_) | Call::FailoverPlan(_) | Call::SwitchoverPlan(_) => {
                !self.handle.group().clusters.is_empty()
            }
            other => other.change(&self.handle.group()).is_some(),
        };
        if !needs_rules || self.has_format(GroupState::SUPPORTED).await {
            return Ok(());
        }
        // The leader is about to commit the upgrade, and the proposal waits for that.
        let Some(why) = self.old_format() else { return Ok(()) };
        Err(ApiError::failed_precondition(format!("nothing was done: {why}")))
    }

    /// Adds the warning to a status. Each manager that passes a status on does so, because an older leader does not.
    pub(super) fn add_old_format(&self, answer: Answer) -> Result<Answer, ApiError> {
        let why = self.old_format().filter(|_| !self.handle.group().clusters.is_empty());
        let Some(why) = why else { return Ok(answer) };
        let status = serde_json::from_slice(answer.document()?.json.as_bytes());
        let mut status: StatusDocument =
            status.map_err(|error| ApiError::internal(error.to_string()))?;
        if status.group.leader == Some(self.handle.me()) {
            (status.group.health, status.health) = (Health::Critical, Health::Critical);
            protection::complete(&mut status);
        }
        if !status.group.warnings.iter().any(|it| it.starts_with(TOO_OLD)) {
            access::warn(&mut status, why);
        }
        document(&status, status.exit_code).map(Answer::Document)
    }

    /// The reason and the way out. `None`: the format is supported, or every manager is known to support the upgrade.
    fn old_format(&self) -> Option<String> {
        let group = self.handle.group();
        if group.is_supported() {
            return None;
        }
        let raft = self.handle.raft();
        if raft.common_format() >= GroupState::SUPPORTED {
            return None;
        }
        let is_behind =
            |id: &&u64| raft.formats.get(*id).is_none_or(|it| *it < GroupState::SUPPORTED);
        let behind = raft.voters.keys().chain(raft.learners.keys()).filter(is_behind);
        let behind = Vec::from_iter(behind.map(|id| format!("manager {id}"))).join(", ");
        // Only the leader asks the other managers for their versions.
        let leads = self.handle.leader().is_some_and(|it| it.id == self.handle.me());
        let behind = if leads { &behind } else { "each other manager" };
        Some(match group.format == GroupState::OLDEST && group.clusters.is_empty() {
            true => format!(
                "the new group has not agreed on its stored format; start {behind} with version 0.2.3 or newer"
            ),
            false => format!(
                "{TOO_OLD} (format {}), so a leader of version {} makes no failover and no change; upgrade and start \
                 {behind} now, and replace a lost manager with `conclave group replace` or `conclave group remove`",
                group.format,
                env!("CARGO_PKG_VERSION")
            ),
        })
    }
}
