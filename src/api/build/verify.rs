//! The documents of a pass of `conclave verify`.

use conclave_core::{
    model::{
        ServerName,
        comparison::{
            Absence, Compared, Differences, Finding, Found, Holder, Object, Omission, Part, Pass,
        },
    },
    state::ClusterState,
};

use crate::api::{
    document::{
        FORMAT, LastPassDocument, PassDocument,
        verify::{Counted, LeftOut, VerifiedServer, VerifyDocument, VerifyFinding, VerifyResult},
    },
    sentence,
};

pub(super) fn last_pass(compared: &Compared) -> Option<LastPassDocument> {
    compared.last.map(|(ended_wall_ms, verdict)| LastPassDocument {
        ended_wall_ms,
        result: verdict.code().into(),
    })
}

pub(super) fn progress(pass: &Pass) -> PassDocument {
    let (tally, is_running) = (pass.tally, pass.ended_ms.is_none());
    let percent = (u128::from(tally.done_bytes) * 100)
        .checked_div(tally.all_bytes.into())
        .map_or(0, |it| it.min(99) as u64);
    PassDocument {
        by: sentence::actor(&pass.actor).to_string(),
        began_wall_ms: pass.id,
        rate: pass.rate,
        follows_load: pass.follows_load,
        percent: if is_running || pass.error.is_some() { percent } else { 100 },
        left_s: tally.left_s().filter(|_| is_running),
        done_tables: tally.done_tables,
        all_tables: tally.all_tables,
        rows: tally.rows,
        at: pass.cursor.as_ref().map(|it| it.object.to_string()),
        waits_for: pass.wait.as_ref().map(ToString::to_string),
    }
}

pub(in crate::api) fn report(cluster: &ClusterState, pass: &Pass) -> VerifyDocument {
    // A promoted replica is the other side of the rest of the pass.
    let replicas = || pass.replicas.iter().filter(|(_, it)| it.absence != Some(Absence::Promoted));
    let servers: Vec<_> = replicas().map(|(name, part)| server(pass, name, part)).collect();
    let has = |result| servers.iter().any(|it| it.result == result);
    let (result, exit_code) = match pass.ended_ms {
        None => (VerifyResult::Running, 0),
        _ if has(VerifyResult::Differs) => (VerifyResult::Differs, 4),
        _ if pass.error.is_some() => (VerifyResult::Stopped, 1),
        _ if replicas().any(|(_, it)| it.has_fault || it.absence.is_some()) => {
            (VerifyResult::Incomplete, 5)
        }
        // A delay is the operator's choice, and must not alarm cron.
        _ if has(VerifyResult::Incomplete) => (VerifyResult::Incomplete, 0),
        _ => (VerifyResult::Equal, 0),
    };
    VerifyDocument {
        format: FORMAT,
        cluster: cluster.definition.name.to_string(),
        primary: pass.primary.to_string(),
        schema: pass.scope.schema.clone(),
        table: pass.scope.table.clone(),
        result,
        exit_code,
        excluded: pass.excluded.iter().cloned().collect(),
        not_compared: left_out(pass),
        is_primary_in_doubt: cluster.doubted_primary().is_some(),
        progress: progress(pass),
        ended_wall_ms: pass.ended_ms,
        error: pass.error.clone(),
        servers,
    }
}

/// Healthy servers differ in these things, or store none of them.
fn left_out(pass: &Pass) -> Vec<LeftOut> {
    let (has_programs, is_whole) = (pass.scope.table.is_none(), pass.scope.is_whole());
    let all = [
        (
            is_whole || pass.scope.schema.as_deref() == Some(Object::SETTINGS),
            "own_schemas",
            "the schemas mysql, sys and conclave, apart from accounts, time zones, loadable functions and optimizer costs",
        ),
        (
            is_whole,
            "own_accounts",
            "an installation's local accounts such as root@localhost, and the age and history of passwords",
        ),
        (
            true,
            "counters",
            "AUTO_INCREMENT counters, statistics, and the transaction ids of versioned rows",
        ),
        (true, "storage", "storage options such as ROW_FORMAT, and the values of virtual columns"),
        (
            true,
            "program_text",
            "the character sets of stored programs, and the comments in their code",
        ),
        (has_programs, "event_state", "the status and the time zone of events"),
    ];
    let due = all.into_iter().filter(|it| it.0);
    due.map(|(_, code, sentence)| LeftOut { code: code.into(), sentence: sentence.into() })
        .collect()
}

fn server(pass: &Pass, name: &ServerName, part: &Part) -> VerifiedServer {
    let (differences, omissions): (Vec<_>, Vec<_>) =
        pass.findings.iter().filter(|it| it.server == *name).partition(|it| it.is_difference());
    VerifiedServer {
        name: name.to_string(),
        result: match part.differences {
            1.. => VerifyResult::Differs,
            0 if part.absence.is_some() => VerifyResult::Incomplete,
            0 if pass.ended_ms.is_none() => VerifyResult::Running,
            0 if pass.error.is_some() => VerifyResult::Stopped,
            0 if part.has_gap => VerifyResult::Incomplete,
            0 => VerifyResult::Equal,
        },
        rows_differ: match pass.is_by_table {
            true => part.differences > part.notes,
            false => differences
                .iter()
                .any(|it| matches!(it.found, Found::Rows(_) | Found::Missing) && it.is_of_rows()),
        },
        absence: part.absence.as_ref().map(|it| format!("{name} {}", it.words())),
        unlisted: (part.differences + part.omissions)
            .saturating_sub((differences.len() + omissions.len()) as u64),
        differences: differences.into_iter().map(finding).collect(),
        not_compared: omissions.into_iter().map(finding).collect(),
    }
}

fn finding(Finding { server, object, found }: &Finding) -> VerifyFinding {
    let counted = match found {
        Found::OtherRows(all) | Found::OtherParts { parts: all, .. } => Some(all),
        _ => None,
    };
    let named: Vec<String> =
        counted.iter().flat_map(|it| &it.instances).map(|it| it.key.clone()).collect();
    let (code, sentence, keys) = match found {
        Found::OtherRows(_) => ("rows", "rows differ".into(), &named[..]),
        Found::OtherParts { has_columns: true, .. } => (
            "columns",
            "the columns differ, so rows are compared on the shared columns".into(),
            &named[..],
        ),
        Found::OtherParts { .. } => ("definition", "the definition differs".into(), &named[..]),
        Found::Rows(keys) if keys.is_empty() => {
            ("rows", "rows differ; the table has no key".into(), &[][..])
        }
        Found::Rows(keys) => ("rows", "rows differ".into(), &keys[..]),
        Found::Columns(parts) => {
            ("columns", "the definition differs, so the rows were not compared".into(), &parts[..])
        }
        Found::Definition(parts) => ("definition", "the definition differs".into(), &parts[..]),
        Found::Missing => ("missing", format!("{server} lacks it"), &[][..]),
        Found::Extra => ("extra", "the primary lacks it".into(), &[][..]),
        Found::Omitted(
            why @ (Omission::Salted(names) | Omission::Rounded(names) | Omission::Columns(names)),
        ) => (why.words().0, why.words().1.into(), &names[..]),
        Found::Omitted(why) => (why.words().0, why.words().1.into(), &[][..]),
    };
    VerifyFinding {
        object: object.to_string(),
        kind: object.kind.code().into(),
        schema: object.schema.clone(),
        name: object.name.clone(),
        code: code.into(),
        sentence,
        keys: keys.to_vec(),
        counted: counted.map(|it| Counted {
            only_on_primary: it.only_primary,
            only_on_replica: it.only_replica,
            changed: it.changed,
            is_lower_bound: it.is_lower_bound,
            replicas_agree: it.is_agreed,
            details: it.instances.clone(),
        }),
    }
}

/// The rows and the objects that a copy would remove from this server, as the passes have found them.
pub(super) fn removed_by_copy(compared: &Compared) -> Vec<String> {
    let of = |all: &Differences, holder: Holder, (count, words): (u64, &str)| {
        let keys: Vec<&str> =
            all.instances.iter().filter(|it| it.holder == holder).map(|it| &*it.key).collect();
        let least = if all.is_lower_bound { "at least " } else { "" };
        let more = if (keys.len() as u64) < count { "; .." } else { "" };
        let named =
            if keys.is_empty() { String::new() } else { format!(" ({}{more})", keys.join("; ")) };
        (count > 0).then(|| format!("{least}{count} {words}{named}"))
    };
    let described = compared.details.iter().filter_map(|(object, found)| {
        let (all, own, changed) = match found {
            Found::OtherRows(all) => {
                (all, "row(s) that only this server has", "row(s) with other values")
            }
            Found::OtherParts { parts, .. } => {
                (parts, "part(s) that only this server has", "part(s) with another definition")
            }
            Found::Extra => return Some(format!("{object}, which only this server has")),
            _ => return None,
        };
        let both = [
            of(all, Holder::Replica, (all.only_replica, own)),
            of(all, Holder::Both, (all.changed, changed)),
        ];
        let clauses: Vec<String> = both.into_iter().flatten().collect();
        (!clauses.is_empty()).then(|| format!("{object}: {}", clauses.join(", and ")))
    });
    let marked = compared.differing.iter().map(|it| &it.0).chain(&compared.excused);
    let undescribed = marked.filter(|object| compared.details.iter().all(|it| it.0 != **object));
    let more = compared.more.map(|_| "the differences in further objects".into());
    described
        .chain(undescribed.map(|it| format!("{it}: the differences from the primary")))
        .chain(more)
        .collect()
}
