//! The input and output of a decision. The input is the replicated state, fresh probes, votes, running steps and the
//! time. `run` or the simulator builds it for every tick and does not keep it.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};

use crate::{
    model::{
        Actor, ApplyRate, Audit, BinlogServer, ClusterName, Epoch, GtidSet, Hearing, Known, Logs,
        ManagerId, Micros, Mono, Observation, PowerAudit, Progress, PublishOrder, PublisherStatus,
        ReceiveRate, Receiver, Route, ServerFacts, ServerName, StepId, StepRecord, Survey,
        Switchover, Tally, Term, Token, WitnessCommand, WitnessDefinition, WitnessFacts,
        process::ProcessWatch,
    },
    ports::Place,
    state::{ClusterState, Command, GroupState},
};

/// An operator's request for a failover or a switchover, waiting for the evidence that decides it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorRequest {
    /// The requester.
    pub actor: Actor,
    /// The requested candidate.
    pub wanted: Option<ServerName>,
    /// The operator asserts that the old primary is dead.
    pub asserted_dead: bool,
    /// The last-failover interval is waived.
    pub interval_waived: bool,
    /// The new primary is to be left read-only.
    pub leaves_read_only: bool,
    /// The operator accepts that the failover may lose acknowledged writes.
    pub accepts_loss: bool,
    /// The options of a switchover; `None`: the request is for a failover.
    pub switchover: Option<Switchover>,
}

impl OperatorRequest {
    /// A switchover with the default options.
    pub(crate) fn switchover(actor: Actor, wanted: Option<ServerName>) -> Self {
        let deadline_ms = Switchover::DEADLINE;
        Self {
            actor,
            wanted,
            asserted_dead: false,
            interval_waived: false,
            leaves_read_only: false,
            accepts_loss: false,
            switchover: Some(Switchover {
                deadline_ms,
                leaves_old: false,
                cuts: false,
                long_s: None,
            }),
        }
    }
}

/// What this manager sees of one cluster.
#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    /// The newest probe of each server.
    pub observations: BTreeMap<ServerName, Observation>,
    /// The newest probe of each witness.
    pub witnesses: BTreeMap<ServerName, WitnessProbe>,
    /// Newest audit of each server; missing: none yet.
    pub audits: BTreeMap<ServerName, Audit>,
    /// The addresses behind the host name of each server and witness. A name of this manager's own machine also has 127.0.0.1.
    pub resolved: BTreeMap<ServerName, BTreeSet<IpAddr>>,
    /// The recent changes of replication accounts, which those audits may not show yet.
    pub account_changes: crate::model::AccountChanges,
    /// Whether each server still receives from the primary, as this manager judges.
    pub hearing: BTreeMap<ServerName, Hearing>,
    /// The ackers whose relay logs are known to be intact: they have not restarted since this manager saw them
    /// acknowledge with no transaction missing.
    pub vouched: BTreeSet<ServerName>,
    /// Why the primary's commits did not wait for acknowledgements as agreed, at this manager's last probe. No acker
    /// counts as intact then.
    pub unarmed: Option<String>,
    /// The transactions that this manager has seen committed on the primary.
    pub committed: GtidSet,
    /// The transactions of each replica and witness that the running primary was seen to lack. No set is empty.
    pub surplus: BTreeMap<ServerName, GtidSet>,
    /// The transactions of other origins that an operator has removed from the running primary's history.
    pub dropped: GtidSet,
    /// On MariaDB: the transactions that two witnesses of this primary were seen to hold. Their commits need no further copy.
    pub paired: GtidSet,
    /// The changes by a person that this manager has seen and that are not on record yet, each with its time.
    pub interferences: BTreeMap<ServerName, (crate::model::Interference, Mono)>,
    /// The servers whose applier this manager has seen fail, each with [`crate::model::RowsDoubt::errors`] at that time. The
    /// error is on record once that number differs.
    pub applier_errors: BTreeMap<ServerName, u32>,
    /// The holds that this manager has seen, and that are not on record yet.
    pub holds: BTreeMap<ServerName, crate::model::Hold>,
    /// The epoch and the presence of an attempt at the last probe, and since when this manager has seen them so. An older probe
    /// may show the roles from before a failover.
    pub stage: Option<((crate::model::Epoch, bool), Mono)>,
    /// The last answer of each server whose newest probe has failed.
    pub last_answers: BTreeMap<ServerName, ServerFacts>,
    /// When the last answered probe of each server began.
    pub answered_at: BTreeMap<ServerName, Mono>,
    /// What the primary's host has told this leader since the primary's last answer.
    pub process: Option<ProcessWatch>,
    /// When this manager last saw that a client had run `KILL` on a MariaDB primary.
    pub killed_at: Option<Mono>,
    /// Since when each server was not seen to acknowledge the primary's commits.
    pub absent: BTreeMap<ServerName, Mono>,
    /// Since when each replica has not been seen replicating closely enough for readers.
    pub stale_since: BTreeMap<ServerName, Mono>,
    /// Since when sessions wait on the primary while nothing is committed.
    pub stuck: Option<Mono>,
    /// The leader's newest tally; ages are as of [`View::now`].
    pub tally: Option<Tally>,
    /// What each manager has added to its newest vote.
    pub sights: BTreeMap<ManagerId, crate::model::Sight>,
    /// How long ago this or another manager began to suspect the primary; `None`: this manager knows of no suspicion.
    pub doubt: Option<Micros>,
    /// When the leader first asked for votes on the current suspicion.
    pub asked_at: Option<Mono>,
    /// When the leader last asked for votes.
    pub last_ask: Option<Mono>,
    /// Steps that this leader runs right now, and since when.
    pub running: BTreeMap<StepId, Mono>,
    /// The progress of long-running steps, and the time from which it is measured.
    pub amounts: BTreeMap<StepId, Progress>,
    /// When this manager saw the last run of a step end.
    pub ended: BTreeMap<StepId, Mono>,
    /// When this manager saw the open attempt's record change last, or a step report progress, or when
    /// it began to lead.
    pub progress_at: Mono,
    /// When this manager saw the open attempt begin; `None`: it did not see that.
    pub opened_at: Option<Mono>,
    /// The newest attempt that this manager saw begin, and when. It is kept after the attempt has ended.
    pub last_opened: Option<(Epoch, Mono)>,
    /// When this manager saw an attempt being undone last.
    pub aborted_at: Option<Mono>,
    /// An operator's pending request.
    pub request: Option<OperatorRequest>,
    /// A caller waits for a check of the sessions on the primary.
    pub is_survey_wanted: bool,
    /// The newest session check: when it began, and its result.
    pub survey: Option<(Mono, Result<Survey, String>)>,
    /// When the last session check began.
    pub last_survey: Option<Mono>,
    /// The servers that would be writable after a restart, according to their last probe.
    pub start_open: BTreeSet<ServerName>,
    /// The fenced servers whose unit an operator, a package or a boot has tried to start.
    pub skipped_starts: BTreeSet<ServerName>,
    /// The servers whose hosts say that the last start of mysqld has failed: when this leader asked, and that start's first error.
    pub failed_starts: BTreeMap<ServerName, (Mono, String)>,
    /// When this leader last asked the host of a server that does not answer, and the answer.
    pub lives: BTreeMap<ServerName, (Mono, crate::model::process::Life)>,
    /// When this manager last saw the primary writable.
    pub seen_writable: Option<Mono>,
    /// The start time of its mysqld then.
    pub writable_start: Option<u64>,
    /// Names a manager outside this group that holds MHA's lock on the primary, or MHA's failover lock on another
    /// server, as of the last successful check.
    pub rival: Option<String>,
    /// The holder of MHA's lock on the primary is a manager of another Conclave group.
    pub is_rival_a_group: bool,
    /// A server has the marker of a later group, which has taken the cluster over from this one.
    pub is_taken_over: bool,
    /// This manager has not checked that lock since its start, since it got the cluster, or since it reached no server.
    pub awaits_lock_check: bool,
    /// The UUID of the server that answers at each VIP, or why no server answers; missing: not probed.
    pub vips: BTreeMap<String, Result<String, String>>,
    /// The earlier probes of each VIP. A step that may move a VIP empties `vips`, and leaves these.
    pub vip_histories: BTreeMap<String, crate::model::VipHistory>,
    /// The leader's comparisons of each publisher's destination; missing: not compared yet.
    pub publishers: BTreeMap<String, PublisherStatus>,
    /// The proxies that report to this manager.
    pub proxies: crate::model::Proxies,
    /// When each server's host was checked for the prerequisites of binlog recovery, and which are absent; missing: not
    /// checked yet.
    pub disks: BTreeMap<ServerName, (Mono, Result<(), String>)>,
    /// Whether this manager is logged in to each server's host, or why not; missing: not tried yet.
    pub logins: BTreeMap<ServerName, Result<(), String>>,
    /// When this manager began its last finished login to the host of a former primary that had just returned.
    pub relogins: BTreeMap<ServerName, Mono>,
    /// The hosts that have answered the last login, with another host key or with a refusal of the account.
    pub denied_logins: BTreeSet<ServerName>,
    /// When this manager sent an SSH keepalive to the host of a suspected primary, while it is unanswered.
    pub silent_hosts: BTreeMap<ServerName, Mono>,
    /// When this manager last may have granted a lease to each server's guard.
    pub granted: BTreeMap<ServerName, Mono>,
    /// The passwords and scripts that this manager lacks for the cluster.
    pub lacks: BTreeSet<String>,
    /// Since when this manager has failed to use each route.
    pub lost: BTreeMap<Route, Mono>,
    /// When each route last worked again after an outage of at least [`FRESH`].
    pub regained: BTreeMap<Route, Mono>,
    /// The servers that answered this manager's newest probe.
    pub contacts: BTreeMap<ServerName, Contact>,
    /// How fast each replica applies its backlog.
    pub apply_rates: BTreeMap<ServerName, ApplyRate>,
    /// How fast each replica receives while it is behind another one.
    pub receive_rates: BTreeMap<ServerName, ReceiveRate>,
    /// The last panic in this manager's work for each server (`None`: for the whole cluster), and its time.
    pub panics: BTreeMap<Option<ServerName>, (Mono, String)>,
    /// The last command that was too large for the Raft log, in words, and its time.
    pub oversized: Option<(Mono, String)>,
}

/// One manager's probe of one witness.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WitnessProbe {
    /// When the probe began.
    pub at: Mono,
    pub seen: Result<WitnessFacts, String>,
}

/// How a server answers this manager's probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Contact {
    /// Every probe since this time has been answered.
    pub since: Mono,
    /// The duration of the newest probe.
    pub took: Micros,
}

/// The input of one tick.
#[derive(Clone, Debug)]
pub struct View {
    /// This manager.
    pub me: ManagerId,
    /// The term in which this manager leads; `None`: it does not.
    pub term: Option<Term>,
    /// All Raft voters.
    pub voters: BTreeSet<ManagerId>,
    /// The newest format of the log that all managers are known to read.
    pub format: u32,
    /// The agreed state.
    pub group: Arc<GroupState>,
    /// Now, on this manager's clock.
    pub now: Mono,
    /// When this manager's own loop last stalled, and for how long.
    pub stalled: Option<(Mono, Micros)>,
    /// This manager's timing of the last-failover intervals.
    pub intervals: crate::model::Stopwatches,
    /// When this manager began to lead. On a follower: when it ceased to lead, or started.
    pub leads_since: Mono,
    /// When this manager last transferred leadership, or tried to.
    pub handed_at: Option<Mono>,
    /// Milliseconds since 1970. No proof of safety reads this clock.
    pub wall_ms: u64,
    /// This manager's observations of each cluster.
    pub clusters: BTreeMap<ClusterName, ClusterView>,
}

/// The last transactions of a primary that a switchover is making read-only. A replica receives them before its
/// receiver is stopped. Only the step that blocks writes knows which transactions these are: other sessions see
/// `super_read_only` on while commits are still running (verified on a real server).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastWrites {
    /// The step that makes the primary read-only.
    pub closing: StepId,
    /// The replica must also have executed them.
    pub executed: bool,
}

/// A step to be run now, with all it needs to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepOrder {
    /// The fencing token, for the check on the host and for the lock on the server.
    pub token: Token,
    /// The step as recorded.
    pub record: StepRecord,
    /// The server it acts on.
    pub place: Place,
    /// The server's UUID; `None`: it was never seen.
    pub uuid: Option<String>,
    /// The other servers of the cluster.
    pub others: BTreeMap<ServerName, Place>,
    /// The current primary.
    pub primary: Option<ServerName>,
    /// The revoked servers. No replica may read from them any more.
    pub revoked: BTreeSet<ServerName>,
    /// The transactions to wait for before the receiver is stopped; `None`: none.
    pub last_writes: Option<LastWrites>,
    /// The part of a dead server's binary log that the stopped servers have, for a step that reads that log.
    pub known: Known,
    /// The history of the binary logs of servers without GTIDs.
    pub logs: Logs,
    /// The UUIDs of former primaries whose binary logs are unchanged. A replica whose position is in one of these logs
    /// may continue to read there.
    pub readable: BTreeSet<String>,
    /// The server was outside the cluster and rejoins now. Without GTIDs, only a rebuilt server rejoins.
    pub is_new: bool,
    /// Longest time without progress.
    pub deadline: Micros,
    /// When this leader saw the attempt begin.
    pub opened_at: Option<Mono>,
    /// The step is a repair task. No attempt waits for it, and no fence came before it.
    pub is_repair: bool,
    /// The old primary is alive, and this attempt has made it read-only.
    pub is_handover: bool,
    /// A hook was called for this server's promotion. It may have made the server writable, or changed more.
    pub is_scripted: bool,
    /// The filters that keep transactions out of the donor's binary log, unlike on other replicas; `None`: there are
    /// none, or there is no donor.
    pub donor_filters: Option<String>,
    /// The server's SSH login was found to lead to a host that does not run it.
    pub is_on_other_host: bool,
    /// The server is a replaced candidate, and may have been made writable.
    pub was_replaced: bool,
    /// What policy and the record allow this step.
    pub step_options: StepOptions,
    /// The listing, for a step that writes to a publisher.
    pub publish: Option<Box<PublishOrder>>,
}

/// Where a step may differ from its usual course.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepOptions {
    /// Errant transactions with which the server may follow its source.
    pub errant: GtidSet,
    /// The tool that rebuilds the server.
    pub copier: crate::model::Copier,
    /// Whether a copy may overwrite the server's data.
    pub old_data: crate::model::OldData,
    /// The size of the donor's tables, if an audit has added them up.
    pub donor_bytes: Option<u64>,
    /// The server's files and a copy may have begun to change places.
    pub may_be_swapped: bool,
    /// A rebuild hook has begun on the server, and has not succeeded.
    pub has_run_hook: bool,
    /// The failover that has replaced the server as the primary, for its demotion and its examination.
    pub succession: Option<Box<crate::model::rewind::Succession>>,
    /// See [`crate::model::Traits::waits_since`].
    pub waits_since: Option<u64>,
    /// The identity that a cut of the binlog gives to the server.
    pub next_identity: Option<String>,
    /// See [`crate::state::ClusterState::skipped_by`].
    pub skipped: GtidSet,
    /// A new primary keeps its replication settings.
    pub keeps_source: bool,
    /// A stopped applier is started: policy says so, or an earlier step may have stopped it.
    pub starts_applier: bool,
    /// The policy `start_appliers` lets an attempt start an applier that a person has stopped.
    pub overrides_stop: bool,
    /// An earlier run has failed at a person's hold. If the applier is still stopped, this run leaves it so.
    pub was_found_held: bool,
    /// A person holds the applier, and this step must not start it.
    pub is_held: bool,
    /// No step of the managers has stopped the server's receiver. If it is stopped, it stays stopped.
    pub keeps_receiver: bool,
    /// The mode does not rest on counting stopped ackers.
    pub is_uncounted: bool,
    /// The last audit found the global read lock on the server.
    pub is_read_locked: bool,
    /// The attempt that is being undone has pointed the server at this replica.
    pub donor: Option<ServerName>,
    /// The step number that the host's turnstile is shown for relay logs; `None`: the step's own.
    pub host_seq: Option<u64>,
    /// The server's declared relays that are healthy members. It may go on replicating from one of them.
    pub relays: BTreeSet<ServerName>,
    /// See [`crate::state::Member::is_unflushed`].
    pub is_unflushed: bool,
    /// The fence has confirmed that the old primary's host holds no VIP, or is about to. No step then waits to find
    /// another holder.
    pub are_vips_released: bool,
    /// The events and outside channels that move with the primary's role. No step touches any others.
    pub duties: crate::model::Duties,
    /// MariaDB: the appliers of an acker that a switchover is about to move. Its relay log is intact only while they run.
    pub applier_ids: Vec<u64>,
    /// The server is known to have tables that cannot roll back.
    pub has_nontransactional_tables: bool,
    /// The donor has errant transactions that the server must not execute.
    pub is_donor_errant: bool,
    /// The donor of a rebuild has only transactional tables, by an audit or by an operator's word.
    pub is_donor_transactional: bool,
    /// The server's GTIDs say nothing about its rows, so only a completed clone ends its rebuild.
    pub needs_copy: bool,
    /// The server may be promoted, and replicas would wait while it searches its large binary log file.
    pub rotates_log: bool,
    /// The server's source refuses its stored password, and accepts this manager's.
    pub renews_password: bool,
    /// An operator has drained this member.
    pub is_drained: bool,
    /// The cluster's witnesses.
    pub witnesses: BTreeMap<ServerName, WitnessDefinition>,
    /// The order of a step on a witness.
    pub command: Option<Box<WitnessCommand>>,
    /// The witness from which this run of a binlog recovery fetches.
    pub holder: Option<ServerName>,
}

/// An action that a tick asks for. `run` performs it, in one `match`.
#[derive(Clone, Debug, PartialEq)]
pub enum Move {
    /// Send a fresh nonce to all managers and collect their votes.
    Ask {
        /// The cluster.
        cluster: ClusterName,
        /// The primary asked about.
        primary: ServerName,
    },
    /// Check the sessions on the primary.
    Survey {
        /// The primary's endpoint.
        place: Box<Place>,
    },
    /// Ask the host of a silent primary about its mysqld.
    AskHost {
        /// The primary.
        place: Box<Place>,
    },
    /// Commit a command.
    Propose {
        /// The command.
        command: Box<Command>,
    },
    /// Commit several commands, each sent directly after the previous one. A command is rejected if the previous one
    /// is.
    ProposeInTurn {
        /// The commands.
        commands: Vec<Command>,
    },
    /// Run a step.
    Run {
        /// The step.
        order: Box<StepOrder>,
    },
    /// Send a sentence to the log, to status, and to an operator who waits for an answer.
    Say {
        /// The cluster.
        cluster: ClusterName,
        /// One sentence.
        sentence: String,
        /// The sentence answers the operator's request.
        answers_request: bool,
    },
    /// Let another manager lead.
    HandOver {
        /// Which one.
        to: ManagerId,
        /// One sentence.
        why: String,
    },
}

impl Move {
    pub(super) fn propose(command: Command) -> Self {
        Self::Propose { command: Box::new(command) }
    }
}

/// The greatest age at which a probe counts as fresh.
pub const FRESH: Micros = Micros(2_500_000);

/// Votes are younger than this while their managers answer.
pub const CURRENT_VOTE: Micros = Micros(5_000_000);

impl ClusterView {
    /// Whether an operator waits for the answer to a request or to the dry run of a switchover.
    pub fn is_asked(&self) -> bool {
        self.request.is_some() || self.is_survey_wanted
    }

    /// A server's state, from a probe that began at most `age` ago.
    pub fn facts(&self, server: &ServerName, now: Mono, age: Micros) -> Option<&ServerFacts> {
        let look = self.observations.get(server)?;
        (now.since(look.at) <= age).then_some(look.seen.as_ref().ok()?)
    }

    /// Maps the binlog positions in each probe through the logs of all past primaries.
    pub fn join(&mut self, logs: &Logs) {
        let looks = self.observations.values_mut();
        let answers = looks.filter_map(|look| look.seen.as_mut().ok());
        answers.chain(self.last_answers.values_mut()).for_each(|facts| facts.join(logs));
    }

    /// A server's answer to its newest probe, however old that is. `None`: that probe has failed. This suits a question about
    /// threads or sessions. Settings and transactions outlast a crash, so a question about them needs [`Self::last_answer`].
    pub fn answer_if_up(&self, server: &ServerName) -> Option<&ServerFacts> {
        self.observations.get(server)?.seen.as_ref().ok()
    }

    /// A server's state from its last answer, even if later probes have failed.
    pub fn last_answer(&self, server: &ServerName) -> Option<&ServerFacts> {
        self.answer_if_up(server).or_else(|| self.last_answers.get(server))
    }

    /// The known addresses of a server's host: those behind its name, and those of its interfaces.
    pub(crate) fn addresses_of(&self, server: &ServerName) -> BTreeSet<IpAddr> {
        let host = self.audits.get(server).and_then(|it| it.host.as_ref());
        self.resolved
            .get(server)
            .into_iter()
            .chain(host.map(|it| &it.addresses))
            .flatten()
            .copied()
            .collect()
    }

    /// Whether a server's accounts have changed since the last audit of its setup began, or its XA transactions need another look.
    pub fn is_setup_outdated(&self, server: &ServerName) -> bool {
        let setup = self.audits.get(server).and_then(|it| it.setup.as_ref());
        setup.is_some_and(|(began, own)| {
            let others = self.audits.iter().filter(|it| it.0 != server);
            let mut others = others.filter_map(|it| it.1.setup.as_ref());
            self.account_changes.call_for_audit(server, *began)
                || self.answer_if_up(server).is_some_and(|it| own.is_of_earlier_start(it))
                || !own.survivors.is_empty()
                    && !others.any(|it| own.survivors.is_subset(&it.1.prepared))
        })
    }

    /// The servers that answered a probe that began at most `age` ago.
    pub fn reached(&self, now: Mono, age: Micros) -> BTreeSet<ServerName> {
        let names = self.observations.keys();
        names.filter(|name| self.facts(name, now, age).is_some()).cloned().collect()
    }

    /// A witness's answer to a recent probe.
    pub fn witness(&self, name: &ServerName, now: Mono) -> Option<&WitnessFacts> {
        self.witnesses.get(name).filter(|it| now.since(it.at) <= FRESH)?.seen.as_ref().ok()
    }

    /// The servers, hosts and witnesses that this manager reaches, for its votes.
    pub fn routes(&self, now: Mono) -> BTreeSet<Route> {
        let hosts = self.logins.iter().filter(|(_, login)| login.is_ok());
        let hosts = hosts.map(|(name, _)| Route::Host(name.clone()));
        let witnesses = self.witnesses.keys().filter(|name| self.witness(name, now).is_some());
        let witnesses = witnesses.cloned().map(Route::Witness);
        let switches = self
            .audits
            .iter()
            .filter(|(_, it)| it.power.as_ref().is_some_and(PowerAudit::is_usable));
        self.reached(now, FRESH)
            .into_iter()
            .map(Route::Server)
            .chain(switches.map(|(name, _)| Route::Power(name.clone())))
            .chain(hosts)
            .chain(witnesses)
            .collect()
    }

    /// Records a probe that has just ended.
    pub fn observe(&mut self, look: Observation, now: Mono) {
        self.replace_probe(look, now);
    }

    /// [`Self::observe`]. Returns the server's previous probe.
    pub(crate) fn replace_probe(&mut self, look: Observation, now: Mono) -> Option<Observation> {
        let before = self.observations.remove(&look.server);
        match (before.as_ref().map(|it| &it.seen), &look.seen) {
            (Some(Ok(facts)), Err(_)) => {
                drop(self.last_answers.insert(look.server.clone(), facts.clone()))
            }
            (_, Ok(_)) => drop(self.last_answers.remove(&look.server)),
            (_, Err(_)) => {}
        }
        let server = look.server.clone();
        self.tried(Route::Server(server.clone()), look.seen.is_ok(), now);
        let since = self.contacts.remove(&server).map_or(now, |contact| contact.since);
        if look.seen.is_ok() {
            self.answered_at.insert(server.clone(), look.at);
            self.process.take_if(|it| it.server == server && it.since <= look.at);
            self.contacts.insert(server.clone(), Contact { since, took: now.since(look.at) });
        }
        self.apply_rates.entry(server.clone()).or_default().record(&look);
        self.note_receiver(&look);
        self.observations.insert(server, look);
        before
    }

    /// Compares a receiver with the earlier probes of the other replicas and the witnesses of its source.
    fn note_receiver(&mut self, look: &Observation) {
        let Some(own) = look.seen.as_ref().ok().and_then(|facts| facts.replica.as_ref()) else {
            self.receive_rates.remove(&look.server);
            return;
        };
        let links =
            self.observations.values().filter_map(|it| it.seen.as_ref().ok()?.replica.as_ref());
        let peers =
            links.filter(|it| it.source_uuid == own.source_uuid && it.receiver != Receiver::Off);
        let copies = self.witnesses.values().filter_map(|it| it.seen.as_ref().ok()?.copy.as_ref());
        let copies = copies.filter(|it| it.is_connected && it.source.identity == own.source_uuid);
        let goal = peers
            .map(|it| &it.read_to)
            .chain(copies.map(|it| &it.position))
            .fold(&own.read_to, |goal, it| if it.is_beyond(goal) { it } else { goal });
        self.receive_rates.entry(look.server.clone()).or_default().record(
            look.at,
            &own.read_to,
            goal,
        );
    }

    /// Compares a witness's position with the earlier probes of the other witnesses and the replicas of its primary.
    pub(crate) fn note_witness_position(&mut self, name: &ServerName, probe: &WitnessProbe) {
        let Some(own) =
            probe.seen.as_ref().ok().and_then(|it| it.copy.as_ref()).filter(|it| it.is_connected)
        else {
            self.receive_rates.remove(name);
            return;
        };
        let copies = self.witnesses.values().filter_map(|it| it.seen.as_ref().ok()?.copy.as_ref());
        let ahead = copies.filter(|it| {
            it.is_connected
                && it.source.epoch == own.source.epoch
                && !it.holding.received.is_subset(&own.holding.received)
        });
        let links =
            self.observations.values().filter_map(|it| it.seen.as_ref().ok()?.replica.as_ref());
        let links = links.filter(|it| {
            it.source_uuid == own.source.identity
                && it.receiver == crate::model::Receiver::On
                && !it.retrieved.beyond(&own.holding.received).is_empty()
        });
        let goal = ahead.map(|it| &it.position).chain(links.map(|it| &it.read_to)).fold(
            &own.position,
            |goal, it| {
                if it.is_beyond(goal) { it } else { goal }
            },
        );
        self.receive_rates.entry(name.clone()).or_default().record(probe.at, &own.position, goal);
    }

    /// Records the audit of a server's fence agent. Returns whether it differs from the last one.
    pub fn audit_power(&mut self, server: &ServerName, audit: PowerAudit, now: Mono) -> bool {
        // Management controllers often miss one request, and that must not move the leadership.
        let was_usable = self
            .audits
            .get(server)
            .and_then(|it| it.power.as_ref())
            .is_some_and(PowerAudit::is_usable);
        self.tried(Route::Power(server.clone()), was_usable || audit.is_usable(), now);
        let held = &mut self.audits.entry(server.clone()).or_default().power;
        held.replace(audit) != *held
    }

    /// Records whether a route worked just now. An outage counts from the end of the first failed try. Other managers
    /// need as long to notice it.
    pub fn tried(&mut self, route: Route, is_there: bool, now: Mono) {
        if !is_there {
            self.lost.entry(route).or_insert(now);
        } else if self.lost.remove(&route).is_some_and(|since| now.since(since) >= FRESH) {
            self.regained.insert(route, now);
        }
    }
}

impl View {
    /// Whether a failover or a switchover may have changed the server since its newest probe began. A new probe follows within a
    /// moment, and status draws no conclusion from the old one.
    pub fn predates_change(
        &self,
        (cluster, seen): (&ClusterState, &ClusterView),
        server: &ServerName,
    ) -> bool {
        (cluster.attempt.is_some() || cluster.last_closed().is_some())
            && self.now.since(seen.progress_at) < FRESH
            && seen.observations.get(server).is_some_and(|it| it.at < seen.progress_at)
    }
    /// One cluster's replicated state, and this manager's observations of it.
    pub fn cluster(&self, name: &ClusterName) -> Option<(&ClusterState, &ClusterView)> {
        Some((self.group.clusters.get(name)?, self.clusters.get(name)?))
    }
}

/// The endpoint of a server, a binlog server or a witness, as the ports need it.
pub fn place(cluster: &ClusterState, name: &ServerName) -> Option<Place> {
    let definition = &cluster.definition;
    let copy = || definition.binlog_server(name).map(BinlogServer::as_server);
    let witness = || cluster.witnesses.get(name).map(|it| it.definition.as_server());
    let server = cluster
        .located(name)
        .or_else(copy)
        .or_else(witness)
        .or_else(|| Some(cluster.guest(name)?.server.clone()))?;
    let admin_account = definition.admin_account_on(&server).clone();
    Some(Place { cluster: definition.name.clone(), admin_account, server })
}
