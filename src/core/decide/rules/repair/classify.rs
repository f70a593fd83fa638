//! Can anybody have been told OK for a transaction that only a returning server has?
//! (docs/internals/safety-argument.md, "A server that returns".)
//!
//! Two things must hold for a proof. By the record: it was numbered by the server as primary in
//! `quorum` mode, and none of the ackers that were stopped for its replacement had received it. By
//! observation: the managers saw its commits wait until its crash, its fence or its demotion. The
//! server's own logs can only object to that.

use std::collections::BTreeMap;

use crate::{
    decide::{
        case::Case,
        rules::{failover::coverage, server::member::known_uuid},
    },
    model::{
        Attempt, Doubt, FileEnd, Findings, GtidSet, LogMark, PrimaryTerm, ServerName, StepEvidence,
        Suspicion, Trail, identity,
        loss::TailFate,
        rewind::{Miss, Rewind, Succession},
    },
    state::{ClusterState, Standing},
};

/// What the record says of `extra`, which `server` has and the primary lacks.
pub fn by_record(cluster: &ClusterState, server: &ServerName, extra: &GtidSet) -> Suspicion {
    let uuid = known_uuid(cluster, server).unwrap_or_default();
    let own = extra.of_history(uuid);
    let mut doubts = Vec::new();
    let mut doubt = |set: GtidSet, why: String| {
        if !set.is_empty() {
            doubts.push(Doubt { set, why });
        }
    };
    let why = format!(
        "their GTIDs did not originate on {server}, and only a former primary's own transactions \
         can be checked"
    );
    doubt(extra.minus(&own), why);
    let revoked = match succession(cluster, server) {
        Ok(revoked) => revoked,
        Err(why) => {
            doubt(own, why);
            return Suspicion { doubts, ..Suspicion::default() };
        }
    };
    let unreceived = own.minus(&revoked.received);
    let why = "a semi-sync replica received them before it was stopped, so they may have been \
         acknowledged";
    doubt(own.minus(&unreceived), why.into());
    let cut = cluster.members.get(server).and_then(|member| member.cut);
    Suspicion {
        unreceived,
        known: revoked.received.of_history(uuid),
        was_seen_waiting: cut
            .map_or_else(|| has_ended_waiting(cluster, server), |acks| acks >= revoked.acks),
        doubts,
        proved: GtidSet::empty(),
    }
}

/// Whether the managers saw the commits of this former primary wait until its mysqld ended, and no rewind has found a release.
fn has_ended_waiting(cluster: &ClusterState, server: &ServerName) -> bool {
    let Some(way_back) = cluster.members.get(server).map(|it| &it.way_back) else { return false };
    let was_released = matches!(
        way_back.rewind,
        Some(Rewind::Kept { .. } | Rewind::Missed { why: Miss::ShutDown | Miss::TimedOut })
    );
    way_back.tail.as_ref().filter(|_| !was_released).is_some_and(|it| {
        let fate = cluster.attempt_of(it.epoch).and_then(|it| it.tail(server));
        it.has_ended_waiting || matches!(fate, Some(TailFate::Crashed | TailFate::Killed))
    })
}

/// [`by_record`], with the proofs of other servers. A replica that is no acker may have received a former primary's last commits.
pub(crate) fn by_all_records(case: Case<'_>, server: &ServerName, extra: &GtidSet) -> Suspicion {
    let others = case
        .cluster
        .members
        .iter()
        .filter(|(name, it)| *name != server && it.standing != Standing::Member);
    let proofs = others.filter_map(|(name, member)| {
        let proved = match (&member.standing, &member.way_back.rewind) {
            (Standing::Quarantined { findings, .. }, _) => &findings.as_ref()?.proved,
            // InnoDB has not rolled this tail back yet.
            (_, Some(Rewind::Prepared { tail, .. })) if has_ended_waiting(case.cluster, name) => {
                &tail.gtids
            }
            (_, _) => return None,
        };
        Some(proved.of_history(known_uuid(case.cluster, name)?))
    });
    let proofs = proofs.chain([discarded(case.cluster, server)]);
    let proved = GtidSet::union_of(proofs).common(extra);
    Suspicion { proved: proved.clone(), ..by_record(case.cluster, server, &extra.minus(&proved)) }
}

/// The proved transactions that other servers have lost in a rewind or a copy. An operator may have executed them again on a
/// later primary, so they prove nothing on a former primary, or once a manager has seen them committed.
fn discarded(cluster: &ClusterState, server: &ServerName) -> GtidSet {
    let last = cluster.closed().rev().find(|it| it.stage.point_of_no_return().is_some());
    let was_primary = last.is_some_and(|it| it.old_primary == *server)
        || cluster.members.get(server).is_some_and(|it| it.way_back.succession.is_some());
    let others = cluster.members.iter().filter(|(name, _)| *name != server && !was_primary);
    let all = GtidSet::union_of(others.map(|(_, it)| &it.discarded));
    cluster.closed().fold(all, |rest, attempt| rest.minus(&attempt.opening.tally.committed()))
}

/// The record of the failover that replaced a server; the error says what is missing for a proof.
pub(crate) fn succession(
    cluster: &ClusterState,
    server: &ServerName,
) -> Result<Succession, String> {
    if cluster.members.get(server).is_some_and(|it| it.way_back.was_replaced_by_hand) {
        return Err(format!("{server} was replaced as primary without a failover of the managers"));
    }
    if cluster.members.get(server).is_some_and(|it| it.way_back.is_inherited) {
        return Err(format!(
            "these managers have taken the cluster over, and have not seen {server} as its primary since"
        ));
    }
    if let Some(recorded) =
        cluster.members.get(server).and_then(|it| it.way_back.succession.as_deref())
    {
        return Ok(recorded.clone());
    }
    let of = |attempt: &Attempt| {
        let mine = |primary_term: &&PrimaryTerm| primary_term.primary == *server;
        attempt.revokes.iter().filter(mine).map(|primary_term| primary_term.epoch).max()
    };
    let passed = cluster.closed().filter(|attempt| attempt.stage.point_of_no_return().is_some());
    let newest = passed.clone().filter_map(of).max();
    let Some(newest) = newest else {
        return Err(format!("the history has no failover that replaced {server} as primary"));
    };
    // Several, if the candidate was lost after the point of no return: the first one has closed this primary term.
    let attempts: Vec<&Attempt> = passed.filter(|attempt| of(attempt) == Some(newest)).collect();
    let first = attempts.first().and_then(|attempt| {
        let mine = |primary_term: &&PrimaryTerm| {
            primary_term.primary == *server && primary_term.epoch == newest
        };
        Some((*attempt, attempt.revokes.iter().find(mine)?, attempt.stage.point_of_no_return()?))
    });
    let Some((attempt, primary_term, entry)) = first else {
        return Err(format!("the history does not show how {server} was replaced"));
    };
    if !attempt.mode.counts_acks() || primary_term.acks == 0 {
        let mode = attempt.mode.as_str();
        return Err(format!(
            "{} ran in mode {mode}, in which commits need not wait for acknowledgements",
            attempt.id
        ));
    }
    if attempt.opening.accepts_loss {
        return Err(format!(
            "an operator accepted that {} may lose acknowledged writes",
            attempt.id
        ));
    }
    let recruits = &(&entry.election.recruits | &entry.election.sealed);
    let stopped = GtidSet::union_of(received(attempt).values());
    if !coverage::is_revoked(primary_term, recruits)
        || !coverage::is_covered(primary_term, recruits, &stopped)
    {
        return Err(format!(
            "{} does not show that enough semi-sync replicas were stopped",
            attempt.id
        ));
    }
    let had = attempts.iter().filter_map(|attempt| {
        // Only an acker can have acknowledged a commit.
        let of_ackers = received(attempt)
            .into_iter()
            .filter(|it| primary_term.ackers.contains(&it.0))
            .map(|it| it.1);
        Some(GtidSet::union_of(of_ackers).union(&attempt.stage.point_of_no_return()?.executed))
    });
    let all = GtidSet::union_of(had);
    let uuid = known_uuid(cluster, server).unwrap_or_default();
    let places = attempt.frozen().into_values().filter_map(|evidence| match evidence {
        StepEvidence::Server { applied: Some(applied), .. }
            if identity::leads_to(&applied.source, uuid) =>
        {
            Some(&applied.to)
        }
        _ => None,
    });
    Ok(Succession {
        epoch: attempt.epoch(),
        wall_ms: attempt.opening.wall_ms,
        level: received(attempt)
            .into_iter()
            .filter(|it| it.1.is_subset(&all))
            .map(|it| it.0)
            .collect(),
        received: all,
        acks: primary_term.acks,
        up_to: places.reduce(|one, other| if other.is_beyond(one) { other } else { one }).cloned(),
        tables: None,
    })
}

/// The transactions of each replica that an attempt has stopped, and of each witness that it has counted as sealed.
fn received(attempt: &Attempt) -> BTreeMap<ServerName, GtidSet> {
    let sets = attempt.frozen().into_iter().filter_map(|(name, evidence)| match evidence {
        StepEvidence::Server { received, .. } => Some((name.clone(), received.clone())),
        _ => None,
    });
    let counted = attempt.stage.point_of_no_return().map(|entry| &entry.election.sealed);
    let sealed = attempt.sealed();
    let witnesses = sealed.iter().filter(|(name, _)| counted.is_some_and(|it| it.contains(*name)));
    sets.chain(witnesses.map(|(name, it)| (ServerName::clone(name), it.received.clone()))).collect()
}

/// What the record and the server's own logs say together. `executed` was read before the trail.
pub fn judge(
    extra: &GtidSet,
    suspicion: &Suspicion,
    executed: &GtidSet,
    trail: &Trail,
) -> Findings {
    let runs = runs(executed, trail);
    let holds = |run: &Run| !run.content.common(extra).is_empty();
    let files = runs.iter().filter(|run| holds(run)).flat_map(|run| &run.files);
    let files = files.filter(|(_, content)| !content.common(extra).is_empty());
    let mut out = Findings {
        files: files.map(|(path, _)| path.clone()).collect(),
        doubts: suspicion.doubts.clone(),
        proved: suspicion.proved.clone(),
    };
    let mut left = suspicion.unreceived.clone();
    for (at, run) in runs.iter().enumerate() {
        let part = left.common(&run.content);
        if part.is_empty() {
            continue;
        }
        left = left.minus(&part);
        match why_not(run, runs.len() - 1 - at, suspicion, trail) {
            None => out.proved = out.proved.union(&part),
            Some(why) => out.doubts.push(Doubt { set: part, why: why.into() }),
        }
    }
    if !left.is_empty() {
        let why = "its binary logs no longer contain them".into();
        out.doubts.push(Doubt { set: left, why });
    }
    out
}

/// One run of mysqld, from its start to its end, as far as its files were read.
struct Run {
    /// Paths, and what is in each.
    files: Vec<(String, GtidSet)>,
    content: GtidSet,
    end: FileEnd,
    /// No earlier transaction of it can be missing.
    has_beginning: bool,
}

/// The files by the runs of mysqld that wrote them. A file begins with what was logged before it.
fn runs(executed: &GtidSet, trail: &Trail) -> Vec<Run> {
    let mut out: Vec<Run> = Vec::new();
    for (at, file) in trail.files.iter().enumerate() {
        let after = trail.files.get(at + 1).map_or(executed, |next| &next.previous);
        let content = after.minus(&file.previous);
        let of_file = (file.path.clone(), content.clone());
        match out.last_mut().filter(|run| run.end == FileEnd::Rotated) {
            Some(run) => {
                run.files.push(of_file);
                run.content = run.content.union(&content);
                run.end = file.end;
            }
            None => {
                let has_beginning = at > 0 || file.previous.is_empty();
                out.push(Run { files: vec![of_file], content, end: file.end, has_beginning });
            }
        }
    }
    out
}

/// Why nothing that this run wrote and nobody received is proved; `later` runs came after it.
fn why_not(run: &Run, later: usize, suspicion: &Suspicion, trail: &Trail) -> Option<&'static str> {
    if run.content.common(&suspicion.known).is_empty() {
        return Some(match run.has_beginning {
            true => {
                "they were written by a different mysqld process than the one that was the primary"
            }
            false => {
                "its binary logs do not reach back to an acknowledged commit of the mysqld process that wrote them"
            }
        });
    }
    match run.end {
        FileEnd::Stopped => {
            return Some("mysqld was shut down cleanly, which returns OK to waiting commits");
        }
        FileEnd::Current if !suspicion.was_seen_waiting => {
            return Some(
                "mysqld kept running, and the managers did not see it wait for acknowledgements \
                 while it was cut off",
            );
        }
        FileEnd::Torn | FileEnd::Rotated if !suspicion.was_seen_waiting => {
            return Some(
                "no manager saw its commits wait for acknowledgements until its mysqld ended",
            );
        }
        FileEnd::Current | FileEnd::Torn | FileEnd::Rotated => {}
    }
    let Some(marks) = &trail.marks else {
        return Some(
            "its error log cannot be read over SQL (performance_schema is off, or the log is not \
             written to a file), so a shutdown cannot be ruled out",
        );
    };
    match marks_of_run(marks, later) {
        None => Some("its error log does not reach back to the mysqld process that wrote them"),
        Some(marks) if marks.contains(&LogMark::ShutdownAsked) => {
            Some("its error log shows a shutdown, which returns OK to waiting commits")
        }
        Some(marks) if marks.contains(&LogMark::TimedOut) => {
            Some("its error log shows a semi-sync timeout, which returns OK to waiting commits")
        }
        Some(_) => None,
    }
}

/// The marks since the run that had `later` runs after it let clients in, up
/// to the start of the present run. A start that failed early may have left no file and no
/// `Ready`: then this looks further back than needed, never less far.
fn marks_of_run(marks: &[LogMark], later: usize) -> Option<&[LogMark]> {
    let at = |mark: LogMark| move |(at, found): (usize, &LogMark)| (*found == mark).then_some(at);
    let mut ready = marks.iter().enumerate().rev().filter_map(at(LogMark::Ready));
    let from = ready.nth(later)?;
    let last_start = marks.iter().enumerate().rev().find_map(at(LogMark::Starting));
    let until = match later {
        0 => marks.len(),
        1.. => last_start.filter(|until| *until > from)?,
    };
    Some(&marks[from..until])
}
