//! Feeds damaged replies to the parsers. A parser may refuse a reply, but must not panic. `PROPTEST_CASES` sets the
//! length of a run.

use conclave_core::model::ServerFacts;
use proptest::{prelude::*, sample::Index};

use super::{audit, other_tests::rows, *};
use crate::adapters::mysql::{password, privilege};

const RECORDED: [&str; 4] = [
    include_str!("replies/mariadb-11.8.9.txt"),
    include_str!("replies/mariadb-11.8.9-by-position.txt"),
    include_str!("replies/mysql-5.6.24.txt"),
    include_str!("replies/mysql-9.7.txt"),
];

const DIALECTS: [Dialect; 6] = [
    Dialect::Mysql8 { has_log_status: true },
    Dialect::Older(Age::Five5),
    Dialect::Older(Age::Five6),
    Dialect::Older(Age::Five7),
    Dialect::Older(Age::Eight0),
    Dialect::MariaDb,
];

fn value() -> impl Strategy<Value = String> {
    let number =
        "(0|1|-1|4294967295|4294967296|9223372036854775807|18446744073709551615|1e308|NaN)";
    let uuid = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
    let pattern = |pattern: String| proptest::string::string_regex(&pattern).unwrap();
    prop_oneof![
        pattern(number.into()),
        pattern(format!("({uuid}(:(tag|{number}(-{number})?)){{0,3}},?){{1,2}}")),
        pattern(format!("({number}-{number}-{number},?){{1,3}}")),
        pattern(format!("binlog\\.{number}")),
        pattern("(NULL|ON|OFF|Yes|No|Connecting|)".into()),
        pattern("\\PC{0,12}".into()),
    ]
}

/// Replaces values of a recorded reply. `None` removes the line, which may be the head of a row or of a result.
fn damaged(text: &str, changes: &[(Index, Option<String>)]) -> Vec<Vec<Row>> {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    for (at, value) in changes {
        let line = at.get_mut(&mut lines);
        *line = match line.split_once(':').zip(value.as_ref()) {
            Some(((name, _), value)) => format!("{name}: {value}"),
            None => String::new(),
        };
    }
    let text = lines.join("\n") + "\n";
    let with_head = |set: &str| match set.trim_start().starts_with("***") || set.trim().is_empty() {
        true => rows(set),
        false => rows(&format!("***\n{set}")),
    };
    text.split("----\n").map(with_head).collect()
}

fn parse_all(dialect: Dialect, sets: &[Vec<Row>]) -> Option<ServerFacts> {
    for set in sets.chunks(1).chain([sets]) {
        drop((dialect.closed(set), dialect.clients(set), dialect.writers(set)));
        drop((dialect.surveyed(set), dialect.listed_logs(set), dialect.previous(set)));
        drop((dialect.last_event(set, 4), dialect.marks(set), dialect.binlog_filters(set)));
        drop((audit::waits(&set[0]), audit::locks(&set[0]), audit::events(&set[0]).is_ok()));
    }
    let (plugins, seldom) = (dialect.plugins(sets).ok()?, dialect.seldom(sets).ok()?);
    let mut facts = dialect.facts(sets, plugins, seldom).ok()?;
    drop((dialect.tell_places(&mut facts, sets), dialect.tell_through(&mut facts, sets)));
    drop((dialect.tell_half(&mut facts, sets), dialect.tell_cause(&mut facts, sets)));
    drop(dialect.tell_settings(&mut facts, sets, sets));
    Some(facts)
}

#[test]
fn every_recorded_reply_is_read_by_some_dialect() {
    for text in RECORDED {
        let sets = damaged(text, &[]);
        assert!(DIALECTS.iter().any(|dialect| parse_all(*dialect, &sets).is_some()), "{text}");
    }
}

proptest! {
    #[test]
    fn damaged_reply_is_read_or_refused(
        text in proptest::sample::select(&RECORDED[..]),
        changes in prop::collection::vec((any::<Index>(), proptest::option::weighted(0.9, value())), 1..5),
    ) {
        let sets = damaged(text, &changes);
        for facts in DIALECTS.into_iter().filter_map(|dialect| parse_all(dialect, &sets)) {
            prop_assert!(facts.executed.is_subset(&facts.received()));
            prop_assert!(facts.product().starts_with('M'));
        }
    }

    #[test]
    fn any_gtid_set_that_parses_is_printed_and_counted(text in value()) {
        if let Ok(set) = text.parse::<GtidSet>() {
            prop_assert_eq!(set.count() == 0, set.is_empty());
            prop_assert_eq!(set.to_string().parse::<GtidSet>().ok(), Some(set.clone()));
            prop_assert!(set.minus(&set).is_empty());
        }
    }

    #[test]
    fn any_grant_or_password_hash_is_judged(line in "(GRANT |REVOKE )?\\PC{0,20}( ON \\*\\.\\* TO )?\\PC{0,9}") {
        prop_assert!(!privilege::lacking(privilege::Release::MariaDb, std::slice::from_ref(&line)).is_empty());
        prop_assert_ne!(password::compare(b"secret", line.as_bytes()), conclave_core::model::Password::Right);
    }
}
