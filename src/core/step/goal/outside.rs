//! Moves the outside channels that belong to the primary's role. Each function returns the next action, or `None` once
//! nothing is left to do.

use crate::{
    model::{Channel, ChannelChange, ChannelSettings, ServerFacts},
    ports::SqlAction,
};

fn found<'a>(facts: &'a ServerFacts, wanted: &ChannelSettings) -> Option<&'a Channel> {
    facts.conditions.outside_channels.iter().find(|it| it.name == wanted.options.channel)
}

/// Gives a new primary the channels. It must not acknowledge the commits of an outside source: that source would count
/// it in place of its own replicas.
pub(super) fn take(facts: &ServerFacts, moved: &[ChannelSettings]) -> Option<SqlAction> {
    let Some(missing) = moved.iter().find(|wanted| found(facts, wanted).is_none()) else {
        return start(facts, moved);
    };
    Some(match facts.semi_sync.as_ref().is_some_and(|it| it.replica_enabled) {
        true => SqlAction::SetSemiSyncReplica { on: false },
        false => SqlAction::ChangeChannel { change: ChannelChange::Create(missing.clone().into()) },
    })
}

/// Starts the channels that ran on the primary. A channel with an error is left to an operator.
pub(super) fn start(facts: &ServerFacts, moved: &[ChannelSettings]) -> Option<SqlAction> {
    let mut started = moved.iter().filter(|it| it.is_started).filter_map(|it| found(facts, it));
    let stopped = started.find(|it| !it.has_threads && it.error.is_none())?;
    Some(SqlAction::ChangeChannel { change: ChannelChange::Start(stopped.name.clone()) })
}

/// Stops the channels, because `super_read_only` does not stop an applier.
pub(super) fn stop(facts: &ServerFacts, moved: &[ChannelSettings]) -> Option<SqlAction> {
    let running = moved.iter().filter_map(|it| found(facts, it)).find(|it| it.has_threads)?;
    Some(SqlAction::ChangeChannel { change: ChannelChange::Stop(running.name.clone()) })
}

/// Removes the channels from a former primary.
pub(super) fn remove(facts: &ServerFacts, moved: &[ChannelSettings]) -> Option<SqlAction> {
    stop(facts, moved).or_else(|| {
        let left = moved.iter().find_map(|it| found(facts, it))?;
        Some(SqlAction::ChangeChannel { change: ChannelChange::Remove(left.name.clone()) })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    fn feed(is_started: bool) -> ChannelSettings {
        let mut options = link(&mut replica_facts(2, 1, run(1, 9))).options.clone();
        options.channel = "feed".into();
        ChannelSettings {
            host: "far".into(),
            port: 3306,
            account: "feeder".into(),
            options,
            is_started,
        }
    }

    fn with(channel: Channel) -> ServerFacts {
        let mut facts = primary_facts(1, run(1, 9));
        facts.semi_sync.as_mut().unwrap().replica_enabled = false;
        facts.conditions.outside_channels = vec![channel];
        facts
    }

    fn channel(name: &str, has_threads: bool) -> Channel {
        Channel { name: name.into(), has_threads, ..Channel::default() }
    }

    fn change(change: ChannelChange) -> Option<SqlAction> {
        Some(SqlAction::ChangeChannel { change })
    }

    #[test]
    fn new_primary_stops_acknowledging_and_then_creates_and_starts_the_channel() {
        let (moved, mut facts) = ([feed(true)], with(channel("other", false)));
        assert_eq!(take(&facts, &moved), change(ChannelChange::Create(feed(true).into())));
        facts.semi_sync.as_mut().unwrap().replica_enabled = true;
        assert_eq!(take(&facts, &moved), Some(SqlAction::SetSemiSyncReplica { on: false }));
        let created = with(channel("feed", false));
        assert_eq!(take(&created, &moved), change(ChannelChange::Start("feed".into())));
        assert_eq!(take(&with(channel("feed", true)), &moved), None);
    }

    #[test]
    fn channel_that_was_stopped_or_has_an_error_is_not_started() {
        assert_eq!(take(&with(channel("feed", false)), &[feed(false)]), None);
        let broken = Channel { error: Some("Duplicate entry".into()), ..channel("feed", false) };
        assert_eq!(take(&with(broken), &[feed(true)]), None);
    }

    #[test]
    fn former_primary_loses_only_the_moved_channel() {
        let next = |name, has_threads| remove(&with(channel(name, has_threads)), &[feed(true)]);
        assert_eq!(next("feed", true), change(ChannelChange::Stop("feed".into())));
        assert_eq!(next("feed", false), change(ChannelChange::Remove("feed".into())));
        assert_eq!(next("other", true), None);
    }
}
