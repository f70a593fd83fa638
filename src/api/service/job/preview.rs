//! The consequences of `conclave cluster apply`, `conclave drain` and the commands without a plan, before they act.

use conclave_core::{
    decide::rules::repair::routine,
    model::{ClusterDefinition, ClusterName},
};

use crate::{
    api::{
        document::job::JobDocument,
        handle::ManagerHandle,
        pb::{DrainRequest, InterveneRequest, Intervention, JobKind, JobRequest},
        service::{ApiError, Asker, Call, Service},
    },
    config,
};

impl<D: ManagerHandle> Service<D> {
    pub(super) fn preview(
        &self,
        asker: &Asker,
        name: &ClusterName,
        ask: &JobRequest,
    ) -> Result<JobDocument, ApiError> {
        self.known(name)?;
        let found = match ask.kind() {
            JobKind::Apply => self.preview_apply(name, &ask.argument),
            JobKind::Try => self.try_command(asker, name, &ask.argument),
            _ => self.preview_drain(asker, name, &ask.argument),
        };
        Ok(JobDocument {
            is_over: true,
            ..found.unwrap_or_else(|why| JobDocument { error: Some(why), ..Default::default() })
        })
    }

    /// The argument is JSON: the definition, and the version that its author has seen.
    fn preview_apply(&self, name: &ClusterName, argument: &str) -> Result<JobDocument, String> {
        let (definition, known): (ClusterDefinition, u64) =
            serde_json::from_slice(argument.as_bytes()).map_err(|it| it.to_string())?;
        let group = self.handle.group();
        let cluster = group.cluster(name).map_err(|it| it.to_string())?;
        let merged = routine::merge(cluster, definition, known)?;
        let lines = config::difference::between(&cluster.definition, &merged.definition);
        Ok(JobDocument { lines, notes: merged.kept, ..Default::default() })
    }

    fn try_command(
        &self,
        asker: &Asker,
        name: &ClusterName,
        argument: &str,
    ) -> Result<JobDocument, String> {
        let (words, server): (String, String) =
            serde_json::from_slice(argument.as_bytes()).map_err(|it| it.to_string())?;
        let cluster = name.to_string();
        let intervention = |what: Intervention| {
            let (cluster, server, what) = (cluster.clone(), server.clone(), what.into());
            Call::Intervene(InterveneRequest { cluster, server, what, ..Default::default() })
        };
        let call = match words.as_str() {
            "abandon" => intervention(Intervention::Abandon),
            "cluster adopt" => intervention(Intervention::AdoptPrimary),
            "cluster end-interval" => intervention(Intervention::EndInterval),
            "server accept" => intervention(Intervention::AcceptIdentity),
            "undrain" => {
                Call::Drain(DrainRequest { cluster, server, is_over: true, ..Default::default() })
            }
            _ => return Err(format!("this manager's version cannot try {words}")),
        };
        self.dry_run(asker, &call).map(|()| JobDocument::default()).map_err(|it| it.message)
    }

    fn preview_drain(
        &self,
        asker: &Asker,
        name: &ClusterName,
        server: &str,
    ) -> Result<JobDocument, String> {
        let ask =
            DrainRequest { cluster: name.to_string(), server: server.into(), ..Default::default() };
        self.dry_run(asker, &Call::Drain(ask)).map_err(|it| it.message)?;
        let view = self.handle.snapshot_of(name).view;
        let why = routine::drain_ends_protection(&view, name, &server.into());
        let notes = why.map(|why| {
            format!("{name} has no automatic failover while {server} is drained: {why}")
        });
        let notes =
            notes.into_iter().chain(routine::routes::of_readers(&view, name, &server.into()));
        Ok(JobDocument { notes: notes.collect(), ..Default::default() })
    }
}
