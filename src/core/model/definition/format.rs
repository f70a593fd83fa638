//! The stored format that a definition needs.

use super::{
    ClusterDefinition, ErrantPolicy, Policy, PromotedPolicy, ServerDefinition, StallPolicy,
};
use crate::model::{Assumption, HookDefinition};

impl ClusterDefinition {
    /// The oldest stored format in which managers read this definition as it is meant.
    pub(crate) fn format(&self) -> u32 {
        let any_server = |has: fn(&ServerDefinition) -> bool| self.servers.iter().any(has);
        let parts = [
            (3, any_server(|it| it.script_host.is_some() || it.pid_file.is_some())),
            (3, self.hooks.iter().any(|it| it.name.len() > HookDefinition::OLD_NAME)),
            (5, self.has_own_accounts()),
            (6, !self.binlog_servers.is_empty()),
            (7, any_server(|it| it.may_lag || it.may_be_left_behind)),
            (9, any_server(|it| it.ssh.is_some() && it.data_dir.is_empty())),
            (12, self.has_ipv6_vip()),
            (12, !self.policy.layout.is_empty() || !self.policy.publishers.is_empty()),
            (18, !self.policy.witnesses.is_empty()),
            (19, !self.policy.fence_agents.is_empty()),
            (19, self.writer.iter().chain(&self.readers).any(|it| it.agent.is_some())),
            (19, self.policy.publishers.iter().any(|it| it.kind.is_kubernetes())),
            (
                20,
                self.policy
                    .assume
                    .iter()
                    .any(|it| matches!(it, Assumption::ClientRoute | Assumption::AddressAgents)),
            ),
            (23, self.hooks.iter().any(|it| it.mha.is_some_and(|mha| mha.needs_loader))),
            (23, self.policy.publishers.iter().any(|it| it.needs_tls)),
            (22, self.policy.assume.contains(&Assumption::ProvedRoutes)),
        ];
        let keys = self.policy.keys().into_iter().map(|key| (key.format, !key.is_default));
        let used = parts.into_iter().chain(keys).filter(|(_, is_used)| *is_used);
        used.map(|(format, _)| format).fold(1, u32::max)
    }
}

/// Released functions that Conclave itself does not call.
impl ClusterDefinition {
    /// Whether it has chains, zones or healing, which came with [`crate::state::GroupState::HAS_PUBLISHERS`].
    pub fn has_layout_or_healing(&self) -> bool {
        self.policy.heal || self.policy.stay_in_zone || !self.policy.layout.is_empty()
    }

    /// Whether it has settings that came with [`crate::state::GroupState::RELAXES_FLUSHING`].
    pub fn has_flush_choices(&self) -> bool {
        !self.policy.fast_catch_up || !self.policy.needs_sync_relay_log
    }

    /// Whether managers that know only the first formats of the log take it as it is meant.
    pub fn is_plain(&self) -> bool {
        let is_told_more =
            |server: &ServerDefinition| server.script_host.is_some() || server.pid_file.is_some();
        let is_long = |hook: &HookDefinition| hook.name.len() > HookDefinition::OLD_NAME;
        self.policy.promoted == PromotedPolicy::Open
            && !self.servers.iter().any(is_told_more)
            && !self.hooks.iter().any(is_long)
    }

    /// Whether it has rules that came with [`crate::state::GroupState::LEAVES_NOBODY_BEHIND`].
    pub fn has_finer_rules(&self) -> bool {
        self.policy.candidates_in_order
            || self.policy.filters_may_differ
            || self.policy.needs_all_replicas
            || self.servers.iter().any(|server| server.may_lag || server.may_be_left_behind)
    }

    /// Whether it has settings that came with [`crate::state::GroupState::AUDITS`].
    pub fn relies_on_audits(&self) -> bool {
        self.policy.stalled_primary != StallPolicy::Wait
            || self.policy.stalled_primary_ms != Policy::default().stalled_primary_ms
            || self.servers.iter().any(|server| server.ssh.is_some() && server.data_dir.is_empty())
    }

    /// Whether it has settings that came with [`crate::state::GroupState::TOLERATES_ERRANT`].
    pub fn has_mha_choices(&self) -> bool {
        let policy = &self.policy;
        policy.errant != ErrantPolicy::Tolerate
            || policy.candidate_lag_bytes > 0
            || !policy.repair
            || policy.keep_source
            || !policy.repoint
            || policy.start_appliers
            || policy.needs_binlog_server
            || policy.stop_on_conflict
    }
}
