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

/// Waits until `pick` takes a problem or a refusal with this code.
fn wait_for<T>(group: &Group<'_>, code: &str, what: &str, pick: impl Fn(&Value) -> Option<T>) -> T {
    let find = |cluster: &Value| {
        let forecasts = cluster["forecasts"].as_array().into_iter().flatten();
        let lists = forecasts.map(|it| &it["refusals"]).chain([&cluster["problems"]]);
        lists.filter_map(Value::as_array).flatten().filter(|it| it["code"] == code).find_map(&pick)
    };
    let cluster =
        group.wait_cluster(&format!("waiting for {code}: {what}"), SOON, |it| find(it).is_some());
    find(&cluster.unwrap()).unwrap()
}

/// Waits until status shows a problem or a refusal with this code and these words, and returns it.
fn wait_reason(group: &Group<'_>, code: &str, words: &str) -> Value {
    wait_for(group, code, words, |it| it["sentence"].as_str()?.contains(words).then(|| it.clone()))
}

/// The arguments of the reason's command that has this one, confirmed where the command would ask.
fn arguments(reason: &Value, argument: &str) -> Option<Vec<String>> {
    let all = reason["actions"].as_array()?.iter();
    let mut commands =
        all.filter_map(|it| serde_json::from_value::<Vec<String>>(it["args"].clone()).ok());
    let mut found = commands.find(|it| it.iter().any(|it| it == argument))?;
    let asks = ["failover", "switchover"].contains(&&*found[0]);
    found.extend(asks.then(|| "--yes".to_owned()));
    Some(found)
}

/// Waits until the remedy for this code has a command with this argument.
fn wait_command(group: &Group<'_>, code: &str, argument: &str) -> Vec<String> {
    wait_for(group, code, argument, |it| arguments(it, argument))
}

fn words(command: &[String]) -> Vec<&str> {
    command.iter().map(String::as_str).collect()
}

/// Runs a command of a remedy, and expects it to be accepted.
fn follow(group: &Group<'_>, command: &[String]) -> String {
    let (code, text) = say(group, &words(command));
    assert_eq!(code, Some(0), "{command:?}\n{text}");
    text
}

/// Runs a command of the remedy that status prints for this code.
fn follow_status(group: &Group<'_>, code: &str, argument: &str) -> String {
    follow(group, &wait_command(group, code, argument))
}

/// Checks that a refused command names this one, and returns the arguments of the latter.
fn named(refusal: &str, line: &str) -> Vec<String> {
    assert!(refusal.contains(&format!("`conclave {line}`")), "{refusal}");
    let asks = line.starts_with("failover") || line.starts_with("switchover");
    line.split(' ').chain(asks.then_some("--yes")).map(Into::into).collect()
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
