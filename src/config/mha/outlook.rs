//! What would each mode mean for this cluster, before one is chosen? By the same servers that MHA looks
//! after now.

use conclave_core::{
    model::{ClusterDefinition, Mode, Mono},
    observe::unwatched,
};

use super::Found;
use crate::config::modes::{self, Assessment, Lack};

/// One mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outlook {
    /// Which.
    pub mode: Mode,
    /// What follows if mysqld of the primary dies.
    pub process: String,
    /// What follows if its host is lost, or cannot be reached any more.
    pub host: String,
    /// What has to be done before that is true.
    pub missing: Vec<String>,
}

/// All modes, the strongest first. `found` is by block, in the order of the definition's servers.
pub fn outlooks(definition: &ClusterDefinition, found: &[(String, Found)]) -> Vec<Outlook> {
    let all =
        || definition.servers.iter().map(|it| it.name.clone()).zip(found.iter().map(|it| &it.1));
    let mut seen = unwatched::observations(
        Mono::default(),
        all().map(|(name, it)| (name, it.facts.clone().ok_or_else(String::new))),
    );
    seen.audits = all().map(|(name, it)| (name, it.audit.clone())).collect();
    let primary = all().find(|(_, it)| {
        it.facts.as_ref().is_some_and(|it| it.replica.is_none() || it.is_writable())
    });
    let primary = primary
        .or_else(|| all().find(|(_, it)| it.facts.is_none()))
        .or_else(|| all().next())
        .map(|it| it.0);
    let view = unwatched::view(definition.clone(), seen, primary.as_ref());
    let silent: Vec<String> =
        all().filter(|(_, it)| it.facts.is_none()).map(|it| it.0.to_string()).collect();
    let unreached = (!silent.is_empty())
        .then(|| format!("a connection to {}, which this host could not reach", silent.join(", ")));
    let outlook = |assessed: &Assessment| {
        let missing: Vec<String> =
            unreached.clone().into_iter().chain(assessed.needs.iter().map(Lack::clause)).collect();
        let (process, host) = promise(definition, assessed);
        let until = |then: String| match missing.is_empty() {
            true => then,
            false => format!("once the missing items below are added: {then}"),
        };
        Outlook { mode: assessed.mode, process: until(process), host: until(host), missing }
    };
    modes::assess(&view, &definition.name).iter().map(outlook).collect()
}

/// The mode's promise for a dead mysqld, and for a lost host.
fn promise(definition: &ClusterDefinition, assessed: &Assessment) -> (String, String) {
    match assessed.mode {
        Mode::Quorum => {
            let kept = "failed over; no acknowledged write is lost while conclave status says \"protected\"";
            match &assessed.unchecked()[..] {
                [] => (kept.into(), kept.into()),
                codes => (format!("{kept}. This command could not check {}", codes.join(", ")), kept.into()),
            }
        }
        Mode::Fenced => (
            "failed over once mysqld is seen dead over SSH; unreplicated transactions are read from its binary log".into(),
            match definition.has_power_switch() {
                true => "failed over once your shutdown_script has cut its power; transactions that no replica had received are lost".into(),
                false => format!(
                    "NO failover: the managers cannot prove that the primary is dead. Writes wait until you run conclave failover \
                     {} --old-primary-is-dead. A guard on each host (conclave guard --help) makes this failover automatic",
                    definition.name
                ),
            },
        ),
        Mode::BestEffort => (
            "failed over, as with MHA".into(),
            "failed over after three tries to fence it, as with MHA. If it was only cut off, two primaries take writes, \
             and one side's are lost".into(),
        ),
    }
}
