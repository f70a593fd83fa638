use std::{fs, os::unix::fs::PermissionsExt, process::Stdio};

use super::*;

const PATH: &str = "/usr/bin:/bin";
const ARGUMENTS: [&str; 4] = [
    "--command=stop",
    "--orig_master_password=it's\\ hunter2",
    "",
    "--new_master_password=hunter2",
];

/// Prints the arguments, and then the command lines of its process and of that process's parent.
const IN_PERL: &str = r#"use FindBin; use warnings;
sub main { print "<$_>" for @ARGV; print "\n$0 $FindBin::Script ", __LINE__, " ", <DATA>, <STDIN>;
print STDERR do { local (@ARGV, $/) = "/proc/$_/cmdline"; <> } for $$, getppid; exit 10 }
$ENV{PATH} = ''; main() unless caller;
__DATA__
data
"#;
const IN_SHELL: &str = r#"main() { printf '<%s>' "$@"; echo; echo "$0"; cat; cat /proc/$$/cmdline /proc/$PPID/cmdline >&2; exit 10; }
"#;

struct Dir(tempfile::TempDir);

impl Dir {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let file = self.0.path().join(name);
        fs::write(&file, text).unwrap();
        fs::set_permissions(&file, PermissionsExt::from_mode(0o755)).unwrap();
        file
    }

    /// A command line of MHA's configuration that begins in this directory.
    fn line(&self, line: &str) -> String {
        format!("cd '{}' 2>/dev/null || cd /\n{line} \"$@\"\n", self.0.path().display())
    }
}

/// Runs a script that must get its arguments and show no password. Returns the rest of its output.
fn run(launch: Planned<Launch>) -> String {
    let launch = launch.unwrap_or_else(|Unloadable(name)| panic!("{name} has no loader"));
    let mut arguments = ARGUMENTS.map(String::from);
    let hidden = hide(&mut arguments);
    let mut shell = std::process::Command::new("/bin/sh");
    shell.args(["-c", &launch.text, "hook"]).args(arguments).envs(launch.environment).envs(hidden);
    let end = shell.current_dir("/").stdin(Stdio::null()).output().unwrap();
    let [said, shown] = [end.stdout, end.stderr].map(|it| String::from_utf8(it).unwrap());
    assert_eq!(end.status.code(), Some(10), "{said}{shown}");
    assert!(shown.contains("--command=stop") && !shown.contains("hunter2"), "{shown}");
    let (told, rest) = said.split_once('\n').unwrap();
    assert!(told.ends_with(&ARGUMENTS.map(|it| format!("<{it}>")).concat()), "{told}");
    rest.trim_end().to_owned()
}

#[test]
fn perl_script_keeps_its_name_its_lines_its_data_and_its_options() {
    let dir = Dir::new();
    for line in ["/usr/bin/perl", " /usr/bin/perl -wT", "/usr/bin/env perl", "/usr/bin/perl --"] {
        let file = dir.write("a b", &format!("#!{line}\n{IN_PERL}"));
        assert_eq!(run(of_file(&file, PATH)), format!("{} a b 3 data", file.display()));
    }
}

#[test]
fn shell_script_keeps_its_name_and_its_main_guard() {
    let dir = Dir::new();
    for (line, guard) in [
        ("#!/bin/sh", "true"),
        ("# no interpreter", "true"),
        ("#!/bin/sh -eu", "case $- in *e*) ;; *) false ;; esac"),
        ("#!/bin/bash -eu", "[[ ${BASH_SOURCE[0]} == \"$0\" && $- == *e* ]]"),
        ("#!/usr/bin/env bash", "! (return 0 2>/dev/null) && ! caller 0"),
        ("#!/bin/bash -p", "[ -z \"${CONCLAVE_HIDDEN_1-}\" ]"),
    ] {
        let file =
            dir.write("it's", &format!("{line}\n{IN_SHELL}if {guard}; then main \"$@\"; fi"));
        assert_eq!(run(of_file(&file, PATH)), file.display().to_string());
    }
}

#[test]
fn command_lines_and_wrappers_pass_the_passwords_on_unseen() {
    let dir = Dir::new();
    dir.write("real.pl", &format!("#!/usr/bin/perl\n{IN_PERL}"));
    dir.write("real.sh", &format!("#!/bin/sh\n{IN_SHELL}main \"$@\""));
    dir.write("wrapper", "#!/bin/bash\nexec \"$(dirname \"$0\")/real.pl\" \\\n  -v \"$@\" 3>&1\n");
    dir.write("library", "");
    let reads = ". \"${BASH_SOURCE%/*}/library\"\n. \"${BASH_SOURCE[0]%/*}/library\"";
    dir.write("reader", &format!("#!/bin/bash -e\n{reads}\n./real.pl \"$@\"\n"));
    let path = format!("{}:{PATH}", dir.0.path().display());
    for line in [
        "./real.pl --vip='10.0.0.1 x'",
        "real.pl",
        "perl -w real.pl --",
        "sh real.sh",
        "bash -e -o pipefail ./real.sh eth0",
        "A=1 timeout 60 env B=2 ./real.sh",
        "command ./real.pl",
        "./reader",
        "true && ./wrapper",
    ] {
        let text = dir.line(line);
        run(of_text(&text, &path));
        let imported = format!("#!/bin/sh\n# report_script of app1, as MHA called it\n{text}");
        run(of_file(&dir.write("imported", &imported), &path));
    }
}

#[test]
fn other_program_is_named_also_behind_a_wrapper() {
    let dir = Dir::new();
    let python = dir.write("real.py", "#!/usr/bin/env python3\n");
    let text = format!("#!/bin/sh\n{} \"$@\" | tee -a log\nexit $?\n", python.display());
    let wrapper = dir.write("wrapper", &text);
    let named = |launch: Planned<Launch>| launch.err().map(|it| base_name(&it.0).to_owned());
    for file in [&python, &wrapper] {
        assert_eq!(named(of_file(file, PATH)).as_deref(), Some("real.py"));
    }
    for (line, name) in [("./real.py", "real.py"), ("cat", "cat"), ("$X", "$X"), ("sh -c x", "sh")]
    {
        assert_eq!(named(of_text(&dir.line(line), PATH)).as_deref(), Some(name));
    }
    dir.write("real.pl", "#!/usr/bin/perl\n");
    for line in ["env -i ./real.pl", "timeout -s KILL 9 ./real.pl", "env -C / ./real.pl"] {
        assert!(of_text(&dir.line(line), PATH).is_err(), "{line}");
        let wrapper = dir.write("wrapper", &format!("#!/bin/sh\n{}", dir.line(line)));
        assert!(of_file(&wrapper, PATH).is_err(), "{line}");
    }
    dir.write("masterha_secondary_check", "\x7fELF\0");
    assert_eq!(named(of_text(&dir.line("./masterha_secondary_check -s a"), PATH)), None);
    let own_work = dir.write("own", "#!/bin/sh\nshow() {\n  cat \"$@\"\n}\nshow /dev/null\n");
    assert_eq!(named(of_file(&own_work, PATH)), None);
}
