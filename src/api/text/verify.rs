//! The progress and the report of `conclave verify`, and their lines in status.

use conclave_core::model::{comparison::Pass, reason::left};

use super::{
    layout::{Paint, wrap},
    safe::safe_copy,
};
use crate::{
    api::document::{
        ClusterDocument, PassDocument, ServerDocument,
        verify::{VerifiedServer, VerifyDocument, VerifyFinding, VerifyResult},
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
    let (word, rest) = match document.result {
        VerifyResult::Running => (paint.strong("RUNNING"), progress(pass)),
        VerifyResult::Equal => {
            (paint.good("EQUAL"), format!("no difference from {primary} in {}", scope(document)))
        }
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
    out.extend(document.servers.iter().filter(is_told).map(|it| server(it, paint)));
    for server in document.servers.iter().filter(|it| it.result == VerifyResult::Differs) {
        out += &format!("\n{}", wrap("", 0, &remedy(document, server)));
    }
    out
}

fn remedy(document: &VerifyDocument, server: &VerifiedServer) -> String {
    let (VerifyDocument { cluster, primary, .. }, name) = (document, &server.name);
    if document.is_primary_in_doubt {
        return format!(
            "{primary} was promoted with a difference, so {name} may hold the only copy of some rows. Back up {name}, and repair \
             {primary} first."
        );
    }
    let has_own_table =
        server.differences.iter().any(|it| it.code == "extra" && it.kind == "table");
    format!(
        "The comparison cannot tell which server is right. If {primary} is, {}run `conclave rejoin {cluster} {name} --discard-all`, \
         which replaces the data of {name}. After a repair by hand, run `conclave verify {cluster}` again.",
        if has_own_table { "dump and drop the tables that it lacks. Then " } else { "" }
    )
}

fn server(server: &VerifiedServer, paint: Paint) -> String {
    let state = match (server.result, &server.absence) {
        (VerifyResult::Differs, _) => paint.bad("differs"),
        (_, Some(_)) => paint.odd("not compared"),
        (VerifyResult::Equal, _) if server.not_compared.is_empty() => paint.good("equal"),
        (VerifyResult::Running | VerifyResult::Stopped, _) => "no difference so far".into(),
        _ => "no difference".into(),
    };
    let line = |(mark, it): (&str, &VerifyFinding)| {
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
