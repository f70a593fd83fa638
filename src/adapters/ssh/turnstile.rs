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
use crate::turnstile::{BUSY, HOMES, LOG_BYTES, PROTOCOL, Request, SUPERSEDED, UNUSABLE};

const SCRIPT: &str = r#"
main() {
  trap '' HUP PIPE
  PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:$PATH
  LC_ALL=C
  export PATH LC_ALL
  umask 077
  home=/var/lib/conclave/turnstile.$cluster
  spare=/run/conclave/turnstile.$cluster
  command -v flock >/dev/null 2>&1 && command -v timeout >/dev/null 2>&1 || {
    echo "turnstile: flock (util-linux) and timeout (coreutils) are needed on this host"
    exit "$unusable"
  }
  for dir in "${home%/*}" "${spare%/*}"; do
    [ -d "$dir" ] || mkdir -p "$dir" 2>/dev/null
  done
  # Without "command" a shell ends when this fails.
  locks=
  { command exec 9>>"$home.lock" || command exec 9<"$home.lock"; } 2>/dev/null && locks=9
  { command exec 8>>"$spare.lock" || command exec 8<"$spare.lock"; } 2>/dev/null && locks="$locks 8"
  [ -n "$locks" ] || {
    echo "turnstile: cannot lock $home or $spare, so nothing was done; check whether their file systems" \
      "are full or read-only"
    exit "$unusable"
  }
  uptime
  end=$((uptime + limit_cs))
  [ "$uptime" -lt "$start_by_cs" ] || {
    echo "turnstile: the command arrived too late and was refused"
    log late
    exit "$busy"
  }
  for lock in $locks; do
    uptime
    left=$((end > uptime ? end - uptime : 0))
    flock -w "$((left / 100)).$((left / 10 % 10))" "$lock" || {
      echo "turnstile: another command held the lock until the deadline"
      exit "$busy"
    }
  done
  seen_epoch=0 seen_term=0 seen_seq=0 of=
  for file in "$home" "$spare"; do
    [ -s "$file" ] || continue
    found_epoch= found_term= found_seq=
    read -r found_epoch found_term found_seq <"$file" || found_epoch=x
    case $found_epoch.$found_term.$found_seq in *[!0-9.]*|.*|*..*|*.)
      echo "turnstile: $file is damaged; remove it only if no other manager acts on this host"
      exit "$unusable" ;;
    esac
    if is_lower "$seen_epoch" "$seen_term" "$seen_seq" "$found_epoch" "$found_term" "$found_seq"; then
      seen_epoch=$found_epoch seen_term=$found_term seen_seq=$found_seq of=$file
    fi
  done
  if is_lower "$epoch" "$term" "$seq" "$seen_epoch" "$seen_term" "$seen_seq"; then
    echo "turnstile: the command was refused: its fencing token $epoch:$term:$seq is lower than" \
      "$seen_epoch:$seen_term:$seen_seq (stored in $of); if the group of managers was lost and created again," \
      "run: conclave cluster take-over $cluster"
    log refused
    exit "$superseded"
  fi
  has_it "$home" || write "$home" || has_it "$spare" || write "$spare" || {
    echo "turnstile: cannot write $home or $spare, so nothing was done; check whether their file systems" \
      "are full or read-only"
    exit "$unusable"
  }
  uptime
  left=$((end - uptime))
  [ "$left" -gt 0 ] || {
    echo "turnstile: no time is left for the command"
    exit "$busy"
  }
  timeout -k 1 "$((left / 100)).$((left / 10 % 10))$((left % 10))" sh -c "$body" </dev/null
  status=$?
  log "$status"
  exit "$status"
}
uptime() { # in hundredths of a second
  read -r uptime _ </proc/uptime
  uptime=${uptime%.*}${uptime#*.}
  uptime=${uptime#0}
}
is_lower() { # the first three numbers than the other three
  [ "$1" -lt "$4" ] && return 0
  [ "$1" -gt "$4" ] && return 1
  [ "$2" -lt "$5" ] && return 0
  [ "$2" -gt "$5" ] && return 1
  [ "$3" -lt "$6" ]
}
has_it() {
  [ -s "$1" ] && read -r found <"$1" && [ "$found" = "$epoch $term $seq" ]
}
write() {
  { printf '%s %s %s\n' "$epoch" "$term" "$seq" >"$1.new" && sync "$1.new" &&
    mv -f "$1.new" "$1" && sync "${1%/*}"; } 2>/dev/null
}
log() {
  entry="$(date -u +%FT%TZ) $epoch:$term:$seq $what: $1"
  for file in "$home" "$spare"; do
    { printf '%s\n' "$entry" >>"$file.log"; } 2>/dev/null || continue
    if [ -n "$(find "$file.log" -size "+${log_bytes}c" 2>/dev/null)" ]; then
      tail -n 500 "$file.log" >"$file.log.new" && mv -f "$file.log.new" "$file.log"
    fi
    return
  done
}
main
"#;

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
