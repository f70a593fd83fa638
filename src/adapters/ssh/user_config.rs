//! Reads the `Host`, `HostName`, `User`, `Port` and `IdentityFile` lines of `~/.ssh/config`.
//!
//! **Source:** ssh_config(5). The first value that applies to a host wins, except that every `IdentityFile`
//! counts. `Include` is followed. A `Match` block other than `Match all` is skipped.
//!
//! The crate russh-config is not used: it refuses lines in front of the first `Host`, and gives the lines of a
//! `Match` block to the `Host` above it, which would send a fence to the wrong host.

use std::{
    fs,
    io::ErrorKind,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use conclave_core::model::SshTarget;

use super::pattern::{is_listed, is_match};
use crate::input::{self, Limit, quoted};

/// The most files that are read for one login. It ends a loop of `Include` lines.
const MAX_FILES: usize = 1000;
/// The deepest nesting of `Include` lines, as in OpenSSH.
const MAX_DEPTH: usize = 16;

/// The user that runs this process.
pub(super) struct LocalUser {
    pub(super) name: String,
    pub(super) home: PathBuf,
}

impl LocalUser {
    pub(super) fn of_process() -> Self {
        Self { name: input::user_name(), home: input::home().unwrap_or_else(|| "/".into()) }
    }

    /// A file in `~/.ssh`. An absolute path is unchanged.
    pub(super) fn ssh_file(&self, name: impl AsRef<Path>) -> PathBuf {
        self.home.join(".ssh").join(name)
    }

    fn expand(&self, path: &str) -> PathBuf {
        let own = path.strip_prefix("~/").map(|rest| self.home.join(rest));
        own.unwrap_or_else(|| input::expand_home(Path::new(path)))
    }
}

/// A login after `~/.ssh/config` was applied.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Destination {
    /// Its user is never empty.
    pub(super) target: SshTarget,
    pub(super) identity_files: Vec<PathBuf>,
    /// The file names a `ProxyJump` or `ProxyCommand`, which are not supported.
    pub(super) wants_proxy: bool,
}

/// Applies `~/.ssh/config` to a login of a definition. The definition's user wins, and so does a port other
/// than 22: a definition stores 22 when its file names no port.
pub(super) fn resolve(defined: &SshTarget, local: &LocalUser) -> Result<Destination, String> {
    let mut scan = Scan { host: &defined.host, local, files: 0, found: Found::default() };
    scan.file(&local.ssh_file("config"), 0)?;
    let found = scan.found;
    let host = found.host_name.map(|name| expand_tokens(&name, &[('h', &defined.host)]));
    let user = Some(defined.user.clone()).filter(|user| !user.is_empty()).or(found.user);
    let target = SshTarget {
        host: host.unwrap_or_else(|| defined.host.clone()),
        port: found.port.filter(|_| defined.port == 22).unwrap_or(defined.port),
        user: user.unwrap_or_else(|| local.name.clone()),
    };
    let (home, port) = (local.home.to_string_lossy(), target.port.to_string());
    let tokens = [
        ('d', &*home),
        ('h', &target.host),
        ('n', &defined.host),
        ('p', &port),
        ('r', &target.user),
        ('u', &local.name),
    ];
    let files = found.identity_files.iter().map(|file| local.expand(&expand_tokens(file, &tokens)));
    let identity_files = files.collect();
    Ok(Destination { target, identity_files, wants_proxy: found.wants_proxy == Some(true) })
}

/// The values that apply to the host so far.
#[derive(Default)]
struct Found {
    host_name: Option<String>,
    user: Option<String>,
    port: Option<u16>,
    identity_files: Vec<String>,
    wants_proxy: Option<bool>,
}

struct Scan<'a> {
    host: &'a str,
    local: &'a LocalUser,
    files: usize,
    found: Found,
}

impl Scan<'_> {
    fn file(&mut self, path: &Path, depth: usize) -> Result<(), String> {
        let shown = path.display();
        self.files += 1;
        if depth > MAX_DEPTH || self.files > MAX_FILES {
            return Err(format!("{shown}: too many files are included; does one include itself?"));
        }
        let text = match input::read_plain(path, Limit::Config) {
            Ok(text) => text,
            // A service often has no home directory, or may not enter it.
            Err(error) if is_absent(error.kind()) => return Ok(()),
            Err(error) => return Err(format!("{shown}: {}", input::reason(&error))),
        };
        let is_open = |meta: fs::Metadata| meta.is_file() && meta.permissions().mode() & 0o002 != 0;
        if fs::metadata(path).is_ok_and(is_open) {
            return Err(format!("every user can write to {shown}; run chmod o-w {shown}"));
        }
        let mut applies = true;
        for (at, line) in text.lines().enumerate() {
            let (keyword, words) = split(line);
            match (keyword.as_str(), &words[..]) {
                ("host", patterns) => applies = is_listed(patterns, self.host),
                ("match", words) => {
                    applies = matches!(words, [it] if it.eq_ignore_ascii_case("all"))
                }
                _ if !applies => {}
                ("include", patterns) => {
                    let local = self.local;
                    for file in patterns.iter().flat_map(|pattern| included(pattern, local)) {
                        self.file(&file, depth + 1)?;
                    }
                }
                (keyword, [value, ..]) => {
                    let taken = self.found.take(keyword, value);
                    taken.map_err(|why| format!("{shown} line {}: {why}", at + 1))?;
                }
                (_, []) => {}
            }
        }
        Ok(())
    }
}

impl Found {
    fn take(&mut self, keyword: &str, value: &str) -> Result<(), String> {
        let is_none = value.eq_ignore_ascii_case("none");
        match keyword {
            "hostname" | "user" if value.contains(char::REPLACEMENT_CHARACTER) => {
                return Err(format!("the value {}", input::NOT_UTF8));
            }
            "hostname" => _ = self.host_name.get_or_insert_with(|| value.to_owned()),
            "user" => _ = self.user.get_or_insert_with(|| value.to_owned()),
            "port" if self.port.is_none() => {
                let port = value.parse().ok().filter(|port| *port > 0);
                let wrong =
                    || format!("Port must be a number from 1 to 65535, not {}", quoted(value));
                self.port = Some(port.ok_or_else(wrong)?);
            }
            "identityfile" if !is_none => self.identity_files.push(value.to_owned()),
            "proxyjump" | "proxycommand" => _ = self.wants_proxy.get_or_insert(!is_none),
            _ => {}
        }
        Ok(())
    }
}

/// Whether an error means that this user has no such file.
pub(super) fn is_absent(kind: ErrorKind) -> bool {
    use ErrorKind::{IsADirectory, NotADirectory, NotFound, PermissionDenied};
    matches!(kind, NotFound | NotADirectory | IsADirectory | PermissionDenied)
}

/// The keyword of a line in lower case, and its arguments without quotes and comment.
fn split(line: &str) -> (String, Vec<String>) {
    let (keyword, rest) = line.split_at(line.find([' ', '\t', '=']).unwrap_or(line.len()));
    let rest = rest.trim_ascii_start();
    let mut chars = rest.strip_prefix('=').unwrap_or(rest).chars().peekable();
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\\', _) => word.push(chars.next_if(|next| "\\\"' ".contains(*next)).unwrap_or(c)),
            ('"' | '\'', None) => quote = Some(c),
            (c, Some(open)) if c == open => quote = None,
            ('#', None) if word.is_empty() => break,
            (' ' | '\t', None) => words.push(std::mem::take(&mut word)),
            (c, _) => word.push(c),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    (keyword.to_ascii_lowercase(), words)
}

/// The files that an `Include` names, in the order of their names. Only the file name may have wildcards.
fn included(pattern: &str, local: &LocalUser) -> Vec<PathBuf> {
    let path = local.ssh_file(local.expand(pattern));
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let Some(directory) = path.parent().filter(|_| name.contains(['*', '?'])) else {
        return vec![path];
    };
    let is_named = |entry: &fs::DirEntry| {
        let found = entry.file_name().to_string_lossy().into_owned();
        is_match(&name, &found) && (name.starts_with('.') || !found.starts_with('.'))
    };
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut files: Vec<PathBuf> = entries.filter(is_named).map(|entry| entry.path()).collect();
    files.sort();
    files
}

/// Replaces `%h` and its like. An unknown token is unchanged.
fn expand_tokens(text: &str, tokens: &[(char, &str)]) -> String {
    let (mut out, mut chars) = (String::new(), text.chars().peekable());
    while let Some(c) = chars.next() {
        let next = chars.peek().copied().filter(|_| c == '%');
        match tokens.iter().chain(&[('%', "%")]).find(|(token, _)| Some(*token) == next) {
            Some((_, value)) => {
                out += value;
                chars.next();
            }
            None => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const CONFIG: &str = "\
ServerAliveInterval 30
Include conf.d/*.conf
Host db1 db2 # the shop
\tHostName=%h.example.com
\tUSER = dba
\tUser second
\tIdentityFile \"~/.ssh/key of %r\"
Match originalhost other
  HostName other.example.com
  Port 1
Host db* !db2
  Port 2222
  IdentityFile %d/.ssh/%n
Host *
  User anybody
  IdentityFile /last
";

    fn home(config: &str) -> (tempfile::TempDir, LocalUser) {
        let dir = tempfile::tempdir().unwrap();
        let local = LocalUser { name: "me".into(), home: dir.path().to_owned() };
        fs::create_dir_all(local.ssh_file("conf.d")).unwrap();
        fs::write(local.ssh_file("config"), config).unwrap();
        (dir, local)
    }

    fn target(host: &str, port: u16, user: &str) -> SshTarget {
        SshTarget { host: host.into(), port, user: user.into() }
    }

    #[test]
    fn host_user_and_port_are_those_that_openssh_prints() {
        let (_dir, local) = home("");
        // With -F, OpenSSH still looks for a relative Include in the real home directory.
        let config = CONFIG.replace("conf.d", &local.ssh_file("conf.d").display().to_string());
        fs::write(local.ssh_file("config"), config).unwrap();
        fs::write(local.ssh_file("conf.d/a.conf"), "Host db3\nPort 3\n").unwrap();
        for host in ["db1", "db2", "db3", "db4", "web"] {
            let mut ssh = Command::new("ssh");
            let printed = ssh.args(["-G", "-F"]).arg(local.ssh_file("config")).arg(host).output();
            let printed = String::from_utf8(printed.unwrap().stdout).unwrap();
            let value = |key| printed.lines().find_map(|line| line.strip_prefix(key)).unwrap();
            let wanted =
                target(value("hostname "), value("port ").parse().unwrap(), value("user "));
            assert_eq!(resolve(&target(host, 22, ""), &local).unwrap().target, wanted);
        }
    }

    #[test]
    fn definition_wins_and_every_identity_file_counts() {
        let (_dir, local) = home(&format!("\u{FEFF}{}", CONFIG.replace('\n', "\u{A0}\r\n")));
        fs::write(local.ssh_file("conf.d/a.conf"), "ProxyJump gate\n").unwrap();
        let wanted = Destination {
            target: target("db1.example.com", 23, "root"),
            identity_files: ["key of root", "db1", "/last"].map(|it| local.ssh_file(it)).into(),
            wants_proxy: true,
        };
        assert_eq!(resolve(&target("db1", 23, "root"), &local), Ok(wanted));
    }

    #[test]
    fn without_a_file_the_user_is_the_local_one() {
        let local = LocalUser { name: "me".into(), home: "/nonexistent".into() };
        let found = resolve(&target("db1", 22, ""), &local).unwrap();
        assert_eq!((found.target, found.identity_files), (target("db1", 22, "me"), vec![]));
    }

    #[test]
    fn wrong_port_endless_include_and_open_file_are_refused() {
        let refusal = |config: &str, mode: u32| {
            let (_dir, local) = home(config);
            fs::set_permissions(local.ssh_file("config"), PermissionsExt::from_mode(mode)).unwrap();
            resolve(&target("db1", 22, ""), &local).unwrap_err()
        };
        assert!(refusal("\nPort x", 0o600).contains("config line 2: Port must be a number"));
        assert!(refusal("Include config", 0o600).contains("does one include itself?"));
        assert!(refusal("", 0o666).contains("chmod o-w"));
    }
}
