//! How MHA's commands check SSH host keys. Unless `ssh_options` say otherwise, they record a host's key at the first login.

use std::process::Stdio;

use tokio::process::Command;

const CHECKING: &str = "StrictHostKeyChecking";
const FILE: &str = "UserKnownHostsFile";

/// The check that follows from the `ssh_options` of all hosts. The strictest host decides.
pub(super) struct Checks {
    /// `None`: OpenSSH's files.
    pub(super) file: Option<String>,
    pub(super) records: bool,
    pub(super) accepts_any: bool,
}

impl Checks {
    pub(super) fn of(options: &[&str]) -> Self {
        let is_among = |options: &str, words: &[&str]| {
            value(options, CHECKING).is_some_and(|it| words.contains(&&*it.to_lowercase()))
        };
        let is_strict = |options: &&str| is_among(options, &["yes", "true", "ask"]);
        let is_off = |options: &&str| {
            is_among(options, &["no", "false", "off"])
                || !is_strict(options) && value(options, FILE) == Some("/dev/null")
        };
        let file = options.iter().filter(|it| !is_off(it)).find_map(|it| value(it, FILE));
        let file = file.map(|it| {
            let below =
                ["$HOME/", "${HOME}/", "%d/"].into_iter().find_map(|home| it.strip_prefix(home));
            below.map_or_else(|| it.to_owned(), |rest| format!("~/{rest}"))
        });
        Self {
            file,
            records: !options.iter().any(is_strict),
            accepts_any: options.iter().all(is_off),
        }
    }
}

/// The option that makes the system's `ssh` check a host in that way. `None`: the user's options decide.
pub(super) async fn ssh_option(options: &str, (host, port): (&str, &str)) -> Option<String> {
    if value(options, CHECKING).is_some() {
        return None;
    }
    let recording = format!("{CHECKING}=accept-new");
    if succeeds(Command::new("ssh").args(["-o", &recording, "-V"])).await {
        return Some(recording);
    }
    // OpenSSH before 7.6 lacks that value. With `no` it records a new key, and also accepts a changed one.
    let mut search = Command::new("ssh-keygen");
    search.arg("-F").arg(if port == "22" { host.to_owned() } else { format!("[{host}]:{port}") });
    if let Some(file) = value(options, FILE) {
        search.args(["-f", file]);
    }
    Some(format!("{CHECKING}={}", if succeeds(&mut search).await { "yes" } else { "no" }))
}

async fn succeeds(command: &mut Command) -> bool {
    command.stdin(Stdio::null()).output().await.is_ok_and(|it| it.status.success())
}

/// The first value of `-o NAME=VALUE`, `-oNAME=VALUE` or `-o NAME VALUE`.
fn value<'a>(options: &'a str, name: &str) -> Option<&'a str> {
    let mut words = options.split([' ', '\t', '=', '"', '\'']).filter(|it| !it.is_empty());
    words.find(|it| it.strip_prefix("-o").unwrap_or(it).eq_ignore_ascii_case(name))?;
    words.next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_recorded_unless_the_options_say_otherwise() {
        let off = "-o StrictHostKeyChecking=no";
        let (recorded, any) = ((None, true, false), (None, true, true));
        for (options, wanted) in [
            (&["", "-i /k"][..], recorded),
            (&["-o StrictHostKeyChecking=accept-new"], recorded),
            (&[off, "-ostricthostkeychecking OFF"], any),
            (&["-o UserKnownHostsFile=/dev/null"], any),
            (&[off, ""], recorded),
            (&["", "-oStrictHostKeyChecking=yes"], (None, false, false)),
            (&["-o UserKnownHostsFile=%d/k"], (Some("~/k"), true, false)),
        ] {
            let found = Checks::of(options);
            assert_eq!(
                (found.file.as_deref(), found.records, found.accepts_any),
                wanted,
                "{options:?}"
            );
        }
    }
}
