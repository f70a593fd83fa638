//! Starts a MariaDB that may be a replaced primary so that it commits nothing by itself (docs/operating/mariadb.md).

use super::{
    restart::NOTE,
    script::{Script, script},
    shell::assign,
    unit::{FIND, MYSQLD},
};

const START_SCRIPT: &str = include_str!("../../../deploy/start-by-conclave.sh");

const FUNCTIONS: Script = script!("restrict_start.sh");

/// A unit that takes no further options stays down if its option files would let it commit.
const NEXT_START: Script = script!("restrict_next_start.sh");

/// Defines the function `restrict_unit`. With it, the start after a crash of the primary needs no manager.
pub(super) fn functions() -> String {
    format!("{}{FUNCTIONS}", assign(&[("start_script", START_SCRIPT)]))
}

/// Restricts the next start of the unit, or else of the mysqld that a fence has killed.
pub(super) fn next_start(data_dir: &str, service: Option<&str>) -> String {
    let values = assign(&[("data_dir", data_dir), ("unit", service.unwrap_or_default())]);
    format!("{values}{MYSQLD}{NOTE}{FIND}{}{NEXT_START}", functions())
}

#[cfg(test)]
mod tests {
    use std::{fs, process::Command};

    use super::*;

    /// Whether the script lets this `init_file` run, and whether it accepts a start without its options.
    fn judge(statements: &str, scheduler: &str) -> (bool, bool) {
        let folder = tempfile::Builder::new().prefix("init").tempdir().unwrap();
        let file = folder.path().join("init.sql");
        fs::write(&file, statements).unwrap();
        let options = format!("--init_file={} --event_scheduler{scheduler}", file.display());
        let script = format!("my_print_defaults() {{ printf '%s\\n' {options}; }}\n{START_SCRIPT}");
        let run = |action| Command::new("sh").args(["-c", &script, "sh", action]).output().unwrap();
        let printed = String::from_utf8(run("options").stdout).unwrap();
        (printed.contains("init.sql"), run("check").status.success())
    }

    #[test]
    fn init_file_runs_only_if_it_can_neither_commit_nor_change_the_role() {
        let settings = "-- Tuning.\nSET GLOBAL max_connections = 9;\r\n\n\
                        update performance_schema.setup_consumers\n SET enabled = 'YES';\n";
        assert_eq!(judge(settings, "=OFF"), (true, true));
        for scheduler in ["=ON", "=1", ""] {
            assert_eq!(judge(settings, scheduler), (true, false), "{scheduler}");
        }
        for statement in [
            "INSERT INTO app.boots VALUES (NOW())",
            "SET GLOBAL a = 1; CALL app.warm_up()",
            "FLUSH PRIVILEGES;",
            "START SLAVE;",
            "SET GLOBAL read_only = OFF;",
            "SET @@global.event_scheduler = ON;",
        ] {
            assert_eq!(
                judge(&format!("{settings}{statement}"), "=OFF"),
                (false, false),
                "{statement}"
            );
        }
    }
}
