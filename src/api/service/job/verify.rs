//! The calls that start, show and cancel a pass of `conclave verify`. The leader's task does the reading.

use conclave_core::{
    decide::verify,
    model::{
        ClusterName,
        comparison::{Pass, PassChange, Scope},
    },
    state::{Command, GroupState, Shared},
};

use crate::{
    api::{
        build,
        desk::Desk,
        document::verify::VerifyRequest,
        pb::{Document, JobKind, JobRequest},
        service::{ApiError, Asker, Service, document, route::PATIENCE},
    },
    clock::wall_ms,
};

impl<D: Desk> Service<D> {
    pub(super) async fn verify(
        &self,
        asker: &Asker,
        name: &ClusterName,
        ask: &JobRequest,
    ) -> Result<Document, ApiError> {
        self.known(name)?;
        let running = self.last_pass(name).filter(|it| it.ended_ms.is_none());
        let change = match (ask.kind(), &running) {
            (JobKind::Verify, _) => {
                self.begin_pass(asker, name, &ask.argument, running.as_deref()).await?
            }
            (JobKind::VerifyCancel, Some(it)) => {
                Some(PassChange::Stop { id: it.id, why: format!("cancelled by {}", asker.name) })
            }
            (JobKind::VerifyCancel, None) => {
                return Err(ApiError::failed_precondition(format!(
                    "no pass of conclave verify is running on {name}"
                )));
            }
            _ => None,
        };
        let answer = |pass: &Pass| {
            let group = self.desk.group();
            let report = build::verify::report(
                group.cluster(name).map_err(|it| ApiError::not_found(it.to_string()))?,
                pass,
            );
            document(&report, report.exit_code)
        };
        match change {
            Some(PassChange::Begin(pass)) if ask.dry_run => {
                return answer(&pass);
            }
            Some(change) if !ask.dry_run => {
                self.propose(Command::Verify { cluster: name.clone(), change, wall_ms: wall_ms() })
                    .await?;
            }
            _ => {}
        }
        // A new leader may not have applied the beginning yet.
        if self.last_pass(name).is_none_or(|it| it.id < ask.id) {
            self.desk.catch_up(PATIENCE).await;
        }
        let pass = self.last_pass(name).ok_or_else(|| {
            ApiError::not_found(format!("{name} has had no pass; run `conclave verify {name}`"))
        })?;
        if ask.id != 0 && ask.id != pass.id {
            return Err(ApiError::not_found(
                "the pass has ended, and another one has begun; conclave status shows each server's result",
            ));
        }
        answer(&pass)
    }

    fn last_pass(&self, name: &ClusterName) -> Option<Shared<Pass>> {
        self.desk.group().get(name)?.pass.clone()
    }

    /// A repeated request follows the running pass, and may change its rate.
    async fn begin_pass(
        &self,
        asker: &Asker,
        name: &ClusterName,
        argument: &str,
        running: Option<&Pass>,
    ) -> Result<Option<PassChange>, ApiError> {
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
        match running {
            Some(it) if it.scope == scope => {
                Ok(rate.map(|rate| PassChange::Rate { id: it.id, rate }))
            }
            Some(_) => Err(refused(format!(
                "another pass is running; `conclave verify {name} --show` shows it, and `conclave verify {name} --cancel` ends it"
            ))),
            None if !self.has_format(GroupState::HEALS_IN_PLACE).await => {
                Err(refused("a manager runs an older version; upgrade it first".into()))
            }
            None => {
                let pass = verify::plan(
                    &self.desk.snapshot_of(name).view,
                    name,
                    scope,
                    rate.unwrap_or(Pass::RATE),
                    asker.actor(),
                );
                pass.map(|it| Some(PassChange::Begin(Box::new(it)))).map_err(refused)
            }
        }
    }
}
