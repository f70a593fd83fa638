//! Copies transactions out of a server's binary log files, before anything discards them.
//!
//! ```text
//!   DATA_DIR.extra/NAME/extra.sql        the transactions, for mysql(1)
//!                       extra.rows.txt   their rows in readable form, if they are small
//!                       binlog.000007    a rewind's tail; or whole files, if mysqlbinlog is missing or fails
//!                       SHA256SUMS
//! ```
//! A directory appears under its name once it is whole and on disk. It is outside the data directory, whose files a rebuild replaces.

use conclave_core::model::{GtidSet, Saved, rewind::Tail};

use super::script::script;
use super::shell::{assign, quote};

/// Transactions of up to so many bytes are also saved in readable form.
const SMALL: u64 = 1_000_000;

fn prelude(data_dir: &str, name: &str, extra: &GtidSet) -> String {
    let data_dir = data_dir.trim_end_matches('/');
    let dir = format!("{data_dir}.extra/{name}");
    let values = assign(&[
        ("data_dir", data_dir),
        ("dir", &dir),
        ("partial", &format!("{dir}.partial")),
        ("extra", &extra.to_string()),
        ("count", &extra.count().to_string()),
        ("small", &SMALL.to_string()),
        ("word", Saved::WORD),
        ("no_room", Tail::NO_ROOM),
    ]);
    format!("{values}{}", script!("saved.sh"))
}

/// The script that saves errant transactions from whole files.
pub(super) fn script(data_dir: &str, name: &str, files: &[String], extra: &GtidSet) -> String {
    let words: Vec<String> = files.iter().map(|file| quote(file)).collect();
    let prelude = prelude(data_dir, name, extra);
    format!("{prelude}set -- {}\n{}", words.join(" "), script!("save_errant.sh"))
}

/// The script that saves a tail. `file`, `at` and `len` are set before.
pub(super) fn of_tail(data_dir: &str, name: &str, tail: &Tail) -> String {
    format!("{}{}", prelude(data_dir, name, &tail.gtids), script!("save_tail.sh"))
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path, process::Command};

    use super::*;

    /// Runs it on this machine, with no mysqlbinlog in reach.
    fn run(dir: &Path, files: &[String]) -> (Option<i32>, String) {
        let extra = GtidSet::run("3e11fa47-71ca-11e1-9e33-c80aa9429562", 1, 3);
        let script = script(&dir.join("data").display().to_string(), "e1-4", files, &extra);
        let script = script.replace("command -v mysqlbinlog", "command -v mysqlbinlog.none");
        let output = Command::new("sh").args(["-c", &script]).output().expect("run sh");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn files(dir: &Path) -> Vec<String> {
        let data = dir.join("data");
        fs::create_dir_all(&data).unwrap();
        let of = |name: &str| {
            let path = data.join(name);
            fs::write(&path, name).unwrap();
            path.display().to_string()
        };
        vec![of("bin log.1"), of("binlog.2")]
    }

    #[test]
    fn files_are_copied_beside_the_data_and_found_again() {
        let dir = tempfile::tempdir().unwrap();
        let files = files(dir.path());
        let (status, first) = run(dir.path(), &files);
        assert_eq!(status, Some(0), "{first}");
        let saved = Saved::of(&first).expect("it says so");
        assert_eq!(saved.path, dir.path().join("data.extra/e1-4").display().to_string());
        for file in &files {
            let name = Path::new(file).file_name().unwrap();
            assert_eq!(
                fs::read(Path::new(&saved.path).join(name)).unwrap(),
                fs::read(file).unwrap()
            );
        }
        // The logs are gone, the copy is whole.
        files.iter().for_each(|file| fs::remove_file(file).unwrap());
        let (status, again) = run(dir.path(), &files);
        assert_eq!((status, Saved::of(&again)), (Some(0), Some(saved.clone())));
        // The copy is damaged, and cannot be made again.
        fs::write(Path::new(&saved.path).join("binlog.2"), "x").unwrap();
        let (status, said) = run(dir.path(), &files);
        assert_eq!((status, Saved::of(&said)), (Some(1), None));
    }

    #[test]
    fn without_files_or_room_nothing_is_said_to_be_saved() {
        let dir = tempfile::tempdir().unwrap();
        let (status, said) = run(dir.path(), &[]);
        assert_eq!((status, Saved::of(&said)), (Some(1), None));
        let files = files(dir.path());
        fs::write(dir.path().join("data.extra"), "in the way").unwrap();
        let (status, said) = run(dir.path(), &files);
        assert_eq!((status, Saved::of(&said)), (Some(1), None));
    }
}
