//! There is always a way back to writes, and a hiccup costs nothing.

mod certificates;
mod dead_ends;
mod disasters;
mod hiccups;
mod interfaces;
mod mariadb;
mod recovery;
mod rehearsals;
mod remedies;
mod routes;
mod times;

use conclave_lab::{Group, Host, Lab};
use serde_json::Value;

use super::stand::{self, SOON};

/// The exit status, and everything that the command printed on one line.
fn say(group: &Group<'_>, args: &[&str]) -> (Option<i32>, String) {
    let output = stand::say(group, "client", args);
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// Waits until status shows a problem or a refusal with this code and these words, and returns it.
fn wait_reason(group: &Group<'_>, code: &str, words: &str) -> Value {
    let find = |cluster: &Value| {
        let forecasts = cluster["forecasts"].as_array().into_iter().flatten();
        let lists = forecasts.map(|it| &it["refusals"]).chain([&cluster["problems"]]);
        let mut reasons = lists.filter_map(Value::as_array).flatten();
        reasons
            .find(|it| it["code"] == code && it["sentence"].as_str().unwrap().contains(words))
            .cloned()
    };
    let cluster =
        group.wait_cluster(&format!("waiting for {code}: {words}"), SOON, |it| find(it).is_some());
    find(&cluster.unwrap()).unwrap()
}

/// The command between backticks that contains `words`, without the program's name, and confirmed where it would ask.
fn printed<'a>(text: &'a str, words: &str) -> Vec<&'a str> {
    let command = text.split('`').find(|it| it.starts_with("conclave ") && it.contains(words));
    let mut args: Vec<&str> = command
        .unwrap_or_else(|| panic!("no command with {words} in: {text}"))
        .split(' ')
        .skip(1)
        .collect();
    args.extend(["failover", "switchover"].contains(&args[0]).then_some("--yes"));
    args
}

/// Runs that command of a remedy, and expects it to be accepted.
fn follow(group: &Group<'_>, remedy: &str, words: &str) -> String {
    let (code, text) = say(group, &printed(remedy, words));
    assert_eq!(code, Some(0), "{remedy}\n{text}");
    text
}

/// Runs a command of the remedy that status prints for this code.
fn follow_status(group: &Group<'_>, code: &str, words: &str) -> String {
    follow(group, wait_reason(group, code, "")["remedy"].as_str().unwrap(), words)
}

fn server(lab: &Lab, name: &str) -> Host {
    lab.host(name).unwrap()
}

fn wait_member(group: &Group<'_>, name: &str) {
    let is_back = |cluster: &Value| {
        let problems = cluster["problems"].as_array().unwrap();
        stand::role(cluster, name) == "replica"
            && !problems.iter().any(|it| it["sentence"].to_string().contains(name))
    };
    group.wait_cluster(&format!("waiting for {name} to replicate"), SOON, is_back).unwrap();
}

pub(super) fn filter_input(host: &Host, rule: &str) {
    let rules = format!(
        "table inet case {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}"
    );
    assert!(host.run("nft", &["-f", "-"], rules.as_bytes()).unwrap().status.success());
}

pub(super) fn end_filter(host: &Host) {
    assert!(host.run("nft", &["delete", "table", "inet", "case"], &[]).unwrap().status.success());
}

/// Holds a failover after its point of no return, and returns the candidate and the other replica.
fn hold_promotion(lab: &Lab, group: &Group<'_>) -> (Host, Host) {
    lab.split("db2", "db3").unwrap();
    server(lab, "db1").kill_mysqld().unwrap();
    let cluster = group
        .wait_cluster("waiting for the point of no return", SOON, |it| it["primary"] != "db1")
        .unwrap();
    let names = if cluster["primary"] == "db2" { ["db2", "db3"] } else { ["db3", "db2"] };
    (server(lab, names[0]), server(lab, names[1]))
}
