//! `conclave turnstile`: what managers run on a database host, over SSH.

use std::{
    fs::File,
    io::{self, Read, Write},
    os::fd::AsFd,
};

use super::{Done, Failure};
use crate::turnstile::{self, PROTOCOL, Request, UNUSABLE};

/// Run a manager's command on a database host, unless a newer leader has used that host
///
/// The managers run this over SSH, and send the command on standard input. It compares the command's
/// fencing token (epoch, term, step) with the highest token that the host has seen, and refuses a lower
/// one. It runs and logs the command under a file lock. On a host without conclave, the managers send a
/// shell script that does the same. You never need to run it yourself.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Exit codes: the command's own; 113 a newer manager has used this host; 114 the lock stayed held, or the
command arrived too late; 115 the token check cannot work on this host; 124 the command was ended at its
deadline. With 113 to 115 the command did not run.

Files in /var/lib/conclave, and in /run/conclave if that folder is not writable:
turnstile.CLUSTER (the highest token), .lock, .log"
)]
pub struct Args {
    /// The protocol version of the request
    #[arg(long, value_name = "N")]
    protocol: u32,
    /// Only check that version: exit code 0 if it is supported, otherwise 1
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
