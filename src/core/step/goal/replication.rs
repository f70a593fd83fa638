//! Goals that stop a receiver, repoint a replica, or detach it from its source.

use std::collections::BTreeMap;

use super::{
    channel::{applying, has_last_writes, is_level},
    next::{Next, Run},
    writes::next_demotion,
};
use crate::{
    decide::{StepOrder, rules::server::member},
    model::{
        Applier, Family, GtidSet, LinkOptions, Micros, Receiver, ReplicaFacts, ServerFacts,
        ServerName, StepKind,
    },
    ports::{Adjustment, Place, SqlAction},
    step::place,
};

/// Stops the receiver. In a switchover the replica first receives the last writes of the read-only primary.
///
/// MariaDB discards the relay log when replication starts after both threads were stopped, so its applier is started
/// before its receiver is stopped. On MariaDB a killed start of a receiver may also take effect late, but not after
/// another stop (docs/internals/mysql-facts.md). The step therefore always sends one stop. The exception is a receiver
/// that an operator has stopped, outside `quorum` mode: the record must show that the step changed nothing.
pub(super) fn stop_receiver(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
    let applier = facts.replica.as_ref().map(|replica| &replica.applier);
    let is_left_alone = order.step_options.is_uncounted
        && order.step_options.keeps_receiver
        && facts.has_receiver_stopped_on_request();
    match (facts.family(), facts.is_receiver_off(), applier) {
        (Family::MariaDb, false, Some(Applier::Off)) if run.acts == 0 && !run.is_held => {
            return Next::Act(SqlAction::StartApplier);
        }
        // The relay log is lost once the applier reaches its limit, so it must not count as received.
        (Family::MariaDb, true, Some(Applier::On)) if run.is_held => {
            return Next::Act(SqlAction::StopApplier);
        }
        (Family::MariaDb, true, Some(_)) if run.acts == 0 && !is_left_alone => {
            return Next::Act(SqlAction::StopReceiver);
        }
        (Family::Mysql | Family::MariaDb, true, _) => return told(facts),
        (Family::Mysql | Family::MariaDb, false, _) => {}
    }
    match has_last_writes(order, facts, run) {
        true => Next::Act(SqlAction::StopReceiver),
        false => Next::Wait,
    }
}

/// Waits until the server's received transactions are known. With file and position they are known only once they are
/// applied. They then equal the executed transactions, and the candidates can be compared.
fn told(facts: &ServerFacts) -> Next {
    // MySQL 5.6 lists a transaction as retrieved from its first event on, so it may have only half of the last one.
    let is_vague = |link: &ReplicaFacts| {
        facts.has_one_channel()
            && link.delay_seconds == 0
            && !link.applier.has_failed()
            && !link.is_applied(&facts.executed)
    };
    match facts.replica.as_ref().filter(|replica| replica.is_untold || is_vague(replica)) {
        Some(replica) => applying(replica),
        None => Next::Met,
    }
}

/// Repoints a replica. Errant transactions are judged by this step's own probes, the source's after the replica's. The
/// plan rests on older probes, and a server that was demoted since has committed its waiting transactions
/// (safety invariant 11).
pub(super) fn follow(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (source, acker, options): (&ServerName, bool, &LinkOptions),
    run: &Run,
) -> Next {
    let repoint = Repoint { order, facts, source };
    if let Some(link) = facts.replica.as_ref().filter(|it| !repoint.is_new(it))
        && order.is_repair
        && order.step_options.is_drained
        && !acker
    {
        return stop_acknowledging(facts, link, run);
    }
    let known = &order.step_options.applier_ids;
    if run.acts == 0 && !known.is_empty() && *known != facts.conditions.applier_ids {
        return Next::Impossible(
            "its applier was stopped a moment ago, so it may have discarded its relay log".into(),
        );
    }
    if let Some(next) = repoint.prepare(run) {
        return next;
    }
    // Errant transactions cannot be ruled out until the source answers.
    let Some(theirs) = seen.get(source) else { return Next::Wait };
    if let Some(next) = repoint.compare(theirs, seen, run) {
        return next;
    }
    let run = &Run { is_applier_held: repoint.holds_applier(theirs, run), ..run.clone() };
    // MariaDB accepts events with its own server_id only as a semi-sync replica.
    let lacks_own = order.is_repair
        && (acker || order.step_options.is_uncounted)
        && facts.can_fetch_its_own()
        && !theirs.executed.of_origins(&[&facts.uuid]).is_subset(&facts.executed);
    // Without a semi-sync plugin, a repair task can only restore replication. Another task follows the installation.
    let lacks_plugin = order.is_repair && acker && !facts.has_plugins_to_acknowledge(theirs);
    let acker = acker && !lacks_plugin || lacks_own;
    // Outside `quorum` mode semi-sync is the user's own, and its flag stays.
    let is_own = (order.step_options.is_uncounted || lacks_plugin) && !acker;
    let flag = acker || is_own && facts.semi_sync.as_ref().is_some_and(|it| it.replica_enabled);
    if let Some(next) = repoint.configure(theirs, flag, options, run) {
        return next;
    }
    let Some(replica) = &facts.replica else { return Next::Wait };
    if let Some(next) =
        repoint.position(theirs, replica, run).or_else(|| repoint.start(replica, acker, run))
    {
        return next;
    }
    let is_active = facts.semi_sync.as_ref().is_some_and(|s| s.replica_active);
    match (acker, is_active, run.acts) {
        _ if is_own => Next::Met,
        (true, true, _) if lacks_own => Next::Wait,
        (true, true, _) | (false, false, _) => Next::Met,
        // The semi-sync flag was changed while the receiver ran. It takes effect at the next connection.
        (false, true, _) | (true, false, 0) => Next::Act(SqlAction::StopReceiver),
        (true, false, _) => Next::Settle,
    }
}

/// Connects a drained replica's receiver again, without semi-sync. Its applier and its transactions are the operator's matter.
fn stop_acknowledging(facts: &ServerFacts, link: &ReplicaFacts, run: &Run) -> Next {
    let (is_enabled, is_active) = facts
        .semi_sync
        .as_ref()
        .map_or((false, false), |it| (it.replica_enabled, it.replica_active));
    match link.receiver {
        Receiver::Off if is_enabled => Next::Act(SqlAction::SetSemiSyncReplica { on: false }),
        Receiver::Off if run.has_started || run.is_receiver_held => Next::Met,
        Receiver::Off => Next::Act(SqlAction::StartReceiver),
        _ if is_enabled || is_active && !run.has_started => Next::Act(SqlAction::StopReceiver),
        Receiver::On if !is_active => Next::Met,
        Receiver::On | Receiver::Connecting => Next::Settle,
    }
}

/// The phases of [`follow`], in their order. Each returns `None` once it is complete.
#[derive(Clone, Copy)]
struct Repoint<'a> {
    order: &'a StepOrder,
    facts: &'a ServerFacts,
    source: &'a ServerName,
}

impl Repoint<'_> {
    /// Whether the channel points at another server than the wanted source.
    fn is_new(&self, link: &ReplicaFacts) -> bool {
        self.order.others.get(self.source).is_some_and(|to| !link.follows(&to.server))
    }

    /// Makes the server read-only, and removes the traces of a binlog recovery.
    fn prepare(&self, run: &Run) -> Option<Next> {
        let facts = self.facts;
        // Half a transaction in the applier would block `read_only` for ever. MySQL 5.6 has to stop it anyway.
        let is_idle = |link: &ReplicaFacts| {
            link.receiver == Receiver::Off
                && link.applier == Applier::On
                && link.is_applied(&facts.executed)
        };
        if facts.has_one_channel()
            && !facts.read_only
            && !facts.goes_by_place()
            && facts.replica.as_ref().is_some_and(|link| self.is_new(link) && is_idle(link))
        {
            return Some(Next::Act(SqlAction::StopApplier));
        }
        let prepared = next_demotion(facts).map(Next::Act).or_else(|| unrescue(facts, run));
        prepared.or_else(|| set_position(facts, run))
    }

    /// Checks that the source has every transaction of the replica, and can send those that the replica lacks.
    fn compare(
        &self,
        theirs: &ServerFacts,
        seen: &BTreeMap<ServerName, ServerFacts>,
        run: &Run,
    ) -> Option<Next> {
        let Self { order, facts, source } = *self;
        let mut errant = member::errant(theirs, facts).minus(&order.step_options.errant);
        // The replica may be ahead of a relay or of the candidate of a switchover, by transactions that the primary is still writing.
        if let Some(primary) = order.primary.as_ref().filter(|primary| *primary != source)
            && !errant.is_empty()
        {
            let Some(primary) = seen.get(primary) else { return Some(Next::Wait) };
            // The primary may have written more since its probe. It has already executed the older transactions of other
            // servers.
            errant = errant.minus(&errant.of_origins(&[&primary.uuid])).minus(&primary.executed);
            // A source sends a transaction a moment before it shows the transaction as executed.
            let is_connected = facts
                .replica
                .as_ref()
                .is_some_and(|link| !self.is_new(link) && link.receiver == Receiver::On);
            if errant.is_empty() && !is_connected {
                return Some(if facts.is_receiver_off() {
                    Next::Wait
                } else {
                    Next::Act(SqlAction::StopReceiver)
                });
            }
        }
        if !errant.is_empty() {
            return Some(Next::Impossible(format!(
                "it has transactions that {source} lacks: {errant}"
            )));
        }
        let withheld = theirs.withheld_from(facts);
        let refusal =
            || Next::Impossible(format!("it lacks {withheld}, which {source} has not logged"));
        (!withheld.is_empty()).then(|| read_on(order, facts, run).unwrap_or_else(refusal))
    }

    /// Whether the applier stays stopped. Its relay log is then discarded, so the current primary must be able to send
    /// it again. The same goes for MySQL 5.6 with half a transaction, which it counts as retrieved.
    fn holds_applier(&self, theirs: &ServerFacts, run: &Run) -> bool {
        let Self { order, facts, source } = *self;
        let can_resend =
            order.primary.as_ref() == Some(source) && theirs.purged.is_subset(&facts.executed);
        let new_link = facts.replica.as_ref().filter(|link| self.is_new(link));
        let has_half =
            facts.has_one_channel() && new_link.is_some_and(|link| link.applier.is_cut_short());
        let stays = order.step_options.relays.contains(source) && new_link.is_none();
        run.is_held && new_link.is_none()
            || (run.is_held || run.is_applier_held || has_half) && (can_resend || stays)
    }

    /// Sets the channel's source, its password and the semi-sync flag.
    fn configure(
        &self,
        theirs: &ServerFacts,
        acker: bool,
        options: &LinkOptions,
        run: &Run,
    ) -> Option<Next> {
        let Self { order, facts, source } = *self;
        // The current primary has every transaction in this relay log. Any other source may lack some.
        if facts.has_lost_its_place() {
            return Some(match order.primary.as_ref() == Some(source) {
                true => Next::Act(SqlAction::ForgetSource),
                false => Next::Impossible(
                    "it lost its position in its relay log, which may still be needed".into(),
                ),
            });
        }
        if order.is_repair
            && order.primary.as_ref() == Some(source)
            && facts.has_torn_relay_log(theirs)
        {
            return Some(Next::Act(match facts.is_receiver_off() {
                true => SqlAction::ForgetSource,
                false => SqlAction::StopReceiver,
            }));
        }
        let is_flagged =
            facts.semi_sync.as_ref().is_none_or(|semi_sync| semi_sync.replica_enabled == acker);
        if !is_flagged && facts.is_receiver_off() {
            return Some(Next::Act(SqlAction::SetSemiSyncReplica { on: acker }));
        }
        let own_link = facts.replica.as_ref().filter(|link| !self.is_new(link));
        if let Some(link) =
            own_link.filter(|_| order.step_options.renews_password && !run.has_renewed_password)
        {
            return Some(renew_password(order, facts, link, run));
        }
        let aimed = match facts.goes_by_place() {
            true => place::aim(order, facts, (source, theirs), options, run),
            false => aim(order, facts, source, Some(options), run),
        };
        aimed.or((!is_flagged).then_some(Next::Act(SqlAction::StopReceiver)))
    }

    /// Moves the position past repeated or filtered transactions. A receiver that stays stopped ends the step here.
    fn position(&self, theirs: &ServerFacts, replica: &ReplicaFacts, run: &Run) -> Option<Next> {
        let facts = self.facts;
        if let Some(skip) = skip_repeated(facts, replica).or_else(|| skip_filtered(theirs, facts)) {
            return Some(Next::Act(skip));
        }
        if run.is_receiver_held && facts.is_receiver_off() {
            return Some(
                match run.has_stopped_applier && !run.is_held && replica.applier == Applier::Off {
                    true => Next::Act(SqlAction::StartApplier),
                    false => Next::Met,
                },
            );
        }
        start_at_filtered(theirs, facts, run).map(Next::Act)
    }

    /// Starts the threads, and waits until the receiver is connected.
    fn start(&self, replica: &ReplicaFacts, acker: bool, run: &Run) -> Option<Next> {
        let order = self.order;
        // A receiver acknowledges beside a failed applier, and the new primary may have no other acker.
        let needs_applier = !run.is_applier_held
            && (order.is_repair || !acker || replica.receiver == Receiver::Off);
        // A change of source leaves the receiver's last error in place.
        let is_untouched = run.acts == 0 && (order.is_repair || order.record.runs.is_empty());
        let is_error_current = run.has_started || is_untouched;
        Some(match (&replica.receiver, &replica.receiver_error, &replica.applier) {
            (Receiver::Off, Some((code, text)), _)
                if ReplicaFacts::is_fatal(*code) && is_error_current =>
            {
                Next::Impossible(format!("its receiver stopped with error {code}: {text}"))
            }
            // This step may have stopped the applier while it waited for the rest of a transaction. The new source sends
            // that rest.
            (_, _, applier)
                if applier.is_cut_short()
                    && !run.is_held
                    && run.last != Some(SqlAction::StartReplica) =>
            {
                Next::Act(SqlAction::StartReplica)
            }
            // The applier has failed at the former position.
            (Receiver::Off, _, Applier::Broken { .. })
                if run.has_set_position && !run.has_started =>
            {
                Next::Act(SqlAction::StartReplica)
            }
            (_, _, Applier::Broken { code, text }) if needs_applier => {
                Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))
            }
            (Receiver::Off, _, _) if run.is_applier_held => Next::Act(SqlAction::StartReceiver),
            (Receiver::Off, _, _) => Next::Act(SqlAction::StartReplica),
            (_, _, Applier::Off) if !run.is_applier_held => Next::Act(SqlAction::StartReplica),
            // It may sleep for a minute before its next try, as by default.
            (Receiver::Connecting, _, _)
                if replica.options.connect_retry_s > 1 && may_be_woken(order, replica, run) =>
            {
                Next::Act(SqlAction::StopReceiver)
            }
            (Receiver::Connecting, _, _) => Next::Wait,
            (Receiver::On, _, _) => return None,
        })
    }
}

/// Corrects `gtid_slave_pos` before a channel starts. MariaDB's `gtid_current_pos` omits the transactions of a former
/// `server_id`, so a rewound server would ask for them again.
pub(super) fn set_position(facts: &ServerFacts, run: &Run) -> Option<Next> {
    let action = match facts.replica.as_ref() {
        Some(link) if link.applier == Applier::On => return None,
        Some(link) if link.receiver != Receiver::Off && !link.applier.has_failed() => return None,
        Some(link) if link.receiver != Receiver::Off => SqlAction::StopReceiver,
        Some(_) | None => Adjustment::ResumeAtBinlog.into(),
    };
    (facts.conditions.has_stale_position && !run.has_set_position).then_some(Next::Act(action))
}

/// Pause between two restarts of a receiver that a repair task does not leave to its own retries.
const RECONNECT: Micros = Micros(1_500_000);

/// Whether a receiver that is connecting is restarted now. An attempt does that once. A repair task does it after each
/// failed try, because the source may have room for only a moment.
fn may_be_woken(order: &StepOrder, link: &ReplicaFacts, run: &Run) -> bool {
    !run.has_started || order.is_repair && link.receiver_error.is_some() && run.waited >= RECONNECT
}

/// Stores the manager's password in the channel. A release that needs both threads stopped for that discards its relay
/// log, so that log is applied first.
fn renew_password(order: &StepOrder, facts: &ServerFacts, link: &ReplicaFacts, run: &Run) -> Next {
    let may_apply = facts.changes_links();
    match (&link.receiver, &link.applier) {
        (Receiver::On | Receiver::Connecting, _) => Next::Act(SqlAction::StopReceiver),
        (Receiver::Off, _) if !may_apply && !run.is_held && !is_level(link, facts, run) => {
            applying(link)
        }
        (Receiver::Off, Applier::On) if !may_apply => Next::Act(SqlAction::StopApplier),
        (Receiver::Off, _) => {
            let account = order.place.server.replication_account.clone();
            Next::Act(Adjustment::RenewPassword { account }.into())
        }
    }
}

/// MariaDB refuses a replica whose position is a filtered transaction, unless the source has the same position. The
/// replica is moved there while its receiver is stopped and its relay log is applied.
pub(super) fn skip_filtered(theirs: &ServerFacts, facts: &ServerFacts) -> Option<SqlAction> {
    let filtered = theirs.filtered_ahead_of(facts);
    let is_idle = |link: &ReplicaFacts| {
        link.receiver == Receiver::Off && link.auto_position && link.is_applied(&facts.executed)
    };
    (!filtered.is_empty() && facts.replica.as_ref().is_some_and(is_idle))
        .then(|| Adjustment::SkipFiltered { to: facts.executed.union(&filtered) }.into())
}

/// The first start of a MariaDB receiver whose position is a filtered transaction of another server than its source.
pub(super) fn start_at_filtered(
    theirs: &ServerFacts,
    facts: &ServerFacts,
    run: &Run,
) -> Option<SqlAction> {
    let filtered = &facts.conditions.unlogged;
    let has_filters = facts.replica.as_ref().is_some_and(|link| !link.filters.is_empty());
    let is_due = has_filters
        && facts.gtid_mode
        && facts.not_logging().is_none()
        && facts.is_receiver_off()
        && !run.has_started;
    (is_due && *filtered != filtered.of_origins(&[&theirs.uuid]))
        .then(|| Adjustment::StartAtFiltered.into())
}

/// A receiver that stands before its applier would fetch executed transactions again. See
/// [`crate::model::Conditions::repeats_under_super_read_only`].
fn skip_repeated(facts: &ServerFacts, link: &ReplicaFacts) -> Option<SqlAction> {
    let is_stopped = link.receiver == Receiver::Off && link.applier == Applier::Off;
    (facts.conditions.repeats_under_super_read_only
        && is_stopped
        && link.applied_to.is_beyond(&link.read_to))
    .then(|| SqlAction::SkipTo { to: link.applied_to.clone() })
}

/// Leaves only `read_only` on a replica that could not store its position under `super_read_only`.
pub(super) fn stores_position(facts: &ServerFacts) -> Option<SqlAction> {
    (facts.conditions.repeats_under_super_read_only
        && facts.super_read_only
        && facts.replica.is_some())
    .then_some(SqlAction::AllowRebuild)
}

/// The transactions that a server shows as executed after its applier was stopped, and had not wholly received `before`.
/// The applier could not roll them back.
pub fn torn(before: &ServerFacts, after: &ServerFacts) -> GtidSet {
    let link =
        before.replica.as_ref().filter(|it| it.auto_position && it.receiver == Receiver::Off);
    let gained = after.executed.beyond(&before.received());
    link.map(|link| gained.of_origins(&[&link.source_uuid])).unwrap_or_default()
}

/// Whether a person has stopped the applier of a replica that an attempt is about to repoint, for
/// instance for a dump. The applier then stays stopped, and the receiver fetches its relay log again. So does an
/// acker's applier that has stopped with an error: the new primary may have no other acker.
pub fn is_applier_held(order: &StepOrder, facts: &ServerFacts) -> bool {
    let StepKind::Follow { source, acker, .. } = &order.record.goal else { return false };
    // No step stops the applier of a replica that stays behind its relay.
    let is_relay = order.step_options.relays.contains(source)
        && order.primary.as_ref().is_some_and(|it| !order.revoked.contains(it));
    let source = order.others.get(source).map(|place| (&*place.server.host, place.server.port));
    let is_held = |link: &ReplicaFacts| {
        let is_repointed = source == Some((&*link.source_host, link.source_port));
        let is_stopped = link.applier == Applier::Off && facts.conditions.were_threads_switched;
        let is_broken = *acker && link.applier.has_failed() && !facts.has_lost_its_place();
        (is_stopped || is_broken) && link.auto_position && (!is_repointed || is_relay)
    };
    !order.step_options.starts_applier
        && !order.is_repair
        && !order.revoked.contains(&order.place.server.name)
        && facts.changes_links()
        && facts.replica.as_ref().is_some_and(is_held)
}

/// Whether an operator has stopped the receiver of a replica that an attempt is about to repoint. The receiver then
/// stays stopped, unless the replica is to acknowledge.
pub fn is_receiver_held(order: &StepOrder, facts: &ServerFacts) -> bool {
    let StepKind::Follow { source, acker: false, .. } = &order.record.goal else { return false };
    if order.is_repair && order.step_options.is_drained {
        return facts.has_receiver_stopped_on_request() && !facts.replica_is_running();
    }
    // An earlier failover has stopped a receiver that still names an older primary.
    let sources = order.revoked.iter().chain(&order.step_options.relays).chain([source]);
    let mut sources = sources.filter_map(|name| order.others.get(name));
    order.step_options.keeps_receiver
        && !order.is_repair
        && !order.revoked.contains(&order.place.server.name)
        && facts.has_receiver_stopped_on_request()
        && facts.replica.as_ref().is_some_and(|link| sources.any(|it| link.follows(&it.server)))
}

/// The next action that makes `source` the server's source; `None`: it already is. A change of source discards
/// unapplied events, so the relay log is applied first. The exception is a replica that gets its new source (`options`)
/// on a version that allows the change while the applier runs. It is repointed at once, even if it is hours behind: the
/// new source has every transaction that it would lose if its applier failed just then. A donor may have fewer.
/// **Source:** MySQL manual, "CHANGE REPLICATION SOURCE TO Statement".
pub(super) fn aim(
    order: &StepOrder,
    facts: &ServerFacts,
    source: &ServerName,
    options: Option<&LinkOptions>,
    run: &Run,
) -> Option<Next> {
    let Some(place) = order.others.get(source) else {
        return Some(Next::Impossible(format!("server {source} is not defined")));
    };
    let address = (place.server.host.as_str(), place.server.port);
    let change = |options: Option<&LinkOptions>| {
        Next::Act(SqlAction::ChangeSource {
            host: place.server.host.clone(),
            port: place.server.port,
            account: order.place.server.replication_account.clone(),
            options: options.cloned(),
            at: None,
        })
    };
    let Some(replica) = &facts.replica else { return Some(change(options)) };
    if (replica.source_host.as_str(), replica.source_port) == address
        && replica.auto_position
        && !replica.account.is_empty()
        && !run.leaves_alias(order.is_repair, facts)
    {
        return None;
    }
    if replica.receiver != Receiver::Off {
        return Some(Next::Act(SqlAction::StopReceiver));
    }
    // A backup lock forbids stopping the applier, so the applier is left running where that is possible.
    // A repointed applier commits the part of a statement that it cannot roll back, and no probe would show that.
    let may_tear =
        facts.conditions.has_partial_transaction && order.step_options.has_nontransactional_tables;
    let may_run = options.is_some() && facts.changes_links() && replica.auto_position && !may_tear;
    // The position in an `UNTIL` clause means nothing in the binlog of another source.
    if may_run && !run.is_held && replica.applier == Applier::On {
        return Some(Next::Act(SqlAction::RepointReceiver {
            host: place.server.host.clone(),
            port: place.server.port,
            account: order.place.server.replication_account.clone(),
        }));
    }
    // MariaDB shows no relay log once both threads have stopped.
    if run.is_held && !run.is_applier_held && facts.family() == Family::MariaDb {
        return Some(Next::Held);
    }
    if !is_level(replica, facts, run) && !run.is_applier_held {
        return Some(applying(replica));
    }
    Some(match replica.applier {
        Applier::On => Next::Act(SqlAction::StopApplier),
        Applier::Off | Applier::Broken { .. } => change(None),
    })
}

/// The next action that reads more of the present source's binlog; `None`: no more will come. Only a repair task knows
/// that this source is safe to read from.
fn read_on(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Option<Next> {
    let replica = facts.replica.as_ref()?;
    let may_start = order.is_repair && run.last != Some(SqlAction::StartReplica);
    match (&replica.receiver, &replica.applier) {
        (_, Applier::On) if replica.is_untold => Some(Next::Wait),
        (Receiver::On | Receiver::Connecting, Applier::On) => order.is_repair.then_some(Next::Wait),
        (_, _) => may_start.then_some(Next::Act(SqlAction::StartReplica)),
    }
}

pub(super) fn detach(facts: &ServerFacts, run: &Run) -> Next {
    // `offline_mode` would keep the candidate's replicas from logging in.
    if facts.offline && facts.super_read_only && facts.replica.is_some() {
        return Next::Act(SqlAction::SetOffline { on: false });
    }
    if let Some(next) = place::detach(facts, run).filter(|_| facts.goes_by_place()) {
        return next;
    }
    if let Some(next) = unrescue(facts, run) {
        return next;
    }
    let Some(replica) = &facts.replica else {
        let acknowledges = facts.semi_sync.as_ref().is_some_and(|s| s.replica_enabled);
        return match acknowledges {
            true => Next::Act(SqlAction::SetSemiSyncReplica { on: false }),
            false => Next::Met,
        };
    };
    // Transactions that a donor sent beyond the target are applied too, because removing the channel discards them.
    match (&replica.receiver, &replica.applier) {
        (Receiver::Off, Applier::On | Applier::Off) if !is_level(replica, facts, run) => {
            applying(replica)
        }
        (Receiver::Off, Applier::Off | Applier::Broken { .. }) => {
            Next::Act(SqlAction::ForgetSource)
        }
        (Receiver::Off, Applier::On) => Next::Act(SqlAction::StopApplier),
        (Receiver::On | Receiver::Connecting, _) => Next::Act(SqlAction::StopReplica),
    }
}

/// Points a server back at the primary if the undone attempt has pointed it at a donor. A broken applier keeps its
/// relay log, for a person to look at.
fn leave_donor(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Option<Next> {
    let donor = order.others.get(order.step_options.donor.as_ref()?)?;
    let link = facts
        .replica
        .as_ref()
        .filter(|link| link.follows(&donor.server) && !link.applier.has_failed())?;
    aim(order, facts, order.primary.as_ref()?, Some(&link.options), run)
}

/// Only from the primary in force, or from a relay: one that reads from a server which is revoked for good is left as it is until it
/// is repointed.
pub(super) fn resume(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
    let position = || set_position(facts, run).filter(|_| facts.replica.is_some());
    if let Some(next) =
        unrescue(facts, run).or_else(position).or_else(|| leave_donor(order, facts, run))
    {
        return next;
    }
    let is_of = |replica: &ReplicaFacts, place: &Place| replica.follows(&place.server);
    let mut relays = order.step_options.relays.iter().filter_map(|name| order.others.get(name));
    let relay = relays.find(|relay| facts.replica.as_ref().is_some_and(|link| is_of(link, relay)));
    let source = relay.or_else(|| order.others.get(order.primary.as_ref()?));
    // The replica may reach the primary at another address than the configured one.
    let has_own_route = |replica: &ReplicaFacts| {
        order.revoked.is_empty() && !order.others.values().any(|it| is_of(replica, it))
    };
    match (&facts.replica, source) {
        (Some(replica), Some(place))
            if replica.receiver == Receiver::Off
                && (is_of(replica, place) || has_own_route(replica)) =>
        {
            if let Some(next) = go_on(order, facts, replica) {
                return next;
            }
            // A binlog recovery stops the applier too.
            let is_held = run.acts == 0
                && !order.step_options.starts_applier
                && facts.changes_links()
                && replica.auto_position
                && facts.conditions.were_threads_switched;
            Next::Act(match replica.applier {
                Applier::On => SqlAction::StartReceiver,
                Applier::Off if is_held => SqlAction::StartReceiver,
                Applier::Off | Applier::Broken { .. } => SqlAction::StartReplica,
            })
        }
        (Some(_) | None, Some(_) | None) => Next::Met,
    }
}

/// A server with a single channel has executed recovered transactions that its receiver never fetched. The receiver
/// must continue after them, by GTID if the server has GTIDs. Otherwise they would be executed again.
fn go_on(order: &StepOrder, facts: &ServerFacts, replica: &ReplicaFacts) -> Option<Next> {
    let is_ahead = replica.applied_to.is_beyond(&replica.read_to);
    let is_by_place = facts.gtid_mode && !replica.auto_position;
    if !facts.has_one_channel() || !(is_ahead || is_by_place) {
        return None;
    }
    Some(Next::Act(match (&replica.applier, facts.gtid_mode) {
        (Applier::On, _) => SqlAction::StopApplier,
        (_, false) => SqlAction::SkipTo { to: replica.applied_to.clone() },
        (_, true) => SqlAction::ChangeSource {
            host: replica.source_host.clone(),
            port: replica.source_port,
            account: order.place.server.replication_account.clone(),
            options: None,
            at: None,
        },
    }))
}

/// Removes the leftovers of a failed or abandoned binlog recovery.
pub(super) fn unrescue(facts: &ServerFacts, run: &Run) -> Option<Next> {
    if facts.goes_by_place() {
        return place::fold(facts, run);
    }
    facts.rescue.as_ref().map(|_| Next::Act(SqlAction::DropRescued))
}
