//! The calls that start, show and cancel a pass of `conclave verify`. The leader's task does the reading.

use conclave_core::{
    decide::rules::repair::verify,
    model::{
        Actor, ClusterName,
        comparison::{Pass, PassChange, Scope},
    },
    state::{Command, Shared},
};

use crate::{
    api::{
        build,
        document::verify::VerifyRequest,
        handle::ManagerHandle,
        pb::{Document, JobKind, JobRequest},
        service::{ApiError, Asker, Service, document, route::PATIENCE},
    },
    clock::wall_ms,
};

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn verify(
        &self,
        asker: &Asker,
        name: &ClusterName,
        ask: &JobRequest,
    ) -> Result<Document, ApiError> {
        self.known(name)?;
        let passes = self.passes(name);
        let running: Vec<&Pass> =
            passes.iter().map(|it| &**it).filter(|it| it.ended_ms.is_none()).collect();
        let stop = |it: &&Pass| PassChange::Stop {
            id: it.id,
            why: format!("cancelled by {}", asker.name),
        };
        let (id, changes) = match ask.kind() {
            JobKind::Verify => self.begin_pass(asker, name, &ask.argument, &running)?,
            JobKind::VerifyCancel if running.is_empty() => {
                return Err(ApiError::failed_precondition(format!(
                    "no pass of conclave verify is running on {name}"
                )));
            }
            JobKind::VerifyCancel => (running[0].id, running.iter().map(stop).collect()),
            _ => (ask.id, Vec::new()),
        };
        let answer = |pass: &Pass| {
            let group = self.handle.group();
            let report = build::verify::report(
                group.cluster(name).map_err(|it| ApiError::not_found(it.to_string()))?,
                pass,
            );
            document(&report, report.exit_code)
        };
        for change in changes {
            match change {
                PassChange::Begin(pass) | PassChange::BeginCheck(pass) if ask.dry_run => {
                    return answer(&pass);
                }
                _ if ask.dry_run => {}
                change => drop(
                    self.propose(Command::Verify {
                        cluster: name.clone(),
                        change,
                        wall_ms: wall_ms(),
                    })
                    .await?,
                ),
            }
        }
        // A new leader may not have applied the beginning yet.
        if self.passes(name).iter().all(|it| it.id < id) {
            self.handle.catch_up(PATIENCE).await;
        }
        let passes = self.passes(name);
        let pass = passes.iter().find(|it| id == 0 || it.id == id).ok_or_else(|| match passes.is_empty() {
            true => ApiError::not_found(format!("{name} has had no pass; run `conclave verify {name}`")),
            false => ApiError::not_found("the pass has ended, and another one has begun; conclave status shows each server's result"),
        })?;
        answer(pass)
    }

    /// The last pass, and then the last check beside a pass.
    fn passes(&self, name: &ClusterName) -> Vec<Shared<Pass>> {
        let group = self.handle.group();
        group
            .get(name)
            .into_iter()
            .flat_map(|it| it.pass.iter().chain(&it.check))
            .cloned()
            .collect()
    }

    /// A repeated request follows the running pass, and may change its rate. A request for all schemas replaces the leader's own
    /// pass. Returns the pass's id.
    fn begin_pass(
        &self,
        asker: &Asker,
        name: &ClusterName,
        argument: &str,
        running: &[&Pass],
    ) -> Result<(u64, Vec<PassChange>), ApiError> {
        let VerifyRequest { server, schema, table, rate } =
            serde_json::from_slice(argument.as_bytes())
                .map_err(|it| ApiError::invalid_argument(format!("read the argument: {it}")))?;
        if table.is_some() && schema.is_none() {
            return Err(ApiError::invalid_argument("a table needs its schema"));
        }
        let scope = Scope {
            server: self.wanted(name.as_str(), &server.unwrap_or_default())?.1,
            schema,
            table,
        };
        let refused =
            |why: String| ApiError::failed_precondition(format!("nothing was done: {why}"));
        if let Some(Pass { id, .. }) = running.iter().find(|it| it.scope == scope) {
            return Ok((*id, Vec::from_iter(rate.map(|rate| PassChange::Rate { id: *id, rate }))));
        }
        let replaced = running.iter().find(|it| it.actor == Actor::Group && scope.is_whole());
        let stop = replaced.map(|it| PassChange::Stop {
            id: it.id,
            why: format!("replaced by a pass of {}", asker.name),
        });
        let is_beside = stop.is_none()
            && self.handle.group().get(name).is_some_and(|it| it.running_pass().is_some());
        if is_beside && (scope.is_whole() || running.len() > 1) {
            return Err(refused(format!(
                "another pass is running, and only one check of a schema or a table can run beside it; `conclave verify {name} --show` \
                 shows the pass, and `conclave verify {name} --cancel` ends it"
            )));
        }
        let view = self.handle.snapshot_of(name).view;
        let pass =
            Box::new(verify::plan(&view, name, scope, rate, asker.actor()).map_err(refused)?);
        let id = pass.id;
        let begin = if is_beside { PassChange::BeginCheck(pass) } else { PassChange::Begin(pass) };
        Ok((id, stop.into_iter().chain([begin]).collect()))
    }
}
