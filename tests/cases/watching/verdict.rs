//! Status and dry runs while managers are cut off or lost.

use conclave_lab::Signal;
use serde_json::Value;

use super::super::stand;

#[test]
fn manager_that_misses_a_server_is_named_and_a_minority_promises_nothing() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let log = group.dir().join("watch.log");
    let watch = group.start_logged(&["status", "--watch", "1"], &log).unwrap();
    let shows = |text: &str| std::fs::read_to_string(&log).unwrap_or_default().contains(text);
    stand::wait("the first status", || shows("app1 is "));
    group.names().iter().for_each(|it| group.manager(it).unwrap().signal(Signal::SIGSTOP).unwrap());
    stand::wait("the end of that status", || shows("UNKNOWN"));
    group.names().iter().for_each(|it| group.manager(it).unwrap().signal(Signal::SIGCONT).unwrap());
    drop(watch);
    group.wait_healthy(stand::SOON).unwrap();

    let leader = group.leader().unwrap().unwrap();
    let followers: Vec<String> = group.names().into_iter().filter(|it| *it != leader).collect();
    lab.split(&followers[0], "db3").unwrap();
    let problems = stand::wait_problem(&group, "problem.manager_cut_off")["problems"].to_string();
    let named = format!("manager {} cannot monitor db3", &followers[0][1..]);
    assert!(problems.contains(&named), "{problems}");
    lab.heal().unwrap();
    group.wait_healthy(stand::SOON).unwrap();

    followers.iter().for_each(|it| group.kill(it).unwrap());
    let say = |words: &str| {
        let output = group.cli_of(&leader, &Vec::from_iter(words.split(' '))).unwrap();
        (
            output.status.code(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };
    for words in ["switchover app1 --dry-run", "pause app1 --dry-run", "drain app1 db3 --dry-run"] {
        let (code, said) = say(words);
        assert!(code == Some(1) && said.contains("no quorum"), "{words}: {said}");
    }
    for words in ["status", "status --verbose", "explain app1"] {
        let said = say(words).1;
        assert!(!said.contains("fails over") && !said.contains("OK"), "{said}");
        assert_eq!(said.matches("no quorum").count(), 1, "{said}");
        assert_eq!(said.contains("conclave group restore"), words.starts_with("status"), "{said}");
    }
    let status: Value = serde_json::from_str(&say("status -o json").1).unwrap();
    assert_eq!(status["clusters"][0]["health"], "critical");
    assert_eq!(status["clusters"][0]["forecasts"][0]["to"], Value::Null);
}
