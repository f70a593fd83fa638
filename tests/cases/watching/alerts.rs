//! Mail, a webhook, a hook and both streams of changes follow a bad night, without Prometheus.

use std::{fs, net::TcpListener};

use conclave_lab::{
    Manner, Smtp,
    publishers::{SECRET, Webhook, secrets, table},
};

use super::{PORT, hooks, stand, with_http};

#[test]
fn each_change_is_told_once_although_managers_are_lost() {
    let lab = stand::lab();
    let mut group = with_http(stand::group(&lab, &["last_failover_minutes = 0"]));
    let (client, tls) = (lab.host("client").unwrap(), group.dir().join("tls"));
    let keys = (&*tls.join("m1.pem"), &*tls.join("m1.key"));
    let address = (client.ip(), 2525);
    let listener = client.within(move || TcpListener::bind(address)).unwrap().unwrap();
    let mails = Smtp::serve(listener, keys, Manner::Takes);
    let webhook = Webhook::start(&lab).unwrap();
    group.set_publisher_secrets(&secrets(&[&webhook], SECRET)).unwrap();
    let told = hooks::script(&group, "chat", "echo $CONCLAVE_CODE >>$TOLD");
    let tables = format!(
        "{}[[hook]]\nname = \"chat\"\non = [\"alert\"]\n[mail]\nto = [\"dba@example.com\"]\n\
         from = \"conclave@example.com\"\nserver = \"{}:2525\"\ntls = \"none\"\n",
        table(&webhook),
        client.ip()
    );

    let leader = group.leader().unwrap().unwrap();
    let others: Vec<String> = group.names().into_iter().filter(|it| *it != leader).collect();
    let (lines, stream) = (group.dir().join("events.log"), group.dir().join("changes.log"));
    let _events = group.start_logged(&["events", "app1"], &lines).unwrap();
    let token = group.expect("m1", &["token", "create", "night"]).unwrap();
    let url = format!("https://{}:{PORT}/v1/changes", lab.host(&others[0]).unwrap().ip());
    let (ca, bearer) = (tls.join("ca.pem"), format!("Authorization: Bearer {}", token.trim()));
    let arguments = ["-sSN", "--cacert", ca.to_str().unwrap(), "-H", &bearer, &url];
    let _curl = client.spawn("curl", &arguments, &[], &stream).unwrap();
    let printed = |words: &str| {
        for log in [&lines, &stream] {
            let what = format!("{words} in {}", log.display());
            stand::wait(&what, || fs::read_to_string(log).unwrap().contains(words));
        }
    };
    let hooked = || fs::read_to_string(&told).unwrap_or_default();
    let mut wanted = Vec::new();
    let mut alerted = |code: &'static str| {
        wanted.push(code);
        stand::wait(code, || webhook.alerts().len().min(hooked().lines().count()) >= wanted.len());
        let codes = webhook.alerts().into_iter().map(|it| it["code"].as_str().unwrap().to_owned());
        assert_eq!(Vec::from_iter(codes), wanted, "{:#?}", webhook.alerts());
        assert_eq!(Vec::from_iter(hooked().lines()), wanted);
        webhook.alerts().pop().unwrap()["text"].as_str().unwrap().to_owned()
    };
    printed("protection.present");

    group.expect("m1", &["drain", "app1", "db3", "--reason", "new disk"]).unwrap();
    printed("db3 is drained by operator admin (new disk)");
    group.expect("m1", &["undrain", "app1", "db3"]).unwrap();
    assert!(group.expect("m1", &["undrain", "app1", "db3"]).unwrap().contains("is not drained"));
    hooks::hook(&group, &tables);
    stand::wait_recorded(&group, "alerted");

    group.expect("m1", &["pause", "app1", "--reason", "the \"big\" ALTER"]).unwrap();
    assert!(alerted("protection.lost").contains("the \"big\" ALTER"));
    // A leader that is lost before its record may cause one repetition.
    stand::wait("the record for each receiver", || {
        let file = group.dir().join("export.json");
        group.expect("client", &["group", "export", file.to_str().unwrap()]).unwrap();
        fs::read_to_string(file).unwrap().matches("\"missing\"").count() == 3
    });

    group.kill(&leader).unwrap();
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    assert!(alerted("failover.refused").contains("db1 is down"));
    printed("failover.refused");
    group.start(&leader).unwrap();
    group.expect("client", &["resume", "app1"]).unwrap();
    let second = stand::new_primary(&group, "db1");
    assert!(alerted("failover.finished").contains(&format!("from db1 to {second}")));
    printed("failover app1-1 has ended");
    lab.host("db1").unwrap().start_mysqld().unwrap();
    assert!(alerted("protection.regained").starts_with("app1 is protected"));

    // A failover that takes longer than 10 s is told after the loss of the protection.
    lab.host(&second).unwrap().kill_mysqld().unwrap();
    let are_there = |count: usize| {
        let counts = || [webhook.alerts().len(), hooked().lines().count(), mails.taken().len()];
        stand::wait("the alerts", || counts().iter().all(|it| *it >= count));
        assert_eq!(counts(), [count; 3], "{:#?}", webhook.alerts());
        webhook.alerts()
    };
    let mut pair = are_there(6).split_off(4);
    pair.sort_by_key(|it| it["code"].to_string());
    assert_eq!([&pair[0]["code"], &pair[1]["code"]], ["failover.finished", "protection.lost"]);
    assert!(pair[0]["text"].to_string().contains(&format!("from {second} to ")), "{pair:?}");

    group.kill(&leader).unwrap();
    group.kill(&others[1]).unwrap();
    stand::wait("the lost majority", || hooked().contains("protection.unknown"));
    assert_eq!(webhook.alerts().len(), 6, "a server that is not seen may be the primary");
    lab.host(&second).unwrap().start_mysqld().unwrap();
    assert_eq!(are_there(7)[6]["code"], "protection.unknown");
    for log in [&lines, &stream] {
        stand::wait("the stream to say that it cannot know", || {
            let text = fs::read_to_string(log).unwrap();
            text.rfind("status.unknown") > text.rfind("status.known")
        });
    }
    let subjects = Vec::from_iter(mails.taken().into_iter().filter_map(|mail| {
        mail.text.lines().find(|it| it.starts_with("Subject: app1")).map(str::to_owned)
    }));
    for (words, count) in [
        ("is NOT", 2),
        ("is refused", 1),
        ("is protected", 1),
        ("Master failover", 2),
        ("may be", 1),
    ] {
        assert_eq!(subjects.iter().filter(|it| it.contains(words)).count(), count, "{subjects:?}");
    }
    println!("{}\n{:#?}", fs::read_to_string(&lines).unwrap(), webhook.alerts());
}
