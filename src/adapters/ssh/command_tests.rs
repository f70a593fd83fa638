use std::{os::unix::fs::PermissionsExt, process::Command, time::Duration};

use super::*;
use crate::adapters::ssh::turnstile::{Wait, waiting_shell};

fn vip(address: &str) -> Vip {
    Vip { address: address.into(), prefix: 32, interface: "eth1".into(), agent: None }
}

fn all() -> Vec<RemoteCommand> {
    let service = Some("mysql@o'brien.service".into());
    vec![
        RemoteCommand::Fence {
            data_dir: "/srv/o'brien/$(reboot) `id`".into(),
            service,
            vips: vec![vip("10.0.0.9"), vip("10.0.0.8")],
        },
        RemoteCommand::Fence { data_dir: "/d".into(), service: None, vips: vec![] },
        RemoteCommand::TakeVip { vip: vip("10.0.0.9"), is_handed_over: false },
        RemoteCommand::DropVip { vip: vip("10.0.0.9") },
        RemoteCommand::RestrictStart { data_dir: "/d".into(), service: Some("mariadb".into()) },
        RemoteCommand::StartService { service: "mysql@o'brien".into() },
        RemoteCommand::ReleaseService { service: "mysql".into() },
    ]
}

#[test]
fn a_quoted_word_comes_out_of_the_shell_as_it_went_in() {
    for word in
        ["", "a b", "o'brien", "$(id) `id` $HOME", "a\\n\n*", "--x", "''", "{a,b}", "~", "a'^b!"]
    {
        let echo = format!("printf %s {}", quote(word));
        let output = Command::new("sh").arg("-c").arg(echo).output().unwrap();
        assert_eq!(String::from_utf8(output.stdout).unwrap(), word);
    }
}

#[test]
fn every_character_of_a_path_comes_back_from_a_script_and_its_input_stays_open() {
    let all: String = (1..=127_u8).map(char::from).chain("é库\u{A0}\\c\\n%s\n".chars()).collect();
    let line = in_sh(&format!("path={}\necho \"$path\"; cat; exit 7", quote(&all)));
    let inside = line.strip_prefix("sh -c '").and_then(|it| it.strip_suffix('\'')).unwrap();
    assert!(!inside.contains(['\n', '!', '\'']) && !inside.contains("\\\\"), "{inside}");
    for login_shell in ["sh", "bash"] {
        let piped = format!("printf input | {line}");
        let ran = Command::new(login_shell).args(["-c", &piped]).output().unwrap();
        assert_eq!(String::from_utf8(ran.stdout).unwrap(), format!("{all}\ninput"));
        assert_eq!(ran.status.code(), Some(7));
    }
}

#[test]
fn every_script_is_one_that_sh_understands() {
    for command in all() {
        let mut sh = Command::new("sh");
        let output = sh.args(["-n", "-c", &script(&command)]).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{command:?}: {errors}");
    }
}

#[test]
fn parameters_reach_the_script_unharmed() {
    let fence = script(&all()[0]);
    let head: String = fence.lines().take(3).collect::<Vec<_>>().join("\n");
    let show = format!("{head}\nprintf '%s|%s|%s' \"$data_dir\" \"$unit\" \"$addresses\"");
    let output = Command::new("sh").arg("-c").arg(show).output().unwrap();
    assert_eq!(
        String::from_utf8(output.stdout).unwrap(),
        "/srv/o'brien/$(reboot) `id`|mysql@o'brien.service|10.0.0.9 10.0.0.8"
    );
}

/// A process whose name is mysqld and whose working directory is `data_dir`.
fn pretend(directory: &std::path::Path, data_dir: &std::path::Path) -> std::process::Child {
    let program = directory.join("mysqld");
    if !program.exists() {
        std::fs::copy("/bin/sleep", &program).unwrap();
    }
    Command::new(program).arg("60").current_dir(data_dir).spawn().unwrap()
}

fn fence(data_dir: &std::path::Path, service: Option<&str>) -> (Option<i32>, String) {
    let data_dir = data_dir.to_str().unwrap().to_owned();
    let service = service.map(str::to_owned);
    let command = RemoteCommand::Fence { data_dir, service, vips: vec![] };
    let output = Command::new("sh").arg("-c").arg(script(&command)).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn a_fence_kills_the_mysqld_of_that_data_directory_and_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let (ours, theirs) = (directory.path().join("our's"), directory.path().join("theirs"));
    std::fs::create_dir(&ours).unwrap();
    std::fs::create_dir(&theirs).unwrap();
    let mut victim = pretend(directory.path(), &ours);
    let mut neighbour = pretend(directory.path(), &theirs);
    let (status, said) = fence(&ours, None);
    let is_dead = victim.wait().unwrap();
    let is_neighbour_alive = neighbour.try_wait().unwrap().is_none();
    neighbour.kill().unwrap();
    neighbour.wait().unwrap();
    assert_eq!(said, format!("fence: mysqld pid {} killed\nfence: gone\n", victim.id()));
    assert_eq!((status, is_neighbour_alive), (Some(0), true));
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&is_dead), Some(9));
}

#[test]
fn a_supervisor_that_would_start_it_again_goes_first() {
    let directory = tempfile::tempdir().unwrap();
    let data_dir = directory.path().join("data");
    std::fs::create_dir(&data_dir).unwrap();
    std::fs::copy("/bin/sleep", directory.path().join("mysqld")).unwrap();
    let supervisor = directory.path().join("mysqld_safe");
    std::fs::write(&supervisor, "#!/bin/sh\nwhile :; do ../mysqld 60; done\n").unwrap();
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&supervisor, mode).unwrap();
    let mut supervisor = Command::new(supervisor).current_dir(&data_dir).spawn().unwrap();
    let real = data_dir.canonicalize().unwrap();
    let is_its_mysqld = |process: std::path::PathBuf| {
        std::fs::read_to_string(process.join("comm")).is_ok_and(|name| name == "mysqld\n")
            && process.join("cwd").read_link().is_ok_and(|cwd| cwd == real)
    };
    conclave_lab::wait(
        "mysqld to start",
        Duration::from_secs(60),
        Duration::from_millis(10),
        || std::fs::read_dir("/proc").unwrap().flatten().any(|it| is_its_mysqld(it.path())),
    );
    let (status, said) = fence(&data_dir, None);
    supervisor.wait().unwrap();
    let first = format!("fence: supervisor mysqld_safe pid {} killed\n", supervisor.id());
    assert!(said.starts_with(&first) && said.ends_with(" killed\nfence: gone\n"), "{said}");
    assert_eq!((status, said.lines().count()), (Some(0), 3));
}

#[test]
fn nothing_to_kill_is_a_proof_only_where_data_lies() {
    let directory = tempfile::tempdir().unwrap();
    let (status, said) = fence(directory.path(), None);
    assert_eq!(status, Some(1), "{said}");
    std::fs::write(directory.path().join("mysql.ibd"), "").unwrap();
    let (status, said) = fence(directory.path(), None);
    let shown = directory.path().display();
    assert_eq!(said, format!("fence: no mysqld was running in {shown}\nfence: gone\n"));
    assert_eq!(status, Some(0));
}

#[test]
fn a_unit_that_cannot_be_held_leaves_the_fence_unproved() {
    if std::path::Path::new("/run/systemd/system").exists() {
        return; // Holding units of the machine that runs the tests is none of our business.
    }
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("mysql.ibd"), "").unwrap();
    let (status, said) = fence(directory.path(), Some("mysql.service"));
    assert_eq!(status, Some(1), "{said}");
    assert!(said.contains("does not run systemd, so mysql.service cannot be kept"), "{said}");
}

#[test]
fn address_is_announced_no_more_once_a_shell_stands_by() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let here = |script: &str| script.replace("/run/conclave", &dir.path().display().to_string());
    let tool = |name: &str, body: &str| {
        std::fs::write(path(name), format!("#!/bin/sh\n{body}\n")).unwrap();
        std::fs::set_permissions(path(name), PermissionsExt::from_mode(0o755)).unwrap();
    };
    tool("arping", "");
    tool("ip", "echo '3: eth1 inet 10.0.0.100/32 scope global'");
    tool("stand-by", &here(&waiting_shell(Wait::Drop)));
    let (pauses, stand_by) = (path("pauses"), path("stand-by"));
    let second = format!("[ \"$(wc -l <{pauses})\" != 2 ] || {stand_by} </dev/null");
    tool("sleep", &format!("echo >>{pauses}\n{second}"));
    let script =
        here(&script(&RemoteCommand::TakeVip { vip: vip("10.0.0.100"), is_handed_over: false }));
    // Not behind our back, so that we see its end.
    let (behind, before) =
        ("\"$address\" </dev/null >/dev/null 2>&1 8>&- 9>&- &\n}", "\"$address\"\n}");
    assert!(script.contains(behind));
    let tools = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap());
    let mut sh = Command::new("sh");
    let ran = sh.args(["-c", &script.replace(behind, before)]).env("PATH", tools).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
    assert_eq!(std::fs::read_to_string(pauses).unwrap().lines().count(), 2);
}

#[test]
fn address_is_added_by_the_first_process_if_its_interface_has_the_direct_route() {
    let first_call = |route: &str| {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        std::fs::write(path("route"), route).unwrap();
        let vip = Vip { prefix: 24, ..vip("10.0.0.100") };
        let script = script(&RemoteCommand::TakeVip { vip, is_handed_over: true });
        let script = script.replace("/proc/net/route", &path("route"));
        let ip = format!("ip() {{ echo \"$*\" >>{}; }}\nPATH=/nowhere\n", path("calls"));
        Command::new("sh").args(["-c", &format!("{ip}{script}")]).output().unwrap();
        std::fs::read_to_string(path("calls")).unwrap().lines().next().unwrap().to_owned()
    };
    let route =
        |link, gateway| format!("{link}\t0000000A\t{gateway}\t0001\t0\t0\t0\t00FFFFFF\t0\n");
    assert_eq!(first_call(&route("eth1", "00000000")), "addr add 10.0.0.100/24 dev eth1");
    for other in [route("eth0", "00000000"), route("eth1", "0101000A")] {
        assert_eq!(first_call(&other), "-o addr show to 10.0.0.100/24");
    }
}

#[test]
fn directory_without_data_says_nothing_of_a_server_that_may_run_elsewhere() {
    let dir = tempfile::tempdir().unwrap();
    let script = is_down(&dir.path().display().to_string());
    let is_down = || std::process::Command::new("sh").args(["-c", &script]).status().unwrap();
    assert!(!is_down().success());
    std::fs::write(dir.path().join("mysql.ibd"), "").unwrap();
    assert!(is_down().success());
}

/// Each of these is a feature of the library, and a missing feature compiles without a warning.
#[test]
fn ssh_offers_the_algorithms_of_old_hosts_and_of_hosts_in_fips_mode() {
    let offered = russh::Preferred::default();
    let exchanges = offered.kex.iter().map(|it| it.as_ref().to_owned());
    let names: Vec<String> = exchanges.chain(offered.key.iter().map(ToString::to_string)).collect();
    for name in [
        "curve25519-sha256",
        "diffie-hellman-group14-sha256",
        "ecdsa-sha2-nistp256",
        "rsa-sha2-256",
    ] {
        assert!(names.iter().any(|it| it == name), "{name} is not among {names:?}");
    }
}
