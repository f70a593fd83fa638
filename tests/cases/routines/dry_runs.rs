//! Every command that changes something takes `--dry-run` and `--yes`, and no dry run changes anything.

use conclave_lab::{Group, Lab};

use super::{say, stand};

const UNCHANGING: &str = "status events explain report check list show audit grants manager guard proxy beacon witness filter-mysqlbinlog completions version help";

/// A call of each changing command. `@` is a folder that must stay as it is.
const CALLS: &str = "switchover app1; switchover app1 --rolling; failover app1; abandon app1; drill app1; drill app1 --crash;
    routine cancel app1; rejoin app1 db2 --discard-all; errant app1 --inject-empty; drain app1 db2; undrain app1 db2; pause app1;
    resume app1; init db1 --dir @/new --create-account; join @/bundle; uninstall; cluster apply @/other.toml;
    cluster harden app1 --apply; cluster restart app1 --command false; cluster rotate-passwords app1; cluster take-over app1;
    cluster end-interval app1; cluster remove app1; cluster remove app1 --purge; server add app1 db4 --host 127.0.0.1 --rack r;
    server accept app1 db2; server remove app1 db2 --anyway; host replace db2; group init --members 9=127.0.0.1:1,r; group add 9=127.0.0.1:1,r;
    group remove 3; group replace 3 9=127.0.0.1:1,r; group move 3=127.0.0.1:1,r; group export @/export;
    group rebuild @/export --members 9=127.0.0.1:1,r; group backup @/backup; group restore @/backup; group rotate-ssh-key;
    tls init --dir @/tls --manager m1=127.0.0.1; tls add --dir @ --proxy app1; tls renew admin; tls replace-ca --dir @; tls revoke @/pem;
    token create t --role admin; token renew t; token revoke t; node save-binary-logs --command test;
    node apply-diff-relay-logs --command test; node purge-relay-logs; install-mha-names @/names; man-pages @/pages";

const OLDER_SPELLINGS: &str = "cluster apply @/other.toml --check; cluster apply @/other.toml --print; cluster harden app1; errant app1 --inject-empty";

fn commands(group: &Group<'_>, path: &str) -> Vec<String> {
    let (_, help) = say(group, &format!("{path} -h"));
    let Some((_, list)) = help.split_once("Commands:\n") else { return vec![path.trim().into()] };
    let names = list
        .lines()
        .take_while(|it| !it.is_empty())
        .filter(|it| !it.starts_with("   "))
        .map(|it| it.split_whitespace().next().unwrap());
    names
        .filter(|name| UNCHANGING.split(' ').all(|it| it != *name))
        .flat_map(|it| commands(group, &format!("{path} {it}")))
        .collect()
}

fn state(lab: &Lab, group: &Group<'_>) -> String {
    let ask = "SELECT @@gtid_executed, @@read_only, @@sync_binlog";
    let servers: Vec<_> =
        lab.servers().iter().map(|it| (it.mysqld_pid().unwrap(), it.sql(ask).unwrap())).collect();
    let records = ["audit", "cluster show app1", "routine show app1"].map(|it| say(group, it));
    format!(
        "{servers:?} {records:?} {}",
        std::fs::read_dir(group.dir().join("dry")).unwrap().count()
    )
}

#[test]
fn every_changing_command_has_a_dry_run_that_changes_nothing() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let folder = group.dir().join("dry");
    std::fs::create_dir(&folder).unwrap();
    std::fs::copy(
        group.write_cluster("", &["automatic = false"]).unwrap(),
        folder.join("other.toml"),
    )
    .unwrap();
    lab.host("db2").unwrap().sql("SET GLOBAL sync_binlog = 0").unwrap();
    let calls: Vec<&str> = CALLS.split(';').map(str::trim).collect();
    for command in commands(&group, "") {
        assert!(calls.iter().any(|it| it.starts_with(&command)), "{command} has no call");
    }
    let (before, run) = (state(&lab, &group), |call: &str| {
        say(&group, &call.replace('@', folder.to_str().unwrap()))
    });
    for call in calls {
        let (_, said) = run(&format!("{call} --dry-run --yes"));
        assert!(!said.contains("try '--help'"), "{call}: {said}");
    }
    OLDER_SPELLINGS.split(';').for_each(|it| drop(run(it)));
    assert_eq!(state(&lab, &group), before);
}
