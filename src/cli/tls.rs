//! `conclave tls init | add | renew | revoke`.

use std::{path::PathBuf, str::FromStr};

use clap::{Args, Subcommand};
use conclave_core::state::Role;

use super::fleet::authority_dir;
use super::{Done, Failure, reach::Reach};
use crate::tls::{self, Holder, Rights, Subject};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Make a private authority, and certificates for managers and operators
    ///
    /// No file is overwritten. The command always makes a certificate named admin.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example:
  conclave tls init --dir tls --manager m1=192.0.2.11,mgr1.example.com --manager m2=192.0.2.12 \\
                    --manager m3=192.0.2.13 --operator alice

makes in tls/: ca.pem, ca.key, and NAME.pem, NAME.key for m1, m2, m3, alice and admin.
Copy to each manager ca.pem and its own pair. Keep ca.key off the managers: it can sign certificates
with any role. Only conclave tls add and conclave tls renew need it."
    )]
    Init(Wanted),
    /// Make certificates for more managers and operators
    ///
    /// The directory must hold the ca.key that conclave tls init made. No file is overwritten.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Example:
  conclave tls add --dir tls --manager m4=192.0.2.14 --operator bob"
    )]
    Add(Wanted),
    /// Replace certificates by new ones with the same names, addresses and roles
    ///
    /// Copy the new files to their holder. A running manager reads them on SIGHUP. The old
    /// certificate stays valid, and is kept as NAME.pem.old for conclave tls revoke.
    Renew {
        /// Directory with ca.key and the certificates
        #[arg(long, default_value = "tls")]
        dir: PathBuf,
        /// The names of the certificates
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
    },
    ReplaceCa(super::fleet::authority::Args),
    /// Make all managers refuse a certificate from now on
    Revoke {
        /// The certificate's PEM file
        file: PathBuf,
    },
}

/// Whose certificates.
#[derive(Debug, Args)]
pub struct Wanted {
    /// Directory to write to
    #[arg(long, default_value = "tls")]
    dir: PathBuf,
    /// A manager, with every address and name that it is called by
    #[arg(long = "manager", value_name = "NAME=ADDRESS,...")]
    #[arg(required_unless_present_any = ["operators", "guards", "proxies"])]
    named: Vec<Manager>,
    /// An operator. The audit log records this name
    #[arg(long = "operator", value_name = "NAME")]
    operators: Vec<String>,
    /// The role of the operators' certificates [default: admin]
    #[arg(long, requires = "operators", value_parser = super::token::role())]
    role: Option<Role>,
    /// The guard of a server. Its certificate can only ask for that server's lease
    #[arg(long = "guard", value_name = "CLUSTER/SERVER", value_parser = guard)]
    guards: Vec<Subject>,
    /// The proxies and beacons of a cluster. Their certificate can only follow that cluster
    #[arg(long = "proxy", value_name = "CLUSTER")]
    proxies: Vec<String>,
}

/// A manager on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Manager {
    name: String,
    addresses: Vec<String>,
}

impl FromStr for Manager {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, list) = text.split_once('=').unwrap_or((text, ""));
        let addresses: Vec<String> =
            list.split(',').map(str::trim).filter(|a| !a.is_empty()).map(Into::into).collect();
        match addresses.is_empty() || name.is_empty() {
            true => Err(format!("expected NAME=ADDRESS,... such as m1=192.0.2.11, found {text:?}")),
            false => Ok(Self { name: name.to_owned(), addresses }),
        }
    }
}

fn guard(text: &str) -> Result<Subject, String> {
    let names =
        text.split_once('/').filter(|(cluster, server)| !cluster.is_empty() && !server.is_empty());
    let (cluster, server) = names.ok_or("write the cluster and the server, such as app1/db1")?;
    let rights = Some(Rights::Guard { cluster: cluster.into(), server: server.into() });
    Ok(Subject { name: format!("guard-{cluster}-{server}"), addresses: Vec::new(), rights })
}

pub(super) async fn run(reach: &Reach, command: Command) -> Done {
    match command {
        Command::Init(wanted) => make(true, wanted),
        Command::Add(wanted) => make(false, Wanted { dir: authority_dir(wanted.dir), ..wanted }),
        Command::ReplaceCa(args) => super::fleet::authority::run(reach, args).await,
        Command::Renew { dir, names } => {
            let dir = authority_dir(dir);
            for name in names {
                tls::renew(&dir, &name).map_err(Failure::refused)?;
                println!("{}: new certificate and key", dir.join(format!("{name}.pem")).display());
            }
            println!("Copy the files to their holders, and send each manager among them SIGHUP.");
            Ok(0)
        }
        Command::Revoke { file } => {
            super::token::revoke(reach, Holder::of_file(&file).map_err(Failure::usage)?).await?;
            println!("{}: all managers refuse this certificate from now on", file.display());
            Ok(0)
        }
    }
}

fn make(is_new: bool, Wanted { dir, named, operators, role, guards, proxies }: Wanted) -> Done {
    if is_new && named.is_empty() {
        return Err(Failure::usage("give at least one --manager NAME=ADDRESS,..."));
    }
    let managers = named.into_iter().map(|Manager { name, addresses }| Subject {
        name,
        addresses,
        rights: None,
    });
    let operators = operators.into_iter().map(|name| Subject {
        name,
        addresses: Vec::new(),
        rights: role.map(Rights::Role),
    });
    let proxies = proxies.into_iter().map(|cluster| Subject {
        name: format!("proxy-{cluster}"),
        addresses: Vec::new(),
        rights: Some(Rights::Proxy { cluster }),
    });
    let names: Vec<Subject> = managers.chain(operators).chain(guards).chain(proxies).collect();
    let mut made: Vec<&str> = names.iter().map(|it| it.name.as_str()).collect();
    let dir_shown = dir.display();
    if is_new {
        tls::init_for(&dir, &names).map_err(Failure::refused)?;
        made.push(tls::ADMIN);
        println!("{dir_shown}: created a CA, and certificates for {}", made.join(", "));
    } else {
        tls::add_for(&dir, &names).map_err(Failure::refused)?;
        println!("{dir_shown}: certificates for {}", made.join(", "));
    }
    println!(
        "Keep {} off the managers: it can sign certificates with any role.",
        dir.join("ca.key").display()
    );
    Ok(0)
}
