//! A second host is lost for good before the first one has returned.

use super::*;

fn second_host_is_lost(spec: GroupSpec) {
    let (lab, mut systemds) = healing::lab(&spec).unwrap();
    let mut group = healing::group(&lab, spec, &[]).unwrap();
    let has_witnesses = lab.servers().len() == 2;
    let db1 = lab.host("db1").unwrap();
    let mysqld = db1.mysqld_program().unwrap();
    db1.sql(&insert(1)).unwrap();
    with_waiting(&lab, &db1, &insert(2), || {
        if has_witnesses {
            group.witness("w1").unwrap().kill().unwrap();
        }
        power_off(&lab, &mut systemds);
    });
    let second = replaced(&lab, &group, "db1");
    second.sql(&insert(3)).unwrap();

    if has_witnesses {
        group.witness("w2").unwrap().kill().unwrap();
    }
    power_off_nth(&lab, &mut systemds, second.name()[2..].parse().unwrap());
    stand::wait_problem(&group, "problem.primary_down");
    let said = stand::say(&group, "client", &["rejoin", "app1", "db1"]);
    let printed = String::from_utf8([said.stdout, said.stderr].concat()).unwrap();
    assert!(!said.status.success() && printed.contains("cannot log in"), "{printed}");
    systemds.push(boot(&db1, &mysqld));
    if has_witnesses {
        group.start_witness("w1").unwrap();
    }

    let failover = ["failover", "app1", "--ignore-last-failover", "--yes"];
    stand::wait("the failover to be possible", || {
        stand::say(&group, "client", &[&failover[..3], &["--dry-run"]].concat()).status.success()
    });
    group.expect("client", &failover).unwrap();
    assert_eq!(stand::report(&group)["loss_form"], "not_examined");
    let primary = lab.host(group.cluster().unwrap()["primary"].as_str().unwrap()).unwrap();
    primary.sql(&insert(4)).unwrap();
    assert_eq!([1, 2, 3].map(|id| has_row(&primary, id)), [true, false, true]);
    let acks =
        "SELECT @@rpl_semi_sync_source_enabled * @@rpl_semi_sync_source_wait_for_replica_count";
    stand::wait("the usual number of acknowledgements", || {
        primary.sql_value(acks).unwrap() == if has_witnesses { "2" } else { "1" }
    });
    assert!(!was_cloned(&db1));
}

#[test]
fn first_host_is_rewound_without_a_primary_and_one_command_restores_writes() {
    second_host_is_lost(stand::spec());
}

#[test]
fn first_host_is_rewound_while_no_mysqld_runs_and_one_command_restores_writes_with_witnesses() {
    second_host_is_lost(witnessed());
}
