//! An operator handles maintenance and an outage on the page alone.

use super::{browser::Browser, group_with_http, log_in, on, stand};

/// Opens an action's dialog, and confirms it once its dry run has passed.
fn act(browser: &Browser<'_>, verb: &str, result: &str) {
    browser.press(&format!("{verb}…"));
    browser.wait_text("The dry run passed");
    assert_eq!(browser.evaluate("document.body.innerText.includes('Accept the loss')"), false);
    browser.look(&verb.to_lowercase().replace(' ', "-"));
    browser.press(verb);
    browser.wait_text(result);
    browser.type_keys("\u{e00c}");
}

#[test]
fn page_and_status_name_the_cause_of_an_outage_and_the_page_ends_it() {
    let lab = stand::lab();
    let group = group_with_http(&lab);
    let client = lab.host("client").unwrap();
    let run = on(&client);
    let (_driver, browser) = log_in(&lab, &group, &run);
    let first_lines = || {
        let status = String::from_utf8(stand::say(&group, "m1", &["status"]).stdout).unwrap();
        println!("{status}");
        status.lines().take(2).collect::<Vec<_>>().join("\n")
    };
    let alarms = || browser.evaluate("document.querySelectorAll('main .note.critical').length");
    lab.host("db1").unwrap().sql("INSERT INTO app.t (id) VALUES (1)").unwrap();
    browser.press("app1");
    browser.wait_text("version ");
    browser.wait_text("position ");
    browser.look("healthy");
    let is_first = "document.querySelector('.topology').getBoundingClientRect().top < 300";
    assert_eq!(browser.evaluate(is_first), true);
    browser.press("Details");
    browser.wait_text("server_uuid: ");
    let _proxy = group.proxy(&[]).unwrap();
    browser.wait_text("Proxies");

    act(&browser, "Drain", "Done.");
    browser.wait_text("MAINTENANCE");
    browser.look("maintenance");
    assert_eq!(alarms(), 0);
    assert!(first_lines().contains("conclave undrain app1 db"));
    act(&browser, "Undrain", "Done.");
    browser.wait_text("Protected: if db1 fails");

    group.expect("m1", &["pause", "app1"]).unwrap();
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    browser.wait_text("db1 is down, and no failover starts");
    browser.wait_text("db1 has been down for ");
    stand::wait("one alarm alone", || alarms() == 1);
    browser.look("outage");
    stand::wait("the host's word on mysqld", || first_lines().contains("conclave failover app1"));
    let lines = first_lines();
    assert!(lines.contains("db1 is down") && lines.contains("conclave failover app1"), "{lines}");
    act(&browser, "Fail over", "The failover is complete");
    group.expect("m1", &["resume", "app1"]).unwrap();
    browser.wait_text("Failover app1-1");
    browser.look("after");

    lab.host("db1").unwrap().start_mysqld().unwrap();
    act(&browser, "End the interval", "Done.");
    group.wait_healthy(stand::SOON).unwrap();

    let replica = lab.host("db1").unwrap();
    replica.sql("SET GLOBAL super_read_only = OFF; CREATE TABLE app.errant (id INT); INSERT INTO app.errant VALUES (1); SET GLOBAL super_read_only = ON").unwrap();
    replica.sql("STOP REPLICA; RESET REPLICA ALL").unwrap();
    stand::wait_problem(&group, "problem.set_aside");
    group.expect("m1", &["undrain", "app1", "db1"]).unwrap();
    stand::examined(&group, "db1");
    browser.wait_text("ERRANT");
    assert!(!browser.text().contains("may have lost writes"), "db1 got them after its return");
    browser.press("Rejoin…");
    browser.wait_text("--discard-all");
    browser.look("refused-rejoin");
    browser.evaluate("(it => (it.value = 'discard_all', it.dispatchEvent(new Event('change'))))(document.querySelector('dialog select'))");
    browser.wait_text("The rebuild replaces all data of db1");
    browser.press("Rejoin");
    browser.wait_text("The rejoin has started");
    // The clone ends with a shutdown, and the lab has no service manager.
    stand::wait("db1 to rejoin", || {
        drop(replica.start_mysqld());
        group.cluster().is_ok_and(|cluster| stand::role(&cluster, "db1") == "replica")
    });
    assert!(replica.sql("SHOW TABLES FROM app LIKE 'errant'").unwrap().is_empty());
    group.wait_healthy(stand::SOON).unwrap();

    browser.type_keys("\u{e00c}");
    browser.press("Audit log");
    browser.wait_text("undrain");
    browser.look("audit");
    browser.press("Conclave");
    browser.wait_text("app1 is ");
    for (words, rows) in [("10.77.2.11", 1), ("db9", 0)] {
        browser.evaluate(&format!("(it => (it.value = '{words}', it.dispatchEvent(new Event('input'))))(document.querySelector('input'))"));
        assert_eq!(browser.evaluate("document.querySelectorAll('tbody tr').length"), rows);
    }
}
