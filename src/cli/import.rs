//! `conclave cluster apply --conf app1.cnf`: an application of MHA as a cluster.
//!
//! ```text
//!   app1.cnf --read--> application --+--> definition ---------> managers, by gRPC
//!   its servers ------look---------->|--> secrets, scripts ---> files for each manager, by hand
//!                                    `--> what each parameter became, what each mode would mean
//! ```

use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::ValueEnum;
use conclave_core::{
    model::{ClusterDefinition, Mode, Mono, ServerDefinition},
    ports::{Place, PortError},
};
use futures::future::join_all;
use secrecy::ExposeSecret;

use super::{Failure, assess, print};
use crate::{
    adapters::{
        mysql::{MysqlPort, MysqlPortOptions},
        secrets::Secrets,
    },
    config::{
        self,
        mha::{self, Application, Choice, Found, Server, Translation},
    },
};

/// A mode on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "snake_case")]
enum ModeWord {
    /// No acknowledged write is lost, and never two primaries that can acknowledge
    Quorum,
    /// Never two primaries; what no replica had received may be lost
    Fenced,
    /// As MHA: try to fence the old primary, go on regardless
    BestEffort,
}

impl From<ModeWord> for Mode {
    fn from(word: ModeWord) -> Self {
        match word {
            ModeWord::Quorum => Mode::Quorum,
            ModeWord::Fenced => Mode::Fenced,
            ModeWord::BestEffort => Mode::BestEffort,
        }
    }
}

#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Coming from MHA")]
pub struct Args {
    /// MHA's file of an application, in place of a definition
    #[arg(long, value_name = "APP.CNF", conflicts_with = "file")]
    pub(super) conf: Option<PathBuf>,
    /// MHA's global file
    #[arg(long, value_name = "FILE", requires = "conf", conflicts_with = "file", default_value = mha::GLOBAL_CONF)]
    global_conf: PathBuf,
    /// The promise; leave it out to read what each would mean for these servers
    #[arg(long, requires = "conf", conflicts_with = "file")]
    mode: Option<ModeWord>,
    /// Print the definition that the file becomes, and apply nothing
    ///
    /// Like MHA, the command still runs init_conf_load_script, and reads the servers' settings.
    #[arg(long, requires = "conf", conflicts_with = "file")]
    print: bool,
    /// Directory for what each manager needs: passwords and scripts [default: NAME.managers]
    #[arg(long, value_name = "DIR", requires = "conf", conflicts_with = "file")]
    files: Option<PathBuf>,
    /// Exit status 0 of shutdown_script proves that the old primary's host has no power
    ///
    /// Only if that is so: in mode fenced a failover rests on it.
    #[arg(long, requires = "conf", conflicts_with = "file")]
    trust_shutdown_script: bool,
    /// Scripts find the password in CONCLAVE_PASSWORD, and not among their arguments
    #[arg(long, requires = "conf", conflicts_with = "file")]
    hide_passwords: bool,
}

/// What to send, and what to say once it is there.
pub(super) struct Import {
    pub(super) definition: ClusterDefinition,
    pub(super) then: String,
}

/// Reads the file, looks at its servers, and tells all of it. `None`: that was all.
pub(super) async fn run(args: &Args, is_check: bool) -> Result<Option<Import>, Failure> {
    let conf = args.conf.as_deref().unwrap_or(Path::new(""));
    let application = Application::load(conf, Some(&args.global_conf))?;
    let found = look(&application).await?;
    let choice = |mode| Choice {
        mode,
        trusts_shutdown: args.trust_shutdown_script,
        hides_passwords: args.hide_passwords,
    };
    let by_block: BTreeMap<String, Found> = found.iter().cloned().collect();
    let translate = |mode| mha::translate(&application, &by_block, choice(mode));
    let Some(mode) = args.mode.map(Mode::from) else {
        let outlooks = mha::outlooks(&translate(Mode::BestEffort).definition, &found);
        print!("{}", print::outlooks(&outlooks, None));
        return Err(Failure::usage(
            "give --mode quorum, fenced or best_effort; the text above describes each mode",
        ));
    };
    let made = translate(mode);
    if args.print {
        application.remarks.iter().for_each(|remark| eprintln!("note: {remark}"));
        made.warnings.iter().chain(&made.hints).for_each(|warning| eprintln!("note: {warning}"));
        print!("{}", config::cluster::to_toml(&made.definition));
        return Ok(None);
    }
    print!("{}", print::import(&application, &made));
    print!("{}", print::outlooks(&mha::outlooks(&made.definition, &found), Some(mode)));
    let mut mistakes = made.definition.mistakes();
    mistakes.extend(config::cluster::oversize(&made.definition));
    if !mistakes.is_empty() {
        return Err(Failure::refused(format!("nothing was sent: {}", mistakes.join("; "))));
    }
    if is_check {
        println!("\n{} can be applied; nothing was sent", conf.display());
        return Ok(None);
    }
    let name = made.definition.name.to_string();
    let files = args.files.clone().unwrap_or_else(|| format!("{name}.managers").into());
    write_files(&files, &name, &made)
        .map_err(|error| Failure::refused(format!("write {}: {error}", files.display())))?;
    let then = print::for_managers(&files, &made);
    Ok(Some(Import { definition: made.definition, then }))
}

/// Asks every server, all at once. One that does not answer is no mistake.
async fn look(application: &Application) -> Result<Vec<(String, Found)>, Failure> {
    let looks = application.servers.iter().map(|server| async move {
        let secrets = Arc::new(Secrets::of_account(&server.user, server.password.clone()));
        let port = MysqlPort::new(secrets, &MysqlPortOptions::default())?;
        let place = place(application, server);
        let found = match assess::find(&port, &place).await {
            Ok(found) => {
                let accounts = found
                    .replication_account
                    .as_deref()
                    .into_iter()
                    .chain(server.repl_user.as_deref())
                    .collect();
                let audit = assess::audit(&port, &place, &accounts, Mono::default()).await;
                Found { audit, ..found }
            }
            Err(error) => {
                eprintln!("note: {error}");
                Found::default()
            }
        };
        Ok::<_, PortError>((server.block.clone(), found))
    });
    join_all(looks).await.into_iter().collect::<Result<_, _>>().map_err(Failure::refused)
}

/// Where MHA would connect to.
fn place(application: &Application, server: &Server) -> Place {
    Place {
        cluster: application.name.as_str().into(),
        admin_account: server.user.clone(),
        server: ServerDefinition::at(server.hostname.as_str().into(), &server.ip, server.port),
    }
}

/// Writes the passwords and the scripts of an application of MHA.
fn write_files(dir: &Path, name: &str, made: &Translation) -> io::Result<()> {
    let scripts = made.scripts.iter().map(|script| {
        let text = format!(
            "#!/bin/sh\n# {}_script of {name}, as MHA called it\n{}",
            script.contract.as_str(),
            script.text()
        );
        (script.name.clone(), text)
    });
    write_for_managers(dir, name, made.secrets.expose_secret(), &scripts.collect())
}

/// Writes a directory that is laid over `/etc/conclave` of every manager.
pub(super) fn write_for_managers(
    dir: &Path,
    name: &str,
    secrets: &str,
    scripts: &BTreeMap<String, String>,
) -> io::Result<()> {
    for sub in ["secrets.d", "hooks"] {
        DirBuilder::new().recursive(true).mode(0o700).create(dir.join(sub))?;
    }
    write(&dir.join("secrets.d").join(format!("{name}.toml")), secrets, 0o600)?;
    for (name, text) in scripts {
        write(&dir.join("hooks").join(name), text, 0o700)?;
    }
    Ok(())
}

/// Nobody else can read it at any moment.
pub(super) fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create(true).truncate(true).mode(mode).open(path)?;
    file.set_permissions(fs::Permissions::from_mode(mode))?;
    file.write_all(text.as_bytes())
}

/// The values that an import would take over, with the findings on each section's server.
pub(super) fn preview(application: &Application, found: &BTreeMap<String, Found>) -> String {
    print::import(application, &mha::translate(application, found, Choice::AS_MHA))
}
