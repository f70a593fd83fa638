//! A cluster that moves from orchestrator: the import, the managers' bundles, and the hook lists at work.

use std::{fs, process::Output};

use conclave_lab::{ADMIN_PASSWORD, Host, Lab, LabSpec, REPL_PASSWORD};
use serde_json::{Value, json};

use super::stand::{SOON, wait};

fn conclave(host: &Host, line: &str) -> Output {
    let args = ["-C", "/srv", crate::program()].into_iter().chain(line.split_whitespace());
    host.run_within(SOON, "env", &args.collect::<Vec<_>>(), b"").unwrap()
}

fn succeed(host: &Host, line: &str) -> String {
    let output = conclave(host, line);
    assert!(output.status.success(), "{line}: {output:?}");
    assert!(!format!("{output:?}").contains("hunter2"), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Each entry appends one line to `log`. `PreFailoverProcesses` fails while the file `veto` exists.
fn file(log: &str, veto: &str) -> Value {
    let say = |text: &str| format!("echo {text} >> {log}");
    json!({
        "Debug": true,
        "HTTPAuthPassword": "hunter2",
        "MySQLTopologyCredentialsConfigFile": "/srv/topology.cnf",
        "RaftEnabled": true,
        "RaftNodes": ["db1:10008", "db2", "db3"],
        "DetectClusterAliasQuery": "SELECT 'shop'",
        "DetectClusterDomainQuery": "SELECT 'shop.example.com'",
        "DetectInstanceAliasQuery": "SELECT UPPER(@@hostname)",
        "DetectDataCenterQuery": "SELECT 'east'",
        "DetectPromotionRuleQuery": "SELECT 'must_not' FROM DUAL WHERE @@hostname = 'db3'",
        "PreventCrossDataCenterMasterFailover": true,
        "RecoverMasterClusterFilters": ["alias=shop"],
        "RecoveryPeriodBlockSeconds": 600,
        "PreGracefulTakeoverProcesses": [say("'planned {failedHost} to {successorHost}'")],
        "OnFailureDetectionProcesses": [say("detected {failureType} {failureCluster} {countReplicas} {command}")],
        "PreFailoverProcesses": [format!("test ! -e {veto} # hunter2"), say("pre {isSuccessful} $ORC_SUCCESSOR_HOST")],
        "PostMasterFailoverProcesses": ["false", say("\"promoted {successorHost}:{successorPort} {successorAlias}\"")],
        "PostFailoverProcesses": [
            "sleep 600 &",
            say("post $ORC_FAILURE_CLUSTER_ALIAS $ORC_FAILURE_CLUSTER_DOMAIN $ORC_REPLICA_HOSTS {countLostReplicas}"),
        ],
        "PostGracefulTakeoverProcesses": [say("graceful $ORC_COMMAND")],
        "PostUnsuccessfulFailoverProcesses": [say("unsuccessful")],
    })
}

#[test]
fn imported_hook_lists_run_in_a_switchover_and_in_a_failover() {
    let lab = Lab::up_replicated(LabSpec { managers: 0, ..LabSpec::default() }).unwrap();
    let client = lab.host("client").unwrap();
    let (log, veto) = (lab.root().join("hooks.log"), lab.root().join("veto"));
    let mut settings = file(log.to_str().unwrap(), veto.to_str().unwrap());
    let credentials = format!("[client]\nuser = conclave\npassword = \"{ADMIN_PASSWORD}\"\n");
    fs::write(client.srv().join("topology.cnf"), credentials).unwrap();
    fs::write(client.srv().join("repl"), REPL_PASSWORD).unwrap();
    fs::write(client.srv().join("orc.json"), settings.to_string()).unwrap();
    settings["DetectPromotionRuleQuery"] = json!("SELECT rule FROM meta.missing");
    fs::write(client.srv().join("broken.json"), settings.to_string()).unwrap();

    let init = format!(
        "init db2 -o json --mode quorum --replication-password-file repl --ssh-key {} --known-hosts {} --orchestrator",
        lab.ssh_key().display(),
        lab.known_hosts().display()
    );
    let refused = conclave(&client, &format!("{init} broken.json"));
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(format!("{refused:?}").contains("DetectPromotionRuleQuery failed"), "{refused:?}");
    let found: Value =
        serde_json::from_str(&succeed(&client, &format!("{init} orc.json"))).unwrap();
    assert_eq!(found["ignored_keys"], json!(["Debug", "HTTPAuthPassword"]));
    let dir = client.srv().join("conclave-shop");
    let definition = conclave::config::cluster::load(&dir.join("shop.toml")).unwrap();
    let policy = &definition.policy;
    assert_eq!(
        (policy.automatic, policy.stay_in_zone, policy.last_failover_minutes),
        (true, true, 10)
    );
    assert_eq!(definition.servers[2].promotion, conclave_core::model::PromotionRule::Never);
    assert!(!format!("{definition:?}").contains("hunter2"));

    let servers = lab.servers();
    let join = "join m.bundle --dir /srv/conclave --data-dir /srv/raft";
    let start = |(host, id): (&Host, u8)| {
        fs::copy(dir.join(format!("m{id}.bundle")), host.srv().join("m.bundle")).unwrap();
        succeed(host, &format!("{join} --no-start"));
        // A new leader repeats a running hook, so a loaded machine must not cause an election.
        let config = host.srv().join("conclave/manager.toml");
        let patient =
            fs::read_to_string(&config).unwrap() + "\n[raft]\nelection_ms = [3000, 4000]\n";
        fs::write(config, patient).unwrap();
        let args = ["manager", "--config", "/srv/conclave/manager.toml"];
        host.spawn(crate::program(), &args, &[], &host.dir().join("manager.log")).unwrap()
    };
    let _managers: Vec<_> = servers.iter().zip(1..).map(start).collect();
    let ask = |line: &str| format!("{line} --client-config conclave-shop/client.toml");
    let is_fit = |to: &str| {
        conclave(&client, &ask(&format!("switchover shop --to {to} --dry-run"))).status.success()
    };
    wait("the managers can switch over", || {
        conclave(&servers[0], join);
        is_fit("db2")
    });
    let lines = || fs::read_to_string(&log).unwrap_or_default();
    let switchover = ask("switchover shop --to db2 --deadline 60s --yes");
    let before = "planned db1 to db2\ndetected DeadMaster db1:3306 2 graceful-master-takeover\n";

    fs::write(&veto, "").unwrap();
    let vetoed = conclave(&client, &switchover);
    assert_eq!(lines(), before.repeat(3), "{vetoed:?}");
    assert_eq!(servers[0].sql_value("SELECT @@read_only").unwrap(), "0");
    fs::remove_file(&veto).unwrap();
    fs::remove_file(&log).unwrap();

    wait("the managers can switch over again", || is_fit("db2"));
    succeed(&client, &switchover);
    let after = "pre false\npromoted db2:3306 DB2\npost shop shop.example.com db2:3306,db3:3306 0\n\
                 graceful graceful-master-takeover\n";
    assert_eq!(lines(), format!("{before}{after}"));
    fs::remove_file(&log).unwrap();

    wait("db1 can be promoted", || is_fit("db1"));
    servers[1].kill_mysqld().unwrap();
    wait("the last list has run", || lines().contains("post"));
    assert_eq!(
        lines(),
        "detected DeadMaster db2:3306 2\npre false\npromoted db1:3306 DB1\npost shop shop.example.com db1:3306,db3:3306 0\n",
        "{}",
        succeed(&client, &ask("report shop"))
    );
}
