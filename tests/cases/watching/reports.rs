//! The page says the same about a failover as `conclave report`.

use conclave_lab::WriterSpec;

use super::{
    super::{
        returning::waiting_alone,
        switchover::switched,
        way_out::{end_filter, filter_input},
    },
    group_with_http, log_in, on, stand,
};

#[test]
fn page_counts_the_wait_for_an_acker_and_names_the_failover_after_a_switchover() {
    let lab = stand::lab();
    let group = group_with_http(&lab);
    let [client, db1, db3] = ["client", "db1", "db3"].map(|it| lab.host(it).unwrap());
    let run = on(&client);
    let (_driver, browser) = log_in(&lab, &group, &run);
    browser.press("app1");
    let shows = |first: &str, last: &str| {
        let report = group.expect("m1", &["report", "app1"]).unwrap();
        let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
        let from = &report[report.find(first).unwrap_or_else(|| panic!("{report}"))..];
        browser.wait_text(&from[..from.find(last).unwrap() + last.len()]);
    };

    filter_input(&db3, "tcp sport 3306 limit rate over 200 kbytes/second burst 64 kbytes drop");
    db1.sql("CREATE TABLE app.bulk (id SERIAL, v LONGBLOB)").unwrap();
    db1.sql(&"INSERT INTO app.bulk (v) VALUES (REPEAT('x', 500000));".repeat(24)).unwrap();
    stand::wait_problem(&group, "problem.slow_failover");
    db1.kill_mysqld().unwrap();
    let mut writer = lab.write(&WriterSpec::default()).unwrap();
    browser.wait_text("the first commit was last seen waiting");
    assert!(!browser.text().contains("until writes were possible"));
    end_filter(&db3);
    stand::writes_again(&mut writer, stand::now());
    stand::wait("the end of the wait", || stand::report(&group)["acknowledged_at_us"].is_u64());
    shows(", total ", "until writes were possible");
    browser.look("slow-failover");

    stand::nothing_lost(&lab, writer, "db2");
    db1.start_mysqld().unwrap();
    group.wait_healthy(stand::SOON).unwrap();
    switched(&group, &["--to", "db3"]);
    shows("blocked for ", "s");
    browser.wait_text("db2 → db3");
    browser.wait_text("Failover app1-1");
}

#[test]
fn page_makes_one_statement_on_loss_after_a_power_cut() {
    let lab = stand::lab();
    let group = group_with_http(&lab);
    let [client, db1] = ["client", "db1"].map(|it| lab.host(it).unwrap());
    let run = on(&client);
    let (_driver, browser) = log_in(&lab, &group, &run);
    browser.press("app1");
    stand::nothing_lost(&lab, stand::writer(&lab), "db1");
    // The commit goes on waiting. The host cannot go off while a child of this test is in it.
    drop(waiting_alone(&lab));
    db1.power_off().unwrap();
    browser.wait_text("The old primary's last commits are not yet examined");
    lab.heal().unwrap();
    db1.power_on(true).unwrap();
    stand::examined(&group, "db1");
    browser.wait_text("Clients may have seen them as committed");
    let text = browser.text().to_lowercase();
    assert!(text.contains("it may have lost writes"), "{text}");
    assert!(!text.contains("no acknowledged write"), "{text}");
    browser.look("power-cut");
}
