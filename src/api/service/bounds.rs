//! Bounds the texts of a call, before they reach a log, the replicated state or an error.

use super::{call::Call, error::ApiError};
use crate::api::pb::{GroupMember, JobKind};

/// The longest name, address or id, in bytes. A cluster's or a server's name has at most 48.
const NAME: usize = 300;

/// The longest list of accounts, and the longest description of a guard, in bytes.
const LIST: usize = 4096;

/// The longest reason for a pause or a drain, and the longest text in a line of the audit log, in bytes.
pub(super) const NOTE: usize = 2000;

/// The text, or its beginning and its end in about `most` bytes. The end of an error holds the remedy.
pub(crate) fn shortened(text: &str, most: usize) -> String {
    if text.len() <= most {
        return text.to_owned();
    }
    let boundary = |at: usize| (0..=at).rfind(|at| text.is_char_boundary(*at)).unwrap_or(0);
    let (head, tail) = (boundary(most / 4 * 3), boundary(text.len() - most / 4));
    format!("{}[{} bytes left out]{}", &text[..head], tail - head, &text[tail..])
}

fn check(what: &str, text: &str, most: usize) -> Result<(), ApiError> {
    if text.len() <= most {
        return Ok(());
    }
    let start: String = text.chars().take(20).collect();
    Err(ApiError::invalid_argument(format!(
        "the {what} has {} bytes and begins with {start:?}; the limit is {most}, so check the \
         arguments; nothing was done",
        text.len()
    )))
}

fn check_members(members: &[GroupMember]) -> Result<(), ApiError> {
    members.iter().try_for_each(|it| {
        check("manager's address", &it.address, NAME)?;
        check("manager's rack", &it.rack, LIST)
    })
}

impl Call {
    /// Refuses a text that is too long to be a name. GTID sets and JSON documents are checked where they are parsed.
    pub(super) fn check_lengths(&self) -> Result<(), ApiError> {
        let cluster = |name: &str| check("cluster's name", name, NAME);
        let server = |of: &str, name: &str| cluster(of).and(check("server's name", name, NAME));
        match self {
            Self::Status(ask) => cluster(&ask.cluster),
            Self::Explain(ask)
            | Self::ClusterShow(ask)
            | Self::ClusterRemove(ask)
            | Self::Resume(ask) => cluster(&ask.cluster),
            Self::Check(ask) => cluster(&ask.cluster),
            Self::ClusterHarden(ask) => cluster(&ask.cluster),
            Self::ClusterTakeOver(ask) => cluster(&ask.cluster),
            Self::Pause(ask) => cluster(&ask.cluster),
            Self::Secrets(ask) => cluster(&ask.cluster),
            Self::Proxy(ask) => cluster(&ask.cluster),
            Self::Report(ask) => check("name of the cluster or failover", &ask.what, NAME),
            Self::ClusterApply(ask) => check("server's name", &ask.adds, NAME),
            Self::TryAccount(ask) => {
                cluster(&ask.cluster).and(check("account's name", &ask.account, NAME))
            }
            Self::FailoverPlan(ask) | Self::Failover(ask) => server(&ask.cluster, &ask.to),
            Self::SwitchoverPlan(ask) | Self::Switchover(ask) => server(&ask.cluster, &ask.to),
            Self::Drain(ask) => {
                server(&ask.cluster, &ask.server).and(check("reason", &ask.reason, NOTE))
            }
            Self::Intervene(ask) => server(&ask.cluster, &ask.server),
            Self::Rejoin(ask) => server(&ask.cluster, &ask.server),
            Self::Errant(ask) => server(&ask.cluster, &ask.server),
            Self::Lease(ask) => server(&ask.cluster, &ask.server)
                .and(check("guard's description", &ask.guard, LIST))
                .and(check("guard's id", &ask.stopped, NAME)),
            Self::Job(ask) => match ask.kind() {
                JobKind::WorkDone | JobKind::WorkFailed | JobKind::Drain => {
                    server(&ask.cluster, &ask.argument)
                }
                JobKind::Try | JobKind::Verify => {
                    cluster(&ask.cluster).and(check("command", &ask.argument, LIST))
                }
                JobKind::Passwords | JobKind::Account => {
                    cluster(&ask.cluster).and(check("list of accounts", &ask.argument, LIST))
                }
                JobKind::Unspecified
                | JobKind::Gtids
                | JobKind::Prepare
                | JobKind::Purge
                | JobKind::Seed
                | JobKind::Routine
                | JobKind::Show
                | JobKind::Cancel
                | JobKind::VerifyShow
                | JobKind::VerifyCancel
                | JobKind::Apply => cluster(&ask.cluster),
            },
            Self::GroupInit(ask) => check_members(&ask.members),
            Self::GroupChange(ask) => check_members(&ask.added).and(check_members(&ask.moved)),
            Self::Access(ask) => check("request about a token or certificate", &ask.change, LIST),
            Self::ClusterList(_) | Self::GroupExport(_) | Self::Audit(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_keeps_its_beginning_and_its_end_and_no_character_is_split() {
        assert_eq!(shortened("12345678", 8), "12345678");
        assert_eq!(shortened("123456789abc", 8), "123456[4 bytes left out]bc");
        assert_eq!(shortened(&"机".repeat(10), 16), "机机机机[12 bytes left out]机机");
    }
}
