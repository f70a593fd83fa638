//! The commands of a copy, on plain folders. A sleeping process with the name `mysqld` stands for the server.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::{Path, PathBuf},
    process::{Child, Command},
};

use super::*;
use crate::adapters::ssh::command::PLAIN_ECHO;

/// Each file of the server, with its name in a copy.
const DATA: [(&str, &str); 11] = [
    ("sys tem/first", "first"),
    ("sys tem/second", "second"),
    ("data/mysql.ibd", "mysql.ibd"),
    ("data/app/t.ibd", "app/t.ibd"),
    ("data/undo/undo_001", "undo_001"),
    ("redo/#innodb_redo/#ib_redo7", "#innodb_redo/#ib_redo7"),
    ("linked/u.ibd", "shop/u.ibd"),
    ("data/only/here.ibd", ""),
    ("data/logs/site.000007", ""),
    ("data/site-list.index", ""),
    ("relay/in.000002", ""),
];

const OF_SITE: [&str; 7] = [
    "data/auto.cnf",
    "data/mysqld-auto.cnf",
    "data/ring",
    "data/tls/server.key",
    "data/logs/site.1.gz",
    "relay/in-of-neighbour.000001",
    "data/lost+found/#12",
];

struct Site {
    dir: tempfile::TempDir,
    mysqld: Option<Child>,
}

fn write(path: PathBuf, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn files(folder: &Path, found: &mut BTreeMap<PathBuf, String>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => files(&entry.path(), found),
            kind if kind.is_symlink() => {}
            _ => drop(found.insert(entry.path(), fs::read_to_string(entry.path()).unwrap())),
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Site {
    fn new() -> Self {
        let mut site = Self { dir: tempfile::tempdir().unwrap(), mysqld: None };
        DATA.iter().for_each(|(file, _)| write(site.path(file), "old"));
        OF_SITE.iter().for_each(|file| write(site.path(file), "site"));
        symlink(site.path("linked"), site.path("data/shop")).unwrap();
        symlink(site.path("data"), site.path("link")).unwrap();
        fs::create_dir(site.path("bin")).unwrap();
        site.start();
        site
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn stop(&mut self) {
        if let Some(mut process) = self.mysqld.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    fn start(&mut self) {
        self.stop();
        let mut sh = Command::new("sh");
        sh.args(["-c", "printf mysqld >/proc/self/comm; read -r _"]).current_dir(self.path("data"));
        let process = sh.stdin(std::process::Stdio::piped()).spawn().unwrap();
        while fs::read_to_string(format!("/proc/{}/comm", process.id())).unwrap() != "mysqld\n" {
            std::thread::yield_now();
        }
        self.mysqld = Some(process);
    }

    /// `before` is shell that runs first.
    fn try_run(&self, before: &str, command: &CopyCommand) -> (bool, String) {
        let script = script((None, self.path("link").to_str().unwrap()), command);
        let script = script.replace("/run/conclave", self.path("bin").to_str().unwrap());
        let script = script.replace("PATH=/usr/local/sbin", &format!("{before}PATH=$first_path"));
        let mut sh = Command::new("sh");
        sh.args(["-c", &format!("{PLAIN_ECHO}{script}")]).env("first_path", self.path("bin"));
        let output = sh.output().unwrap();
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.success(), said)
    }

    fn run(&self, command: &CopyCommand) -> String {
        let (is_done, said) = self.try_run("", command);
        assert!(is_done, "{command:?}: {said}");
        said
    }

    fn preparation(&self, copier: Copier, bytes: u64, repeats: bool) -> CopyCommand {
        let at = |name| self.path(name).display().to_string();
        let variables = [
            ("datadir", at("link/")),
            ("innodb_data_home_dir", at("sys tem")),
            ("innodb_data_file_path", "first:12M;second:12M:autoextend".into()),
            ("innodb_undo_directory", "./undo".into()),
            ("innodb_log_group_home_dir", "../redo".into()),
            ("log_bin_basename", at("link/logs/site")),
            ("log_bin_index", "site-list.index".into()),
            ("relay_log_basename", at("relay/in")),
        ];
        let variables = variables.map(|(name, value)| (name.into(), value)).into();
        CopyCommand::Prepare { run: "1".into(), copier, variables, bytes: Some(bytes), repeats }
    }

    /// Leaves a complete copy beside the data.
    fn copy(&self) {
        let said = self.run(&self.preparation(Copier::Backup, 1, false));
        let folder = Path::new(said.trim().strip_prefix(CopyCommand::INTO).expect(&said));
        for (_, name) in DATA.iter().filter(|it| !it.1.is_empty()) {
            write(folder.join(name), "new");
        }
        assert_eq!(self.run(&CopyCommand::Seal { run: "1".into() }), "");
    }

    fn has(&self, age: &str) -> bool {
        let read = |file: &str| fs::read_to_string(self.path(file)).ok();
        let wanted = |copied: &str| (age == "old" || !copied.is_empty()).then(|| age.to_owned());
        DATA.iter().all(|(file, copied)| read(file) == wanted(copied))
            && OF_SITE.iter().all(|file| read(file).as_deref() == Some("site"))
    }

    /// The number of files with this text, anywhere.
    fn count(&self, text: &str) -> usize {
        let mut found = BTreeMap::new();
        files(self.dir.path(), &mut found);
        found.values().filter(|it| *it == text).count()
    }

    fn kept(&self) -> Vec<KeptData> {
        let mut found = BTreeMap::new();
        files(self.dir.path(), &mut found);
        let lines = found.iter().filter(|it| it.0.ends_with("kept"));
        lines.map(|it| kept(it.1.trim()).unwrap()).collect()
    }

    /// Runs the command, whose calls of `mv` fail from that number on. Returns whether it has ended.
    fn interrupt(&self, calls: usize, command: &CopyCommand) -> bool {
        let (mv, count) = (self.path("bin/mv"), self.path("bin/calls"));
        fs::write(&count, "").unwrap();
        let text = format!(
            "#!/bin/sh\necho >>{0}\n[ $(wc -l <{0}) -lt {calls} ] && exec /bin/mv \"$@\"\n",
            count.display()
        );
        // A shell writes the program, because a file that this process has open for writing cannot be executed.
        let before = format!("{}echo \"$text\" >\"$first_path/mv\"\n", assign(&[("text", &text)]));
        fs::write(&mv, "").unwrap();
        fs::set_permissions(&mv, fs::Permissions::from_mode(0o755)).unwrap();
        let (is_done, _) = self.try_run(&before, command);
        fs::remove_file(mv).unwrap();
        is_done
    }
}

fn swap() -> CopyCommand {
    CopyCommand::Swap { run: "1".into() }
}

#[test]
fn swap_moves_each_file_that_the_server_names_and_a_second_copy_deletes_nothing() {
    let mut site = Site::new();
    site.copy();
    assert!(site.has("old"));
    site.run(&swap());
    assert!(site.has("new") && !site.mysqld.as_mut().unwrap().wait().unwrap().success());
    assert!(site.run(&CopyCommand::Look).contains(CopyCommand::UNCONFIRMED));
    site.start();
    site.run(&CopyCommand::Confirm);
    assert!(!site.try_run("", &CopyCommand::SwapBack).0);

    site.copy();
    site.run(&swap());
    site.run(&CopyCommand::Confirm);
    site.run(&CopyCommand::Discard);
    assert_eq!((site.count("old"), site.count("new")), (DATA.len(), 14));
    let kept = site.kept();
    assert!(kept.len() == 2 && kept.iter().all(|it| it.bytes > 0 && !it.is_failed_copy));
    assert!(Command::new("sh").args(["-c", &kept[0].removal()]).status().unwrap().success());
    assert!(site.has("new") && site.count("old") == 0);
}

#[test]
fn swap_that_is_interrupted_at_any_move_leaves_no_mixture_on_which_mysqld_starts() {
    for (command, before, after) in [(swap(), "old", "new"), (CopyCommand::SwapBack, "new", "old")]
    {
        let mut has_resumed = false;
        for calls in 1.. {
            let site = Site::new();
            site.copy();
            if before == "new" {
                site.run(&swap());
            }
            let is_done = site.interrupt(calls, &command);
            let is_blocked = site.path(DATA[0].0).is_dir();
            assert!(is_blocked || site.has(before) || site.has(after), "{calls}");
            let is_over = is_blocked || site.has(after);
            site.run(&CopyCommand::Resume);
            site.run(&CopyCommand::Discard);
            assert!(site.has(if is_over { after } else { before }), "{calls}");
            assert_eq!(site.count("old"), DATA.len(), "{calls}");
            has_resumed |= is_blocked;
            if is_done {
                break;
            }
        }
        assert!(has_resumed);
    }
}

#[test]
fn data_that_an_operator_has_restored_during_a_swap_stays() {
    let site = Site::new();
    site.copy();
    assert!(!site.interrupt(6, &swap()) && site.path(DATA[0].0).is_dir());
    fs::remove_file(site.path(DATA[0].0)).unwrap();
    write(site.path(DATA[0].0), "restored");
    assert!(site.run(&CopyCommand::Resume).contains("restored meanwhile"));
    assert_eq!(fs::read_to_string(site.path(DATA[0].0)).unwrap(), "restored");
    assert_eq!((site.count("old"), site.kept().len()), (DATA.len(), 1));
}

#[test]
fn copy_that_did_not_start_stays_and_holds_up_the_next_one() {
    let mut site = Site::new();
    site.copy();
    site.run(&swap());
    site.run(&CopyCommand::SwapBack);
    site.start();
    let (is_done, said) = site.try_run("", &site.preparation(Copier::Backup, 1, false));
    let [failed] = &site.kept()[..] else { panic!("{said}") };
    assert!(site.has("old") && failed.is_failed_copy && site.count("new") == 7);
    assert!(!is_done && said.contains(&failed.folders[0]), "{said}");
    fs::remove_dir_all(&failed.folders[0]).unwrap();
    site.copy();
}

#[test]
fn unfinished_or_refused_copy_leaves_nothing_and_another_run_cannot_swap_it() {
    let site = Site::new();
    let is_clean = || fs::read_dir(site.path("data.extra")).unwrap().count() == 0;
    site.copy();
    assert!(!site.try_run("", &CopyCommand::Swap { run: "2".into() }).0);
    site.run(&CopyCommand::Discard);
    assert!(site.has("old") && is_clean());
    let said = site.run(&site.preparation(Copier::Clone, 1 << 60, false));
    assert!(said.starts_with(CopyCommand::CANNOT_KEEP) && said.contains("free space"), "{said}");
    write(site.path("sys tem/general.ibd"), "old");
    let said = site.run(&site.preparation(Copier::Clone, 1, false));
    assert!(said.starts_with(CopyCommand::CANNOT_KEEP) && said.contains("general.ibd"), "{said}");
    assert!(site.has("old") && is_clean());
}

#[test]
fn folder_is_hidden_if_innodb_would_scan_it_and_a_hook_is_refused_then() {
    let site = Site::new();
    let said = |copier| {
        let mut command = site.preparation(copier, 1, false);
        if let CopyCommand::Prepare { variables, .. } = &mut command {
            variables.insert("innodb_undo_directory".into(), "..".into());
        }
        site.run(&command)
    };
    assert!(said(Copier::Backup).contains("/data/.conclave/data-"));
    assert!(said(Copier::Hook("restore".into())).starts_with(CopyCommand::CANNOT_KEEP));
}

#[test]
fn old_data_is_copied_aside_once_before_a_hook() {
    let site = Site::new();
    let preparation = |repeats| site.preparation(Copier::Hook("restore".into()), 1, repeats);
    site.run(&preparation(false));
    site.run(&CopyCommand::Keep { run: "1".into() });
    assert!(site.has("old") && site.count("old") == 2 * DATA.len());
    assert_eq!(site.run(&preparation(true)).trim(), CopyCommand::IS_KEPT);
    site.run(&CopyCommand::Confirm);
    assert!(site.run(&preparation(true)).starts_with(CopyCommand::INTO));
}

#[test]
fn status_advises_to_delete_only_the_folders_of_a_copy() {
    assert_eq!(kept("old 5 /srv/data.extra/data-1\t/etc"), None);
    assert_eq!(kept("old 5 /srv/data.extra/data-1/../.."), None);
    let found = kept("old 5 /a b.extra/data-1\t/log/.conclave/data-1").unwrap();
    assert_eq!(found.removal(), "rm -r '/a b.extra/data-1' /log/.conclave/data-1");
}
