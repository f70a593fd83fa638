//! A publisher's line in status.

use super::layout::wrap;
use crate::api::document::PublisherDocument;

pub(super) fn line(publisher: &PublisherDocument) -> String {
    let readers = match &publisher.readers[..] {
        [] => String::new(),
        readers => format!(", readers {}", readers.join(", ")),
    };
    let state = match (publisher.is_working, &publisher.primary) {
        (Some(true), Some(primary)) => format!("primary {primary}{readers}"),
        (Some(false), Some(primary)) => format!("not working; it last held primary {primary}"),
        (Some(false), None) => "not working".into(),
        (Some(true), None) | (None, _) => "not checked yet".into(),
    };
    wrap(&format!("  publisher {}: ", publisher.name), 6, &state)
}
