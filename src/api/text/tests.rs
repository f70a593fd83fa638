//! Tests of the layout.

use super::{
    harden,
    layout::{Paint, columns, ms, width_of, wrap},
    step::one_step,
};
use crate::{
    api::document::{FORMAT, HardenDocument, HardenServer, ProgressDocument, StepDocument},
    clock::utc,
};

#[test]
fn dates_of_leap_years_and_ends_of_years() {
    assert_eq!(utc(0), "1970-01-01 00:00:00 UTC");
    assert_eq!(utc(951_782_400_000), "2000-02-29 00:00:00 UTC");
    assert_eq!(utc(1_735_689_599_999), "2024-12-31 23:59:59 UTC");
    assert_eq!(utc(4_107_542_400_000), "2100-03-01 00:00:00 UTC");
}

#[test]
fn lengths_of_time_have_the_digits_that_matter() {
    let shown = [0, 9_100, 62_400, -113_400, 9_999_999, 83_000_000].map(ms);
    assert_eq!(shown, ["0 ms", "9.1 ms", "62 ms", "-113 ms", "9999 ms", "83.0 s"]);
}

#[test]
fn colour_takes_no_column() {
    let head = Paint::Colour.bad("CRITICAL");
    assert_eq!(width_of(&head), 8);
    let text = "word ".repeat(30);
    let plain = wrap("CRITICAL ", 4, &text);
    let coloured = wrap(&format!("{head} "), 4, &text);
    assert_eq!(coloured.replace("\x1b[1;31m", "").replace("\x1b[0m", ""), plain);
}

#[test]
fn wide_characters_take_two_columns() {
    let row = |cells: [&str; 2]| cells.map(str::to_owned).to_vec();
    let lines = columns(0, &[row(["机房一", "x"]), row(["e\u{301}", "y"])]);
    assert_eq!(lines, ["机房一  x", "e\u{301}       y"]);
    assert_eq!(wrap("", 0, &"机房机房 ".repeat(12)).lines().count(), 2);
    assert_eq!(super::layout::cut("机房机房", 7), "机房..");
}

#[test]
fn command_is_not_broken_across_lines() {
    let text = format!("{}`conclave rejoin app1 db1`. Then wait.", "word ".repeat(17));
    assert!(wrap("", 2, &text).ends_with("word\n  `conclave rejoin app1 db1`. Then wait.\n"));
    let unclosed = wrap("", 2, &format!("`{}", "word ".repeat(30)));
    assert_eq!(unclosed.lines().count(), 2, "{unclosed}");
}

#[test]
fn long_texts_are_broken_and_indented() {
    let out = wrap("  head: ", 6, &"eleven char ".repeat(10));
    assert!(out.lines().all(|line| line.chars().count() <= super::layout::WIDTH), "{out}");
    assert!(out.lines().skip(1).all(|line| line.find(|c| c != ' ') == Some(6)), "{out}");
}

#[test]
fn columns_that_are_empty_in_all_rows_are_left_out() {
    let row = |cells: [&str; 3]| cells.map(str::to_owned).to_vec();
    let lines = columns(1, &[row(["a", "", "c"]), row(["long", "", ""])]);
    assert_eq!(lines, [" a     c", " long"]);
}

#[test]
fn step_that_takes_its_time_says_how_far_it_is() {
    let shown = |unit: &str, done, of, left_s| {
        let progress = Some(ProgressDocument { unit: unit.into(), done, of, left_s });
        one_step(&StepDocument {
            required_on: None,
            id: "1-7".into(),
            target: "db2".into(),
            goal: "rescue".into(),
            sentence: "a goal".into(),
            state: "running".into(),
            runs: Vec::new(),
            progress,
        })
    };
    let brought = shown("bytes_brought", 412 << 20, Some(1 << 30), Some(130));
    let expected = "1-7 running: a goal (412 MB of 1024 MB copied, about 3 min left)";
    assert_eq!(brought, expected);
    let executed = shown("transactions", 7, Some(7), Some(0));
    assert_eq!(executed, "1-7 running: a goal (7 of 7 transactions applied)");
    assert_eq!(shown("bytes_read", 1, None, None), "1-7 running: a goal (1 MB read)");
}

#[test]
fn server_that_was_not_looked_at_is_not_said_to_lack_nothing() {
    let shown = |is_reached| {
        let server = |name: &str, is_reached| HardenServer {
            name: name.into(),
            is_primary: name == "db1",
            is_reached,
            missing: Vec::new(),
            step: None,
            is_under_way: false,
            my_cnf: Vec::new(),
            unit: Vec::new(),
        };
        let found = HardenDocument {
            format: FORMAT,
            cluster: "app1".into(),
            mode: "quorum".into(),
            missing: 0,
            applicable: 0,
            servers: vec![server("db1", true), server("db2", is_reached)],
            planned: Vec::new(),
            my_cnf: Vec::new(),
            unit: Vec::new(),
        };
        (found.is_all_there(), harden(&found, true, Paint::Plain))
    };
    let (is_all_there, said) = shown(true);
    assert!(is_all_there && said.contains("Nothing is missing"), "{said}");
    let (is_all_there, said) = shown(false);
    assert!(!is_all_there && !said.contains("Nothing is missing"), "{said}");
    assert!(said.contains("Could not check db2"), "{said}");
}
