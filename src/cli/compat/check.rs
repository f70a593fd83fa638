//! `masterha_check_ssh` and `masterha_check_repl`: MHA's lines over `conclave check`.

use conclave_core::model::{Applier, Problem, ReplicaFacts};

use super::{
    faces::Faces,
    journal::Journal,
    look::{self, Look},
    options::Given,
    site::{self, Site},
};
use crate::{
    api::{
        build, check,
        document::{CheckDocument, ClusterDocument, FindingDocument, Health},
        handle::Findings,
        kind::Reason,
    },
    cli::{Done, Failure, check as asked, reach::Managers},
    config::mha::{LogLevel, Server},
};

pub(super) async fn ssh(given: &Given) -> Done {
    let site = Site::of(given)?;
    // It always tells each login.
    let journal = Journal::new(None, LogLevel::Debug);
    site.tell_remarks(&journal);
    journal.info("Starting SSH connection tests..");
    let found = match &site.group {
        Some(managers) => asked::hosts(managers, &site.cluster).await?,
        None => {
            let look = look::look(&site.application, true).await?;
            vec![check::hosts(&look.made.definition.name, 0, &look.tried)]
        }
    };
    let is_skipped = |server: &str| {
        let mut blocks = site.application.servers.iter().filter(|it| it.skip_init_ssh_check);
        blocks.any(|it| it.hostname == server || it.block == server)
    };
    let mut is_well = true;
    for each in &found {
        let from = match each.manager {
            0 => "this host".to_owned(),
            manager => format!("manager m{manager}"),
        };
        for login in each.logins.iter().filter(|login| !is_skipped(&login.server)) {
            let key = login.key_file.as_deref().unwrap_or("none");
            journal.debug(format!(
                "Connecting via SSH from {from} to {} ({}) with key {key}..",
                login.login, login.server
            ));
            match &login.trouble {
                None => journal.debug(format!(
                    "  ok. The host shows {}.",
                    login.host_key.as_deref().unwrap_or("no key")
                )),
                Some(why) => {
                    is_well = false;
                    journal.error(format!(
                        "SSH connection from {from} to {} failed! {why}",
                        login.login
                    ));
                }
            }
        }
        if each.logins.is_empty() {
            is_well = false;
            for finding in &each.findings {
                journal.error(sentence(finding));
            }
        }
    }
    if is_well {
        journal.info("All SSH connection tests passed successfully.");
        return Ok(0);
    }
    journal.error("SSH Configuration Check Failed!");
    Ok(1)
}

pub(super) async fn replication(given: &Given) -> Done {
    let site = Site::of(given)?;
    let journal = site.screen();
    Journal::new(None, LogLevel::Warning).take_over(None).map_err(Failure::refused)?;
    site.tell_remarks(&journal);
    let need = Need::of(given, true);
    let with_hosts = !given.has("skip_ssh_check");
    let is_well = match &site.group {
        Some(managers) => ask(&site, managers, given, &journal).await?,
        None => {
            let look = look::look(&site.application, with_hosts).await?;
            let mut look = match given.has("ignore_fail_on_start") {
                true => look::excuse(&site, with_hosts, look, &journal, None).await?.0,
                false => look,
            };
            look.audit(&site.application).await?;
            let are_copies_fit = check_copies(&look, given, Copies::All, &journal);
            look_over(&site, &look, need, &journal) && are_copies_fit
        }
    };
    match is_well {
        true => {
            println!("\nMySQL Replication Health is OK.");
            Ok(0)
        }
        false => {
            println!("\nMySQL Replication Health is NOT OK!");
            Ok(1)
        }
    }
}

/// How many of the `[binlogN]` hosts must be readable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Copies {
    All,
    One,
}

/// Tells which binlog servers cannot be read; whether the others are enough.
pub(super) fn check_copies(look: &Look, given: &Given, needed: Copies, journal: &Journal) -> bool {
    let unread: Vec<&String> = look.copies.iter().filter_map(|it| it.as_ref().err()).collect();
    let is_fit = unread.is_empty()
        || given.has("ignore_binlog_server_error")
        || needed == Copies::One && unread.len() < look.copies.len();
    for warning in &look.stopped_copies {
        journal.warning(warning);
    }
    for why in unread {
        match is_fit {
true => journal.warning(why),
false => journal.error(format!("{why}. Correct its block in the file; --ignore_binlog_server_error fails over without it.")),
}
    }
    is_fit
}

/// What is wanted of the slaves.
#[derive(Clone, Copy, Debug)]
pub(super) struct Need {
    /// They replicate, and lag no more seconds than these; `None`: it is enough that none is broken, as
    /// when a manager starts.
    lag_s: Option<u64>,
    /// Those with `ignore_fail=1` may be broken.
    is_lenient: bool,
}

impl Need {
    pub(super) fn of(given: &Given, is_healthy: bool) -> Self {
        Self {
            lag_s: is_healthy.then(|| given.number("seconds_behind_master", 30)),
            is_lenient: given.has("ignore_fail_on_start"),
        }
    }
}

/// Has the group look at everything, and tells what it found; whether a failover would work.
pub(super) async fn ask(
    site: &Site,
    managers: &Managers,
    given: &Given,
    journal: &Journal,
) -> Result<bool, Failure> {
    let lag = u32::try_from(given.number("seconds_behind_master", 30)).unwrap_or(u32::MAX);
    let mut found = vec![asked::replication(managers, &site.cluster, lag).await?];
    if !given.has("skip_ssh_check") {
        found.extend(asked::hosts(managers, &site.cluster).await?);
    }
    let status = site::status(managers).await?;
    Ok(tell(site, site::cluster(&status, &site.cluster), &found, journal, &is_fault))
}

/// Tells what one look at everything shows; whether a failover would work.
pub(super) fn look_over(site: &Site, look: &Look, need: Need, journal: &Journal) -> bool {
    let name = &look.made.definition.name;
    let lag_s = need.lag_s.unwrap_or(u64::MAX);
    let mut found = check::replication(&look.view, name, lag_s, &look.entries);
    // One process repairs nothing before a failover.
    for finding in found.findings.iter_mut().filter(|it| it.reason() == Some(Reason::TwoWritable)) {
        finding.remedy = "SET GLOBAL read_only = 1 on that slave".into();
    }
    // The file's own rules may refuse a topology that a group would accept.
    let unadopted = found.findings.iter_mut().filter(|it| it.reason() == Some(Reason::NoPrimary));
    for (finding, why) in unadopted.zip(&look.trouble) {
        finding.what = Problem::NoPrimary { why: why.clone() }.sentence();
    }
    // One process has nobody to lose.
    found.findings.retain(|finding| finding.reason() != Some(Reason::NoMajority));
    let cluster = document(look);
    let mut hosts = check::hosts(name, 0, &look.tried);
    // With GTIDs MHA does without SSH. Here a dead master's last events are saved by it, and mysqld is ended.
    let has_gtids = look.has_gtids();
    // A script that cannot be called is about no server, and remains a fault.
    for finding in hosts.findings.iter_mut().filter(|it| it.health == Health::Critical) {
        let server = finding.server.as_deref();
        let is_skipped = |name| block(site, look, name).is_some_and(|it| it.skip_init_ssh_check);
        if server.is_some_and(|name| has_gtids || is_skipped(name)) {
            finding.health = Health::Warning;
        }
    }
    for warning in &look.made.warnings {
        journal.warning(warning);
    }
    look.astray.iter().for_each(|why| journal.error(why));
    let is_fault =
        |finding: &FindingDocument| is_fault(finding) && !is_tolerated(site, look, need, finding);
    tell(site, cluster.as_ref(), &[found, hosts], journal, &is_fault) && look.astray.is_empty()
}

/// The block of the application's file that a server of the definition comes from.
fn block<'s>(site: &'s Site, look: &Look, name: &str) -> Option<&'s Server> {
    let server = look.made.definition.server(&name.into())?;
    site.application.server(&server.host, server.port)
}

/// What MHA lets pass, too, and a manager mends or does without.
fn is_tolerated(site: &Site, look: &Look, need: Need, finding: &FindingDocument) -> bool {
    let Some(name) = finding.server.as_deref() else { return false };
    let Some(block) = block(site, look, name) else { return false };
    let (facts, is_primary) = (look.facts(name), look.primary() == Some(name));
    if need.is_lenient && block.ignore_fail && !is_primary {
        return true;
    }
    let link = facts.and_then(|facts| facts.replica.as_ref());
    match finding.reason() {
        // A failover makes it read-only.
        Some(Reason::TwoWritable) => true,
        // Threads that merely stand still are started in a failover, and a dead master has nobody connected.
        Some(Reason::ReplicaBroken) => {
            let is_still = |link: &ReplicaFacts| !matches!(link.applier, Applier::Broken { .. });
            need.lag_s.is_none() && link.is_some_and(is_still)
        }
        // It is replaced as soon as a manager runs.
        Some(_) | None if is_primary && facts.is_none() => need.lag_s.is_none(),
        Some(_) | None => false,
    }
}

/// The cluster as the group's status would show it.
pub(super) fn document(look: &Look) -> Option<ClusterDocument> {
    let name = &look.made.definition.name;
    build::cluster(&look.view, name, &Findings::of(&look.view, name))
}

fn tell(
    site: &Site,
    cluster: Option<&ClusterDocument>,
    found: &[CheckDocument],
    journal: &Journal,
    is_fault: &dyn Fn(&FindingDocument) -> bool,
) -> bool {
    if let Some(cluster) = cluster {
        let faces = Faces { application: &site.application, cluster };
        servers(&faces, journal);
    }
    let blockers = cluster.map(blockers).unwrap_or_default();
    let findings = found.iter().flat_map(|each| &each.findings);
    let mut is_well = cluster.is_some_and(|cluster| cluster.primary.is_some());
    for finding in findings {
        let text = sentence(finding);
        if is_fault(finding) || finding.code.as_ref().is_some_and(|code| blockers.contains(code)) {
            is_well = false;
            journal.error(text);
        } else {
            journal.warning(text);
        }
    }
    is_well
}

/// The codes of the reasons for which the death of the master's process would not be failed over. Reasons that an
/// operator has chosen, or that pass by themselves, do not count.
fn blockers(cluster: &ClusterDocument) -> Vec<String> {
    let chosen = [
        Reason::Paused,
        Reason::NotAutomatic,
        Reason::LastFailoverInterval,
        Reason::RetryPause,
        Reason::LeaderStalled,
    ];
    let refusals = cluster.forecasts.iter().take(1).flat_map(|forecast| &forecast.refusals);
    let others = refusals.filter(|it| !chosen.iter().any(|reason| it.is(*reason)));
    others.map(|it| it.code.clone()).collect()
}

fn sentence(finding: &FindingDocument) -> String {
    match finding.remedy.is_empty() {
        true => format!("{}.", finding.what),
        false => format!("{}. Remedy: {}", finding.what, finding.remedy),
    }
}

/// What MHA calls a fault, beside what is critical here: a slave that is dead or does not replicate.
fn is_fault(finding: &FindingDocument) -> bool {
    let codes = ["problem.server_unreachable", "problem.replica_broken", "problem.no_gtids"];
    let is_named = finding.code.as_ref().is_some_and(|code| codes.contains(&code.as_str()));
    match finding.health {
        Health::Ok | Health::Warning => is_named,
        Health::Critical | Health::Unknown => true,
    }
}

/// Who is dead and who is alive, and the drawing.
pub(super) fn servers(faces: &Faces<'_>, journal: &Journal) {
    let list = |title: &str, is_listed: &dyn Fn(&str, bool) -> bool| {
        journal.info(format!("{title}:"));
        for server in &faces.cluster.servers {
            if is_listed(&server.name, server.is_reached) {
                journal.info(format!("  {}", faces.full(&server.name)));
            }
        }
    };
    let primary = faces.cluster.primary.as_deref();
    list("Dead Servers", &|_, is_reached| !is_reached);
    list("Alive Servers", &|_, is_reached| is_reached);
    list("Alive Slaves", &|name, is_reached| is_reached && Some(name) != primary);
    let Some(primary) = primary else { return };
    let is_alive = faces.cluster.servers.iter().any(|it| it.name == primary && it.is_reached);
    let word = if is_alive { "Current Alive Master" } else { "Dead Master" };
    journal.info(format!("{word}: {}", faces.full(primary)));
    journal.plain(format!("\n{}", faces.drawing(primary, "current master", &[])));
}

/// A sentence for whoever is told that there is no master.
pub(super) fn no_master(site: &Site, look: &Look) -> Failure {
    let members = look::members(&site.application, &look.made);
    let pairs = members.servers.iter().zip(&look.made.definition.servers);
    let silent = pairs.filter_map(|(block, server)| {
        let why = look.silence(server.name.as_str())?;
        Some(format!("\nServer {block} is dead, but must be alive! {why}"))
    });
    let silent: String = silent.collect();
    let remedy = match silent.is_empty() {
        true => "",
        false => {
            "\nWith ignore_fail=1 in its block and --ignore_fail_on_start a manager starts without a slave."
        }
    };
    let why = look.trouble.clone().unwrap_or_default();
    Failure::refused(format!("MySQL master is not correctly configured: {why}{silent}{remedy}"))
}
