//! What would happen now if this or that broke, and what a failover would consist of. The same
//! rules as for the real thing, asked in advance.

use std::{collections::BTreeSet, rc::Rc};

use serde::{Deserialize, Serialize};

use super::{pending_probes, sight};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::successor,
            failover::{
                candidate::{self, Ranker},
                gate, loss, prospect, request, stage, switchover,
            },
            server::{backlog, check, doubt, errant, fault::Fault, filter, hosts, owner, witness},
        },
        view::{ClusterView, OperatorRequest, View},
    },
    model::{
        ClusterName, Election, GtidSet, Millis, Observation, Ranked, Refusal, ServerName, StepKind,
    },
    state::Planned,
};

/// What one fault would lead to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forecast {
    /// The fault, for a sentence: "the process of db1 dies".
    pub fault: String,
    /// The fault as a code: `process`, `process_and_leader` or `host`.
    #[serde(default)]
    pub code: String,
    /// Who would be promoted, if anybody.
    pub to: Option<ServerName>,
    /// How long the first commit would wait for that server's applier, and then for the receivers of its ackers.
    #[serde(default)]
    pub catch_up_ms: Millis,
    /// Why nobody would.
    pub refusals: Vec<Refusal>,
    /// The acknowledged writes that the failover could lose. Without it, the report denies a loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub possible_loss: Option<PossibleLoss>,
    /// The refusals or the loss last only until a fresh probe, a fresh vote or a first audit ends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_probes: bool,
    /// The server is applying one long transaction or DDL statement, whose rest `catch_up_ms` cannot count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_catch_up_open: bool,
}

/// Acknowledged writes that a cluster's own set-up does not protect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PossibleLoss {
    /// The candidate has replication filters.
    FilteredRows,
    /// The mode is not `quorum`, and the primary's binlog could not be read.
    LastWrites,
    /// The primary has binlog filters.
    UnloggedRows,
    /// The rows of the candidate, or of a replica that it may catch up from, are in doubt.
    DoubtedRows,
    /// A premise is false or unchecked, so the report would not rule a loss out.
    UnmetRequirement,
}

impl PossibleLoss {
    /// The words after "could lose".
    pub fn words(self) -> &'static str {
        match self {
            Self::FilteredRows => "the rows that its replication filters skip",
            Self::LastWrites => "the last writes, if the old primary's binlog cannot be read",
            Self::UnloggedRows => "the rows that the primary's binlog filters omit",
            Self::DoubtedRows => "the rows that a server in doubt may lack",
            Self::UnmetRequirement => "writes, because a requirement is not met",
        }
    }
}

/// What a failover would do, without doing it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DryRun {
    /// Reasons not to.
    pub refusals: Vec<Refusal>,
    /// All servers, best first.
    pub ranking: Vec<Ranked>,
    /// Stage and step, in order.
    pub steps: Vec<(String, Planned)>,
}

/// The faults that operators ask about. The gate and the ranking get the observations as each fault would leave them.
pub fn list(view: &View, name: &ClusterName) -> Vec<Forecast> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let Case { cluster, seen, .. } = case;
    let Some(primary) = cluster.primary() else { return Vec::new() };
    let other = owner::replaced(case).and(seen.rival.clone()).map(|who| Refusal::Replaced { who });
    if let Some(refusal) = other.or_else(|| Some(successor::find(case)?.refusal())) {
        let (code, fault) = ("process".into(), format!("mysqld on {primary} dies"));
        return vec![Forecast { fault, code, refusals: vec![refusal], ..Forecast::default() }];
    }
    let without_process = after(case, BTreeSet::from([primary]));
    let process = Case { seen: &without_process, ..case };
    let mut ranker = Ranker::new(process, Default::default());
    let field = ranker.rank(&prospect::received(process));
    let against = gate::feasible_by(&mut ranker, Fault::Process, None);
    let has_risks = loss::premises(process).next().is_some();
    let usual = Prospect::of(case, &field, Fault::Process, has_risks);

    let leader = BTreeSet::from([view.me]);
    let missed = sight::missed_by_next_leader(case, &leader);
    let (outlook, mut refusals) = match (against.is_empty(), missed.is_empty()) {
        // What stands against the lesser fault is not said twice.
        (false, _) => (usual.clone(), against.clone()),
        (true, true) => {
            (usual.clone(), gate::feasible_by(&mut ranker, Fault::ProcessAndLeader, None))
        }
        (true, false) => {
            let (left, refusals) = under_next_leader(process, missed);
            (Prospect::of(case, &left, Fault::Process, has_risks), refusals)
        }
    };
    refusals.extend(sight::no_majority(case, &leader).filter(|_| against.is_empty()));
    let with_leader = outlook.forecast(
        "process_and_leader",
        format!("mysqld on {primary} and the leader die"),
        refusals,
    );

    let is_beside = |it: &&ServerName| hosts::is_lost_with(case, primary, it);
    let neighbours: BTreeSet<&ServerName> = cluster.members.keys().filter(is_beside).collect();
    let without_host = (!neighbours.is_empty()).then(|| after(process, neighbours));
    let host = without_host.as_ref().map(|seen| Case { seen, ..case });
    let survivors = host.map(|host| {
        ranker = Ranker::new(host, Default::default());
        ranker.rank(&prospect::received(host))
    });
    let mut outlook = survivors
        .or((!cluster.witnesses.is_empty()).then_some(field))
        .map_or_else(|| usual.clone(), |it| Prospect::of(case, &it, Fault::Host, has_risks));
    let mut refusals = gate::feasible_by(&mut ranker, Fault::Host, None);
    let managers = sight::managers_on(case, primary);
    let has_leader = managers.contains(&view.me);
    if has_leader && refusals.is_empty() {
        let mut lost = sight::missed_by_next_leader(case, &managers);
        let misses_replicas = !lost.is_empty();
        lost.extend(cluster.witnesses.keys().filter(is_beside));
        let (left, found) = under_next_leader(host.unwrap_or(process), lost);
        refusals = found;
        if misses_replicas {
            outlook = Prospect::of(case, &left, Fault::Host, has_risks);
        }
    }
    outlook.reads_binlog = false;
    refusals.extend(sight::no_majority(case, &managers).filter(|_| !managers.is_empty()));
    let mut with_host =
        outlook.forecast("host", format!("the host of {primary} is lost"), refusals);
    if has_leader && with_host.to.is_some() && with_leader.to.is_none() {
        with_host =
            Forecast { code: with_host.code, fault: with_host.fault, ..with_leader.clone() };
    }
    vec![
        usual.forecast("process", format!("mysqld on {primary} dies"), against),
        with_leader,
        with_host,
    ]
}

/// The forecasts once the primary is down. The fault has happened, so each one describes the present failover. `present` are
/// the gate's refusals of this moment.
pub fn of_outage(forecasts: Vec<Forecast>, present: &[Refusal]) -> Vec<Forecast> {
    let Some(mut now) = forecasts.first().cloned() else { return forecasts };
    let is_lasting = |it: &&Refusal| !it.is_passing() && !matches!(it, Refusal::NotDown { .. });
    let refusals: Vec<Refusal> = present.iter().filter(is_lasting).cloned().collect();
    if !refusals.is_empty() {
        now = Forecast { refusals, ..Forecast::default() };
    }
    let same = |it: Forecast| Forecast { code: it.code, fault: it.fault, ..now.clone() };
    forecasts.into_iter().map(same).collect()
}

/// The candidates and the refusals of a new leader that does not reach these servers and witnesses.
fn under_next_leader(
    case: Case<'_>,
    lost: BTreeSet<&ServerName>,
) -> (Rc<candidate::Field>, Vec<Refusal>) {
    let seen = after(case, lost);
    let left = Case { seen: &seen, ..case };
    let mut ranker = Ranker::new(left, Default::default());
    let field = ranker.rank(&prospect::received(left));
    let refusals = gate::feasible_by(&mut ranker, Fault::ProcessAndLeader, None);
    (field, refusals)
}

/// The observations as the next probes would leave them after the death of these servers and witnesses.
fn after(case: Case<'_>, dead: BTreeSet<&ServerName>) -> ClusterView {
    const WHY: &str = "it would be down";
    let (mut seen, at) = (case.seen.clone(), case.view.now);
    for name in dead {
        if case.cluster.members.contains_key(name) {
            seen.observe(Observation { server: name.clone(), at, seen: Err(WHY.into()) }, at);
        } else if let Some(probe) = seen.witnesses.get_mut(name) {
            probe.seen = Err(WHY.into());
        }
    }
    seen
}

/// How the steps of a failover would go for the best candidate. The running primary is evidence for that.
#[derive(Clone)]
struct Prospect<'a> {
    case: Case<'a>,
    to: Option<ServerName>,
    not_ready: Option<Refusal>,
    catch_up: Millis,
    /// The leader could read the dead primary's binlog.
    reads_binlog: bool,
    /// The report would name an unmet premise.
    has_risks: bool,
}

impl<'a> Prospect<'a> {
    fn of(case: Case<'a>, field: &candidate::Field, fault: Fault, has_risks: bool) -> Self {
        let errant = field.best.as_ref().and_then(|best| field.errant.get_key_value(best));
        Self {
            has_risks: has_risks
                || errant.is_some_and(|(best, it)| errant::may_change_rows(case, best, it)),
            case,
            to: field.best.clone(),
            not_ready: prospect::not_ready_after(case, field, fault),
            catch_up: Millis(
                prospect::delays(case, field, fault).iter().map(|delay| delay.ms.0).sum(),
            ),
            reads_binlog: case.cluster.primary().and_then(|it| case.seen.logins.get(it))
                == Some(&Ok(())),
        }
    }

    fn forecast(&self, code: &str, fault: String, against: Vec<Refusal>) -> Forecast {
        let mut refusals = gate::standing(self.case);
        refusals.extend(against);
        refusals.extend(self.not_ready.clone());
        let to = self.to.clone().filter(|_| refusals.is_empty());
        let possible_loss = to.as_ref().and_then(|to| self.possible_loss(to));
        Forecast {
            awaits_probes: match possible_loss {
                Some(loss) => {
                    loss == PossibleLoss::UnmetRequirement && pending_probes::are_risks(self.case)
                }
                None => pending_probes::are_refusals(self.case, &refusals),
            },
            possible_loss,
            is_catch_up_open: to.as_ref().is_some_and(|it| backlog::is_at_long_work(self.case, it)),
            code: code.into(),
            fault,
            to,
            catch_up_ms: if refusals.is_empty() { self.catch_up } else { Millis(0) },
            refusals,
        }
    }

    fn possible_loss(&self, to: &ServerName) -> Option<PossibleLoss> {
        let Case { cluster, seen, .. } = self.case;
        let losses = [
            (filter::own(seen, to).is_some(), PossibleLoss::FilteredRows),
            (filter::of_primary(cluster, seen).is_some(), PossibleLoss::UnloggedRows),
            (
                !cluster.definition.mode.keeps_every_write() && !self.reads_binlog,
                PossibleLoss::LastWrites,
            ),
            (self.rests_on_doubt(to), PossibleLoss::DoubtedRows),
            (self.has_risks, PossibleLoss::UnmetRequirement),
        ];
        losses.into_iter().find_map(|(is_so, loss)| is_so.then_some(loss))
    }

    fn rests_on_doubt(&self, to: &ServerName) -> bool {
        let Case { cluster, seen, .. } = self.case;
        let received = seen.last_answer(to).map(|it| it.received()).unwrap_or_default();
        let mut donors = cluster.members.keys().filter(|it| *it != to && !cluster.is_primary(it));
        !doubt::of(self.case, to).is_empty()
            || donors.any(|it| {
                self.case.facts(it).is_some() && doubt::of_donor(self.case, it, &received).is_some()
            })
    }
}

/// The field of candidates by what the servers have received so far.
pub fn rank(
    view: &View,
    name: &ClusterName,
    wanted: Option<&ServerName>,
) -> Option<candidate::Field> {
    let case = Case::of(view, name)?;
    Some(prospect::field(case, candidate::Choice { wanted, accepts_loss: false }))
}

/// What a failover by this request would refuse or do.
pub fn dry_run(view: &View, name: &ClusterName, request: &OperatorRequest) -> DryRun {
    let refusals = request::refusals(view, name, Some(request));
    let mut run = DryRun { refusals, ranking: Vec::new(), steps: Vec::new() };
    let Some(case) = Case::of(view, name) else { return run };
    let field = prospect::field(case, request.into());
    run.ranking.clone_from(&field.ranking);
    let Some(best) = &field.best else { return run };
    let Case { cluster, seen, .. } = case;
    let mut recruits = case.reached();
    recruits.retain(|server| !cluster.is_primary(server));
    // The old primary is closed over SQL or powered off only where it cannot be fenced over SSH.
    let has_ssh =
        |name: &ServerName| cluster.definition.server(name).is_some_and(|it| it.ssh.is_some());
    let is_due = |it: &Planned| !it.goal.is_fallback() || !has_ssh(&it.target);
    let freeze = match &request.switchover {
        Some(plan) => switchover::steps(case, request, plan),
        None => stage::freeze(cluster).into_iter().filter(is_due).collect(),
    };
    let is_ahead = |planned: &Planned| {
        let is_following = matches!(planned.goal, StepKind::Follow { .. });
        is_following
            && freeze.iter().any(|it| it.target == planned.target && it.goal == planned.goal)
    };
    let returns = request.switchover.as_ref().is_some_and(|plan| !plan.leaves_old);
    let old = cluster.primary().filter(|_| returns).cloned();
    let sealed = witness::standing(case);
    let able = recruits.iter().chain(&sealed).cloned().chain(old).collect();
    let ackers = gate::ackers_for(cluster, best, &able, &field);
    let most = u32::try_from(ackers.len()).ok().filter(|_| request.accepts_loss);
    let election = Election {
        candidate: best.clone(),
        donor: None,
        target: field.target.clone(),
        ackers,
        acks: gate::wanted_acks(cluster).min(most.unwrap_or(u32::MAX)),
        ranking: field.ranking.clone(),
        loss: String::new(),
        rescues: Vec::new(),
        levels_all: false,
        may_lack_rows: false,
        tails: Default::default(),
        link: None,
        errant: Default::default(),
        sealed,
        recruits,
    };
    // Nothing is left to recover once the candidate has executed the last write.
    let recover = match request.switchover {
        Some(_) => Vec::new(),
        None => stage::recover(&election, &GtidSet::empty()),
    };
    let mut promote = stage::promote(cluster, seen, &election);
    let stays_read_only =
        request.switchover.is_none() && stage::leaves_read_only(cluster, Some(request));
    let is_left_out = |planned: &Planned| {
        stays_read_only && matches!(planned.goal, StepKind::OpenForWrites { .. })
    };
    promote.retain(|planned| !is_ahead(planned) && !is_left_out(planned));
    let repoint = stage::repoint(cluster, seen, &election);
    let stages =
        [("freeze", freeze), ("recover", recover), ("promote", promote), ("repoint", repoint)];
    for (stage, steps) in stages {
        run.steps.extend(steps.into_iter().map(|step| (stage.to_owned(), step)));
    }
    run
}

/// Whether a primary that the managers replace can acknowledge no further write, even if no manager reaches it.
pub fn is_fenced_by_acks(view: &View, name: &ClusterName) -> bool {
    Case::of(view, name).is_some_and(|case| {
        let waits = case.cluster.definition.mode.counts_acks()
            && case.cluster.primary_term().is_some_and(|it| it.acks > 0);
        let is_known = case.cluster.members.keys().any(|it| case.seen.last_answer(it).is_some());
        waits && is_known && check::risks(case).is_empty()
    })
}
