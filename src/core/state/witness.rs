//! The record of each binlog witness, and the commands that change it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::ClusterState;
use crate::model::{
    ClusterDefinition, Election, GtidSet, PrimaryTerm, Rejection, ServerName, StepEvidence, StepId,
    WitnessDefinition, WitnessTask,
};

/// A witness on record. The record outlasts the definition until the witness has stopped acknowledging.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    pub definition: WitnessDefinition,
    /// The copy that the managers have ordered last. No other copy counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<String>,
    /// That copy holds every transaction that a witness of this name has acknowledged.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_admitted: bool,
    /// It was told to acknowledge, and has not been read back as sealed since. It may follow an earlier primary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_acknowledge: bool,
    /// The primary with which it was last read back as acknowledging, and each primary that a later order may have named.
    /// `None`: it may follow any server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sources: Option<BTreeSet<ServerName>>,
}

impl Witness {
    /// The copy that counts in a failover.
    pub fn admitted(&self) -> Option<&String> {
        self.copy.as_ref().filter(|_| self.is_admitted)
    }

    fn disown(&mut self) {
        (self.copy, self.is_admitted) = (None, false);
    }
}

impl ClusterState {
    /// The replication account of a server or a witness.
    pub fn account_of(&self, name: &ServerName) -> Option<&String> {
        let of_witness = || self.witnesses.get(name).map(|it| &it.definition.replication_account);
        self.definition.server(name).map(|it| &it.replication_account).or_else(of_witness)
    }

    /// Rejects a definition under which two processes could acknowledge under one name or account.
    pub(super) fn check_witnesses(&self, new: &ClusterDefinition) -> Result<(), Rejection> {
        for (name, witness) in &self.witnesses {
            let (old, defined) = (&witness.definition, new.witness(name));
            let why = match defined {
                None if new.server(name).is_some()
                    || new.replication_accounts().contains(&*old.replication_account) =>
                {
                    format!(
                        "witness {name} is not removed yet; its name and its account cannot be used again before that"
                    )
                }
                Some(defined) if defined != old && witness.may_acknowledge => format!(
                    "witness {name} acknowledges commits, so its address and its account cannot change; replace it with a \
                     witness of another name"
                ),
                Some(_) | None => continue,
            };
            return Err(Rejection::NotNow { why });
        }
        match new.policy.witnesses.iter().find(|it| self.members.contains_key(&it.name)) {
            None => Ok(()),
            Some(it) => Err(Rejection::NotNow {
                why: format!("witness {0} needs another name: {0} is a server", it.name),
            }),
        }
    }

    /// Rejects a new name for a process that still has a copy. The removal of the old name would delete the new name's copy.
    pub(super) fn check_witness_addresses(&self, new: &ClusterDefinition) -> Result<(), Rejection> {
        let mut leaving = self
            .witnesses
            .values()
            .map(|it| &it.definition)
            .filter(|it| new.witness(&it.name).is_none());
        let added = new.policy.witnesses.iter().filter(|it| !self.witnesses.contains_key(&it.name));
        match leaving
            .find(|old| added.clone().any(|it| (&it.host, it.port) == (&old.host, old.port)))
        {
            None => Ok(()),
            Some(old) => Err(Rejection::NotNow {
                why: format!(
                    "witness {} is not removed yet, so no other witness can have its address; keep its name",
                    old.name
                ),
            }),
        }
    }

    /// Puts each defined witness on record.
    pub(super) fn record_witnesses(&mut self) {
        for definition in &self.definition.policy.witnesses {
            if self.witnesses.get(&definition.name).is_none_or(|it| it.definition != *definition) {
                let new = Witness {
                    definition: definition.clone(),
                    copy: None,
                    is_admitted: false,
                    may_acknowledge: false,
                    sources: None,
                };
                self.witnesses.insert(definition.name.clone(), new);
            }
        }
    }

    /// An earlier group may have left the witnesses acknowledging. The number of acknowledgements is agreed once they are
    /// admitted.
    pub(super) fn adopt_witnesses(&mut self, primary_term: &mut PrimaryTerm) {
        for (name, witness) in &mut self.witnesses {
            witness.disown();
            (witness.may_acknowledge, witness.sources) = (true, None);
            primary_term.ackers.insert(name.clone());
            primary_term.acks = 0;
        }
    }

    /// At the point of no return. Only the copies of the election's ackers go on: any other copy may have transactions that
    /// the new primary lacks. A witness that was not sealed stays an acker if it may still follow that server.
    pub(super) fn carry_witnesses(&mut self, election: &Election, new: &mut PrimaryTerm) {
        for (name, witness) in &mut self.witnesses {
            if election.ackers.contains(name) {
                witness.sources.iter_mut().for_each(|it| _ = it.insert(new.primary.clone()));
                continue;
            }
            witness.disown();
            witness.may_acknowledge &= !election.sealed.contains(name);
            let may_follow = witness.sources.as_ref().is_none_or(|it| it.contains(&new.primary));
            new.ackers.extend((witness.may_acknowledge && may_follow).then(|| name.clone()));
        }
        let paired = self.primary_terms.last().map(|it| it.paired.intersection(&new.ackers));
        new.paired = paired.into_iter().flatten().cloned().collect::<BTreeSet<_>>();
    }

    /// A repair task begins. The record changes before the witness does.
    pub(super) fn begin_witness_task(
        &mut self,
        name: &ServerName,
        task: &WitnessTask,
        step: StepId,
    ) {
        let (Some(witness), Some(primary_term)) =
            (self.witnesses.get_mut(name), self.primary_terms.last_mut())
        else {
            return;
        };
        match task {
            WitnessTask::Copy { directory } => {
                (witness.copy, witness.is_admitted) =
                    (Some(WitnessTask::copy_id(directory, step.seq)), false);
            }
            WitnessTask::Acknowledge { copy, is_paired } if witness.copy.as_ref() == Some(copy) => {
                (witness.is_admitted, witness.may_acknowledge) = (true, true);
                witness
                    .sources
                    .iter_mut()
                    .for_each(|it| _ = it.insert(primary_term.primary.clone()));
                primary_term.ackers.insert(name.clone());
                primary_term.paired.extend(is_paired.then(|| name.clone()));
            }
            WitnessTask::Acknowledge { .. } | WitnessTask::Seal { .. } | WitnessTask::Forget => {}
        }
    }

    /// A witness was read back as acknowledging the present primary. It refuses every earlier order from now on.
    pub(super) fn note_witness_source(&mut self, name: &ServerName) {
        let primary = self.primary().cloned();
        if let Some(witness) = self.witnesses.get_mut(name) {
            witness.sources = primary.map(|it| [it].into());
        }
    }

    /// A removed witness can acknowledge to no server. The other ackers must hold its transactions.
    pub(super) fn dismiss_witness(&mut self, name: &ServerName, received: &GtidSet) {
        if let (Some(witness), Some(primary_term)) =
            (self.witnesses.get_mut(name), self.primary_terms.last_mut())
        {
            witness.disown();
            witness.may_acknowledge = false;
            primary_term.ackers.remove(name);
            primary_term.paired.remove(name);
            primary_term.base = primary_term.base.union(received);
        }
    }

    /// A repair task was read back.
    pub(super) fn end_witness_task(
        &mut self,
        name: &ServerName,
        task: &WitnessTask,
        evidence: &StepEvidence,
    ) {
        let is_idle = self.witnesses.get(name).is_some_and(|it| !it.may_acknowledge)
            && self.primary_term().is_some_and(|it| !it.ackers.contains(name));
        if let StepEvidence::Sealed { holding } = evidence {
            self.dismiss_witness(name, &holding.received);
        } else if *task == WitnessTask::Forget && is_idle {
            self.witnesses.remove(name);
            self.locks.values_mut().for_each(|locked| _ = locked.remove(name));
            self.locks.retain(|_, locked| !locked.is_empty());
            self.record_witnesses();
        }
    }
}
