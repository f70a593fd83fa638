//! Tells which objects the filters between the primary and a replica leave out.
//! **Source:** MySQL manual, "How Servers Evaluate Replication Filtering Rules".

use crate::model::comparison::{Object, ObjectKind};

/// The filters of each applier and each binlog on the way. Each filter is a name in lower case, and its rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filters(Vec<Vec<(String, Vec<String>)>>);

impl Filters {
    /// Reads texts such as `Replicate_Do_DB: a,b; Replicate_Ignore_Table: a.t` and `binlog_ignore_db = c`.
    pub(super) fn of<'a>(texts: impl Iterator<Item = &'a str>) -> Self {
        let filter = |text: &str| {
            let (name, rules) = text.split_once([':', '='])?;
            let rules = rules.split(',').map(|it| it.trim_matches([' ', '(', ')']).to_owned());
            Some((name.trim().to_lowercase(), rules.collect()))
        };
        Self(
            texts
                .filter(|it| !it.is_empty())
                .map(|it| it.split("; ").filter_map(filter).collect())
                .collect(),
        )
    }

    pub fn omit(&self, object: &Object) -> bool {
        self.0.iter().any(|filters| match object.kind {
            // A statement on an account passes a filter on schemas only if its session uses the right schema.
            ObjectKind::Accounts => {
                filters.iter().any(|it| it.0.ends_with("_db")) || omits(filters, "mysql", "user")
            }
            _ => omits(filters, &object.schema, &object.name),
        })
    }
}

fn omits(filters: &[(String, Vec<String>)], schema: &str, name: &str) -> bool {
    let table = format!("{schema}.{name}");
    let rules = |end: &'static str| {
        filters.iter().filter(move |it| it.0.ends_with(end)).flat_map(|it| &it.1)
    };
    let has = |end| rules(end).next().is_some();
    let names = |end, wanted: &str| rules(end).any(|it| it == wanted);
    let matches = |end| {
        rules(end).any(|it| is_like(table.to_lowercase().as_bytes(), it.to_lowercase().as_bytes()))
    };
    if rules("rewrite_db").any(|it| it.split("->").any(|it| it == schema)) {
        return true;
    }
    if if has("do_db") { !names("do_db", schema) } else { names("ignore_db", schema) } {
        return true;
    }
    let verdicts = [
        (names("replicate_do_table", &table), false),
        (names("replicate_ignore_table", &table), true),
        (matches("wild_do_table"), false),
        (matches("wild_ignore_table"), true),
    ];
    verdicts.into_iter().find(|it| it.0).map_or_else(|| has("do_table"), |it| it.1)
}

/// SQL's `LIKE`.
fn is_like(text: &[u8], pattern: &[u8]) -> bool {
    match (pattern, text) {
        ([], _) => text.is_empty(),
        ([b'%', rest @ ..], _) => (0..=text.len()).any(|at| is_like(&text[at..], rest)),
        (_, []) => false,
        ([b'_', rest @ ..], [_, text @ ..]) => is_like(text, rest),
        ([b'\\', wanted, rest @ ..] | [wanted, rest @ ..], [found, text @ ..]) => {
            wanted == found && is_like(text, rest)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_leave_out_the_tables_that_mysql_skips() {
        let omitted = |text: &str| {
            let tables = [("a", "t"), ("a", "t_old"), ("a", "tmold"), ("b", "t")];
            let table = |(schema, name): (&str, &str)| Object {
                schema: schema.into(),
                name: name.into(),
                kind: ObjectKind::Table,
            };
            tables.map(|it| u8::from(Filters::of([text].into_iter()).omit(&table(it))))
        };
        assert_eq!(omitted(""), [0; 4]);
        assert_eq!(omitted("Replicate_Do_DB: a,c"), [0, 0, 0, 1]);
        assert_eq!(omitted("binlog_ignore_db = a"), [1, 1, 1, 0]);
        assert_eq!(omitted("Replicate_Do_Table: a.t"), [0, 1, 1, 1]);
        assert_eq!(omitted(r"Replicate_Wild_Ignore_Table: %.t\_%"), [0, 1, 0, 0]);
        assert_eq!(
            omitted("Replicate_Ignore_Table: a.t; Replicate_Wild_Do_Table: a.%"),
            [1, 0, 0, 1]
        );
        assert_eq!(omitted("Replicate_Rewrite_DB: (b,c)"), [0, 0, 0, 1]);
        assert_eq!(omitted("Replicate_Rewrite_DB: c->b"), [0, 0, 0, 1]);
    }
}
