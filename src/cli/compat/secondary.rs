//! `masterha_secondary_check`: do other hosts reach the master?
//!
//! ```text
//!   for each host:  ssh there, connect to the master, wait for its greeting
//!     it greets          ->  3, at once        the host cannot be asked  ->  2, at once
//!     none of them hears a greeting            ->  0: the failover may begin
//! ```
//! A group needs none of this: each manager asks over its own route. It is here for scripts that call
//! it. A master that is stopped still accepts connections, its kernel does; so its greeting is waited
//! for, and its address is used, as its name may mean nothing on the other host.

use std::process::Stdio;

use tokio::{io::AsyncWriteExt, process::Command};

use super::{host_keys, options::Given};
use crate::adapters::ssh::script::{Script, script};
use crate::adapters::ssh::shell::quote;
use crate::{
    cli::{Done, Failure},
    config::mha::escape,
};

/// The other host's own answers. What else ssh ends with means that it was not asked.
const GREETS: i32 = 3;
const SILENT: i32 = 4;

/// `$1` address, `$2` port, `$3` seconds.
const ASK: Script = script!("secondary_hears.sh");

/// A master that takes no writes is as good as gone to whoever asks with ping_type INSERT. The names are
/// MHA's, which may be there already.
const WRITE: Script = script!("secondary_writes.sh");

pub(super) async fn run(given: &Given) -> Done {
    let hosts = given.texts("secondary_host");
    let master = given.text("master_ip").or(given.text("master_host"));
    let (Some(master), [_, ..]) = (master.filter(|master| !master.is_empty()), hosts) else {
        return Err(Failure::refused(
            "give -s HOST for each host to ask, and --master_host or --master_ip",
        ));
    };
    let named = given.text("master_host").unwrap_or(master);
    let script = script(given, master);
    for host in hosts {
        match ask(given, host, &script).await? {
            SILENT => {}
            GREETS => {
                println!("Master is reachable from {host}!");
                return Ok(3);
            }
            _ => {
                println!("Monitoring server {host} is NOT reachable!");
                return Ok(2);
            }
        }
    }
    println!(
        "Master {named} is not reachable from all other monitoring servers. Failover should start."
    );
    Ok(0)
}

/// All of it goes over the standard input: nothing shows in a list of processes.
fn script(given: &Given, master: &str) -> String {
    let target = format!(
        "{} {} {}",
        quote(master),
        given.number("master_port", 3306),
        given.number("timeout", 5)
    );
    let is_insert = given.text("ping_type").is_some_and(|kind| kind.eq_ignore_ascii_case("insert"));
    match is_insert {
        false => format!("{ASK}\nhears {target} && exit {GREETS}\nexit {SILENT}\n"),
        true => {
            let of = |name| escape::from_script(given.text(name).unwrap_or_default());
            format!(
                "{ASK}{WRITE}\nuser={}\nMYSQL_PWD={}\nexport MYSQL_PWD\n\
                 hears {target} && writes {target} && exit {GREETS}\nexit {SILENT}\n",
                quote(&of("master_user")),
                quote(&of("master_password"))
            )
        }
    }
}

async fn ask(given: &Given, host: &str, script: &str) -> Result<i32, Failure> {
    let wrong = |error| Failure::refused(format!("run ssh: {error}"));
    let timeout = given.number("timeout", 5);
    let mut command = Command::new("ssh");
    let (options, port) =
        (given.text("options").unwrap_or_default(), given.number("port", 22).to_string());
    command.args(["-o", "BatchMode=yes"]);
    if let Some(option) = host_keys::ssh_option(options, (host, &port)).await {
        command.args(["-o", &option]);
    }
    command.args(["-o", "PasswordAuthentication=no", "-o", &format!("ConnectTimeout={timeout}")]);
    command.args(options.split_whitespace()).args(["-p", &port]);
    command.arg(format!("{}@{host}", given.text("user").unwrap_or("root"))).arg("sh -s");
    let mut child = command.stdin(Stdio::piped()).kill_on_drop(true).spawn().map_err(wrong)?;
    if let Some(mut input) = child.stdin.take() {
        // Whoever is not reached reads nothing; the exit status says so.
        let _ = input.write_all(script.as_bytes()).await;
    }
    Ok(child.wait().await.map_err(wrong)?.code().unwrap_or(255))
}
