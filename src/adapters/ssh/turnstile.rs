//! The turnstile on a database host: only the newest actor gets through (safety invariant 6).
//!
//! ```text
//!   too long on its way? refused
//!   lock the file -> our (epoch, term, sequence) lower than the highest seen? refused
//!                 -> write ours, fsync -> run the command under `timeout` -> log a line -> unlock
//! ```
//! The files are in `/var/lib/conclave`, and where that takes no writes in `/run/conclave`; what either
//! holds counts, so that a file system that turns read-only between two actors lets nobody stale in.
//!
//! `conclave turnstile` does it where it is installed (`crate::turnstile`); else this shell script, so
//! that nothing has to be, over the same files. The lock is held while the command runs:
//! commands of one cluster follow each other on a host, and a stale one that waits at the lock is
//! refused once it gets it. What was on its way for long, in a stopped manager or in the buffers of a
//! cut line, is refused by the host's own clock: nobody newer may have come by to leave a token.

use conclave_core::model::{ClusterName, Epoch};

use super::command::quote;
use super::script::{Script, script};
use crate::turnstile::{BUSY, HOMES, LOG_BYTES, PROTOCOL, Request, SUPERSEDED, UNUSABLE};

const SCRIPT: Script = script!("turnstile.sh");

/// Prints the tokens that a host's turnstile has seen.
pub(super) fn show(cluster: &ClusterName) -> String {
    let files = HOMES.map(|home| quote(&format!("{home}/turnstile.{cluster}"))).join(" ");
    // In a shell of its own, as what runs it may be sudo.
    format!("sh -c {}", quote(&format!("cat {files} 2>/dev/null; :")))
}

/// The highest epoch among them.
///
/// # Errors
/// A line that is no token.
pub(super) fn highest(shown: &str) -> Result<Epoch, String> {
    let epoch = |line: &str| {
        let numbers: Result<Vec<u64>, _> = line.split_whitespace().map(str::parse).collect();
        match numbers.as_deref() {
            Ok([epoch, _, _]) => Ok(Epoch(*epoch)),
            Ok(_) | Err(_) => Err(line.to_owned()),
        }
    };
    let seen: Vec<Epoch> = shown.lines().map(epoch).collect::<Result<_, _>>()?;
    Ok(seen.into_iter().max().unwrap_or_default())
}

/// Which script a shell waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// One that comes at once.
    None,
    /// One that takes an address, while clients wait.
    Take,
    /// One that drops an address, once another host has it.
    Drop,
}

/// Clients wait for the shell, so it and the end of the line that it hangs on come first on a busy host,
/// as the managers do: by nice level, and by that of their autogroups, as the first counts only within
/// one (sched(7)).
const COMES_FIRST: &str = "renice -n -10 -p $$ $PPID >/dev/null 2>&1; \
    for it in $$ $PPID; do echo -10 >/proc/$it/autogroup; done 2>/dev/null; ";

/// The turnstile's folders are made before clients wait for them.
const MAKES_HOMES: &str = "[ -d /var/lib/conclave ] && [ -d /run/conclave ] || \
    mkdir -p /var/lib/conclave /run/conclave 2>/dev/null; ";

/// The addresses of this host are announced no more (`command.rs`).
const HUSHES: &str =
    "for it in /run/conclave/announcing.*; do [ -f \"$it\" ] && echo >\"$it\"; done 2>/dev/null; ";

/// What a shell does that waits for such a script: where `conclave turnstile` is installed, that waits in its
/// place, as starting a program takes time that clients would wait for.
pub(super) fn waiting_shell(wait: Wait) -> String {
    let first = match wait {
        Wait::None => String::new(),
        Wait::Take => format!("{COMES_FIRST}{MAKES_HOMES}"),
        Wait::Drop => HUSHES.to_owned(),
    };
    format!(
        "sh -c 'PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH; \
         LC_ALL=C; export PATH LC_ALL; umask 077; trap \"\" HUP PIPE; {first}\
         if conclave turnstile --protocol {PROTOCOL} --is-ready 2>/dev/null; then \
         exec conclave turnstile --protocol {PROTOCOL}; fi; eval \"$(cat)\"'"
    )
}

/// The script that runs a request's body if the turnstile lets its token through. It is read to its last line
/// before anything runs, so a cut connection runs nothing.
///
/// Its first line is a comment for `conclave turnstile`, which needs no more.
pub(crate) fn wrap(request: &Request) -> String {
    let Request { cluster, token, what, limit, start_by_cs, body, .. } = request;
    format!(
        "{}\ncluster={}\nepoch={}\nterm={}\nseq={}\nwhat={}\nlimit_cs={}\nstart_by_cs={start_by_cs}\n\
         log_bytes={LOG_BYTES}\nsuperseded={SUPERSEDED}\nbusy={BUSY}\nunusable={UNUSABLE}\nbody={}\n{SCRIPT}",
        request.line(),
        quote(cluster),
        token.epoch,
        token.term,
        token.seq,
        quote(what),
        limit.as_millis() / 10,
        quote(body),
    )
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn highest_epoch_of_both_homes_counts_and_a_damaged_file_is_no_zero() {
        assert_eq!(highest(""), Ok(Epoch(0)));
        assert_eq!(highest("7 3 12\n1000002 1 1"), Ok(Epoch(1_000_002)));
        assert_eq!(highest("7 3 12\n9 "), Err("9 ".into()));
    }

    #[test]
    fn host_without_a_turnstile_shows_nothing_and_no_error() {
        let shown = Command::new("sh").arg("-c").arg(show(&"no-such".into())).output().unwrap();
        assert_eq!((shown.status.code(), shown.stdout), (Some(0), vec![]));
    }
}
