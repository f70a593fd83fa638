//! What a host shows of a primary's mysqld that has stopped answering (docs/internals/safety-argument.md, "The tail").

use super::{Micros, Mono, ServerName};

/// The longest gap between two signs that a primary's commits wait. An operator may have released them during a longer one.
const WATCH: Micros = Micros(3_000_000);

/// A host's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Process {
    Running,
    /// SIGSTOP or a debugger keeps it from running.
    Stopped,
    /// It has ended, and has not closed its binlog.
    Killed,
    /// It has ended, and has closed its binlog.
    ShutDown,
    /// It has ended, and the host shows no binlog.
    Gone,
}

/// What a host says about its mysqld, which does not answer the managers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    /// systemd is starting it, or is about to.
    Starting,
    Running,
    /// It does not run, and nothing starts it.
    Ended,
    /// The host has not answered.
    Unknown,
}

/// What the host's answers show since the primary's last answer over SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// mysqld has crashed while its commits waited.
    Crashed,
    /// mysqld has stood still since its commits waited.
    Stopped,
    /// mysqld runs, and no manager sees its settings.
    Running,
    /// No manager has watched mysqld until now, or until its end.
    Unwatched,
    /// A shutdown has begun, which answers OK to waiting commits.
    Releasing,
}

/// What a manager knows beside the host's answer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Signs {
    /// When its last answered probe of the primary began.
    pub answered_at: Option<Mono>,
    /// The primary's port has refused a connection since then.
    pub is_refused: bool,
    /// A fence may have killed mysqld.
    pub is_fenced: bool,
}

/// The leader's questions to the host of one silent primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessWatch {
    pub server: ServerName,
    /// When the first question began.
    pub since: Mono,
    /// When the newest question began.
    pub asked_at: Mono,
    /// That question has no answer yet.
    pub is_asking: bool,
    /// `None`: the host has not answered yet, or its last answer was an error.
    pub finding: Option<Finding>,
    /// When the host last showed a stopped process.
    stopped_at: Option<Mono>,
}

impl ProcessWatch {
    /// The first question has begun.
    pub fn new(server: ServerName, now: Mono) -> Self {
        Self { server, since: now, asked_at: now, is_asking: true, finding: None, stopped_at: None }
    }

    /// Whether no later answer can change the finding.
    pub fn is_final(&self) -> bool {
        matches!(self.finding, Some(Finding::Crashed | Finding::Unwatched | Finding::Releasing))
    }

    /// Takes the end of the newest question. `None`: the host has not answered.
    pub fn record(&mut self, answer: Option<Process>, signs: Signs, now: Mono) {
        let is_watched =
            signs.answered_at.max(self.stopped_at).is_some_and(|it| now.since(it) <= WATCH);
        self.is_asking = false;
        self.finding = answer.map(|answer| match answer {
            Process::ShutDown => Finding::Releasing,
            // A shutdown closes the port first.
            Process::Running if signs.is_refused => Finding::Releasing,
            Process::Killed if is_watched && !signs.is_fenced => Finding::Crashed,
            Process::Stopped if is_watched && !signs.is_refused => Finding::Stopped,
            Process::Running if is_watched => Finding::Running,
            Process::Running | Process::Stopped | Process::Killed | Process::Gone => {
                Finding::Unwatched
            }
        });
        if self.finding == Some(Finding::Stopped) {
            self.stopped_at = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The finding after these answers, each so many milliseconds after the primary's last answer.
    fn finding(signs: Signs, answers: &[(u64, Option<Process>)]) -> Option<Finding> {
        let mut watch = ProcessWatch::new("db1".into(), Mono(0));
        let signs = Signs { answered_at: Some(Mono(0)), ..signs };
        answers.iter().for_each(|(ms, answer)| watch.record(*answer, signs, Mono(ms * 1000)));
        watch.finding
    }

    #[test]
    fn end_counts_as_a_crash_only_directly_after_an_answer_and_before_any_fence() {
        let killed = |ms, signs| finding(signs, &[(ms, Some(Process::Killed))]);
        assert_eq!(killed(600, Signs::default()), Some(Finding::Crashed));
        assert_eq!(killed(20_000, Signs::default()), Some(Finding::Unwatched));
        assert_eq!(
            killed(600, Signs { is_fenced: true, ..Signs::default() }),
            Some(Finding::Unwatched)
        );
        assert_eq!(
            finding(Signs::default(), &[(600, Some(Process::Gone))]),
            Some(Finding::Unwatched)
        );
    }

    #[test]
    fn process_behind_a_closed_port_is_shutting_down() {
        let refused = Signs { is_refused: true, ..Signs::default() };
        assert_eq!(finding(refused, &[(600, Some(Process::Running))]), Some(Finding::Releasing));
        assert_eq!(
            finding(refused, &[(20_000, Some(Process::ShutDown))]),
            Some(Finding::Releasing)
        );
    }

    #[test]
    fn only_a_stopped_process_stays_watched() {
        let each_second = |answer| Vec::from_iter((1..9).map(|it| (it * 1000, Some(answer))));
        assert_eq!(
            finding(Signs::default(), &each_second(Process::Stopped)),
            Some(Finding::Stopped)
        );
        assert_eq!(
            finding(Signs::default(), &each_second(Process::Running)),
            Some(Finding::Unwatched)
        );
        let gap = [(1000, Some(Process::Stopped)), (3000, None), (6000, Some(Process::Stopped))];
        assert_eq!(finding(Signs::default(), &gap), Some(Finding::Unwatched));
    }
}
