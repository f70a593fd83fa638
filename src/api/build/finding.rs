//! The findings of the table of checks, for status and for `conclave check replication`.

use conclave_core::{
    decide::rules::server::check::{Effect, Finding},
    model::ServerName,
};

use crate::api::document::{CheckFinding, FindingDocument, Health};

pub(crate) fn document(cluster: &str, found: &Finding) -> CheckFinding {
    let state = match (found.need.is_certain, found.is_awaited) {
        (true, _) if found.check.effect == Effect::Notes => "note",
        (true, _) => CheckFinding::FAILED,
        (false, false) => CheckFinding::NOT_KNOWN,
        (false, true) => CheckFinding::AWAITED,
    };
    let remedy = found
        .need
        .remedy
        .lines()
        .join("\n")
        .replace("CLUSTER", cluster)
        .replace("SERVER", found.server.as_str());
    CheckFinding {
        check: found.check.code.into(),
        server: found.server.to_string(),
        state: state.into(),
        evidence: found.need.what.clone(),
        age_s: found.age.map(|age| age.0 / 1_000_000),
        remedy: if found.check.is_warned_of() {
            format!("`conclave cluster harden {cluster}` shows the statements.")
        } else {
            remedy
        },
    }
}

/// Stands for all checks after a panic in one of them, so that none counts as true.
pub(super) fn internal_error(primary: Option<&ServerName>, evidence: String) -> CheckFinding {
    CheckFinding {
        check: "internal_error".into(),
        server: primary.map(ToString::to_string).unwrap_or_default(),
        state: CheckFinding::NOT_KNOWN.into(),
        evidence,
        age_s: None,
        remedy: "Report the error to Conclave's developers.".into(),
    }
}

pub(crate) fn for_check(found: &Finding) -> FindingDocument {
    let (what, remedy) = match found.check.effect {
        Effect::Advises(remedy) | Effect::FailsCheck(remedy) if !remedy.is_empty() => {
            (format!("{} {}", found.server, found.need.what), remedy.into())
        }
        _ => (found.need.what.clone(), found.need.remedy.lines().concat()),
    };
    let health = if matches!(found.check.effect, Effect::FailsCheck(_)) {
        Health::Critical
    } else {
        Health::Warning
    };
    FindingDocument {
        server: Some(found.server.to_string()),
        code: Some(found.check.code.into()),
        health,
        what,
        remedy,
    }
}
