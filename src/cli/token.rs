//! `conclave token` and `conclave audit`.

use clap::{
    Subcommand,
    builder::{PossibleValuesParser, TypedValueParser},
};
use conclave_core::state::{AccessChange, ApiToken, Role};

use super::{
    Done, Failure, Output,
    reach::{Reach, caller, print_json, read, tell},
};
use crate::{
    api::{
        document::{AccessDocument, AuditDocument},
        pb::{AccessRequest, AuditRequest, Document, admin_client::AdminClient},
        text::{layout::columns, safe},
    },
    clock::{utc, wall_s},
    tls::{Holder, Rights, sha256},
};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Make a token and print it. The managers keep only its hash, so it is shown once
    Create {
        /// The token's name. The audit log records it
        name: String,
        /// viewer reads; operator also switches over, fails over, pauses, drains and rejoins
        #[arg(long, default_value = "viewer", value_parser = role())]
        role: Role,
        #[command(flatten)]
        life: Life,
    },
    /// Replace a token by a new one with the same role, and print it. The old one stops working
    Renew {
        /// The token's name
        name: String,
        #[command(flatten)]
        life: Life,
    },
    /// Make all managers refuse a token from now on
    Revoke {
        /// The token's name
        name: String,
    },
    /// List the tokens and the revoked certificates
    List {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
}

#[derive(Debug, clap::Args)]
pub struct Life {
    /// The token expires after this many days
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u64).range(1..=7300))]
    days: u64,
}

/// Show the last 1,000 changes, and the operator who asked for each
#[derive(Debug, clap::Args)]
pub struct AuditArgs {
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
}

pub(super) fn role() -> impl TypedValueParser<Value = Role> {
    PossibleValuesParser::new(Role::ALL.map(Role::as_str))
        .try_map(|name| Role::of(&name).ok_or("no such role"))
}

pub(super) async fn run(reach: &Reach, command: Command) -> Done {
    match command {
        Command::Create { name, role, life } => {
            let (secret, token) = generate(role, &life)?;
            change(reach, Some(AccessChange::CreateToken { name, token })).await?;
            println!("{secret}");
        }
        Command::Renew { name, life } => {
            let known: AccessDocument = read(&change(reach, None).await?)?;
            let role =
                known.tokens.iter().find(|it| it.name == name).and_then(|it| Role::of(&it.role));
            let role = role.ok_or_else(|| {
                Failure::refused(format!(
                    "there is no token {name}; conclave token list shows the tokens"
                ))
            })?;
            let (secret, token) = generate(role, &life)?;
            change(reach, Some(AccessChange::RenewToken { name, token })).await?;
            println!("{secret}");
        }
        Command::Revoke { name } => {
            change(reach, Some(AccessChange::RevokeToken { name: name.clone() })).await?;
            println!("token {name} is revoked");
        }
        Command::List { output: Output::Json } => print_json(&change(reach, None).await?),
        Command::List { output: Output::Table } => {
            let found: AccessDocument = read(&change(reach, None).await?)?;
            let tokens =
                found.tokens.into_iter().map(|it| vec![it.name, it.role, utc(it.expires_s * 1000)]);
            table(&["TOKEN", "ROLE", "EXPIRES"], tokens);
            if !found.revoked.is_empty() {
                println!();
                table(
                    &["REVOKED CERTIFICATE", "SHA-256"],
                    found.revoked.into_iter().map(|it| vec![it.name, it.sha256]),
                );
            }
        }
    }
    Ok(0)
}

pub(super) async fn audit(reach: &Reach, args: AuditArgs) -> Done {
    let managers = reach.managers()?;
    let document = managers
        .ask(|mut there| async move { there.audit(AuditRequest { caller: caller() }).await })
        .await?;
    if args.output == Output::Json {
        print_json(&document);
        return Ok(0);
    }
    let rows = read::<AuditDocument>(&document)?.entries.into_iter().map(|it| {
        let failure = it.error.map(|error| format!(" (failed: {error})")).unwrap_or_default();
        vec![
            utc(it.wall_ms),
            it.by,
            it.action,
            it.cluster,
            format!("{}{failure}", it.details).trim().to_owned(),
        ]
    });
    table(&["TIME", "BY", "ACTION", "CLUSTER", "DETAILS"], rows);
    Ok(0)
}

/// Makes the change, if there is one, and returns the tokens and revocations after it.
pub(super) async fn change(
    reach: &Reach,
    change: Option<AccessChange>,
) -> Result<Document, Failure> {
    send(reach, change, false).await
}

/// Makes all managers refuse the certificate.
pub(super) async fn revoke(
    reach: &Reach,
    Holder { name, sha256, rights, .. }: Holder,
) -> Result<Document, Failure> {
    send(reach, Some(AccessChange::RevokeCertificate { name, sha256 }), rights == Rights::Manager)
        .await
}

pub(super) async fn send(
    reach: &Reach,
    change: Option<AccessChange>,
    of_manager: bool,
) -> Result<Document, Failure> {
    let change =
        change.as_ref().map(serde_json::to_string).transpose().map_err(Failure::refused)?;
    let ask = AccessRequest { caller: caller(), change: change.unwrap_or_default(), of_manager };
    tell(reach.managers()?.any().await?, ask, AdminClient::access).await
}

/// A new token, and the record of it that the managers get.
fn generate(role: Role, life: &Life) -> Result<(String, ApiToken), Failure> {
    let mut random = [0; 32];
    getrandom::fill(&mut random).map_err(|error| {
        Failure::refused(format!("cannot get random bytes from the system: {error}"))
    })?;
    let secret = format!("conclave_{}", sha256(&random));
    let issued_s = wall_s();
    let token = ApiToken {
        role,
        sha256: sha256(secret.as_bytes()),
        issued_s,
        expires_s: issued_s + life.days * 86_400,
    };
    Ok((secret, token))
}

fn table(head: &[&str], rows: impl Iterator<Item = Vec<String>>) {
    let head = head.iter().map(ToString::to_string).collect();
    let as_text = |row: Vec<String>| row.iter().map(|cell| safe(cell)).collect();
    let rows: Vec<Vec<String>> = [head].into_iter().chain(rows.map(as_text)).collect();
    columns(0, &rows).iter().for_each(|line| println!("{line}"));
}
