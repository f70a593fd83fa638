//! Scheduled events move with the primary's role.

use super::{fail_over, profile, sql};
use crate::cases::stand;

#[test]
fn enabled_event_runs_on_the_new_primary_and_a_disabled_one_stays_disabled() {
    let lab = profile::lab();
    let events = "CREATE TABLE app.tick (id INT AUTO_INCREMENT PRIMARY KEY, server INT); \
        CREATE EVENT app.ticker ON SCHEDULE EVERY 1 SECOND DO INSERT INTO app.tick VALUES (NULL, @@server_id); \
        CREATE EVENT app.purger ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM app.tick";
    sql(&lab, "db1", events);
    let group = profile::group(&lab, "quorum");
    stand::wait("the event to be learnt", || {
        profile::state(&group)["duties"].to_string().contains("ticker")
    });
    let primary = fail_over(&lab, &group);

    let own = "SELECT COUNT(*) > 0 FROM app.tick WHERE server = @@server_id";
    stand::wait("the event to run", || sql(&lab, &primary, own) == "1");
    let enabled = "SELECT GROUP_CONCAT(event_name, ' of ', definer) FROM information_schema.events \
                   WHERE status = 'ENABLED'";
    assert_eq!(sql(&lab, &primary, enabled), "ticker of root@localhost");
    let report = group.expect("client", &["report", "app1"]).unwrap();
    assert!(report.contains("ticker") && !report.contains("purger"), "{report}");
}
