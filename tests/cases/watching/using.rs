//! The page under writes, beside another operator, and with replicas that need a look.

use serde_json::json;

use super::{browser::Browser, group_with_http, log_in, on, stand};

const DB2: &str = "[data-server=db2]";
const DB3: &str = "[data-server=db3]";

fn wait_in(browser: &Browser<'_>, selector: &str, wanted: &str) {
    stand::wait(&format!("{selector} to show {wanted:?}"), || {
        browser.text_of(selector).contains(wanted)
    });
}

fn wait_for_an_update(browser: &Browser<'_>) {
    let position = || browser.text_of("[data-server=db1] .position");
    let before = position();
    stand::wait("the primary's position to change", || position() != before);
}

fn keeps_clicks_focus_and_selection(browser: &Browser<'_>) {
    // The button is down for longer than the pause between two updates.
    browser.click(&format!("{DB2} summary"), 1500);
    wait_in(browser, DB2, "server_uuid: ");
    for part in ["b", "[data-key=server_uuid]", "[data-key=executed] [data-copied]"] {
        let node = format!("document.querySelector('{DB2} {part}')");
        browser.evaluate(&format!("getSelection().selectAllChildren({node})"));
        let selected = browser.evaluate("getSelection().toString()");
        assert_ne!(selected, "");
        wait_for_an_update(browser);
        assert_eq!(browser.evaluate("getSelection().toString()"), selected);
    }
    assert_eq!(browser.evaluate("document.activeElement.textContent"), "Details");
    browser.click(&format!("{DB2} summary"), 0);
}

#[test]
fn page_keeps_clicks_and_text_asks_again_after_a_change_and_marks_each_replica() {
    let lab = stand::lab();
    let group = group_with_http(&lab);
    let client = lab.host("client").unwrap();
    let run = on(&client);
    let (_driver, browser) = log_in(&lab, &group, &run);
    let _writer = stand::slow_writer(&lab);
    browser.press("app1");
    browser.wait_text("Protected: if db1 fails");
    browser.look("healthy");
    keeps_clicks_focus_and_selection(&browser);

    let reason = "ALTER `orders`  add `a``b` <i>";
    browser.press("Pause…");
    browser.wait_text("The dry run passed");
    browser.type_keys(reason);
    group.expect("m1", &["pause", "app1", "--reason", "backup"]).unwrap();
    wait_in(&browser, "dialog", "app1 has changed since this dialog opened");
    browser.look("changed");
    browser.click("dialog button.main", 0);
    browser.press("Check again");
    wait_in(&browser, "dialog", "already paused");
    assert_eq!(group.cluster().unwrap()["pause_reason"], "backup");
    browser.press("Pause");
    browser.wait_text("Done.");
    browser.type_keys("\u{e00c}");
    wait_in(&browser, "main", reason);
    assert_eq!(group.cluster().unwrap()["pause_reason"], reason);

    browser.click(&format!("{DB3} button"), 1500);
    browser.wait_text("The dry run passed");
    browser.type_keys("disk `sdb`\u{e007}");
    browser.wait_text("Done.");
    browser.type_keys("\u{e00c}");
    wait_in(&browser, DB3, "token:ann: disk `sdb`");
    wait_in(&browser, &format!("{DB3} .name"), "drained");
    browser.look("paused-and-drained");
    browser.press("Conclave");
    browser.wait_text("app1 is ");
    browser.look("overview");
    for (words, rows) in [("paused", 1), ("drained", 1), ("db9", 0)] {
        browser.evaluate(&format!("(it => (it.value = '{words}', it.dispatchEvent(new Event('input'))))(document.querySelector('input'))"));
        assert_eq!(browser.evaluate("document.querySelectorAll('tbody tr').length"), rows);
    }
    browser.wait_text("No cluster matches");
    browser.send("back", json!({}));
    group.expect("m1", &["undrain", "app1", "db3"]).unwrap();
    group.expect("m1", &["resume", "app1"]).unwrap();
    browser.wait_text("Protected: if db1 fails");

    let db3 = lab.host("db3").unwrap();
    let is_marked = || {
        let colour =
            |it| format!("getComputedStyle(document.querySelector('{it}')).backgroundColor");
        browser.evaluate(&colour(DB3)) != browser.evaluate(&colour(DB2))
    };
    let badges = format!("{DB3} .name");
    stand::wait("db3 to look like db2", || !is_marked());
    stand::delay(&db3, 3600);
    wait_in(&browser, &badges, "delayed 60 min");
    db3.sql("STOP REPLICA SQL_THREAD").unwrap();
    wait_in(&browser, &badges, "held");
    browser.look("held");
    stand::delay(&db3, 0);
    db3.sql("SET sql_log_bin = 0; SET GLOBAL super_read_only = OFF; CREATE TABLE app.twice (id INT); SET GLOBAL super_read_only = ON").unwrap();
    lab.host("db1").unwrap().sql("CREATE TABLE app.twice (id INT)").unwrap();
    wait_in(&browser, &badges, "broken");
    wait_in(&browser, DB3, "1050");
    browser.look("broken");
    browser.emulate(390, "dark");
    assert!(is_marked());
    db3.kill_mysqld().unwrap();
    wait_in(&browser, &badges, "unreachable");
    wait_in(&browser, DB3, "Drain…");
}
