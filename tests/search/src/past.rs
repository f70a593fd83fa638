//! What a cluster has been through before its story begins. Only the simulator plays that.

/// One part of a cluster's past. db1 is the primary afterwards.
#[derive(Clone, Copy, Debug)]
pub struct Past {
    /// Its name in a story.
    pub name: &'static str,
    pub(crate) tells: &'static str,
    /// What happens.
    pub event: Event,
}

/// An event in a cluster's past.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// Switchovers fill the history of attempts.
    FullHistory,
    /// The primary is killed and replaced. It rejoins, and the operator switches back.
    Failover,
    /// A failover opens, and is undone because the primary answers again.
    UndoneFailover,
    /// Nothing happens.
    Quiet {
        /// For how long.
        hours: u64,
    },
    /// The operator sets `last_failover_minutes`.
    Interval {
        /// The new value.
        minutes: u64,
    },
}

const fn past(name: &'static str, tells: &'static str, event: Event) -> Past {
    Past { name, tells, event }
}

/// Every part of a past.
#[rustfmt::skip]
pub static PASTS: &[Past] = &[
    past("full_history", "switchovers have filled the history", Event::FullHistory),
    past("failover", "db1 was killed and replaced, and the operator has switched back", Event::Failover),
    past("undone_failover", "a failover was undone", Event::UndoneFailover),
    past("short_interval", "the last-failover interval was set to 5 minutes", Event::Interval { minutes: 5 }),
    past("default_interval", "the last-failover interval was set to 480 minutes", Event::Interval { minutes: 480 }),
    past("quiet_hours", "nothing happened for 3 hours", Event::Quiet { hours: 3 }),
    past("quiet_weeks", "nothing happened for 50 days", Event::Quiet { hours: 50 * 24 }),
    past("quiet_year", "nothing happened for a year", Event::Quiet { hours: 365 * 24 }),
];

/// Draws a past that is not empty. `below` gives a random number below its argument.
pub(crate) fn random(below: &mut impl FnMut(u64) -> u64) -> Vec<&'static Past> {
    const QUIET: &[&str] = &["quiet_hours", "quiet_weeks", "quiet_year"];
    let parts: [(u64, &[&str]); 8] = [
        (40, &["full_history"]),
        (30, &["short_interval"]),
        (50, QUIET),
        (40, &["failover"]),
        (60, QUIET),
        (30, &["default_interval"]),
        (40, &["undone_failover"]),
        (60, QUIET),
    ];
    let mut drawn = Vec::new();
    while drawn.is_empty() {
        for (per_cent, names) in parts {
            let name = names[below(names.len() as u64) as usize];
            drawn.extend(PASTS.iter().find(|it| it.name == name && below(100) < per_cent));
        }
    }
    drawn
}
