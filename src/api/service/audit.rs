//! Records each change in the replicated audit log before the change is made.

mod entry;

use conclave_core::state::{Access, AccessChange, AuditEntry, Command, GroupState, Reply};
use futures::TryStreamExt;

use super::{
    Service,
    bounds::{NOTE, shortened},
    call::{Answer, Asker, Call},
    document,
    error::ApiError,
};
use crate::{
    api::{
        document::{AuditDocument, AuditLine, FORMAT, job::JobDocument},
        handle::ManagerHandle,
        pb::{Document, End},
    },
    clock::wall_ms,
};

const REFUSED: &str = "the managers refused the request";

/// One call takes at most this many entries of the log.
const MOST_ENTRIES: usize = 20;

/// Packs lines into the texts of several entries, because the replicated state cuts a long text.
fn packed(lines: &str) -> Vec<String> {
    let mut texts: Vec<String> = Vec::new();
    for (at, line) in lines.lines().enumerate() {
        let is_full = texts.len() + 1 == MOST_ENTRIES;
        match texts.last_mut().filter(|it| it.len() + line.len() + 2 <= Access::TEXT) {
            Some(last) => *last += &format!("; {line}"),
            None if is_full => {
                texts.push(format!("and {} more keys", lines.lines().count() - at));
                break;
            }
            None => texts.push(line.to_owned()),
        }
    }
    texts
}

impl<D: ManagerHandle> Service<D> {
    /// Answers a call on this manager. A change whose audit entry cannot be committed is not made.
    pub(super) async fn answer_audited(
        &self,
        asker: &Asker,
        call: Call,
        notice: &str,
    ) -> Result<Answer, ApiError> {
        let Some((action, cluster, details)) = call.change(&self.handle.group()) else {
            return self.answer(asker, call, notice).await;
        };
        // A request with a mistyped name must not push real entries out of the log.
        if !matches!(
            call,
            Call::ClusterApply(_) | Call::GroupChange(_) | Call::Access(_) | Call::Secrets(_)
        ) {
            self.known(&cluster.as_str().into())?;
        }
        let texts = match call {
            Call::ClusterApply(_) => packed(&details),
            _ => vec![shortened(&details, NOTE)],
        };
        let (cluster, details) = (shortened(&cluster, NOTE), shortened(&details, NOTE));
        tracing::info!(by = ?asker.name, action, ?cluster, ?details, "an operator asks for a change");
        // A group in an older format can still change its members. The line in the leader's log is then the only record.
        if matches!(call, Call::GroupChange(_)) && !self.has_format(GroupState::SUPPORTED).await {
            return self.answer(asker, call, notice).await;
        }
        let mut numbers = Vec::new();
        for details in texts {
            let (by, action, cluster) = (asker.name.clone(), action.into(), cluster.clone());
            let entry =
                AuditEntry { wall_ms: wall_ms(), by, action, cluster, details, error: None };
            let Reply::Version { version } =
                self.propose(Command::Access { change: AccessChange::Record { entry } }).await?
            else {
                return Err(ApiError::mismatch());
            };
            numbers.push(version);
        }
        let begins_routine = matches!(&call, Call::Job(ask) if super::job::kind_of(ask).is_some());
        let answer = self.answer(asker, call, notice).await;
        let failure = match &answer {
            Err(error) => Some(error.message.clone()),
            Ok(Answer::Document(document)) if action == "rejoin" && document.exit_code != 0 => {
                Some(REFUSED.into())
            }
            Ok(Answer::Document(document)) if begins_routine => {
                serde_json::from_str::<JobDocument>(&document.json).ok().and_then(|it| it.error)
            }
            Ok(_) => None,
        };
        self.record_failure(&numbers, failure).await;
        let Ok(Answer::Progress(updates)) = answer else { return answer };
        let service = self.clone();
        Ok(Answer::Progress(Box::pin(updates.and_then(move |update| {
            let (service, numbers) = (service.clone(), numbers.clone());
            async move {
                let failure = match update.end() {
                    End::Refused => Some(REFUSED.into()),
                    End::Aborted | End::Unrouted => Some(update.sentence.clone()),
                    End::Unspecified | End::Promoted | End::Superseded => None,
                };
                service.record_failure(&numbers, failure).await;
                Ok(update)
            }
        }))))
    }

    async fn record_failure(&self, numbers: &[u64], error: Option<String>) {
        let Some(error) = error else { return };
        for &number in numbers {
            let change = AccessChange::RecordFailure { number, error: shortened(&error, NOTE) };
            if let Err(cause) = self.handle.propose(Command::Access { change }).await {
                tracing::warn!(number, %cause, "the audit log lacks the failure of this call");
            }
        }
    }

    pub(super) fn audit(&self) -> Result<Document, ApiError> {
        let line = |(number, entry): &(u64, AuditEntry)| {
            let AuditEntry { wall_ms, by, action, cluster, details, error } = entry.clone();
            AuditLine { number: *number, wall_ms, by, action, cluster, details, error }
        };
        let entries = self.handle.group().access.audit.iter().map(line).collect();
        document(&AuditDocument { format: FORMAT, entries }, 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_keys_take_several_entries_and_none_is_cut() {
        let keys = |count| Vec::from_iter((0..count).map(|n| format!("policy.key{n}: 1 -> 2")));
        let texts = packed(&keys(60).join("\n"));
        assert!(texts.iter().all(|it| it.len() <= Access::TEXT));
        assert_eq!(texts.join("; "), keys(60).join("; "));
        let texts = packed(&keys(6000).join("\n"));
        assert!(texts.len() == MOST_ENTRIES && texts[MOST_ENTRIES - 1].ends_with(" more keys"));
    }
}
