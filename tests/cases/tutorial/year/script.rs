//! Plays an event that is a shell script. The script asks for a fault of the lab with a file on its host.

use std::{thread, time::Duration};

use conclave_lab::Host;

use super::hosts::{Hosts, on};

fn act(hosts: &Hosts, request: &str) {
    let (lab, host) = (&hosts.lab, |name| hosts.lab.host(name).unwrap());
    match request.split_whitespace().collect::<Vec<_>>()[..] {
        ["power-off", name] => hosts.power_off(&host(name)),
        ["power-on", name] => hosts.power_on(&host(name)),
        ["isolate", name] => lab.isolate(name).unwrap(),
        ["split", one, other] => lab.split(one, other).unwrap(),
        ["cut", from, to] => lab.cut(from, to).unwrap(),
        ["loss", name, permille] => lab.loss(name, permille.parse().unwrap()).unwrap(),
        ["heal"] => lab.heal().unwrap(),
        ["fill", name] => host(name).fill_disk().unwrap(),
        ["free", name] => host(name).free_disk().unwrap(),
        _ => panic!("the lab has no action `{request}`"),
    }
}

pub fn play(hosts: &Hosts, script: &str) {
    let names = |hosts: &[Host]| hosts.iter().map(Host::name).collect::<Vec<_>>().join(" ");
    let (servers, managers) = (names(&hosts.servers), names(&hosts.managers));
    let functions =
        include_str!("script.sh").to_owned() + hosts.dialect("", include_str!("script-mariadb.sh"));
    let script = format!("SERVERS='{servers}' MANAGERS='{managers}'\n{functions}\n{script}");
    thread::scope(|scope| {
        let run = scope.spawn(|| print!("{}", on(&hosts.desk, &script)));
        while !run.is_finished() {
            thread::sleep(Duration::from_millis(100));
            let found = hosts.desk.run("sh", &["-c", "grep -sH . /srv/*.request"], b"").unwrap();
            for line in String::from_utf8_lossy(&found.stdout).lines() {
                let (file, request) = line.split_once(':').unwrap();
                act(hosts, request);
                assert!(hosts.desk.run("rm", &[file], b"").unwrap().status.success());
            }
        }
    });
}
