//! The way on which a crashed primary becomes a replica: the forecast for status, and the result for the report.

use conclave_core::{
    decide::{
        View,
        rules::repair::rewind::{self, Way},
    },
    model::{
        Attempt, ClusterName,
        rewind::{Miss, Rewind},
        size,
    },
    state::ClusterState,
};

use crate::api::{document::WayBackDocument, sentence};

pub(super) fn forecast(view: &View, name: &ClusterName) -> Option<WayBackDocument> {
    let (way, bytes, why) = match rewind::forecast(view, name)? {
        Way::Rewind => ("rewind", None, "the managers rewind it, without a copy".into()),
        Way::Copy(hurdle, bytes) => {
            let size = bytes.map_or("all data".into(), |it| format!("about {}", size(it)));
            (
                "copy",
                bytes,
                format!(
                    "the managers copy {size} to it {}; {}",
                    hurdle.occasion(),
                    hurdle.sentence()
                ),
            )
        }
        Way::Person(why) => ("person", None, format!("an operator must take it back: {why}")),
    };
    Some(WayBackDocument {
        server: view.group.get(name)?.primary()?.to_string(),
        way: way.into(),
        bytes,
        why,
    })
}

/// `None`: the old primary has not returned, or the record is of a later time as the primary.
pub(in crate::api) fn taken(cluster: &ClusterState, attempt: &Attempt) -> Option<WayBackDocument> {
    let server = &attempt.old_primary;
    let last = cluster.replacement_of(server)?;
    let record = &cluster.members.get(server).filter(|_| last.id == attempt.id)?.way_back;
    let why = record.rewind.as_ref().map(sentence::rewound);
    let (way, why) = match &record.rewind {
        _ if record.was_copied => {
            let why = why.filter(|_| {
                !matches!(
                    record.rewind,
                    Some(Rewind::Missed { why: Miss::NothingToCut } | Rewind::Cut { .. })
                )
            });
            let unprepared = record
                .rewind
                .is_none()
                .then_some("no rewind was possible before its mysqld started");
            let parts = ["rebuilt from a copy"].into_iter().chain(why.as_deref().or(unprepared));
            ("copy", Vec::from_iter(parts).join("; "))
        }
        Some(Rewind::Cut { .. }) => ("rewind", why?),
        Some(Rewind::Prepared { .. }) => return None,
        _ => ("start", why?),
    };
    Some(WayBackDocument { server: server.to_string(), way: way.into(), bytes: None, why })
}
