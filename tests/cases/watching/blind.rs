//! The page when its manager is frozen, cut off or dead.

use std::fs;

use conclave_lab::Signal;
use serde_json::json;

use super::{PORT, browser::Browser, group_with_http, hooks, log_in, on, sign_in, stand};

/// The texts of the elements that have the colour of a good state.
const GREEN: &str = "(probe => { document.body.append(probe); probe.className = 'badge ok'; \
    const { color, backgroundColor } = getComputedStyle(probe); probe.remove(); \
    return [...document.querySelectorAll('body *')].filter(it => it.checkVisibility() && \
    [getComputedStyle(it).color, getComputedStyle(it).backgroundColor].some(own => own == color || own == backgroundColor)) \
    .map(it => it.textContent) })(document.createElement('span'))";

fn promises_nothing(browser: &Browser<'_>, name: &str) {
    browser.wait_text("State unknown");
    let text = browser.text();
    for word in ["OK", "rotected", "fails over", " leads", "dry run passed"] {
        assert!(!text.contains(word), "{name} says {word:?}: {text}");
    }
    assert!(text.contains("The last data") && text.contains(" UTC."), "{text}");
    assert_eq!(browser.evaluate(GREEN), json!([]), "{name}");
    browser.look(name);
    browser.evaluate("scrollTo(0, 9999)");
    let top = browser.evaluate("document.querySelector('#connection').getBoundingClientRect().top");
    assert!(top.as_f64().unwrap() >= 0.0, "the banner has scrolled away");
}

#[test]
fn page_gives_no_verdict_without_its_manager_or_a_majority_and_links_to_the_others() {
    let lab = stand::lab();
    let mut group = group_with_http(&lab);
    let wait = "for i in $(seq 300); do [ -e $TOLD ] && break; sleep 0.1; done";
    let seen = hooks::script(&group, "wait", wait);
    hooks::hook(&group, "[[hook]]\nname = \"wait\"\non = [\"published\"]\ndeadline_ms = 40000\n");
    let client = lab.host("client").unwrap();
    let run = on(&client);
    let (_driver, browser) = log_in(&lab, &group, &run);
    let token = browser.evaluate("sessionStorage.getItem('token')");

    group.manager("m2").unwrap().signal(Signal::SIGSTOP).unwrap();
    promises_nothing(&browser, "frozen-overview");
    group.manager("m2").unwrap().signal(Signal::SIGCONT).unwrap();
    browser.wait_text("app1 is protected");
    browser.press("app1");
    browser.wait_text("Protected: if db1 fails");
    assert_ne!(browser.evaluate(GREEN), json!([]));

    browser.press("Pause…");
    browser.wait_text("The dry run passed");
    lab.split_all(&["m1", "m3"].map(|it| ("m2".to_owned(), it.to_owned()))).unwrap();
    browser.wait_text("The last data from a leader");
    browser.wait_text("The dry run no longer holds");
    browser.type_keys("\u{e00c}");
    browser.wait_text("as this manager alone sees them");
    promises_nothing(&browser, "cut-off");
    browser.press("Pause…");
    stand::wait("the dry run's refusal", || browser.text_of("dialog").contains("no quorum"));
    browser.type_keys("\u{e00c}");
    lab.heal().unwrap();
    group.wait_healthy(stand::SOON).unwrap();
    browser.wait_text("Protected: if db1 fails");

    browser.press("Switch over…");
    browser.wait_text("The dry run passed");
    browser.press("Switch over");
    stand::wait("the steps in the dialog", || browser.text_of("dialog").contains("Stage: repoint"));
    browser.look("switching");
    group.kill("m2").unwrap();
    browser.wait_text("outcome unknown");
    promises_nothing(&browser, "dead-with-dialog");
    browser.type_keys("\u{e00c}");
    promises_nothing(&browser, "dead");
    fs::write(&seen, "").unwrap();

    let url = |name| format!("https://{}:{PORT}/#/cluster=app1", lab.host(name).unwrap().ip());
    let links = "[...document.querySelectorAll('#connection a')].map(it => it.href)";
    assert_eq!(browser.evaluate(links), json!([url("m1"), url("m3")]));
    browser.click("#connection a", 0);
    sign_in(&browser, token.as_str().unwrap());
    browser.wait_text(&format!("db1 → {}", stand::new_primary(&group, "db1")));
    browser.wait_text("token:ann (operator)");

    group.expect("m1", &["token", "revoke", "ann"]).unwrap();
    browser.wait_text("unknown, revoked or expired");
    assert_eq!(browser.text_of("header").split_whitespace().count(), 3, "{}", browser.text());
}
