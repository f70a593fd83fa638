//! The calls that change a cluster's definition or the standing of its servers.

use conclave_core::{
    decide::rules::repair::{rejoin, routine},
    model::{
        ClusterDefinition, ClusterName, Discard, Epoch, GtidSet, Rejoin, ServerName,
        gtid::ParseError,
    },
    state::{Amendment, ClusterState, Command, GroupState, Reply, Standing},
};

use super::{
    Service,
    call::{Asker, Call},
    document,
    error::ApiError,
};
use crate::api::{
    advice, build,
    handle::{ManagerHandle, Told},
    pb::{
        ClusterApplyReply, ClusterApplyRequest, ClusterRequest, Document, Done, DrainRequest,
        PauseRequest, RejoinRequest, StatusRequest, TakeOverReply, TakeOverRequest,
    },
};

/// A dropped repair task is no change, because the leader plans it again.
fn changes_nothing(group: &GroupState, command: &Command) -> bool {
    let mut after = group.clone();
    let is_taken = after.apply(0, 0, command.clone()) == Reply::Ok;
    let [before, after] = [group, &after].map(|it| {
        let cluster = it.get(command.cluster()?)?.clone();
        Some(ClusterState { repairs: Default::default(), ..cluster })
    });
    is_taken && before == after
}

/// The newest version of the configuration that a file's author has seen. `None`: a command has changed the configuration in force.
pub(super) fn known_version(ask: &ClusterApplyRequest) -> Option<u64> {
    match (ask.overwrite, ask.is_file, ask.replaces) {
        (true, _, _) => Some(u64::MAX),
        (false, false, Some(_)) => None,
        (false, _, _) => Some(ask.based_on.unwrap_or(0)),
    }
}

impl<D: ManagerHandle> Service<D> {
    /// Checks a pause, a resume, a drain or an intervention against this manager's copy of the replicated state, and changes nothing.
    ///
    /// # Errors
    /// The error that the call would get.
    pub fn dry_run(&self, asker: &Asker, call: &Call) -> Result<(), ApiError> {
        self.authorize(asker, &Call::Status(StatusRequest::default()))?;
        call.check_lengths()?;
        let command = match call {
            Call::Pause(PauseRequest { cluster, .. })
            | Call::Resume(ClusterRequest { cluster, .. }) => {
                return self.known(&cluster.as_str().into());
            }
            Call::Drain(ask) => self.drain_command(asker, ask)?,
            Call::Intervene(ask) => self.intervention(asker, ask)?,
            _ => return Err(ApiError::mismatch()),
        };
        match (*self.handle.group()).clone().apply(0, 0, command) {
            Reply::Rejected { rejection } => {
                Err(ApiError::failed_precondition(advice::rejection(&rejection)))
            }
            Reply::Ok | Reply::Version { .. } | Reply::Opened { .. } => Ok(()),
        }
    }

    /// Refuses a hook or a publisher that would expose a password on this manager. Returns a warning.
    async fn refuse_exposed_passwords(
        &self,
        definition: &mut ClusterDefinition,
    ) -> Result<Option<String>, ApiError> {
        let of_hooks = definition.hooks.iter().filter_map(|hook| {
            Some(format!("hook {}: {}", hook.name, self.handle.hosts()?.1.exposure(hook)?))
        });
        let of_publishers = definition.policy.publishers.iter().filter_map(|it| {
            let secrets = self.handle.mysql()?.secrets();
            let why = crate::adapters::publisher::exposure(secrets, &definition.name, it)?;
            Some(format!("publisher {}: {why}", it.name))
        });
        let refusals: Vec<String> = of_hooks.chain(of_publishers).collect();
        if !refusals.is_empty() {
            return Err(ApiError::failed_precondition(refusals.join("\n")));
        }
        // Format 22 cannot store these defaults, and an unchanged file must not fail during an upgrade.
        let hooks = definition.hooks.iter_mut().filter_map(|hook| hook.mha.as_mut());
        let publishers = definition.policy.publishers.iter_mut().map(|it| &mut it.needs_tls);
        let needs: Vec<&mut bool> =
            hooks.map(|it| &mut it.needs_loader).chain(publishers).collect();
        if needs.iter().any(|it| **it) && !self.has_format(23).await {
            needs.into_iter().for_each(|it| *it = false);
            let warning = "an older manager is in the group, so the hooks keep password = \"argument\" and \
                           the publishers keep allow_plain_text = true; apply the file again after the upgrade";
            return Ok(Some(warning.into()));
        }
        Ok(None)
    }

    pub(super) async fn cluster_apply(
        &self,
        asker: &Asker,
        ask: ClusterApplyRequest,
    ) -> Result<ClusterApplyReply, ApiError> {
        let parsed: Result<ClusterDefinition, _> =
            serde_json::from_slice(ask.definition.as_bytes());
        let mut definition = parsed.map_err(|error| {
            let text =
                format!("this manager's version cannot read the cluster configuration: {error}");
            ApiError::invalid_argument(text)
        })?;
        let mut warnings = advice::on_definition(&definition);
        warnings.extend(self.refuse_exposed_passwords(&mut definition).await?);
        let (name, group) = (definition.name.clone(), self.handle.group());
        let (mut amendments, mut settled) = (Vec::new(), None);
        if let Some((cluster, known)) = group.get(&name).zip(known_version(&ask)) {
            let merged = routine::merge(cluster, definition, known)
                .map_err(ApiError::failed_precondition)?;
            definition = merged.definition;
            settled =
                (group.format >= GroupState::OUTLASTS_QUIET).then_some(merged.settled_changes);
            warnings.extend(
                merged
                    .kept
                    .into_iter()
                    .map(|it| format!("{it}; --overwrite applies the file as it is")),
            );
            amendments.extend(merged.settled.into_iter().map(|it| (it, None)));
        }
        if let Some(cluster) = group.get(&name).filter(|_| !ask.adds.is_empty()) {
            let amendment = Amendment { after: cluster.version, former_account: None };
            amendments = vec![(ServerName::from(ask.adds.as_str()), Some(amendment))];
        }
        amendments.retain(|(server, _)| definition.server(server).is_some());
        let (definition, has_read_inheritance) =
            (Box::new(definition), !ask.inheritance.is_empty());
        let command = if has_read_inheritance {
            let inheritance =
                serde_json::from_slice(ask.inheritance.as_bytes()).map_err(|error| {
                    ApiError::invalid_argument(format!(
                        "this manager's version cannot read the export: {error}"
                    ))
                })?;
            self.has_format(GroupState::OUTLASTS_QUIET).await;
            Command::Restore { definition, inheritance }
        } else if let Some(settled) = settled {
            Command::ApplyFile { definition, replaces: ask.replaces, actor: asker.actor(), settled }
        } else {
            Command::ApplyDefinition { definition, replaces: ask.replaces, actor: asker.actor() }
        };
        match self.propose(command).await? {
            Reply::Version { version } => {
                for (server, amendment) in amendments {
                    self.amend(&name, server, amendment).await?;
                }
                Ok(ClusterApplyReply { version, warnings, has_read_inheritance })
            }
            other @ (Reply::Ok | Reply::Opened { .. } | Reply::Rejected { .. }) => {
                Err(ApiError::internal(format!(
                    "expected a configuration version, but the replicated state returned {other}"
                )))
            }
        }
    }

    pub(super) async fn amend(
        &self,
        cluster: &ClusterName,
        server: ServerName,
        amendment: Option<Amendment>,
    ) -> Result<(), ApiError> {
        self.propose(Command::Amend { cluster: cluster.clone(), server, amendment }).await.map(drop)
    }

    pub(super) async fn cluster_remove(&self, ask: ClusterRequest) -> Result<Done, ApiError> {
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        self.change(Command::RemoveCluster { cluster }).await
    }

    /// Commits a command about one cluster, and tells whether it had anything to change.
    pub(super) async fn change(&self, command: Command) -> Result<Done, ApiError> {
        let is_unchanged = changes_nothing(&self.handle.group(), &command);
        self.propose(command).await?;
        Ok(Done { is_unchanged })
    }

    pub(super) async fn pause(&self, asker: &Asker, ask: PauseRequest) -> Result<Done, ApiError> {
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        let command = Command::Pause { cluster, actor: asker.actor(), reason: ask.reason };
        self.change(command).await
    }

    pub(super) async fn resume(&self, ask: ClusterRequest) -> Result<Done, ApiError> {
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        self.change(Command::Resume { cluster }).await
    }

    pub(super) async fn drain(&self, asker: &Asker, ask: DrainRequest) -> Result<Done, ApiError> {
        let command = self.drain_command(asker, &ask)?;
        if matches!(command, Command::Drain { .. }) && !self.has_format(GroupState::ALERTS).await {
            return Err(ApiError::failed_precondition(
                "nothing was done: an older manager is in the group, so a drain can have no reason yet; leave the reason out",
            ));
        }
        self.change(command).await
    }

    pub(super) fn drain_command(
        &self,
        asker: &Asker,
        ask: &DrainRequest,
    ) -> Result<Command, ApiError> {
        let (cluster, server) = self.wanted(&ask.cluster, &ask.server)?;
        let Some(server) = server else {
            return Err(ApiError::invalid_argument("the request names no server"));
        };
        Ok(match (!ask.is_over).then(|| asker.actor()) {
            Some(by) if !ask.reason.is_empty() => {
                Command::Drain { cluster, server, by, reason: ask.reason.clone() }
            }
            by => Command::LeaveOut { cluster, server, by },
        })
    }

    pub(super) async fn rejoin(
        &self,
        asker: &Asker,
        ask: RejoinRequest,
    ) -> Result<Document, ApiError> {
        let (name, server) =
            (ClusterName::from(ask.cluster.as_str()), ServerName::from(ask.server.as_str()));
        self.known(&name)?;
        let discard = match (ask.discard_proved, ask.discard_all) {
            (_, true) => Discard::All,
            (true, false) => Discard::Proved,
            (false, false) => Discard::Nothing,
        };
        let view = self.handle.snapshot_of(&name).view;
        let mut plan = rejoin::plan(&view, &name, &server, discard);
        let cluster = view.group.cluster(&name);
        let cluster = cluster.map_err(|error| ApiError::not_found(error.to_string()))?;
        if plan.refusals.is_empty() && !ask.dry_run {
            let extra: GtidSet = ask.extra.parse().map_err(|error: ParseError| {
                ApiError::invalid_argument(format!("cannot read the GTID set to discard: {error}"))
            })?;
            let is_member =
                cluster.members.get(&server).is_some_and(|it| it.standing == Standing::Member);
            // A member's quarantine discards nothing yet.
            let is_quarantined = is_member && !plan.extra.is_empty();
            if plan.rebuilds() && !is_quarantined && extra == plan.extra {
                let kind = conclave_core::model::routine::Kind::Rebuild {
                    server: server.clone(),
                    discard,
                    extra,
                };
                plan.refusals
                    .extend(Box::pin(self.begin_routine(asker, &name, kind, false)).await?.error);
                return document(
                    &build::extra::rejoin(cluster, &server, &plan),
                    u8::from(!plan.refusals.is_empty()),
                );
            }
            let (cluster, epoch, server) = (name.clone(), cluster.epoch, server.clone());
            // The caller repeats the request once the managers have saved a member's errant transactions.
            self.propose(match is_quarantined {
                true => Command::Quarantine { cluster, epoch, server, errant: plan.extra.clone() },
                false => Command::Rejoin {
                    cluster,
                    epoch,
                    server,
                    rejoin: Rejoin { actor: asker.actor(), discard, extra, is_started: false },
                },
            })
            .await?;
        }
        let exit_code = u8::from(!plan.refusals.is_empty());
        document(&build::extra::rejoin(cluster, &server, &plan), exit_code)
    }

    pub(super) async fn cluster_take_over(
        &self,
        asker: &Asker,
        ask: TakeOverRequest,
    ) -> Result<TakeOverReply, ApiError> {
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        tracing::warn!(who = asker.name, %cluster, "the cluster is taken over from its former managers");
        let told = self.handle.take_over(&cluster, Epoch(ask.above), ask.anyway).await;
        let Told { epoch, missed } = told.map_err(ApiError::failed_precondition)?;
        self.propose(Command::TakeOver { cluster, epoch }).await?;
        Ok(TakeOverReply { epoch: epoch.0, missed })
    }
}
