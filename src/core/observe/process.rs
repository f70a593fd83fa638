//! Records the leader's questions to the host of a silent primary.

use super::Observer;
use crate::{
    model::{
        ClusterName, Mono, ServerName,
        process::{Process, ProcessWatch, Signs},
    },
    state::ClusterState,
};

impl Observer {
    /// A question to the server's host begins.
    pub fn asks_host(&mut self, cluster: &ClusterName, server: &ServerName, now: Mono) {
        match &mut self.watch(cluster, now).view.process {
            Some(it) if it.server == *server => (it.asked_at, it.is_asking) = (now, true),
            other => *other = Some(ProcessWatch::new(server.clone(), now)),
        }
    }

    /// The question that began at `began` has ended. `None`: the host has not answered.
    pub fn host_answered(
        &mut self,
        state: &ClusterState,
        began: Mono,
        answer: Option<Process>,
        now: Mono,
    ) {
        let watch = self.watch(&state.definition.name, now);
        let Some(process) = watch.view.process.as_mut().filter(|it| it.asked_at == began) else {
            return;
        };
        let mut fences = state.attempt.iter().flat_map(|it| it.fences());
        let signs = Signs {
            answered_at: watch.view.answered_at.get(&process.server).copied(),
            is_refused: watch
                .pings
                .as_ref()
                .is_some_and(|it| it.0 == process.server && it.1.is_refused()),
            is_fenced: fences.any(|it| it.target == process.server && !it.runs.is_empty()),
        };
        process.record(answer, signs, now);
    }
}
