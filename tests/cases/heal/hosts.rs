//! Healing on hosts with other tools, other units and automatic updates.

use conclave_lab::{Group, healing};

use super::{insert, install, kill, replaced, shell, stand, with_cluster, with_waiting};
use crate::cases::stand::SOON;

fn wait_way_back(group: &Group<'_>, words: &str) {
    group
        .wait_cluster(words, SOON, |it| it["way_back"]["why"].to_string().contains(words))
        .unwrap();
}

/// A stand-in for the `sync` of coreutils 8.22, and a systemctl that reports the release of CentOS 7.
#[test]
fn host_like_centos_7_gets_a_copy_and_no_step_flushes_every_disk() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        for server in lab.servers() {
            install(&server, "sync", "case $1 in -?*) exit 1 ;; esac; touch /srv/all-disks");
        }
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        let second = replaced(lab, group, "db1");
        healing::wait_healed(lab, group).unwrap();
        let timeout = db1.systemctl(&["show", "-p", "TimeoutStartUSec", "mysql"]).unwrap();
        assert_eq!(timeout, "TimeoutStartUSec=infinity", "a crash recovery may take any time");

        install(&second, "truncate", "exit 1");
        wait_way_back(group, "`truncate -s 8 -- file` fails");
        // A mysqld that systemd restarts at once can hide its crash, and the failover then recovers the tail.
        shell(
            &second,
            r#"touch /srv/stay-down
            printf '[Service]\nExecStartPre=/bin/sh -c "while [ -e /srv/stay-down ]; do sleep 0.1; done"\n' >/etc/systemd/system/mysql.service.d/slow.conf
            rm /usr/local/sbin/truncate; sed -i '1a [ "$1" != --version ] || exec echo systemd 219' /usr/local/sbin/systemctl
            rm /etc/systemd/system/mysql.service.d/wait-by-conclave.conf; /usr/local/sbin/systemctl daemon-reload"#,
        );
        wait_way_back(group, "a rewind needs systemd 231");
        second.sql(&insert(4)).unwrap();
        with_waiting(lab, &second, &insert(3), || kill(&second));
        replaced(lab, group, &second.name());
        shell(&second, "rm /srv/stay-down");
        healing::wait_healed(lab, group).unwrap();
        let clones = "SELECT COUNT(*) FROM performance_schema.clone_status";
        assert_eq!(second.sql_value(clones).unwrap(), "1");
        assert!(lab.servers().iter().all(|it| !it.srv().join("all-disks").exists()));
    });
}

#[test]
fn start_by_a_package_succeeds_on_a_fenced_host_and_the_server_returns() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        db1.systemctl(&["stop", "mysql"]).unwrap();
        replaced(lab, group, "db1");
        let is_left_down =
            |it: &serde_json::Value| it["problems"].to_string().contains("When your work on db1");
        group.wait_cluster("the server to stay down", SOON, is_left_down).unwrap();
        shell(&db1, "/usr/local/sbin/systemctl start mysql");
    });
}

/// The unit that systemd generates for MySQL's own init script.
const OF_INIT_SCRIPT: &str = r#"mkdir /srv/init.d /srv/out /srv/none; install "$bin/mysql.server" /srv/init.d/mysql
    SYSTEMD_SYSVINIT_PATH=/srv/init.d SYSTEMD_SYSVRCND_PATH=/srv/none SYSTEMD_UNIT_PATH=/srv/none \
        /lib/systemd/system-generators/systemd-sysv-generator /srv/out /srv/out /srv/out
    grep -vE '^(After|Wants|Before)=' /srv/out/mysql.service >mysql.service
    sed -i 's/^pid_file=/pid-file=/' /srv/my.cnf"#;

const AROUND_MYSQLD_SAFE: &str = r#"printf '[Service]\nExecStart=%s --defaults-file=/srv/my.cnf\n' "$bin/mysqld_safe" >mysql.service"#;

#[test]
fn unit_that_does_not_control_mysqld_is_named_and_the_printed_one_replaces_it() {
    with_cluster(&[], |lab, group, _| {
        let (db3, bin) = (lab.host("db3").unwrap(), lab.install().prefix().join("bin"));
        let in_units = |script: &str| {
            shell(
                &db3,
                &format!(
                    "set -e; PATH=/usr/local/sbin:$PATH bin={}; cd /etc/systemd/system; {script}",
                    bin.display()
                ),
            )
        };
        let lab_only = format!(
            "[Unit]\nDefaultDependencies=no\n[Service]\nEnvironment=MYSQL_HOME=/srv PATH={}:/usr/bin\n",
            bin.display()
        );
        std::fs::write(db3.srv().join("units/mysql.service.d/lab.conf"), lab_only).unwrap();
        for (unit, was_hardened) in [(OF_INIT_SCRIPT, true), (AROUND_MYSQLD_SAFE, false)] {
            // An earlier release has written this drop-in for any unit.
            let drop_in = match was_hardened {
                true => {
                    r"printf '[Service]\nKillSignal=SIGKILL\nExecStop=\n' >mysql.service.d/kill-by-conclave.conf"
                }
                false => "true",
            };
            in_units(&format!(
                "systemctl stop mysql; rm -f mysql.service.d/kill*; {unit}; {drop_in}; systemctl daemon-reload; systemctl start mysql"
            ));
            let is_named = |it: &serde_json::Value| {
                let problems = it["problems"].to_string();
                it["protection"]["level"] == "at_risk"
                    && problems.contains("a unit that controls its mysqld")
                    && problems.contains("may leave mysqld running") == was_hardened
            };
            group.wait_cluster("the unit to be named", SOON, is_named).unwrap();
            let files = || in_units("cat mysql.service mysql.service.d/*");
            let before = files();
            let said = stand::say(group, "client", &["cluster", "harden", "app1", "--apply"]);
            assert_eq!((said.status.code(), files()), (Some(1), before), "{said:?}");

            let said = String::from_utf8(said.stdout).unwrap();
            let lines = said.lines().map(str::trim).skip_while(|it| *it != "[Unit]");
            let printed: String =
                lines.take_while(|it| !it.starts_with("--")).flat_map(|it| [it, "\n"]).collect();
            in_units("$bin/mysqladmin --no-defaults --socket=/run/mysqld/mysqld.sock shutdown");
            stand::wait("the end of mysqld", || in_units("pgrep -c mysqld || true").trim() == "0");
            in_units("systemctl stop mysql; rm -f mysql.service.d/*conclave*");
            std::fs::write(db3.srv().join("units/mysql.service"), printed).unwrap();
            in_units("systemctl daemon-reload; systemctl start mysql");
            stand::wait("harden to accept the plain unit", || {
                stand::say(group, "client", &["cluster", "harden", "app1", "--apply"])
                    .status
                    .success()
            });
            healing::wait_healed(lab, group).unwrap();
        }
    });
}

#[test]
fn failed_start_is_quoted_and_the_server_heals_without_a_copy_once_its_cause_is_gone() {
    with_cluster(&[], |lab, group, _| {
        let db1 = lab.host("db1").unwrap();
        shell(&db1, "printf '[mysqld]\\nno_such_option = 1\\n' >>/srv/my.cnf");
        with_waiting(lab, &db1, &insert(2), || kill(&db1));
        replaced(lab, group, "db1");
        let is_quoted = |it: &serde_json::Value| {
            let cause = it["headline"]["cause"].as_str().unwrap_or_default();
            cause.starts_with("mysqld on db1 does not start: [ERROR]")
                && cause.ends_with("unknown variable 'no_such_option=1'.")
        };
        group.wait_cluster("the error of the start", SOON, is_quoted).unwrap();
        shell(&db1, "sed -i /no_such_option/d /srv/my.cnf");
        healing::wait_healed(lab, group).unwrap();
        let clones = "SELECT COUNT(*) FROM performance_schema.clone_status";
        assert_eq!(db1.sql_value(clones).unwrap(), "0");
    });
}
