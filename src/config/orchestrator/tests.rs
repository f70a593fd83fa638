use std::{fs, path::PathBuf, process::Command, time::Duration};

use conclave_core::model::{ClusterDefinition, HookEvent, PromotionRule, PublisherKind};
use serde_json::{Value, json};

use super::{translate::Translation, *};

const CLUSTER: &str = r#"
name = "app1"
mode = "best_effort"
admin_account = "conclave"
server = [
  { name = "db1", host = "192.0.2.1", rack = "a", replication_account = "repl" },
  { name = "db2", host = "192.0.2.2", rack = "b", replication_account = "repl" },
  { name = "db3", host = "192.0.2.3", rack = "c", replication_account = "repl" },
]
"#;

/// Imports the file for three servers. `values` has the further answers, by the server's position.
fn import(file: &Value, values: &[(usize, Question, &str)]) -> (ClusterDefinition, Translation) {
    let settings = Settings::parse(&file.to_string()).unwrap();
    let mut definition = crate::config::cluster::parse("app1.toml", CLUSTER).unwrap();
    let hosts = ["db1.east.example.com", "db2.east.example.com", "db3.west.example.com"];
    let answers = |at: usize| {
        let own = values.iter().filter(|it| it.0 == at).map(|it| (it.1, it.2.to_owned()));
        let values = own.chain([(Question::Host, hosts[at].to_owned())]).collect();
        Answers { host: definition.servers[at].host.clone(), port: 3306, values }
    };
    let made = translate(&settings, &[0, 1, 2].map(answers), &mut definition);
    (definition, made)
}

fn mistakes(text: &str) -> Vec<String> {
    Settings::parse(text).err().unwrap().into_iter().map(|it| it.text).collect()
}

#[test]
fn keys_match_in_any_case_and_all_others_are_named() {
    let file = json!({
        "mysqltopologyuser": "orc", "MySQLTopologyPassword": null, "HTTPAuthPassword": "hunter2", "Debug": true,
        "RaftEnabled": false, "RaftNodes": ["m1"], "ConsulAclToken": "hunter2", "PostTakeMasterProcesses": ["hunter2"],
    });
    let settings = Settings::parse(&file.to_string()).unwrap();
    assert_eq!(settings.user, "orc");
    assert_eq!(
        Vec::from_iter(&settings.ignored),
        ["ConsulAclToken", "Debug", "HTTPAuthPassword", "PostTakeMasterProcesses", "RaftNodes"]
    );
    assert_eq!(
        settings.notes,
        ["PostTakeMasterProcesses is ignored: Conclave has no take-master."]
    );
}

#[test]
fn mistakes_name_the_key_and_quote_no_value() {
    let file = r#"{"MySQLTopologyPassword": 4711, "PreFailoverProcesses": "hunter2", "RaftEnabled ": true}"#;
    assert_eq!(
        mistakes(file),
        [
            "the key RaftEnabled has a space or an invisible character; remove it",
            "MySQLTopologyPassword: expected a text in double quotes",
            "PreFailoverProcesses: expected a list of texts"
        ]
    );
    assert_eq!(
        mistakes("{\"MySQLTopologyPassword\": \"hunter2\",\n}"),
        ["this is not valid JSON: trailing comma at line 2 column 1"]
    );
    assert_eq!(mistakes(r#""hunter2""#), ["expected a JSON object with orchestrator's keys"]);
}

#[test]
fn settings_and_answers_become_a_cluster_file_that_reads_back() {
    let file = json!({
        "DataCenterPattern": "[.]([^.]+)[.]example", "PreventCrossDataCenterMasterFailover": true,
        "PromotionIgnoreHostnameFilters": ["^db3[.]"], "RecoveryPeriodBlockSeconds": 90,
        "ConsulAddress": "127.0.0.1:8500", "KVClusterMasterPrefix": "db/main/", "ClusterNameToAlias": {"^db1": "shop"},
        "PreGracefulTakeoverProcesses": ["true"], "PostFailoverProcesses": ["true"],
    });
    let (definition, _) =
        import(&file, &[(1, Question::Promotion, "prefer_not"), (1, Question::Zone, "north")]);
    let policy = &definition.policy;
    let rules: Vec<_> = definition.servers.iter().map(|it| it.promotion).collect();
    assert_eq!(rules, [PromotionRule::Allow, PromotionRule::Avoid, PromotionRule::Never]);
    assert_eq!(Vec::from_iter(policy.layout.zones.values()), ["east", "north", "west"]);
    assert_eq!(
        (policy.stay_in_zone, policy.last_failover_minutes, policy.automatic),
        (true, 2, false)
    );
    assert_eq!(policy.publishers[0].addresses, ["http://127.0.0.1:8500"]);
    assert_eq!(policy.publishers[0].kind, PublisherKind::Consul { key: "db/main/shop".into() });
    let hooks: Vec<_> = definition.hooks.iter().map(|it| (&it.on[..], it.required)).collect();
    assert_eq!(hooks, [(&[HookEvent::Closing][..], true), (&[HookEvent::Finished][..], false)]);
    let text = crate::config::cluster::to_toml_without_policy(&definition);
    assert_eq!(crate::config::cluster::parse("app1.toml", &text).unwrap(), definition);
}

#[test]
fn token_for_a_plain_consul_on_the_network_gets_a_note() {
    for (address, is_noted) in [("192.0.2.9:8500", true), ("127.0.0.1:8500", false)] {
        let (_, made) = import(&json!({ "ConsulAddress": address, "ConsulAclToken": "t" }), &[]);
        assert_eq!(made.notes.iter().any(|it| it.contains("allow_plain_text")), is_noted);
    }
}

#[test]
fn automatic_failover_follows_the_cluster_filters() {
    for (filter, is_automatic) in [
        ("*", true),
        ("shop", true),
        ("alias=shop", true),
        ("alias~=^sh", true),
        ("east.*:3306", true),
        ("sho", false),
        ("alias=sho", false),
        ("", false),
        ("(", false),
    ] {
        let file = json!({"RecoverMasterClusterFilters": [filter]});
        let (definition, _) = import(&file, &[(0, Question::ClusterAlias, "shop")]);
        assert_eq!(definition.policy.automatic, is_automatic, "{filter}");
    }
}

/// The scripts of an import, in a directory in which they also run.
struct Scripts(tempfile::TempDir);

impl Scripts {
    fn of(file: &Value, values: &[(usize, Question, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in import(file, values).1.scripts {
            fs::write(dir.path().join(name), text).unwrap();
        }
        Self(dir)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Whether the hook succeeded, and its output.
    fn call(&self, event: &str, variables: &[(&str, &str)]) -> (bool, String) {
        let part = if ["opened", "closing"].contains(&event) { "before" } else { "after" };
        let output = Command::new("bash")
            .arg(format!("app1-orchestrator-{part}"))
            .current_dir(self.0.path())
            .envs([("CONCLAVE_EVENT", event), ("ORC_FAILURE_TYPE", "DeadMaster")])
            .envs(variables.iter().copied())
            .output()
            .unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        (output.status.success(), String::from_utf8(output.stdout).unwrap())
    }
}

const SWITCHOVER: (&str, &str) = ("ORC_COMMAND", "graceful-master-takeover");

#[test]
fn values_never_become_shell_syntax() {
    let entries = [
        "echo {failureClusterAlias} {failedHost}",
        r#"echo "{failureClusterAlias} {failedHost}""#,
        "echo '{failureClusterAlias} {failedHost}'",
        r#"sh -c "echo '{failureClusterAlias}' {failedHost}""#,
        "cat <<END\n{failureClusterAlias} {failedHost}\nEND",
        r#"printf '%s\n' "$ORC_FAILURE_CLUSTER_ALIAS" "$ORC_FAILED_HOST""#,
    ];
    let (alias, host) = ("a';>x;'\"$(>x)\"", "b `>x`\n>x&*{command}\\");
    let scripts = Scripts::of(
        &json!({"PostMasterFailoverProcesses": entries}),
        &[(0, Question::ClusterAlias, alias)],
    );
    let filled = "a___x______x__ b___x___x___command__\n".repeat(5);
    let called = scripts.call("published", &[("ORC_FAILED_HOST", host)]);
    assert_eq!(called, (true, format!("{filled}{alias}\n{host}\n")));
    assert!(!scripts.path("x").exists());
}

#[test]
fn placeholders_without_a_value_stay_and_empty_ones_vanish() {
    let entry = "printf '<%s>' {command} '{command}' {successorHost} {countLostReplicas} {lostSlaves} {other}";
    let scripts = Scripts::of(&json!({"PostFailoverProcesses": [entry]}), &[]);
    let called = scripts.call("finished", &[("ORC_COMMAND", ""), ("ORC_LOST_REPLICAS", "a:1,b:2")]);
    assert_eq!(called, (true, "<><{successorHost}><2><a:1,b:2><{other}>".into()));
}

#[test]
fn failures_end_the_lists_before_a_failover_and_no_list_after_it() {
    let file = json!({
        "OnFailureDetectionProcesses": ["echo detected", "exit 3", "echo never"],
        "PreFailoverProcesses": ["echo pre", "exit ${PRE:-0}", "echo passed"],
        "PostFailoverProcesses": ["false", "echo post"],
        "PostGracefulTakeoverProcesses": ["echo graceful"],
        "PostUnsuccessfulFailoverProcesses": ["echo unsuccessful"],
    });
    let scripts = Scripts::of(&file, &[]);
    let detected = "detected\nentry 2 of OnFailureDetectionProcesses failed with exit status 3\n";
    assert_eq!(scripts.call("opened", &[]), (true, format!("{detected}pre\npassed\n")));
    assert_eq!(
        scripts.call("opened", &[("PRE", "4"), ("CONCLAVE_IS_RETRY", "true")]),
        (false, "pre\nentry 2 of PreFailoverProcesses failed with exit status 4\n".into())
    );
    assert_eq!(scripts.call("opened", &[SWITCHOVER]), (true, String::new()));
    assert_eq!(scripts.call("closing", &[SWITCHOVER]), (false, detected.into()));
    let post = "entry 1 of PostFailoverProcesses failed with exit status 1\npost\n";
    assert_eq!(scripts.call("finished", &[]), (false, post.into()));
    assert_eq!(scripts.call("finished", &[SWITCHOVER]), (false, format!("{post}graceful\n")));
    for (passed, output) in [("true", "unsuccessful\n"), ("false", "")] {
        assert_eq!(
            scripts.call("undone", &[("CONCLAVE_HOOKS_PASSED", passed)]),
            (true, output.into())
        );
    }
}

/// Bash before 5.1 writes each here-document to a file.
#[test]
fn veto_holds_while_no_file_can_be_written() {
    let scripts = Scripts::of(&json!({"PreFailoverProcesses": ["exit 1"]}), &[]);
    let call = "trap '' XFSZ; ulimit -f 0; exec bash app1-orchestrator-before";
    let variables =
        [("BASH_COMPAT", "50"), ("CONCLAVE_EVENT", "opened"), ("ORC_FAILURE_TYPE", "DeadMaster")];
    let output = Command::new("bash")
        .args(["-c", call])
        .current_dir(scripts.0.path())
        .envs(variables)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        !output.status.success() && said.contains("entry 1 of PreFailoverProcesses failed"),
        "{output:?}"
    );
}

#[test]
fn entry_with_a_final_ampersand_outlives_the_hook_and_cannot_fail_it() {
    let late =
        "for _ in $(seq 600); do [ -e go ] && break; sleep 0.1; done; echo late; touch ended & ";
    let scripts = Scripts::of(&json!({"PreFailoverProcesses": [late, "false&", "echo next"]}), &[]);
    assert_eq!(scripts.call("opened", &[]), (true, "next\n".into()));
    assert!(!scripts.path("ended").exists());
    fs::write(scripts.path("go"), "").unwrap();
    let has_ended = || scripts.path("ended").exists();
    conclave_lab::wait(
        "the entry ends",
        Duration::from_secs(60),
        Duration::from_millis(20),
        has_ended,
    );
}
