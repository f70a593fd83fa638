//! The stored format that a definition needs.

use super::ClusterDefinition;
use crate::model::HookEvent;

impl ClusterDefinition {
    /// The oldest stored format in which managers read this definition as it is meant.
    pub(crate) fn format(&self) -> u32 {
        let parts = [
            (23, self.hooks.iter().any(|it| it.mha.is_some_and(|mha| mha.needs_loader))),
            (23, self.hooks.iter().any(|it| it.on.contains(&HookEvent::Alert))),
            (23, self.policy.publishers.iter().any(|it| it.needs_tls)),
        ];
        let keys = self.policy.keys().into_iter().map(|key| (key.format, !key.is_default));
        let used = parts.into_iter().chain(keys).filter(|(_, is_used)| *is_used);
        used.map(|(format, _)| format).fold(1, u32::max)
    }
}
