//! What is missing on each server, and the steps that set it when a person asks for it: `conclave
//! cluster harden`. Nothing here is done by the group on its own.
//!
//! A replication account for a server that shares one comes in this order, so that whoever leads next
//! can log in with it, and no account is locked in vain (`decide::rules::server::ackers`):
//!
//! ```text
//!   every manager has its password -> made on the primary -> every manager is let in with it
//!                                  -> the link uses it -> the definition names it
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::check::{self, Need, Remedy, Subject};
use crate::{
    decide::{
        case::Case,
        view::{ClusterView, View},
    },
    model::{
        Actor, ClusterName, Millis, ServerDefinition, ServerName, Setting, StepKind, StepRecord,
    },
    state::{ClusterState, Planned},
};

/// How often a step that a person asked for is tried.
pub const RUNS: usize = 3;

/// One server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hardening {
    /// The server.
    pub server: ServerName,
    /// It was reached.
    pub is_reached: bool,
    /// What is missing.
    pub needs: Vec<Need>,
    /// The step that was planned for it last and is not over, or has failed for good.
    pub step: Option<StepRecord>,
}

/// What a manager found when it tried to log in to the primary with an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It was let in.
    LetIn,
    /// It has no password for it.
    NoPassword,
    /// There is no such account, or its password is another one.
    Refused,
    /// Nobody knows.
    Unknown {
        /// Why not.
        why: String,
    },
}

impl Admission {
    /// Why this manager cannot use the account, with the remedy.
    pub fn fault(&self, manager: &str, account: &str) -> Option<String> {
        match self {
            Self::LetIn => None,
            Self::NoPassword => Some(format!(
                "{manager} has no password for {account}; add [mysql.{account}] to its secrets file"
            )),
            Self::Refused => Some(format!(
                "{manager} cannot log in as {account}; correct that account on the primary, or the manager's password"
            )),
            Self::Unknown { why } => Some(format!("{manager} cannot try {account}: {why}")),
        }
    }
}

/// A step that is run because a person asked for it.
pub fn is_asked_for(goal: &StepKind) -> bool {
    let StepKind::Arm { by, .. } = goal else {
        return matches!(
            goal,
            StepKind::Harden { .. } | StepKind::Relink { .. } | StepKind::MakeAccount { .. }
        );
    };
    *by != Actor::Group
}

/// Receivers are stopped one after the other: this step's turn has come.
pub fn is_next(cluster: &ClusterState, seen: &ClusterView, step: &StepRecord) -> bool {
    let is_relink = |step: &&StepRecord| matches!(step.goal, StepKind::Relink { .. });
    if !is_relink(&step) {
        return true;
    }
    let open = || cluster.repairs.values().filter(is_relink);
    let is_busy = open().any(|it| it.id != step.id && seen.running.contains_key(&it.id));
    let first = open().find(|step| step.runs.len() < RUNS);
    !is_busy && first.is_some_and(|first| first.id == step.id)
}

/// Every server with what it lacks; empty: there is no such cluster.
pub fn list(view: &View, name: &ClusterName) -> Vec<Hardening> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let Case { cluster, .. } = case;
    let of = |server: &ServerDefinition| {
        let facts = case.facts(&server.name);
        let found = facts.map(|facts| check::to_harden(Subject::of(case, server, facts)));
        let needs = found.into_iter().flatten().map(|it| it.need).collect();
        let step = cluster.repairs.get(&server.name);
        Hardening {
            server: server.name.clone(),
            is_reached: facts.is_some(),
            needs,
            step: step.filter(|step| is_asked_for(&step.goal)).cloned(),
        }
    };
    cluster.definition.servers.iter().map(of).collect()
}

/// The steps that set what can be set: at most one per server. One account is made at a time.
pub fn plans(list: &[Hardening], cluster: &ClusterState, by: &Actor) -> Vec<Planned> {
    let mut out: Vec<Planned> = list.iter().filter_map(|each| each.plan(cluster, by)).collect();
    let account = list.iter().find_map(Hardening::account);
    if let Some((primary_term, account)) = cluster.primary_term().zip(account)
        && !out.iter().any(|planned| planned.target == primary_term.primary)
        && !is_busy(cluster, &primary_term.primary)
    {
        let (account, by) = (account.to_owned(), by.clone());
        let (acks, ackers) = (primary_term.acks, primary_term.ackers.clone());
        let goal = StepKind::MakeAccount { account, acks, ackers, by };
        out.push(Planned { target: primary_term.primary.clone(), goal });
    }
    out
}

fn is_busy(cluster: &ClusterState, server: &ServerName) -> bool {
    let is_open = |step: &StepRecord| {
        !is_asked_for(&step.goal) || step.runs.len() < RUNS || !step.has_failed()
    };
    cluster.attempt.is_some() || cluster.repairs.get(server).is_some_and(is_open)
}

impl Hardening {
    /// The step that sets what can be set over SQL; settings first, as waiting for acknowledgements
    /// rests on them. `None`: there is nothing, or another step has to end first.
    fn plan(&self, cluster: &ClusterState, by: &Actor) -> Option<Planned> {
        if is_busy(cluster, &self.server) {
            return None;
        }
        let settings = self.settings();
        let by = by.clone();
        // The plugins alone: other settings are theirs, and are found missing only then.
        let goal = match (settings.contains(&Setting::Plugins), settings.is_empty()) {
            (true, _) => StepKind::Harden { settings: [Setting::Plugins].into(), by },
            (false, false) => StepKind::Harden { settings, by },
            (false, true) => {
                let primary_term = cluster.primary_term()?;
                let ackers = primary_term.ackers.clone();
                let acks = self.needs.iter().find_map(acks);
                match acks.filter(|_| primary_term.primary == self.server) {
                    Some(_) if super::witness::are_awaited(cluster) => return None,
                    Some(acks) => StepKind::Arm { acks, ackers, by },
                    None => {
                        let (account, heartbeat_ms) = self.needs.iter().filter_map(link).max()?;
                        let acks = primary_term.acks;
                        StepKind::Relink {
                            account,
                            heartbeat_ms,
                            acks,
                            ackers,
                            by,
                            renews_password: false,
                        }
                    }
                }
            }
        };
        Some(Planned { target: self.server.clone(), goal })
    }

    pub(crate) fn settings(&self) -> BTreeSet<Setting> {
        self.needs.iter().filter_map(setting).collect()
    }

    /// The step that is there now.
    pub fn see_step(&mut self, view: &View, name: &ClusterName) {
        let cluster = view.group.clusters.get(name);
        let step = cluster.and_then(|cluster| cluster.repairs.get(&self.server));
        self.step = step.filter(|step| is_asked_for(&step.goal)).cloned();
    }

    /// The account that it is to have: every manager must be able to log in with it.
    pub fn account(&self) -> Option<&str> {
        self.needs.iter().find_map(|need| match &need.remedy {
            Remedy::Account { account, .. } | Remedy::WitnessAccount { account } => {
                Some(account.as_str())
            }
            _ => None,
        })
    }

    /// The existing account to which the server's channel must change.
    pub fn channel_account(&self) -> Option<String> {
        self.needs.iter().find_map(|need| link(need)?.0)
    }

    /// Withdraws the change of the channel's account unless the leader has logged in with that account.
    /// The step would stop a working receiver, and then fail at the same login.
    pub fn note_login(&mut self, found: &Admission) {
        let why = match found {
            Admission::LetIn => return,
            Admission::NoPassword => "its secrets have no password for this account",
            Admission::Refused => "the primary denies access",
            Admission::Unknown { why } => why,
        };
        for need in &mut self.needs {
            if let Some((Some(account), _)) = link(need) {
                let text = format!(
                    "-- the leading manager cannot log in as {account}: {why}\n\
                     -- correct the account or the managers' secrets, and run this command again"
                );
                need.remedy = Remedy::Hand { text };
            }
        }
    }

    /// Says of the account that this server is to have what can be done next, from what every manager
    /// found: one that could not log in with it could put no server behind another.
    pub fn try_out(&mut self, cluster: &ClusterName, tried: &BTreeMap<String, Admission>) {
        let all = |wanted: fn(&Admission) -> bool| {
            let names = tried.iter().filter(|(_, found)| wanted(found)).map(|(name, _)| &**name);
            names.collect::<Vec<_>>().join(", ")
        };
        let lacking = all(|it| *it == Admission::NoPassword);
        let refused = all(|it| *it == Admission::Refused);
        let unknown = tried.iter().find_map(|(name, found)| match found {
            Admission::Unknown { why } => {
                Some(format!("-- {name} could not test the login: {why}"))
            }
            Admission::LetIn | Admission::NoPassword | Admission::Refused => None,
        });
        let is_let_in = tried.values().any(|it| *it == Admission::LetIn);
        for need in &mut self.needs {
            let (account, heartbeat_ms) = match &need.remedy {
                Remedy::Account { account, heartbeat_ms } => (account, Some(*heartbeat_ms)),
                Remedy::WitnessAccount { account } => (account, None),
                _ => continue,
            };
            let text = match (&*lacking, unknown.clone(), &*refused) {
                ("", None, "") => {
                    if let Some(heartbeat_ms) = heartbeat_ms {
                        need.remedy =
                            Remedy::Relink { account: Some(account.clone()), heartbeat_ms };
                    }
                    continue;
                }
                ("", None, _) if !is_let_in => continue,
                ("", None, refused) => format!(
                    "-- the password of {account} in the secrets of {refused} differs from the \
                     one that works for the other managers"
                ),
                ("", Some(unknown), _) => unknown,
                (lacking, _, _) => format!(
                    "-- add these lines to the secrets file of {lacking}, with the same password \
                     in each, and restart those managers one at a time; or, without a restart, \
                     put the lines into a file in secrets.d beside it:\n\
                     [cluster.{cluster}.mysql.{account}]\n\
                     password = \"...\"\n\
                     -- then conclave cluster harden {cluster} --apply creates the account and \
                     uses it"
                ),
            };
            need.remedy = Remedy::Hand { text };
        }
    }
}

fn setting(need: &Need) -> Option<Setting> {
    let Remedy::Set(setting) = need.remedy else { return None };
    Some(setting)
}

fn acks(need: &Need) -> Option<u32> {
    let Remedy::Arm { acks } = need.remedy else { return None };
    Some(acks)
}

/// How the link is to be; one with an account is more than one without.
fn link(need: &Need) -> Option<(Option<String>, Millis)> {
    let Remedy::Relink { account, heartbeat_ms } = &need.remedy else { return None };
    Some((account.clone(), *heartbeat_ms))
}
