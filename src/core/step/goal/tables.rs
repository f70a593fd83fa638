//! The proof that a clone destroys no table that only its target has.

use std::collections::BTreeMap;

use crate::{
    decide::StepOrder,
    model::{Inventory, ServerName},
};

/// A refusal names at most this many tables.
const NAMED: usize = 20;

/// Why a clone of `donor` would lose rows of a table. `own.statements` are those of the saved transactions.
pub(in crate::step) fn tables_at_stake(
    order: &StepOrder,
    own: &Inventory,
    (donor, theirs): (&ServerName, &Inventory),
) -> Option<String> {
    if let Some((table, engine)) =
        theirs.others.iter().find(|(_, it)| order.leeway.copier.loses_rows_of(it))
    {
        return Some(crate::model::not_cloned(donor.as_str(), table, engine));
    }
    let is_unseen = !own.is_complete && order.leeway.has_nontransactional_tables;
    if is_unseen || !theirs.is_complete && !order.leeway.is_donor_transactional {
        return Some(format!(
            "the managers cannot rule out tables other than InnoDB, whose rows a clone would lose; run \
             GRANT REFERENCES ON *.* TO the account {}",
            order.place.admin_account
        ));
    }
    let older = older_names(own);
    // The new primary had exactly these tables at the failover, so the cluster has dropped or renamed the missing ones since.
    if order.leeway.succession.as_ref().and_then(|it| it.tables.as_ref())
        == Some(&crate::model::rewind::digest(older.keys()))
    {
        return None;
    }
    let only_here: Vec<&str> = older
        .iter()
        .filter(|(it, _)| !theirs.innodb.contains(*it) && !theirs.others.contains_key(*it))
        .filter_map(|(_, present)| *present)
        .collect();
    let more = match only_here.len().checked_sub(1)? {
        0 => String::new(),
        count => format!(" and {count} more"),
    };
    let quoted = |it: &&str| crate::model::sql::table(it);
    let (first, server) = (only_here.first()?, &order.place.server.name);
    Some(format!(
        "a clone would destroy table {first}{more}, which {donor} does not have. The cluster may have dropped a table while \
         {server} was away. Dump each table that you need, then run on {server}: SET GLOBAL super_read_only = OFF; \
         SET sql_log_bin = 0, foreign_key_checks = 0; DROP TABLE {}; SET GLOBAL super_read_only = ON",
        only_here.iter().take(NAMED).map(quoted).collect::<Vec<_>>().join(", ")
    ))
}

/// The tables that are older than the saved transactions. The key is the name before those transactions, and the value is the
/// present name; `None`: they have dropped the table.
fn older_names(own: &Inventory) -> BTreeMap<String, Option<&str>> {
    let present = own.innodb.iter().chain(own.others.keys());
    let mut tables: BTreeMap<_, _> = present.map(|it| (it.clone(), Some(it.as_str()))).collect();
    for (before, after) in own.statements.iter().flat_map(|it| namings(it)).rev() {
        let Some(after) = after else {
            before.into_iter().for_each(|it| _ = tables.entry(it).or_default());
            continue;
        };
        let similar = tables.keys().filter(|it| it.eq_ignore_ascii_case(&after));
        let Some(name) = similar.max_by_key(|it| **it == after).cloned() else { continue };
        if before.as_ref().is_none_or(|it| !tables.contains_key(it)) {
            let present = tables.remove(&name);
            tables.extend(before.zip(present));
        }
    }
    tables
}

/// The names of tables before and after a statement from the binary log. A new table has no name before it, and a dropped table
/// has none after it.
fn namings(statement: &str) -> Vec<(Option<String>, Option<String>)> {
    let words = words(statement);
    let (schema, words) = match &words[..] {
        [verb, schema, end, rest @ ..] if verb == "use" && end == ";" => (schema.as_str(), rest),
        all => ("", all),
    };
    let full = |it: &String| if it.contains('.') { it.clone() } else { format!("{schema}.{it}") };
    let is = |word: &String, wanted: &str| word.eq_ignore_ascii_case(wanted);
    match words {
        [verb, noun, rest @ ..] if is(verb, "create") && is(noun, "table") => {
            let name =
                rest.iter().find(|it| !["if", "not", "exists"].iter().any(|word| is(it, word)));
            name.map(|it| (None, Some(full(it)))).into_iter().collect()
        }
        [verb, noun, rest @ ..] if is(verb, "drop") && is(noun, "table") => {
            let names = rest.split(|it| it == ",").filter_map(<[String]>::last);
            names.map(|it| (Some(full(it)), None)).collect()
        }
        [verb, _, rest @ ..] if is(verb, "rename") && !is(&words[1], "user") => {
            let pairs = rest.split(|it| it == ",").map(|pair| match pair {
                [before, to, after] if is(to, "to") => {
                    Some((Some(full(before)), Some(full(after))))
                }
                _ => None,
            });
            pairs.collect::<Option<_>>().unwrap_or_default()
        }
        [verb, noun, before, action, after] | [verb, noun, before, action, _, after]
            if is(verb, "alter") && is(noun, "table") && is(action, "rename") =>
        {
            vec![(Some(full(before)), Some(full(after)))]
        }
        _ => Vec::new(),
    }
}

/// The words, commas and semicolons of a statement, without its comments and backticks. They end at the first parenthesis.
fn words(statement: &str) -> Vec<String> {
    let (mut words, mut rest) = (vec![String::new()], statement);
    while let Some(next) = rest.chars().next().filter(|it| *it != '(') {
        let (before, after) = rest.split_at(next.len_utf8());
        let (text, after) = match next {
            '`' => after.split_once('`').unwrap_or((after, "")),
            '/' if after.starts_with('*') => ("", after.split_once("*/").map_or("", |it| it.1)),
            _ => (before, after),
        };
        match next {
            ',' | ';' => words.extend([text.to_owned(), String::new()]),
            _ if next.is_whitespace() || text.is_empty() => words.push(String::new()),
            _ => words.last_mut().into_iter().for_each(|it| it.push_str(text)),
        }
        rest = after;
    }
    words.retain(|it| !it.is_empty());
    words
}
