//! How is the group of managers?

use std::time::Duration;

use conclave_core::model::replacement::Replacement;
use conclave_core::model::{Micros, Refusal};
use conclave_raft::{MemberNode, Role, Status};

use crate::api::{
    document::{ActionDocument, GroupDocument, Headline, Health, ManagerDocument, Situation},
    handle::crowded_rack,
    kind::ManagerRole,
};

/// A manager that the leader has not heard for longer is shown as silent.
const SILENT: Duration = Duration::from_secs(1);

/// `led_for` is the time for which this manager has been the leader, if it is that.
pub(super) fn document(raft: &Status, led_for: Micros) -> GroupDocument {
    let quorum = conclave_core::model::majority(raft.voters.len());
    let voters = raft.voters.iter().map(|member| (member, true));
    let learners = raft.learners.iter().map(|member| (member, false));
    let mut managers: Vec<ManagerDocument> = voters
        .chain(learners)
        .map(|((id, node), is_voter)| manager(raft, *id, node, is_voter))
        .collect();
    managers.sort_by_key(|manager| manager.id);
    let minority = minority(raft, &managers, quorum);
    let (mut critical, warnings) = warnings(raft, &managers, led_for);
    critical.extend(minority.clone());
    let health = match (critical.is_empty(), warnings.is_empty()) {
        (false, _) => Health::Critical,
        (true, false) => Health::Warning,
        (true, true) => Health::Ok,
    };
    GroupDocument {
        id: raft.group.map(|group| group.to_string()).unwrap_or_default(),
        health,
        warnings: critical.into_iter().chain(warnings).collect(),
        headline: minority.map(headline),
        leader: raft.leader.as_ref().map(|leader| leader.id),
        term: raft.term,
        quorum,
        last_log: raft.last_log,
        committed: raft.committed,
        applied: raft.applied,
        managers,
    }
}

fn manager(raft: &Status, id: u64, node: &MemberNode, is_voter: bool) -> ManagerDocument {
    let follower = raft.followers.get(&id);
    let heard = follower.and_then(|follower| follower.last_ack);
    let unanswered = follower.and_then(|it| Some(it.last_ack?.saturating_sub(it.uncalled)));
    let is_answering = unanswered.is_some_and(|span| span <= SILENT);
    let is_leader = raft.leader.as_ref().is_some_and(|leader| leader.id == id);
    let role = match (is_leader, id == raft.id, raft.role) {
        (true, _, _) => ManagerRole::Leader,
        (false, true, role) => own_role(role),
        (false, false, Role::Leader) if !is_answering => ManagerRole::Silent,
        (false, false, Role::Leader) if is_voter => ManagerRole::Follower,
        (false, false, Role::Leader) => ManagerRole::Learner,
        (false, false, Role::Follower | Role::Candidate | Role::Learner | Role::Stopped) => {
            ManagerRole::Unknown
        }
    };
    let micros = |span: Duration| u64::try_from(span.as_micros()).unwrap_or(u64::MAX);
    ManagerDocument {
        id,
        rack: node.rack.clone(),
        address: node.addr.clone(),
        role: role.code().into(),
        is_voter,
        last_log: match id == raft.id {
            true => raft.last_log,
            false => follower.and_then(|follower| follower.matched),
        },
        page_url: None,
        certificate_expires_s: None,
        probe_stretch: None,
        probe_delay_us: None,
        // Another manager's report is current only while that manager answers.
        slow_flush_us: raft
            .slow_disks
            .get(&id)
            .filter(|_| id == raft.id || is_answering)
            .copied()
            .map(micros),
        heard_us: heard.map(micros),
    }
}

fn own_role(role: Role) -> ManagerRole {
    match role {
        Role::Leader => ManagerRole::Leader,
        Role::Follower => ManagerRole::Follower,
        Role::Candidate => ManagerRole::Candidate,
        Role::Learner => ManagerRole::Learner,
        Role::Stopped => ManagerRole::Stopped,
    }
}

/// A manager cannot tell a slow election from a lost majority, so the advice has no command.
fn headline(cause: String) -> Headline {
    let advice = Refusal::NoQuorum.remedy().say(
        "If they are permanently lost, read about conclave group restore in docs/operating/disaster-recovery.md.",
    );
    let no_cluster = "".into();
    let (remedy, actions) = (advice.text(&no_cluster), ActionDocument::list(&advice, &no_cluster));
    Headline { situation: Situation::Outage, cause, remedy, actions, command: None }
}

/// Why this manager of a group has no majority.
fn minority(raft: &Status, managers: &[ManagerDocument], quorum: usize) -> Option<String> {
    let voters = raft.voters.len();
    let heard = managers.iter().filter(|it| it.is_voter && !it.is(ManagerRole::Silent)).count();
    match raft.leader {
        _ if raft.group.is_none() => None,
        None => Some(format!(
            "no quorum: manager {} has no leader; {quorum} of {voters} managers have to be up and reach each other",
            raft.id
        )),
        Some(_) => (heard < quorum).then(|| {
            format!("no quorum: the leader reaches only {heard} of {voters} managers, including itself, and needs {quorum}")
        }),
    }
}

/// What is critical, and what else should be looked at.
fn warnings(
    raft: &Status,
    managers: &[ManagerDocument],
    led_for: Micros,
) -> (Vec<String>, Vec<String>) {
    if raft.group.is_none() {
        let text = "this manager is not in a group yet; create one with `conclave group init`";
        return (vec![text.into()], Vec::new());
    }
    let voters = || managers.iter().filter(|manager| manager.is_voter);
    let mut warnings: Vec<String> = voters()
        .filter(|manager| manager.is(ManagerRole::Silent))
        .map(|manager| silence(manager, led_for))
        .collect();
    warnings.extend(managers.iter().filter_map(slow_disk));
    warnings.extend(crowded_rack(voters().map(|manager| manager.rack.as_str())));
    let refused = |(id, why): (&u64, &String)| {
        format!("manager {id} rejects requests from this manager: {why}")
    };
    // The address of a removed manager may belong to its successor.
    let is_member = |id: &u64| raft.voters.contains_key(id) || raft.learners.contains_key(id);
    warnings.extend(raft.refusals.iter().filter(|(id, _)| is_member(id)).map(refused));
    warnings.extend(mixed_versions(raft));
    (raft.fatal.clone().into_iter().collect(), warnings)
}

fn silence(manager: &ManagerDocument, led_for: Micros) -> String {
    let (id, heard) = (manager.id, manager.heard_us.map(Micros));
    let warning = match heard {
        Some(span) => format!("manager {id} last answered the leader {span} ago"),
        None => format!("manager {id} has not answered this leader yet"),
    };
    let host = manager.address.rsplit_once(':').map_or("", |it| it.0).trim_matches(['[', ']']);
    let advice = Replacement::advice(host, heard.unwrap_or(led_for));
    match advice.has_command() {
        true => format!("{warning}; start it on {host}. {}", advice.text(&"".into())),
        false => warning,
    }
}

fn slow_disk(manager: &ManagerDocument) -> Option<String> {
    Some(format!(
        "manager {} has a slow disk: a flush of its Raft log takes {}, which can delay elections \
         and failovers; give its data_dir a faster or less busy disk",
        manager.id,
        Micros(manager.slow_flush_us?)
    ))
}

/// An upgrade that is under way, or was forgotten half way.
fn mixed_versions(raft: &Status) -> Option<String> {
    if raft.role != Role::Leader {
        return None; // what it once heard may be of long ago
    }
    let newest = raft.formats.values().max()?;
    let behind = raft.formats.iter().filter(|(_, format)| *format < newest);
    let behind: Vec<String> = behind.map(|(id, _)| format!("manager {id}")).collect();
    (!behind.is_empty()).then(|| {
        format!(
            "{} runs an older version of conclave than the others; new features stay off until \
             all managers are upgraded",
            behind.join(", ")
        )
    })
}
