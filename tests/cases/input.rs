//! Files as users save them, their limits, and `conclave manager --check`.

use std::{fs, net::TcpListener, process::Command};

use super::local::{Local, Said, cluster_toml, conclave};

/// MHA's file for two servers at a port of this machine that refuses connections.
const CNF: &str = "[server default]\nuser = adm\nrepl_user = rep\nport = 1\n\n[server1]\n\
                   hostname = 127.0.0.11\n[server2]\nhostname = 127.0.0.12\n";

/// The same text as Windows or a web page delivers it.
fn variants(text: &str) -> Vec<Vec<u8>> {
    let windows = format!("\u{FEFF}{}", text.replace('\n', "\r\n"));
    vec![
        windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        windows.into_bytes(),
        text.replace(' ', "\u{A0}").replace('\n', "\n\u{200B}").into_bytes(),
        [b"# \xd6\xd0\xce\xc4\n", text.as_bytes()].concat(),
    ]
}

#[test]
fn every_kind_of_file_gives_the_same_result_however_it_was_saved() {
    let mut local = Local::group(1);
    let cnf = local.file("app1.cnf", CNF);
    let global = local.file("global.cnf", "[server default]\nssh_user = dba\n");
    let cluster = local.file("app1.toml", &cluster_toml("app1", [1, 2]));
    let client = format!("managers = [\"{}\"]\ninsecure = true\n", local.address(1));
    let client = local.file("client.toml", &client);
    let [manager, secrets, export] =
        ["m1.toml", "secrets.toml", "export.json"].map(|it| local.path(it).display().to_string());
    let import = ["cluster", "apply", "--conf", &cnf, "--global-conf", &global];
    let import = [&import[..], &["--mode", "best_effort", "--print"]].concat();
    // The version stays 1 only while the definition stays the same.
    let apply = ["cluster", "apply", &cluster, "--client-config", &client];
    let check = ["manager", "--config", &manager, "--check"];
    let cases: [(&str, &[&str]); 6] = [
        (&cnf, &import),
        (&global, &import),
        (&cluster, &apply),
        (&client, &apply),
        (&manager, &check),
        (&secrets, &check),
    ];
    for (file, args) in cases {
        let (text, clean) = (fs::read_to_string(file).unwrap(), conclave(args));
        assert_eq!(clean.code, Some(0), "{clean:?}");
        for variant in variants(&text) {
            fs::write(file, &variant).unwrap();
            let said = conclave(args);
            assert_eq!((said.code, &said.stdout), (Some(0), &clean.stdout), "{file}: {said:?}");
        }
        // MHA ends a line at a lone CR, and TOML does not.
        fs::write(file, text.replace('\n', "\r")).unwrap();
        let said = conclave(args);
        if file.ends_with(".cnf") {
            assert_eq!((said.code, &said.stdout), (Some(0), &clean.stdout), "{file}: {said:?}");
        } else {
            let names_cause = format!("{said:?}").contains("CR without an LF");
            assert!(said.code != Some(0) && names_cause, "{file}: {said:?}");
        }
        fs::write(file, text).unwrap();
    }
    assert_eq!(local.ask(&[1], &["group", "export", &export]).code, Some(0));
    let report = ["report", "app1", "--from", &export];
    let clean = conclave(&report);
    fs::write(&export, &variants(&fs::read_to_string(&export).unwrap())[0]).unwrap();
    assert!(clean.stderr.contains("app1"), "{clean:?}");
    assert_eq!(conclave(&report), clean);
}

#[test]
fn pasted_value_gets_a_note_with_its_line_and_without_the_password() {
    let local = Local::new();
    let cnf = local.file("a.cnf", &CNF.replace("port = 1", "password = hush  # old\nport = 1"));
    let args = ["cluster", "apply", "--conf", &cnf, "--global-conf", "/nonexistent"];
    let said = conclave(&[&args[..], &["--mode", "best_effort", "--print"]].concat());
    assert!(said.stderr.contains("a.cnf line 4: the value of password ends in text that looks"));
    assert!(!said.stderr.contains("hush"), "{said:?}");
    let toml = local.file("a.toml", &cluster_toml("app1\u{A0}", [1, 2]));
    let said = conclave(&["cluster", "apply", &toml, "--check"]);
    assert!(said.stdout.contains("a.toml line 1: the value of name contains U+00A0"), "{said:?}");
}

#[test]
fn file_that_is_no_configuration_gets_a_short_refusal_under_a_memory_cap() {
    let local = Local::new();
    let line = "INSERT INTO t VALUES (1,'a dump that was named by mistake');\n";
    let (small, large) = (local.file("small", &line.repeat(15_000)), local.file("large", line));
    fs::File::options().write(true).open(&large).unwrap().set_len(4 << 30).unwrap();
    let commands = [
        "cluster apply --check",
        "cluster apply --mode best_effort --check --global-conf /nonexistent --conf",
        "manager --check --config",
        "cluster list --client-config",
        "report app1 --from",
    ];
    for (file, cause) in [(&*small, "line 1"), (&large, "larger than"), ("/dev/zero", "NUL")] {
        for command in commands {
            let mut sh = Command::new("sh");
            sh.args(["-c", "ulimit -v 1500000; exec \"$@\"", "sh", crate::program()]);
            let ran = sh.args(command.split(' ')).arg(file).output().unwrap();
            let said = String::from_utf8_lossy(&ran.stderr);
            assert!(matches!(ran.status.code(), Some(1 | 2)), "{command} {file}: {ran:?}");
            assert!(said.contains(cause) && said.len() < 5000, "{command} {file}: {said}");
        }
    }
}

#[test]
fn largest_definition_that_passes_the_check_is_stored() {
    let mut local = Local::group(1);
    let file = local.path("app1.toml").display().to_string();
    let passes = |bytes: usize| {
        let racks = (0..70).map(|n| "r".repeat(1 + (bytes + n) / 70));
        let servers = racks.enumerate().map(|(n, rack)| {
            format!(
                "[[server]]\nname = \"s{n}\"\nhost = \"127.0.1.{n}\"\nport = 1\nrack = \"{rack}\"\n\
                 replication_account = \"repl\"\n"
            )
        });
        fs::write(&file, cluster_toml("app1", [1, 2]) + &servers.collect::<String>()).unwrap();
        conclave(&["cluster", "apply", &file, "--check"])
    };
    let sizes: Vec<usize> = (200_000..280_000).collect();
    let too_large = sizes[sizes.partition_point(|bytes| passes(*bytes).code == Some(0))];
    let refusal = passes(too_large).stderr;
    assert!(refusal.contains("takes 256 KiB as JSON; the limit is 255 KiB"), "{refusal}");
    passes(too_large - 1);
    let applied = local.ask(&[1], &["cluster", "apply", &file]);
    assert_eq!(applied.code, Some(0), "{applied:?}");
}

fn check(local: &Local, text: &str) -> Said {
    conclave(&["manager", "--config", &local.file("check.toml", text), "--check"])
}

#[test]
fn check_of_a_manager_lists_every_reason_why_it_would_not_start() {
    let mut local = Local::new();
    let data = local.data_dir(1);
    let good = local.manager_toml(1, &data);
    assert_eq!(check(&local, &good).code, Some(0));
    assert!(!data.exists(), "the check created the data directory");
    let _taken = TcpListener::bind(local.address(1)).unwrap();
    local.file("secrets.toml", "not toml");
    fs::write(&data, "").unwrap();
    let files = "[tls]\nca = \"/none/ca.pem\"\ncert = \"/none/c\"\nkey = \"/none/k\"\n\
                 [mysql]\ntls = \"verified\"\nca = \"/none/mysql.pem\"\n";
    let said = check(&local, &good.replace("insecure = true\n", files));
    assert_eq!(said.code, Some(1));
    let reasons =
        ["secrets.toml, line 1", "/none/ca.pem", "/none/mysql.pem", "cannot listen", "data_dir"];
    for reason in reasons {
        assert!(said.stderr.contains(reason), "{reason}: {said:?}");
    }
}

#[test]
fn check_accepts_the_running_manager_and_finds_a_foreign_or_damaged_directory() {
    let mut local = Local::group(1);
    let data = local.data_dir(1);
    let own = local.manager_toml(1, &data);
    let running = check(&local, &own);
    assert!(running.code == Some(0) && running.stdout.contains("is running"), "{running:?}");
    let foreign = check(&local, &own.replace("id = 1", "id = 2"));
    assert!(foreign.stderr.contains("belongs to manager 1"), "{foreign:?}");
    local.kill(1);
    assert_eq!(check(&local, &own).code, Some(0));
    local.start(1);
    local.wait_leader();
    local.kill(1);
    fs::remove_dir_all(data.join("log")).unwrap();
    let damaged = check(&local, &own);
    assert!(damaged.code == Some(1) && damaged.stderr.contains("has lost"), "{damaged:?}");
}
