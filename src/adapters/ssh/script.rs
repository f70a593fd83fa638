//! The shell that runs on hosts. It lives in the files of `sh/`, which shellcheck reads.
//!
//! A script fails with `exit 1`, and then prints the name and the line of that place. A script that calls `fail`, or sets
//! `unproved=1`, names the line of that call. The lines `. ./flush.sh` and `. ./auto_cnf.sh` stand for the text of those files.

use std::fmt;

/// One file of `sh/`. Its display is the text that the host gets, between two line ends.
#[derive(Clone, Copy)]
pub(crate) struct Script {
    pub(crate) name: &'static str,
    pub(crate) text: &'static str,
}

macro_rules! script {
    ($name:literal) => {
        $crate::adapters::ssh::script::Script {
            name: $name,
            text: include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/adapters/ssh/sh/", $name)),
        }
    };
}
pub(crate) use script;

/// Defines the function `flush`.
pub(crate) const FLUSH: Script = script!("flush.sh");

/// Defines the functions that read `auto.cnf`.
const AUTO_CNF: Script = script!("auto_cnf.sh");

impl fmt::Display for Script {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, line) in (1_u32..).zip(self.text.lines()) {
            match line.trim_start() {
                ". ./flush.sh" => write!(out, "{FLUSH}")?,
                ". ./auto_cnf.sh" => write!(out, "{AUTO_CNF}")?,
                comment if comment.starts_with("# ") => {}
                _ if ["exit 1", "fail", "unproved=1"].iter().any(|it| line.contains(it)) => {
                    write!(out, "\n{}", marked(line, &format!("{}:{number}", self.name)))?;
                }
                _ => write!(out, "\n{line}")?,
            }
        }
        writeln!(out)
    }
}

fn marked(line: &str, place: &str) -> String {
    let exit = format!("{{ echo \"failed at ${{failed_at:-{place}}}\" >&2; exit 1; }}");
    line.replace("exit 1", &exit)
        .replace("|| fail", &format!("|| failed_at={place} fail"))
        .replace("unproved=1", &format!("failed_at={place} unproved=1"))
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

    use super::*;

    fn errors(text: &'static str) -> String {
        let script = Script { name: "step.sh", text }.to_string();
        let output = Command::new("sh").args(["-c", &script]).output().unwrap();
        assert_eq!(output.status.code(), Some(1));
        String::from_utf8(output.stderr).unwrap()
    }

    #[test]
    fn failed_script_names_its_line() {
        let plain = "# A comment.\n. ./flush.sh\ntrue || exit 1\nfalse || { true; exit 1; }\n";
        assert_eq!(errors(plain), "failed at step.sh:4\n");
        let by_function = "fail() { exit 1; }\ntrue || fail one\nfalse || fail two\n";
        assert_eq!(errors(by_function), "failed at step.sh:3\n");
    }

    #[test]
    fn auto_cnf_is_read_as_mysqld_reads_it() {
        let dir = tempfile::tempdir().unwrap();
        let answer = |text: &str| {
            fs::write(dir.path().join("auto.cnf"), text).unwrap();
            let script =
                format!("{AUTO_CNF}has_uuid . U && printf has; has_or_had_uuid . U && printf had");
            let output = Command::new("sh").args(["-c", &script]).current_dir(dir.path()).output();
            String::from_utf8(output.unwrap().stdout).unwrap()
        };
        for named in [
            "[auto]\nserver-uuid=U\n",
            "[auto]\nserver-uuid=U",
            "[auto]\r\nserver-uuid=U\r\n",
            "[auto]\n  server-uuid\t= U \n",
            "[auto]\nserver_uuid = \"U\" # restored\n",
            "[auto]\nserver-uuid=V\nserver-uuid='U'# restored\n",
        ] {
            assert_eq!(answer(named), "hashad", "{named:?}");
        }
        assert_eq!(answer("[auto]\r\nserver-uuid=V\r\n#former server-uuid=U\r\n"), "had");
        for other in [
            "",
            "[auto]\nserver-uuid=U\nserver-uuid=V\n",
            "[auto]\n#server-uuid=U\n",
            "[auto]\nserver-uuid=UU\n",
        ] {
            assert_eq!(answer(other), "", "{other:?}");
        }
    }

    #[test]
    fn no_file_fails_without_naming_its_line_or_flushes_every_disk() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/adapters/ssh/sh");
        for path in fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()) {
            let text = fs::read_to_string(&path).unwrap();
            for line in text.lines().filter(|it| !it.trim_start().starts_with('#')) {
                let words: Vec<&str> = line.split([' ', ';', '(']).collect();
                assert!(!line.contains("set -e"), "{path:?}: {line}");
                assert!(!words.contains(&"sync") || path.ends_with("flush.sh"), "{path:?}: {line}");
                let is_longer =
                    |(at, _)| line[at + 6..].starts_with(|it: char| it.is_ascii_digit());
                assert!(!line.match_indices("exit 1").any(is_longer), "{path:?}: {line}");
            }
        }
    }

    #[test]
    fn check_of_the_tools_blames_only_the_broken_tool() {
        for broken in ["truncate() { false; }", "truncate() { true; }"] {
            let script = format!("{broken}{}", script!("check_tools.sh"));
            let output = Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(
                String::from_utf8(output.stdout).unwrap(),
                "bad_tool truncate -s 8 -- file\n"
            );
        }
    }

    /// The `sync` of coreutils 8.22 refuses every option, and flushes all disks otherwise.
    #[test]
    fn flush_needs_no_sync_with_gnu_coreutils_and_fails_for_a_missing_file() {
        let folder = tempfile::tempdir().unwrap();
        let sync = folder.path().join("sync");
        fs::write(&sync, "#!/bin/sh\ncase $1 in -*) exit 1 ;; esac\ntouch all-disks\n").unwrap();
        fs::set_permissions(&sync, PermissionsExt::from_mode(0o755)).unwrap();
        let works = |call: &str| {
            let script = format!("PATH=$PWD:$PATH{FLUSH}{call}");
            let mut sh = Command::new("sh");
            sh.args(["-c", &script]).current_dir(&folder).output().unwrap().status.success()
        };
        assert!(works("flush sync . && flush_tree ."));
        assert!(!works("flush missing sync"));
        assert!(!folder.path().join("all-disks").exists());
        assert!(fs::read_to_string(sync).unwrap().starts_with("#!"));
    }
}
