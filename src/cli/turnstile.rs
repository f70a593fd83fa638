//! `conclave turnstile`: what managers run on a database host, over SSH.

use std::{
    fs::File,
    io::{self, Read, Write},
    os::fd::AsFd,
};

use super::{Done, Failure};
use crate::turnstile::{self, PROTOCOL, Request, UNUSABLE};

/// Let the newest actor's command through, on a database host
///
/// Managers run this over SSH for each command on a database host, and send that on standard input.
/// It takes a file lock, compares the actor's (epoch, term, step) with the highest that came by,
/// refuses a lower one, runs the command until its deadline, and logs it. Where it is not installed,
/// what they send is a shell script that does the same. Not meant to be typed.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Exit codes: the command's own; 113 a newer manager has used this host; 114 the lock stayed held, or the
command arrived too late; 115 the token check cannot work on this host; 124 the command was ended at its
deadline. With 113 to 115 the command did not run.

Files in /var/lib/conclave, and in /run/conclave where that takes no writes:
turnstile.CLUSTER (the highest token), .lock, .log"
)]
pub struct Args {
    /// Version of the request that is spoken
    #[arg(long, value_name = "N")]
    protocol: u32,
    /// Only tell whether that version is spoken: exit code 0 or 1
    #[arg(long)]
    is_ready: bool,
}

pub(super) fn run(args: Args) -> Done {
    let is_spoken = args.protocol == PROTOCOL;
    if args.is_ready {
        return Ok(u8::from(!is_spoken));
    }
    if !is_spoken {
        return Err(Failure::usage(format!(
            "expected protocol {PROTOCOL}, found {}: install the managers' version of conclave on this host, \
             or remove conclave from it",
            args.protocol
        )));
    }
    let mut script = String::new();
    io::stdin().read_to_string(&mut script).map_err(Failure::refused)?;
    let mut out = File::from(io::stdout().as_fd().try_clone_to_owned().map_err(Failure::refused)?);
    let code = match Request::read(&script) {
        Some(request) => turnstile::pass(&request, out),
        None => {
            let why = "expected a manager's complete request on standard input, found none; nothing was done";
            writeln!(out, "turnstile: {why}").map_err(Failure::refused)?;
            UNUSABLE
        }
    };
    Ok(u8::try_from(code).unwrap_or(u8::MAX))
}
