//! Would a failover work? Asked while all is well: everything that the decisions, the logins and the
//! scripts would stumble over, each with its remedy.

use conclave_core::{
    decide::{
        View,
        case::Case,
        rules::status::{forecast, preflight, problem, remedy},
    },
    model::{Blocker, ClusterName, Problem, ServerName},
};

use super::{
    admission::{self, Entries},
    document::{CheckDocument, FORMAT, FindingDocument, Health, LoginDocument},
    handle::Tried,
    sentence,
};

/// The servers and their replication, as `view` has them, and who may replicate from each. Replicas may lag
/// so many seconds.
pub fn replication(
    view: &View,
    name: &ClusterName,
    lag_s: u64,
    entries: &Entries,
) -> CheckDocument {
    let problems = problem::list(view, name);
    let mut findings: Vec<FindingDocument> =
        problems.iter().map(|found| of_problem(view, name, found)).collect();
    let advice = Case::of(view, name).map(preflight::advice).unwrap_or_default();
    findings.extend(advice.iter().map(super::build::finding::for_check));
    let lags = Case::of(view, name).map(|it| preflight::lags(it, lag_s)).unwrap_or_default();
    findings.extend(lags.into_iter().map(|(server, what)| FindingDocument {
        code: None,
        what: format!("{server} {what}"),
        server: Some(server.to_string()),
        health: Health::Critical,
        remedy: "wait until it has caught up, and find the cause of the lag".into(),
    }));
    if let Some((cluster, _)) = view.cluster(name) {
        findings.extend(admission::findings(&cluster.definition, cluster.primary(), entries));
    }
    // What one fault is refused for is not said again for the next.
    let mut told = Vec::new();
    for forecast in forecast::list(view, name) {
        for refusal in forecast.refusals.into_iter().filter(|refusal| !refusal.is_passing()) {
            if told.contains(&refusal) {
                continue;
            }
            let reason = sentence::refusal_now(view, name, &refusal);
            findings.push(FindingDocument {
                server: None,
                code: Some(reason.code),
                health: Health::Warning,
                what: format!("no failover if {}: {}", forecast.fault, reason.sentence),
                remedy: reason.remedy,
            });
            told.push(refusal);
        }
    }
    put_together(name, view.me.0, Vec::new(), findings)
}

/// What manager `me` tried out on its own host and on the servers' hosts.
pub fn hosts(name: &ClusterName, me: u64, tried: &Tried) -> CheckDocument {
    let mut findings = Vec::new();
    let mut logins = Vec::new();
    for (server, trial) in &tried.logins {
        let trouble = trial.ended.as_ref().err().map(ToString::to_string);
        findings.extend(trouble.as_ref().map(|why| no_login(me, server, why)));
        logins.push(LoginDocument {
            server: server.to_string(),
            login: trial.login.clone(),
            key_file: trial.key_file.as_ref().map(|file| file.display().to_string()),
            host_key: trial.host_key.clone(),
            took_us: trial.took.0,
            trouble,
        });
    }
    for (hook, found) in &tried.hooks {
        let remedy = match me {
            0 => "Correct the script's line in the MHA configuration file.",
            _ => {
                "Install the script in hooks_dir on every manager, because any of them can become \
                 the leader."
            }
        };
        findings.extend(found.as_ref().err().map(|why| FindingDocument {
            server: None,
            code: None,
            health: Health::Critical,
            what: format!("{} cannot run hook {hook}: {why}", called(me)),
            remedy: remedy.into(),
        }));
    }
    findings.extend(tried.mute.as_ref().map(|why| {
        FindingDocument {
            server: None,
            code: None,
            health: Health::Warning,
            what: format!("{} cannot mail the report of a failover: {why}", called(me)),
            remedy: match me {
                0 => "Check mail_server and the other mail settings in the MHA configuration file.",
                _ => {
                    "Check [mail] in the cluster configuration, and [smtp] in that manager's \
                     secrets file."
                }
            }
            .into(),
        }
    }));
    put_together(name, me, logins, findings)
}

/// As [`hosts`], with the faults that this manager's audits have found on the hosts.
pub fn audited_hosts(view: &View, name: &ClusterName, tried: &Tried) -> CheckDocument {
    let CheckDocument { logins, mut findings, .. } = hosts(name, view.me.0, tried);
    let audits = view.clusters.get(name).into_iter().flat_map(|seen| &seen.audits);
    for (server, audit) in audits {
        findings.extend(audit.host.iter().flat_map(|host| &host.faults).map(|fault| {
            let blocker = Blocker::Host { fault: fault.clone() };
            of_problem(view, name, &Problem::NotReady { server: server.clone(), blocker })
        }));
    }
    put_together(name, view.me.0, logins, findings)
}

/// Who tried it; 0: a command that needs no manager.
fn called(me: u64) -> String {
    match me {
        0 => "this host".to_owned(),
        me => format!("manager m{me}"),
    }
}

fn no_login(me: u64, server: &ServerName, why: &str) -> FindingDocument {
    FindingDocument {
        server: Some(server.to_string()),
        code: None,
        health: Health::Critical,
        what: format!("{} cannot log in to the host of {server}: {why}", called(me)),
        remedy: format!(
            "Check {}, and authorized_keys on the host of {server}. Fencing and binlog recovery \
             need this login.",
            match me {
                0 => "ssh_user and ssh_options=-i KEY in the MHA configuration file",
                _ => "[ssh] in that manager's secrets file",
            }
        ),
    }
}

fn of_problem(view: &View, name: &ClusterName, found: &Problem) -> FindingDocument {
    // MHA's checks run without managers, so nobody may be at work.
    let advice = Some(remedy::of_problem(view, name, found)).filter(|it| !it.is_wait());
    FindingDocument {
        server: found.server().map(ToString::to_string),
        code: Some(found.code().into()),
        health: if found.is_critical() { Health::Critical } else { Health::Warning },
        what: found.sentence(),
        remedy: advice.unwrap_or_else(|| found.remedy().on(found.server())).text(name),
    }
}

fn put_together(
    name: &ClusterName,
    manager: u64,
    logins: Vec<LoginDocument>,
    mut findings: Vec<FindingDocument>,
) -> CheckDocument {
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.health));
    let health = findings.iter().map(|finding| finding.health).max().unwrap_or(Health::Ok);
    CheckDocument { format: FORMAT, cluster: name.to_string(), manager, health, logins, findings }
}
