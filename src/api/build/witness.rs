//! The documents of a cluster's witnesses.

use conclave_core::{
    decide::{
        View,
        rules::status::witness::{self as witness, Report, Role},
    },
    model::ClusterName,
};

use crate::api::{document::WitnessDocument, kind::WitnessState};

pub(super) fn documents(view: &View, cluster: &ClusterName) -> Vec<WitnessDocument> {
    witness::list(view, cluster).into_iter().map(document).collect()
}

fn document(Report { definition, role, facts, lag }: Report<'_>) -> WitnessDocument {
    let state = match role {
        Role::Acknowledging => WitnessState::Acknowledging,
        Role::Copying => WitnessState::Copying,
        Role::Sealed => WitnessState::Sealed,
        Role::Stopped => WitnessState::Stopped,
        Role::Unreachable => WitnessState::Unreachable,
        Role::Leaving => WitnessState::Leaving,
    };
    let copy = facts.and_then(|it| it.copy.as_ref());
    let position = copy.map(|it| &it.position).filter(|it| !it.file.is_empty());
    let (host, port) = (&definition.host, definition.port);
    WitnessDocument {
        name: definition.name.to_string(),
        address: if host.contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        },
        state: state.code().into(),
        position: position.map(|it| format!("{}:{}", it.file, it.position)),
        lag_transactions: lag,
        disk_bytes: facts.map(|_| copy.map_or(0, |it| it.bytes)),
        free_bytes: facts.map(|it| it.free_bytes),
        version: facts.map(|it| it.version.clone()),
    }
}
