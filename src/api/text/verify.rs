//! The progress and the report of `conclave verify`, and their lines in status.

use std::collections::BTreeSet;

use conclave_core::model::{
    comparison::{Holder, Instance, Pass},
    reason::left,
};

use super::{
    layout::{Paint, wrap},
    safe::safe_copy,
};
use crate::{
    api::document::{
        ClusterDocument, PassDocument, ServerDocument,
        verify::{Counted, VerifiedServer, VerifyDocument, VerifyFinding, VerifyResult},
    },
    clock::utc,
};

/// One line.
pub(crate) fn progress(pass: &PassDocument) -> String {
    let PassDocument { percent, done_tables, all_tables, .. } = pass;
    let next = match (&pass.waits_for, pass.left_s) {
        (Some(why), _) => format!(", waiting: {why}"),
        (None, Some(seconds)) => format!(", about {} left", left(seconds)),
        (None, None) => String::new(),
    };
    format!("{percent}%, {done_tables} of {all_tables} tables{next}")
}

pub(super) fn lines(cluster: &ClusterDocument) -> String {
    let running = cluster.verify.as_ref().map(|it| {
        wrap(
            "  verify: ",
            10,
            &format!("by {}, begun {}; {}", it.by, utc(it.began_wall_ms), progress(it)),
        )
    });
    let last = |it: &ServerDocument| {
        it.last_pass.as_ref().map(|it| format!("{} on {}", it.result, utc(it.ended_wall_ms)))
    };
    let mut results: Vec<(String, Vec<&str>)> = Vec::new();
    for (server, result) in cluster.servers.iter().filter_map(|it| Some((&*it.name, last(it)?))) {
        match results.iter_mut().find(|it| it.0 == result) {
            Some((_, servers)) => servers.push(server),
            None => results.push((result, vec![server])),
        }
    }
    let results: Vec<String> = results
        .iter()
        .map(|(result, servers)| format!("{}: {result}", servers.join(", ")))
        .collect();
    running.unwrap_or_default()
        + &if results.is_empty() {
            String::new()
        } else {
            wrap("  last full verify: ", 6, &results.join("; "))
        }
}

/// The line before the progress.
pub(crate) fn opening(document: &VerifyDocument) -> String {
    let document = safe_copy(document);
    let servers: Vec<&str> =
        document.servers.iter().filter(|it| it.absence.is_none()).map(|it| &*it.name).collect();
    let rate = match document.progress.rate {
        0 if document.progress.follows_load => "as fast as the servers' load allows".into(),
        0 => "without a rate limit".into(),
        rate => format!("at {rate} MB/s or less"),
    };
    format!(
        "compare {} of {} with {}, {rate}",
        scope(&document),
        servers.join(", "),
        document.primary
    )
}

fn scope(document: &VerifyDocument) -> String {
    match (&document.schema, &document.table) {
        (Some(schema), Some(table)) => format!("the table {schema}.{table}"),
        (Some(schema), None) => format!("the schema {schema}"),
        (None, _) => "all data".into(),
    }
}

pub(crate) fn report(document: &VerifyDocument, paint: Paint) -> String {
    let document = &safe_copy(document);
    let VerifyDocument { cluster, primary, progress: pass, .. } = document;
    let has_equal_rows = !document.servers.iter().any(|it| it.rows_differ);
    let (word, rest) = match document.result {
        VerifyResult::Running => (paint.strong("RUNNING"), progress(pass)),
        VerifyResult::Equal => {
            (paint.good("EQUAL"), format!("no difference from {primary} in {}", scope(document)))
        }
        VerifyResult::Differs if has_equal_rows && document.servers.iter().any(has_own_table) => (
            paint.odd("DIFFERENT"),
            format!("a replica has a table that {primary} lacks; no other rows differ"),
        ),
        VerifyResult::Differs if has_equal_rows => (
            paint.odd("DIFFERENT"),
            format!(
                "only definitions differ from those of {primary}; that counts against no server"
            ),
        ),
        VerifyResult::Differs if !agreed(document).is_empty() => (
            paint.bad("DIFFERENT"),
            format!("the replicas agree against {primary} in {}", agreed(document)),
        ),
        VerifyResult::Differs => {
            (paint.bad("DIFFERENT"), format!("a replica differs from {primary}"))
        }
        VerifyResult::Incomplete => (
            paint.odd("INCOMPLETE"),
            "no difference was found, but not everything was compared".into(),
        ),
        VerifyResult::Stopped => (paint.odd("STOPPED"), document.error.clone().unwrap_or_default()),
    };
    let is_partial = document.result == VerifyResult::Equal
        && document.servers.iter().any(|it| !it.not_compared.is_empty());
    let mut out = wrap(
        &format!("{cluster} {word}: "),
        4,
        &(rest + if is_partial { ", apart from the objects that were not compared" } else { "" }),
    );
    if let Some(ended) = document.ended_wall_ms.filter(|_| pass.done_tables + pass.rows > 0) {
        let took = left(ended.saturating_sub(pass.began_wall_ms).div_ceil(1000));
        out += &format!(
            "  {} of {} tables and {} rows in {took}, until {}\n",
            pass.done_tables,
            pass.all_tables,
            pass.rows,
            utc(ended)
        );
    }
    if let Some(why) = document.error.as_ref().filter(|_| document.result == VerifyResult::Differs)
    {
        out += &wrap("  the pass has stopped early: ", 4, why);
    }
    let is_told =
        |it: &&VerifiedServer| it.result != VerifyResult::Stopped || !it.not_compared.is_empty();
    if !document.excluded.is_empty() {
        out += &wrap("  excluded by verify_exclude: ", 4, &document.excluded.join(", "));
    }
    out.extend(document.servers.iter().filter(is_told).map(|it| server(it, primary, paint)));
    if document.result != VerifyResult::Stopped && !document.not_compared.is_empty() {
        let all: Vec<&str> = document.not_compared.iter().map(|it| &*it.sentence).collect();
        out += &wrap("  no pass compares: ", 4, &all.join("; "));
    }
    let differing = document.servers.iter().filter(|it| it.rows_differ);
    let remedies = match agreed(document).is_empty() {
        true => differing.map(|it| remedy(document, it)).collect(),
        false => vec![format!(
            "Suspect a change on {primary} without the binlog, or replicas from the same faulty backup. Do not rebuild a replica \
             yet: it may hold the only right rows. Repair the wrong side, for example with pt-table-sync, and run `conclave verify \
             {cluster}` again."
        )],
    };
    out + &remedies.iter().map(|it| format!("\n{}", wrap("", 0, it))).collect::<String>()
}

/// The first tables in which all replicas differ from the primary in the same way.
fn agreed(document: &VerifyDocument) -> String {
    let findings = document.servers.iter().flat_map(|it| &it.differences);
    let tables: BTreeSet<&str> = findings
        .filter(|it| it.counted.as_ref().is_some_and(|it| it.replicas_agree))
        .map(|it| &*it.object)
        .collect();
    let named = tables.iter().copied().take(3).collect::<Vec<_>>().join(", ");
    if tables.len() > 3 { format!("{named} and {} more tables", tables.len() - 3) } else { named }
}

fn has_own_table(server: &VerifiedServer) -> bool {
    server.differences.iter().any(|it| it.code == "extra" && it.kind == "table")
}

fn remedy(document: &VerifyDocument, server: &VerifiedServer) -> String {
    let (VerifyDocument { cluster, primary, .. }, name) = (document, &server.name);
    if document.is_primary_in_doubt {
        return format!(
            "The rows of {primary} are in doubt, so {name} may hold the only copy of some rows. Back up {name}, and repair \
             {primary} first."
        );
    }
    format!(
        "The comparison cannot tell which server is right. If {primary} is, {}run `conclave rejoin {cluster} {name} --discard-all`, \
         which replaces the data of {name}. After a repair by hand, run `conclave verify {cluster}` again.",
        if has_own_table(server) { "dump and drop the tables that it lacks. Then " } else { "" }
    )
}

/// The numbers of a table's differing rows, and one line for each named row or part.
fn counts(finding: &VerifyFinding, counted: &Counted, (primary, replica): (&str, &str)) -> String {
    let Counted { only_on_primary, only_on_replica, changed, details, .. } = counted;
    let all = [
        (only_on_primary, format!("only on {primary}")),
        (only_on_replica, format!("only on {replica}")),
        (changed, "changed".into()),
    ];
    let numbers: Vec<String> = all
        .iter()
        .filter(|it| *it.0 > 0)
        .map(|(count, words)| format!("{count} {words}"))
        .collect();
    let head = match &*finding.code {
        "rows" => format!(
            "rows differ: {}{}",
            if counted.is_lower_bound { "at least " } else { "" },
            numbers.join(", ")
        ),
        _ => finding.sentence.clone(),
    };
    let line = |Instance { key, holder, columns }: &Instance| {
        let words = match holder {
            Holder::Primary => all[0].1.clone(),
            Holder::Replica => all[1].1.clone(),
            Holder::Both if columns.is_empty() => all[2].1.clone(),
            Holder::Both => format!("changed in {}", columns.join(", ")),
        };
        wrap("      ", 10, &format!("{key}: {words}"))
    };
    let has_more = details.len() >= Pass::KEYS
        && only_on_primary + only_on_replica + changed > details.len() as u64;
    wrap(&format!("    {}: ", finding.object), 8, &head)
        + &details.iter().map(line).collect::<String>()
        + if has_more { "      and more\n" } else { "" }
}

fn server(server: &VerifiedServer, primary: &str, paint: Paint) -> String {
    let state = match (server.result, &server.absence) {
        (VerifyResult::Differs, _) if server.rows_differ => paint.bad("differs"),
        (VerifyResult::Differs, _) => paint.odd("differs in definitions"),
        (_, Some(_)) => paint.odd("not compared"),
        (VerifyResult::Equal, _) if server.not_compared.is_empty() => paint.good("equal"),
        (VerifyResult::Running | VerifyResult::Stopped, _) => "no difference so far".into(),
        _ => "no difference".into(),
    };
    let line = |(mark, it): (&str, &VerifyFinding)| {
        if let Some(counted) = &it.counted {
            return counts(it, counted, (primary, &server.name));
        }
        let more = if it.keys.len() >= Pass::KEYS { "; maybe more" } else { "" };
        let keys = if it.keys.is_empty() {
            String::new()
        } else {
            format!(": {}{more}", it.keys.join("; "))
        };
        wrap(&format!("    {}: ", it.object), 8, &format!("{mark}{}{keys}", it.sentence))
    };
    let findings = server
        .differences
        .iter()
        .map(|it| ("", it))
        .chain(server.not_compared.iter().map(|it| ("not compared, because ", it)));
    let absence = server.absence.iter().map(|it| wrap("    ", 8, it));
    let unlisted =
        (server.unlisted > 0).then(|| format!("    and {} more findings\n", server.unlisted));
    format!("  {}: {state}\n", server.name)
        + &absence.chain(findings.map(line)).chain(unlisted).collect::<String>()
}
