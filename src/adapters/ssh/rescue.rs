//! Puts an uploaded file where a server looks for the relay log of the channel for rescued
//! transactions, and keeps a copy of it (a hard link) in case it cannot be applied.
//!
//! ```text
//!   RELAY-conclave_rescue.index        names the files
//!   RELAY-conclave_rescue.000001       what is to be applied; removed by RESET REPLICA ALL
//!   RELAY-conclave_rescue.000002       its first transaction again: see `Share::repeatable`
//!   conclave-rescue.eEPOCH-STEP.SUM    the copy
//! ```

use conclave_core::model::Family;

use super::script::{Script, script};
use super::shell::quote;
use crate::adapters::mysql::RESCUE_CHANNEL;

/// The upload was read back already, which may take long: a turnstile is not held for that. A channel of its own is
/// made anew after a power cut, so that only what is listed among the server's own relay logs is synced.
const PUT: Script = script!("put_rescued.sh");

const DROP: Script = script!("drop_rescued.sh");

/// The body that runs inside the turnstile.
///
/// MariaDB and MySQL 5.7 compare names as they stand in the index, and how they write them there only the
/// index of their other relay logs tells. Later ones of MySQL take any name.
/// `has_one_channel`: it is listed among the server's own relay logs.
pub(super) fn put(
    upload: &str,
    (bytes, repeated): (u64, u64),
    (relay_log, index): (&str, &str),
    kept: &str,
    (family, has_one_channel): (Family, bool),
) -> String {
    let is_one = if has_one_channel { "yes" } else { "" };
    let is_needed = if family == Family::MariaDb || has_one_channel { "yes" } else { "" };
    let dir = relay_log.rsplit_once('/').map_or(".", |(dir, _)| dir);
    format!(
        "upload={}\nbytes={bytes}\nrepeated={repeated}\nis_needed={is_needed}\nis_one={is_one}\nindex={}\nown_index={}\nkept={}\ndir={}\nrelay_log={}\nchannel={}\n{PUT}",
        quote(upload),
        quote(index),
        quote(&format!("{}-{RESCUE_CHANNEL}.index", index.trim_end_matches(".index"))),
        quote(kept),
        quote(dir),
        quote(relay_log),
        quote(&format!("{relay_log}-{RESCUE_CHANNEL}")),
    )
}

/// The body that runs inside the turnstile.
pub(super) fn drop_kept(prefix: &str) -> String {
    format!("prefix={}\n{DROP}", quote(prefix))
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path, process::Command};

    use super::*;

    fn run(script: &str) -> (Option<i32>, String) {
        let output = Command::new("sh").args(["-c", script]).output().expect("run sh");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn put_in(dir: &Path, bytes: u64, family: Family) -> (Option<i32>, String) {
        let of = |name: &str| dir.join(name).display().to_string();
        let (upload, kept) = (of("up load"), of("kept.e1-4.abc"));
        run(&put(&upload, (bytes, 0), (&of("relay"), &of("relay.index")), &kept, (family, false)))
    }

    #[test]
    fn whole_upload_is_put_under_the_channels_name_and_kept_and_can_be_put_again() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("up load"), "x").unwrap();
        fs::write(dir.path().join("relay-conclave_rescue.000007"), "of an earlier one").unwrap();
        fs::write(dir.path().join("kept.e1-4.def"), "of an earlier run").unwrap();
        for _ in 0..2 {
            let (status, said) = put_in(dir.path(), 1, Family::Mysql);
            assert_eq!(status, Some(0), "{said}");
            let mut names: Vec<String> = fs::read_dir(dir.path())
                .unwrap()
                .map(|entry| entry.unwrap().file_name().into_string().unwrap())
                .collect();
            names.sort();
            let expected =
                ["kept.e1-4.abc", "relay-conclave_rescue.000001", "relay-conclave_rescue.index"];
            assert_eq!(names, expected);
            let index = fs::read_to_string(dir.path().join(expected[2])).unwrap();
            assert_eq!(index, format!("{}\n", dir.path().join(expected[1]).display()));
            assert_eq!(fs::read(dir.path().join(expected[1])).unwrap(), b"x");
        }
        let prefix = dir.path().join("kept.e1-4").display().to_string();
        assert_eq!(run(&drop_kept(&prefix)).0, Some(0));
        assert!(!dir.path().join("kept.e1-4.abc").exists());
        assert!(dir.path().join("relay-conclave_rescue.000001").exists());
    }

    #[test]
    fn index_names_the_file_as_that_of_the_other_relay_logs_does() {
        let dir = tempfile::tempdir().unwrap();
        for (other, expected) in [
            ("./relay.000002", "./relay-conclave_rescue.000001"),
            ("/var/log/relay.000002", "/var/log/relay-conclave_rescue.000001"),
        ] {
            fs::write(dir.path().join("up load"), "x").unwrap();
            fs::write(dir.path().join("relay.index"), format!("{other}\n")).unwrap();
            let (status, said) = put_in(dir.path(), 1, Family::MariaDb);
            assert_eq!(status, Some(0), "{said}");
            let index = fs::read_to_string(dir.path().join("relay-conclave_rescue.index")).unwrap();
            assert_eq!(index, format!("{expected}\n"));
        }
        fs::remove_file(dir.path().join("relay.index")).unwrap();
        let (status, said) = put_in(dir.path(), 1, Family::MariaDb);
        assert!(status == Some(1) && said.contains("names no relay log"), "{said}");
    }

    #[test]
    fn index_that_the_server_has_open_replaces_the_one_with_the_default_name() {
        let (dir, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(dir.path().join("up load"), "x").unwrap();
        fs::write(dir.path().join("relay.index"), "./relay.000001\n").unwrap();
        let (index, program) = (elsewhere.path().join("got.idx"), dir.path().join("mariadbd"));
        fs::write(&index, "./relay.000007\n").unwrap();
        std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
        let mut server = Command::new(program)
            .args(["-c", "read -r _"])
            .current_dir(dir.path())
            .stdin(std::process::Stdio::piped())
            .stdout(fs::File::open(&index).unwrap())
            .spawn()
            .unwrap();
        let (status, said) = put_in(dir.path(), 1, Family::MariaDb);
        server.wait().unwrap();
        assert_eq!(status, Some(0), "{said}");
        let own = fs::read_to_string(elsewhere.path().join("got-conclave_rescue.idx"));
        assert_eq!(own.unwrap(), "./relay-conclave_rescue.000001\n");
    }

    #[test]
    fn where_there_is_one_channel_it_is_listed_once_among_its_relay_logs() {
        let dir = tempfile::tempdir().unwrap();
        let of = |name: &str| dir.path().join(name).display().to_string();
        let index = dir.path().join("relay.index");
        fs::write(&index, "./relay.000001\n./relay.000002\n").unwrap();
        fs::write(dir.path().join("up load"), "x").unwrap();
        for _ in 0..2 {
            let kept = of("kept.e1-4.abc");
            let script = put(
                &of("up load"),
                (1, 0),
                (&of("relay"), &of("relay.index")),
                &kept,
                (Family::Mysql, true),
            );
            let (status, said) = run(&script);
            assert_eq!(status, Some(0), "{said}");
            let expected = "./relay.000001\n./relay.000002\n./relay-conclave_rescue.000001\n";
            assert_eq!(fs::read_to_string(&index).unwrap(), expected);
        }
    }

    #[test]
    fn beginning_that_is_repeated_is_a_second_relay_log() {
        let dir = tempfile::tempdir().unwrap();
        let of = |name: &str| dir.path().join(name).display().to_string();
        fs::write(of("up"), "first, rest").unwrap();
        fs::write(of("r.index"), "./r.000009\n").unwrap();
        let (status, said) = run(&put(
            &of("up"),
            (11, 5),
            (&of("r"), &of("r.index")),
            &of("kept.a"),
            (Family::Mysql, false),
        ));
        assert_eq!(status, Some(0), "{said}");
        let index = fs::read_to_string(of("r-conclave_rescue.index")).unwrap();
        let logs: Vec<_> =
            index.lines().map(|name| fs::read_to_string(of(name)).unwrap()).collect();
        assert_eq!(logs, ["first, rest", "first"]);
    }

    #[test]
    fn cut_or_missing_upload_is_not_put() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("up load"), "y").unwrap();
        for _ in 0..2 {
            let (status, said) = put_in(dir.path(), 2, Family::Mysql);
            assert_eq!(status, Some(1), "{said}");
            assert!(fs::read_dir(dir.path()).unwrap().next().is_none(), "nothing is left: {said}");
        }
    }
}
