//! The checks on how a server starts and stops.

use super::{Need, Remedy, Subject};
use crate::{
    model::{Assumption, Boot, Mode, Setting, Supervision},
    state::Standing,
};

/// Why the option files and the unit of a server are unknown.
fn why_unknown(subject: Subject<'_>) -> &'static str {
    match subject.server.ssh {
        Some(_) => "the server does not report it, and its host has not shown it over SSH",
        None => "the server does not report it, and has no ssh login in the cluster configuration",
    }
}

fn at_boot(subject: Subject<'_>, setting: Setting, holds: Option<bool>) -> Option<Need> {
    let what = format!("{} at boot", subject.syntax().assignments(setting).join(" and "));
    let need = Need::new(what, Remedy::Set(setting));
    match holds {
        Some(true) => None,
        Some(false) => Some(need),
        None => Some(need.unchecked(why_unknown(subject))),
    }
}

/// Whether each fence of this server keeps mysqld from starting. The fence over SSH blocks the configured service. A power cut
/// blocks nothing.
fn stays_down(subject: Subject<'_>) -> bool {
    let Subject { definition, server, .. } = subject;
    let may_lose_power =
        definition.has_power_switch() || definition.fence_agent(&server.name).is_some();
    server.service.is_some() && !may_lose_power
}

/// In `fenced` mode the boot value is no premise for a server that [`stays_down`].
pub(super) fn read_only(subject: Subject<'_>) -> Option<Need> {
    let boot = subject.traits().boot;
    let standing = subject.cluster.members.get(&subject.server.name).map(|it| &it.standing);
    let is_running = subject.case.is_some_and(|it| it.facts(&subject.server.name).is_some());
    // No fence keeps these servers down, and `harden` does not change them.
    if matches!(standing, Some(Standing::Quarantined { .. }))
        || is_running && matches!(standing, Some(Standing::Former { .. }))
    {
        let is_open = subject.definition.mode.counts_acks() && boot == Boot::Open;
        let need = at_boot(subject, Setting::BootReadOnly, Some(!is_open))?;
        return Some(Need::by_hand(need.what, "-- set this in my.cnf, and in any persisted value"));
    }
    let is_held = stays_down(subject) || !subject.may_be_primary();
    if subject.member()?.definition.mode == Mode::Fenced && is_held {
        return None;
    }
    at_boot(
        subject,
        Setting::BootReadOnly,
        (boot != Boot::Unknown).then_some(boot == Boot::ReadOnly),
    )
}

pub(super) fn skip_replica_start(subject: Subject<'_>) -> Option<Need> {
    at_boot(subject, Setting::SkipReplicaStart, subject.member()?.traits().skips_replica_start)
}

pub(super) fn whole_binlog(subject: Subject<'_>) -> Option<Need> {
    subject.member()?.facts.conditions.truncates_binlog.then(|| {
        let what = "init_rpl_role = MASTER (with SLAVE, crash recovery truncates the binary log)";
        Need::by_hand(what, "-- remove init_rpl_role from my.cnf, and restart the server")
    })
}

/// [`whole_binlog`], where no guarantee rests on it.
pub(super) fn resumable_binlog(subject: Subject<'_>) -> Option<Need> {
    let need = whole_binlog(subject).filter(|_| subject.may_be_primary())?;
    let what = format!(
        "{}: a restarted primary then lacks transactions, and only a failover helps",
        need.what
    );
    Some(Need { what, ..need })
}

/// An orderly shutdown of an isolated primary answers OK to the waiting commits.
pub(super) fn kill_signal(subject: Subject<'_>) -> Option<Need> {
    subject.member().filter(|it| it.may_be_primary())?;
    match subject.traits().supervision {
        Some(Supervision::None) => None,
        Some(Supervision::Unit { name, kill_signal: signal, lacks_control: true, .. }) => {
            let is_hardened = kill_signal_in(&name, &Ok(signal)).is_none();
            Some(super::unit::without_control(subject, &name, is_hardened))
        }
        Some(Supervision::Unit { name, kill_signal, has_stop_command, .. }) => {
            let name = subject.server.service.clone().unwrap_or(name);
            let remedy = Remedy::KillSignal { unit: name.clone() };
            let stop = || Need::new(format!("no ExecStop command in its unit {name}"), remedy);
            kill_signal_in(&name, &Ok(kill_signal)).or_else(|| has_stop_command.then(stop))
        }
        None if subject.server.ssh.is_none() => {
            let assumed = &subject.definition.policy.assume;
            let names = Assumption::NAMED.iter();
            let names = names.filter(|it| it.0 == "kill_signal" || assumed.contains(&it.1));
            let text = format!(
                "-- for a container, in its compose file: stop_signal: SIGKILL\n\
                 -- without a container, conclave cluster harden {cluster} --files prints the lines for its unit\n\
                 -- then run: conclave set {cluster} 'assume={:?}'",
                Vec::from_iter(names.map(|it| it.0)),
                cluster = subject.definition.name,
            );
            let need = Need::by_hand("a service manager that stops mysqld with SIGKILL", text);
            Some(need.unchecked("the server has no ssh login in the cluster configuration"))
        }
        None => {
            let need = Need::by_hand(
                "a service manager that stops mysqld with SIGKILL",
                format!("-- in its systemd unit: {}", Remedy::UNIT.join(" ")),
            );
            Some(need.unchecked(
                "no recent check of its host over SSH has found a systemd unit for its mysqld",
            ))
        }
    }
}

/// The requirement that a unit with this `KillSignal` does not meet. The error says why the signal is unknown.
pub fn kill_signal_in(unit: &str, found: &Result<String, String>) -> Option<Need> {
    let need = |found| {
        Need::new(
            format!("KillSignal=SIGKILL in its unit {unit} ({found})"),
            Remedy::KillSignal { unit: unit.into() },
        )
    };
    match found.as_deref() {
        Ok("9" | "SIGKILL") => None,
        Ok(found) => Some(need(format!("it is {found}"))),
        Err(why) => Some(Need { is_certain: false, ..need(why.clone()) }),
    }
}
