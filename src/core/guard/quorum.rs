//! The next action of a guard in `quorum` mode. No proof rests on this guard, so it needs no lease and no watchdog.

use super::isolation::{Ackers, Isolation};
use crate::{
    model::{GtidSet, Mono, ServerFacts},
    state::Word,
};

/// The primary's dump threads that serve an acker's account. Such a thread outlives a partition by many minutes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dumps {
    /// The peer's host does not confirm the packets of these threads. An idle primary sends heartbeats.
    pub silent: u32,
    /// The other threads.
    pub heard: u32,
}

/// A probe of the guard's server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    is_writable: bool,
    /// `None`: the server is a replica, or its commits can end without an acknowledgement.
    ackers: Option<Ackers>,
    /// Commits wait on a server without `offline_mode`. A `KILL` could answer OK to them.
    has_fragile_waits: bool,
    executed: GtidSet,
}

impl Probe {
    /// Reduces the facts to those that the guard needs.
    pub fn of(facts: &ServerFacts, dumps: Dumps) -> Self {
        let is_writable = facts.is_writable();
        let semi_sync = facts.semi_sync.as_ref();
        let waits =
            semi_sync.filter(|it| !facts.replica_is_running() && (it.is_armed(1) || !is_writable));
        let ackers = waits.map(|it| Ackers {
            // An acker with an unknown account counts as live. A silent thread may serve a replica without semi-sync.
            live: it.clients.saturating_sub(dumps.silent).max(dumps.heard.min(it.clients)),
            needed: it.acks.max(1),
        });
        let has_fragile_waits =
            !facts.has_offline_mode() && semi_sync.is_some_and(|it| it.waiting > 0);
        Self { is_writable, ackers, has_fragile_waits, executed: facts.executed.clone() }
    }
}

/// An action on the guard's server. None of them changes semi-sync, so no waiting commit gets OK.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Drop the VIPs, disconnect the clients, and refuse their logins.
    Close,
    /// Drop the VIPs, and end mysqld with SIGKILL. Its unit may start it again, as after any crash.
    Kill,
    /// Let clients log in again. Only the managers make a server writable.
    Undo {
        /// Take the writer VIP again.
        takes_vip: bool,
    },
}

/// What a guard must still know after its restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    /// The managers' last answer named this server as the primary.
    pub is_primary: bool,
    /// The guard has begun an action that it has not undone.
    pub has_acted: bool,
    /// The server took writes before that action. The managers then make it writable again, if it is still the primary.
    pub has_closed: bool,
}

/// The state of one guard.
#[derive(Clone, Debug)]
pub struct Watcher {
    /// The guard stores them before each action.
    pub marks: Marks,
    isolation: Isolation,
    /// The answer to the last question.
    word: Option<Word>,
    executed: Option<GtidSet>,
    /// Whether the last `Close` succeeded; `None`: none has run since the server or the answer changed.
    closed: Option<bool>,
}

impl Watcher {
    /// A guard that starts now.
    pub fn new(now: Mono, marks: Marks) -> Self {
        Self { marks, isolation: Isolation::since(now), word: None, executed: None, closed: None }
    }

    /// Notes the managers' answer, and whether it names this server as the primary; `None`: no majority answered.
    pub fn hear(&mut self, now: Mono, answer: Option<(Word, bool)>) {
        self.word = answer.map(|(word, _)| word);
        self.marks.is_primary = answer.map_or(self.marks.is_primary, |(_, is_primary)| is_primary);
        if self.is_confirmed() {
            (self.isolation, self.closed) = (Isolation::since(now), None);
        }
    }

    /// A server that the managers have replaced is not confirmed, because they may have no route to its host.
    fn is_confirmed(&self) -> bool {
        matches!(self.word, Some(Word::Held | Word::Unwanted))
    }

    /// Whether no action can be due, whatever a probe finds.
    pub fn is_calm(&self) -> bool {
        self.is_confirmed() && !self.marks.has_acted
    }

    /// The action after this probe; `None` as the probe: the server did not answer.
    pub fn next(&mut self, now: Mono, probe: Option<Probe>) -> Option<Action> {
        let Some(Probe { is_writable, ackers, has_fragile_waits, executed }) = probe else {
            self.isolation.count(now, None);
            // mysqld may restart, and then lets clients in again.
            self.closed = None;
            return None;
        };
        let Marks { is_primary, has_acted, has_closed } = self.marks;
        if self.is_confirmed() {
            let awaits_managers = has_closed && is_primary && !is_writable;
            let takes_vip = is_primary && is_writable && self.word == Some(Word::Held);
            return (has_acted && !awaits_managers).then_some(Action::Undo { takes_vip });
        }
        let has_committed = self.executed.as_ref().is_some_and(|before| *before != executed);
        self.executed = Some(executed);
        // A primary that has restarted is read-only, and its host still has the VIP.
        let serves = is_writable || is_primary && self.word.is_none();
        self.isolation.count(now, ackers.filter(|_| serves && !has_committed));
        if !self.isolation.is_isolated() || self.closed == Some(true) && !is_writable {
            return None;
        }
        self.marks = Marks { is_primary, has_acted: true, has_closed: has_closed || is_writable };
        let resists = is_writable && self.closed == Some(false);
        Some(if has_fragile_waits || resists { Action::Kill } else { Action::Close })
    }

    /// Notes the end of an action.
    pub fn end(&mut self, action: Action, has_succeeded: bool) {
        match action {
            Action::Close => {
                self.closed = Some(has_succeeded);
                if has_succeeded {
                    // An operator who opens the server again gives its ackers the time to connect.
                    self.isolation.count(Mono(0), None);
                }
            }
            Action::Undo { .. } if has_succeeded => {
                self.marks = Marks { is_primary: self.marks.is_primary, ..Marks::default() };
            }
            Action::Kill | Action::Undo { .. } => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fixture::primary_facts, model::SemiSync};

    const HEARD: Dumps = Dumps { silent: 0, heard: 2 };
    const SILENT: Dumps = Dumps { silent: 2, heard: 0 };
    const PRIMARY: Option<(Word, bool)> = Some((Word::Held, true));

    fn primary(change: impl FnOnce(&mut SemiSync)) -> ServerFacts {
        let mut semi_sync = SemiSync {
            source_enabled: true,
            after_sync: true,
            wait_no_replica: true,
            timeout_ms: SemiSync::LONGEST_MS,
            clients: 2,
            acks: 1,
            ..SemiSync::default()
        };
        change(&mut semi_sync);
        ServerFacts {
            version: "8.4.0".into(),
            semi_sync: Some(semi_sync),
            ..primary_facts(1, GtidSet::default())
        }
    }

    struct Run(Watcher, u64);

    impl Run {
        fn new() -> Self {
            let mut watcher = Watcher::new(Mono(0), Marks::default());
            watcher.hear(Mono(0), PRIMARY);
            Self(watcher, 0)
        }

        /// The first action within 20 s.
        fn act(
            &mut self,
            answer: Option<(Word, bool)>,
            facts: &ServerFacts,
            dumps: Dumps,
        ) -> Option<Action> {
            (0..20).find_map(|_| {
                self.1 += 1_000_000;
                self.0.hear(Mono(self.1), answer);
                self.0.next(Mono(self.1), Some(Probe::of(facts, dumps)))
            })
        }
    }

    #[test]
    fn guard_acts_only_without_both_the_managers_and_the_ackers() {
        let act = |answer, facts: ServerFacts, dumps| Run::new().act(answer, &facts, dumps);
        let close = Some(Action::Close);
        assert_eq!(act(None, primary(|_| {}), HEARD), None);
        assert_eq!(act(PRIMARY, primary(|_| {}), SILENT), None);
        assert_eq!(act(None, primary(|_| {}), SILENT), close);
        assert_eq!(act(None, primary(|it| it.clients = 0), Dumps::default()), close);
        assert_eq!(act(None, primary(|_| {}), Dumps::default()), None, "unknown accounts");
        assert_eq!(act(None, primary(|it| it.source_enabled = false), SILENT), None);
        assert_eq!(act(None, primary(|it| it.timeout_ms = 10_000), SILENT), None);
        assert_eq!(act(None, primary(|it| it.wait_no_replica = false), SILENT), None);
        let local_witness = Dumps { silent: 3, heard: 1 };
        assert_eq!(act(None, primary(|it| (it.clients, it.acks) = (4, 2)), local_witness), close);
        assert_eq!(act(None, primary(|it| it.clients = 1), local_witness), None);
        assert_eq!(act(Some((Word::Former, false)), primary(|_| {}), SILENT), close);
    }

    #[test]
    fn guard_undoes_its_action_after_the_managers_have_opened_the_primary() {
        let (mut run, open) = (Run::new(), primary(|_| {}));
        let offline = ServerFacts { offline: true, ..open.clone() };
        assert_eq!(run.act(None, &open, SILENT), Some(Action::Close));
        run.0.end(Action::Close, true);
        assert_eq!(run.act(None, &offline, SILENT), None);
        assert_eq!(run.act(PRIMARY, &offline, SILENT), None);
        assert!(run.0.marks.has_closed);
        let undo = Action::Undo { takes_vip: true };
        assert_eq!(run.act(PRIMARY, &open, HEARD), Some(undo));
        run.0.end(undo, true);
        assert!(run.0.is_calm() && !run.0.marks.has_closed);
    }

    #[test]
    fn restarted_primary_is_closed_but_not_reported_as_made_read_only() {
        let restarted = ServerFacts { read_only: true, ..primary(|it| it.clients = 0) };
        let mut run = Run::new();
        assert_eq!(run.act(None, &restarted, Dumps::default()), Some(Action::Close));
        assert!(!run.0.marks.has_closed);
        assert_eq!(run.act(PRIMARY, &restarted, HEARD), Some(Action::Undo { takes_vip: false }));
        assert_eq!(run.act(Some((Word::Former, false)), &restarted, SILENT), None);
        assert_eq!(run.act(None, &restarted, SILENT), None);
    }

    #[test]
    fn mysqld_is_killed_if_it_resists_or_if_commits_wait_on_mariadb() {
        let waiting = primary(|it| it.waiting = 1);
        let mariadb = ServerFacts { version: "10.11.6-MariaDB".into(), ..waiting.clone() };
        assert_eq!(Run::new().act(None, &mariadb, SILENT), Some(Action::Kill));
        let mut run = Run::new();
        assert_eq!(run.act(None, &waiting, SILENT), Some(Action::Close));
        run.0.end(Action::Close, false);
        assert_eq!(run.act(None, &waiting, SILENT), Some(Action::Kill));
    }
}
