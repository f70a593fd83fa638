//! `docs/tutorial.md`, command by command, with the Debian package on three hosts that run systemd.

use std::{
    fs,
    path::Path,
    process::{Command, Output},
    thread,
    time::Duration,
};

use conclave_lab::{Host, Lab, LabSpec, Process};
use serde_json::Value;

use super::stand::{self, SOON};

mod ansible;
mod beacon;
mod changes;
mod copies;
mod life;
mod lost_host;
mod lost_site;
mod outputs;
mod package;
mod patching;
mod path;
mod proxy;
mod repeated;
mod shipping;
mod site;
mod stored;
mod trial;
mod witness;
mod year;

const CHECKOUT: &str = env!("CARGO_MANIFEST_DIR");

/// Runs `$1` in root's home, beside the host's systemd.
const ENTER: &str = r#"exec nsenter --pid --mount -t "$(grep -lsx systemd /proc/[0-9]*/comm | head -n 1 | cut -d/ -f3)" \
    env -i -C /root HOME=/root USER=root PATH=/usr/sbin:/usr/bin bash -eo pipefail -c "$1""#;

/// The host's systemd starts its own sshd.
fn stop_sshd(host: &Host) {
    let stop = "pid=$(cat /run/sshd.pid); kill $pid; tail -s 0.01 --pid=$pid -f /dev/null";
    assert!(host.run("sh", &["-ec", stop], b"").unwrap().status.success());
}

#[derive(Clone, Copy, PartialEq)]
enum Suite {
    Unstable,
    Twelve,
}

impl Suite {
    /// The suite with the release that `CONCLAVE_LAB_MARIADB` names.
    fn of_mariadb() -> Self {
        let is_older = std::env::var("CONCLAVE_LAB_MARIADB").is_ok_and(|it| it == "10.11");
        if is_older { Self::Twelve } else { Self::Unstable }
    }
}

/// Boots a root of Debian, and does so again after each of the first reboots.
fn boot_debian(lab: &Lab, host: &Host, suite: Suite) -> Process {
    let (folder, name) = match suite {
        Suite::Unstable => ("debian-root", "sid"),
        Suite::Twelve => ("debian-root-12", "bookworm"),
    };
    let root = lab.install().cache().join(folder);
    let mut make = Command::new("bash");
    make.args(["-c", include_str!("debian-root.sh"), "-"]).arg(&root).arg(name);
    let made = make.output().unwrap();
    assert!(made.status.success(), "{made:?}");
    stop_sshd(host);
    let boots = "for _ in $(seq 9); do unshare --pid --mount --cgroup --fork --kill-child --mount-proc bash -c \"$0\" - \"$@\"; done";
    let folders = [lab.root().to_str().unwrap(), root.to_str().unwrap()];
    let args = ["-c", boots, include_str!("debian-host.sh"), folders[0], folders[1]];
    host.spawn("sh", &args, &[], &host.srv().join("units.log")).unwrap()
}

fn boot(lab: &Lab, host: &Host, mysql: &Path) -> Process {
    fs::copy("/var/lib/dpkg/status", host.srv().join("dpkg-status")).unwrap();
    stop_sshd(host);
    let root = lab.root().to_str().unwrap();
    let mut args = vec!["--pid", "--mount", "--cgroup", "--fork", "--kill-child", "--mount-proc"];
    args.extend(["bash", "-c", include_str!("host.sh"), "host.sh", root]);
    args.extend([mysql.to_str().unwrap(), CHECKOUT]);
    host.spawn("unshare", &args, &[], &host.srv().join("units.log")).unwrap()
}

fn try_on(host: &Host, script: &str) -> Output {
    try_within(SOON, host, script)
}

fn try_within(limit: Duration, host: &Host, script: &str) -> Output {
    let output = host.run_within(limit, "sh", &["-c", ENTER, "sh", script], b"");
    output.unwrap_or_else(|error| panic!("{script}\n{error}"))
}

/// Runs a script that must succeed, and returns its output.
fn on(host: &Host, script: &str) -> String {
    on_within(SOON, host, script)
}

fn on_within(limit: Duration, host: &Host, script: &str) -> String {
    let Output { status, stdout, stderr } = try_within(limit, host, script);
    let (stdout, stderr) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    let errors: Vec<&str> = stderr.lines().rev().take(10).collect();
    assert!(status.success(), "{script}\n{status}\n{stdout}\n{errors:#?}");
    stdout.into_owned()
}

fn cluster(host: &Host) -> Value {
    let status = try_on(host, "conclave status -o json").stdout;
    serde_json::from_slice::<Value>(&status).unwrap_or_default()["clusters"][0].clone()
}

/// Prints the hosts' logs if the test fails.
struct Logs(Vec<Host>);

impl Drop for Logs {
    fn drop(&mut self) {
        for host in self.0.iter().filter(|_| thread::panicking()) {
            let log = fs::read_to_string(host.srv().join("units.log")).unwrap_or_default();
            println!("--- {}\n{log}", host.name());
            println!("{}", String::from_utf8_lossy(&try_on(host, "conclave status").stdout));
        }
    }
}

fn lab() -> (Lab, Vec<Process>) {
    let lab = Lab::up(LabSpec { managers: 0, start_mysqld: false, ..LabSpec::default() }).unwrap();
    let systemds =
        lab.servers().iter().map(|host| boot(&lab, host, &lab.install().prefix())).collect();
    (lab, systemds)
}

/// Builds the Debian packages into a folder.
fn package(out: &Path) {
    let mut package = Command::new(format!("{CHECKOUT}/deploy/package.sh"));
    // The variable lets the case run with the static binary of deploy/package.sh.
    let binary = std::env::var("CONCLAVE_PACKAGED").unwrap_or(crate::program().into());
    package.args(["deb", "--fast", "--binary", &binary, "--out"]).arg(out);
    let packaged = package.output().unwrap();
    assert!(packaged.status.success(), "{packaged:?}");
}

/// Waits until the hosts have booted, and puts the Debian package into root's home on db1.
fn prepare(hosts: &Logs) {
    prepare_on(hosts, &hosts.0[0]);
}

fn prepare_on(hosts: &Logs, handle: &Host) {
    package(&handle.srv());
    for host in &hosts.0 {
        let is_booted = || try_on(host, "systemctl is-active multi-user.target").status.success();
        stand::wait("systemd to boot", is_booted);
    }
    on(handle, "mv /srv/conclave_*.deb .");
}

/// Runs the page's commands on db1, and returns their output.
fn follow_page(hosts: &Logs) -> String {
    prepare(hosts);
    let db1 = &hosts.0[0];
    let page = fs::read_to_string(format!("{CHECKOUT}/docs/tutorial.md")).unwrap();
    let blocks = page.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    let (began, mut printed) = (std::time::Instant::now(), String::new());
    for block in blocks {
        // A reader takes longer to type these than the servers and the managers take to get there.
        if block.contains("'before'") || block.contains("conclave history") {
            stand::wait("status to be OK", || try_on(db1, "conclave status").status.success());
        } else if block.starts_with("conclave report") {
            stand::wait("the end of the failover", || cluster(db1)["attempt"].is_null());
        }
        if block.contains("'before'") {
            outputs::check(db1, 1, "conclave status");
        } else if block.contains("conclave history") {
            outputs::check(db1, 2, "conclave status");
            outputs::check(db1, 3, "conclave report app1");
        }
        let output = on(db1, block);
        println!("[{:.1?}] # {block}{output}", began.elapsed());
        printed += &output;
    }
    printed
}

#[test]
fn tutorial_leads_from_the_debian_package_to_a_failover_and_a_rejoin() {
    let (lab, _systemds) = lab();
    let hosts = Logs(lab.servers());
    let db1 = &hosts.0[0];
    let printed = follow_page(&hosts);

    let primary = cluster(db1)["primary"].as_str().unwrap().to_owned();
    assert_ne!(primary, "db1");
    assert!(printed.contains(&format!("{primary}\tbefore\n{primary}\tafter\n")));
    assert!(printed.contains("This cluster has the standard set-up"), "{printed}");
    assert!(printed.contains(&format!("db1 -> {primary}  none")), "{printed}");
    let changed = on(db1, "conclave set app1 last_failover_minutes=5; conclave cluster show app1");
    assert!(changed.contains("last_failover_minutes = 5\n"), "{changed}");
    let rows = "mysql -NBe 'SELECT COUNT(*) FROM shop.orders'";
    stand::wait("db1 to have both rows", || try_on(db1, rows).stdout == b"2\n");
    assert!(on(db1, "conclave cluster show app1").contains("service = \"mysql.service\""));

    let unit = on(db1, "systemctl show conclave -p Type,User,NRestarts,LimitNOFILE,UnitFileState");
    let mut unit: Vec<&str> = unit.lines().collect();
    unit.sort_unstable();
    let wanted = [
        "LimitNOFILE=65536",
        "NRestarts=0",
        "Type=notify",
        "UnitFileState=enabled",
        "User=conclave",
    ];
    assert_eq!(unit, wanted);
    let fed = || on(db1, "systemctl show conclave -p WatchdogTimestampMonotonic");
    let before = fed();
    stand::wait("the manager to feed systemd's watchdog", || fed() != before);

    on(
        db1,
        "test -s /usr/share/bash-completion/completions/conclave; test ! -e /usr/bin/masterha_stop",
    );
    let guard = on(db1, "systemctl show conclave-guard -p ActiveState,NRestarts,UnitFileState");
    for wanted in ["ActiveState=active", "NRestarts=0", "UnitFileState=enabled"] {
        assert!(guard.lines().any(|it| it == wanted), "{guard}");
    }
    on(db1, "test -s /run/conclave/host-guard.app1.db1.json");
    on(db1, "dpkg -L conclave | grep man1/conclave-init.1.gz");
    on(db1, "dpkg -i /srv/conclave-mha_*.deb; masterha_check_status --version");
    on(db1, "dpkg -r conclave-mha conclave; test -s /etc/conclave/secrets.toml");
    assert!(!try_on(db1, "systemctl is-active conclave").status.success());
}
