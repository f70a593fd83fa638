use std::{io::Write, os::unix::fs::OpenOptionsExt};

use secrecy::ExposeSecret;

use super::*;

const FILE: &str = r#"
[mysql.admin]
password = "general"
[cluster.app1.mysql.admin]
password = "own"
[ssh]
key_file = "/k"
known_hosts = "/h"
passphrase = "from file"
"#;

fn write(directory: &Path, name: &str, text: &str, mode: u32) -> PathBuf {
    let path = directory.join(name);
    let mut options = fs::OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(mode).open(&path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
    path
}

fn password(secrets: &Secrets, cluster: &str, account: &str) -> Option<String> {
    let found = secrets.mysql_password(&cluster.into(), account);
    found.map(|secret| secret.expose_secret().to_owned())
}

fn nothing() -> std::iter::Empty<(String, String)> {
    std::iter::empty()
}

#[test]
fn an_entry_of_the_cluster_goes_before_a_general_one() {
    let directory = tempfile::tempdir().unwrap();
    let path = write(directory.path(), "s", FILE, 0o600);
    let secrets = Secrets::assemble((Some(&path), None), nothing(), None).unwrap();
    assert_eq!(password(&secrets, "app1", "admin").as_deref(), Some("own"));
    assert_eq!(password(&secrets, "app2", "admin").as_deref(), Some("general"));
    assert_eq!(password(&secrets, "app1", "other"), None);
}

#[test]
fn managers_may_have_another_password_on_one_server() {
    let directory = tempfile::tempdir().unwrap();
    let file = "[cluster.app1.mysql.admin]\npassword = \"own\"\n[cluster.app1.server.db2.mysql.admin]\n\
                password = \"of db2\"\n";
    let path = write(directory.path(), "s", file, 0o600);
    let environment =
        [("CONCLAVE_CLUSTER_APP1_SERVER_DB3_MYSQL_ADMIN_PASSWORD".into(), "env".into())];
    let secrets = Secrets::assemble((Some(&path), None), environment.into_iter(), None).unwrap();
    let on = |server: usize| {
        let text = include_str!("../../deploy/samples/app1.toml");
        let definition = crate::config::cluster::parse("app1.toml", text).unwrap();
        let server = definition.servers[server - 1].clone();
        let place = Place { cluster: "app1".into(), admin_account: "admin".into(), server };
        secrets.admin_password(&place).map(|secret| secret.expose_secret().to_owned())
    };
    let found = [1, 2, 3].map(on);
    assert_eq!(found, ["own", "of db2", "env"].map(|word| Some(word.to_owned())));
    // Replicas log in to whoever is primary.
    assert_eq!(password(&secrets, "app1", "admin").as_deref(), Some("own"));
}

#[test]
fn environment_goes_before_credentials_before_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = write(directory.path(), "s", FILE, 0o600);
    let credentials = tempfile::tempdir().unwrap();
    write(credentials.path(), "mysql.admin", "credential\n", 0o600);
    write(credentials.path(), "ssh.passphrase", "credential\n", 0o600);
    let environment = [("CONCLAVE_CLUSTER_APP_2_MYSQL_ADMIN_PASSWORD".into(), "env".into())];
    let secrets =
        Secrets::assemble((Some(&path), None), environment.into_iter(), Some(credentials.path()))
            .unwrap();
    assert_eq!(password(&secrets, "app-2", "admin").as_deref(), Some("env"));
    assert_eq!(password(&secrets, "app1", "admin").as_deref(), Some("credential"));
    let passphrase = secrets.ssh().passphrase.as_ref().unwrap();
    assert_eq!(passphrase.expose_secret(), "credential");
}

#[test]
fn a_file_that_others_may_read_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    for mode in [0o640, 0o604, 0o644] {
        let path = write(directory.path(), &format!("s{mode:o}"), FILE, mode);
        let error = Secrets::assemble((Some(&path), None), nothing(), None).unwrap_err();
        assert!(matches!(error, SecretsError::Open { mode: found, .. } if found == mode));
    }
}

#[test]
fn a_malformed_file_is_refused_without_quoting_it() {
    let directory = tempfile::tempdir().unwrap();
    let text = "[mysql.admin]\npassword = hush\n";
    let path = write(directory.path(), "s", text, 0o600);
    let error = Secrets::assemble((Some(&path), None), nothing(), None).unwrap_err();
    assert!(!format!("{error} {error:?}").contains("hush"), "{error}");
    assert!(matches!(error, SecretsError::Parse { line: 2, .. }), "{error}");
}

#[test]
fn an_unknown_key_is_refused_by_name() {
    let directory = tempfile::tempdir().unwrap();
    let path = write(directory.path(), "s", "[mysql.admin]\npasword = \"hush\"\n", 0o600);
    let error = Secrets::assemble((Some(&path), None), nothing(), None).unwrap_err();
    assert!(error.to_string().contains("unknown key pasword; did you mean password?"), "{error}");
    assert!(!error.to_string().contains("hush"), "{error}");
}

#[test]
fn debug_shows_no_secret() {
    let directory = tempfile::tempdir().unwrap();
    let path = write(directory.path(), "s", FILE, 0o600);
    let environment = [("CONCLAVE_MYSQL_X_PASSWORD".into(), "from env".into())];
    let secrets = Secrets::assemble((Some(&path), None), environment.into_iter(), None).unwrap();
    let shown = format!("{secrets:?}");
    for secret in ["general", "own\"", "from file", "from env"] {
        assert!(!shown.contains(secret), "{shown}");
    }
}

#[test]
fn password_that_is_put_into_the_directory_later_is_found_and_an_open_file_is_told() {
    let home = tempfile::tempdir().unwrap();
    let path = write(home.path(), "secrets.toml", FILE, 0o600);
    let secrets = Secrets::assemble((Some(&path), None), nothing(), None).unwrap();
    assert_eq!(password(&secrets, "app2", "repl"), None);
    let directory = home.path().join("secrets.d");
    fs::create_dir(&directory).unwrap();
    let text = "[cluster.app2.mysql]\nrepl.password = \"late\"\nadmin.password = \"later\"\n";
    let late = write(&directory, "app2.toml", text, 0o600);
    assert_eq!(password(&secrets, "app2", "repl").as_deref(), Some("late"));
    assert_eq!(password(&secrets, "app2", "admin").as_deref(), Some("general"));
    assert_eq!(secrets.trouble(), None);
    fs::set_permissions(&late, fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(password(&secrets, "app2", "repl"), None);
    assert!(secrets.trouble().unwrap().contains("chmod 600"));
    Secrets::assemble((Some(&path), None), nothing(), None).unwrap_err();
}

#[test]
fn no_mistake_quotes_any_part_of_a_password() {
    let cases = [
        (
            "[mysql.a]\npassword = \"x\"\nhush = \"\"",
            3,
            "unknown key; the valid keys here are password",
        ),
        ("[mysql.a]\npassword = \"hush\\hush\"", 2, "for a backslash"),
        ("[mysql.a]\npassword = [\"hush\"]", 2, "password must be a string"),
        ("[mysql.a]\npassword = “hush”", 2, "typographic quote"),
        ("[mysql]\nhush = \"hush\"", 2, "must be a section"),
        ("\n[mysql.a]", 2, "password is missing"),
        ("[mysql.a.b]\npassword = \"hush\"", 1, "contains a dot needs quotes"),
    ];
    for (text, line, part) in cases {
        let said = file::parse(text).unwrap_err();
        assert!(said.line == line && said.text.contains(part), "{text}: {said:?}");
        assert!(!said.text.contains("hush"), "{said:?}");
    }
}

#[test]
fn reload_takes_new_secrets_and_keeps_all_old_ones_after_a_mistake() {
    let (home, credentials) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let path = write(home.path(), "s", FILE, 0o600);
    let credential = write(credentials.path(), "mysql.repl", "first", 0o600);
    let secrets =
        Secrets::assemble((Some(&path), None), nothing(), Some(credentials.path())).unwrap();
    let clone = secrets.clone();
    let in_use = || {
        let key = clone.current_ssh().key_file.as_ref().map(|key| key.display().to_string());
        [password(&clone, "app2", "admin"), password(&clone, "app2", "repl"), key]
            .map(Option::unwrap)
    };
    fs::write(&path, FILE.replace("general", "new").replace("/k", "/k2")).unwrap();
    fs::write(&credential, "second").unwrap();
    assert_eq!(in_use(), ["general", "first", "/k"]);
    secrets.reload().unwrap();
    assert_eq!(in_use(), ["new", "second", "/k2"]);
    fs::write(&path, FILE).unwrap();
    fs::write(&credential, b"\xFF").unwrap();
    secrets.reload().unwrap_err();
    assert_eq!(in_use(), ["new", "second", "/k2"]);
}

#[test]
fn file_from_windows_is_read_and_a_pasted_password_gets_a_note() {
    let home = tempfile::tempdir().unwrap();
    let path = write(home.path(), "s", "", 0o600);
    let text = "\u{FEFF}[mysql.admin]\r\npassword\u{A0}= \"hush\u{200B}\"\r\n[ssh]\r\nkey_file = '~/k'\r\n";
    fs::write(&path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap();
    let secrets = Secrets::assemble((Some(&path), None), nothing(), None).unwrap();
    assert_eq!(password(&secrets, "app1", "admin").as_deref(), Some("hush\u{200B}"));
    assert_eq!(secrets.ssh().key_file, input::home().map(|home| home.join("k")));
    let [note] = &secrets.notes()[..] else { panic!("{:?}", secrets.notes()) };
    assert!(
        note.contains("line 2: the value of password ends in U+200B") && !note.contains("hush")
    );
}

#[test]
fn secrets_from_a_pipe_survive_a_reload() {
    let (reader, mut writer) = io::pipe().unwrap();
    writer.write_all(FILE.as_bytes()).unwrap();
    drop(writer);
    let path = format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&reader));
    let secrets = Secrets::assemble((Some(Path::new(&path)), None), nothing(), None).unwrap();
    secrets.reload().unwrap_err();
    assert_eq!(password(&secrets, "app2", "admin").as_deref(), Some("general"));
}
