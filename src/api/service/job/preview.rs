//! The consequences of `conclave cluster apply` and of `conclave drain`, before either acts.

use conclave_core::{decide::routine, model::ClusterDefinition};

use super::{Ended, Job};
use crate::{
    api::{desk::Desk, pb::DrainRequest, service::Call},
    config,
};

impl<D: Desk> Job<D> {
    /// The argument is JSON: the definition, and the version that its author has seen.
    pub(super) fn preview_apply(&self, argument: &str) -> Ended {
        let (definition, known): (ClusterDefinition, u64) =
            serde_json::from_slice(argument.as_bytes()).map_err(|it| it.to_string())?;
        let merged = routine::merge(&self.cluster, definition, known);
        config::difference::between(&self.cluster.definition, &merged.definition)
            .into_iter()
            .for_each(|it| self.say(it));
        merged.kept.into_iter().for_each(|it| self.note(it));
        Ok(())
    }

    pub(super) fn preview_drain(&self, server: &str) -> Ended {
        let ask = DrainRequest {
            caller: None,
            cluster: self.name().to_string(),
            server: server.into(),
            is_over: false,
        };
        self.service.dry_run(&self.asker, &Call::Drain(ask))?;
        if let Some(why) = routine::drain_ends_protection(&self.view(), self.name(), &server.into())
        {
            self.note(format!(
                "{} has no automatic failover while {server} is drained: {why}",
                self.name()
            ));
        }
        Ok(())
    }
}
