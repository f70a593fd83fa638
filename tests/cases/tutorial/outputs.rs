//! The outputs on the manual's first page, against those of a real cluster.

use regex::Regex;

use super::{CHECKOUT, on};
use crate::cases::stand;

/// The text without its line breaks, and without the numbers, times and identities that differ between two runs.
fn shape(text: &str) -> String {
    let changing =
        Regex::new(r"\b[0-9a-f]{8}\S*|[0-9][0-9.]*( (ms|s|min)\b)?|leader|follower").unwrap();
    Vec::from_iter(changing.replace_all(text, "#").split_whitespace()).join(" ")
}

/// Waits until the command's output has each line of the page's block with this number.
pub(super) fn check(host: &conclave_lab::Host, number: usize, command: &str) {
    let page = std::fs::read_to_string(format!("{CHECKOUT}/docs/index.md")).unwrap();
    let block = page.split("```text\n").nth(number).unwrap().split_once("```").unwrap().0;
    let mut last = String::new();
    stand::wait(&format!("`{command}` to print:\n{block}"), || {
        let output = on(host, &format!("{command} || true"));
        if shape(&output) != shape(&last) {
            println!("{output}");
        }
        last = output;
        block.lines().all(|line| shape(&last).contains(&shape(line)))
    });
}
