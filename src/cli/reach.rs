//! How the managers are reached: flags, and one question to the first manager that answers.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    path::{Path, PathBuf},
    sync::{Mutex, Once},
    time::Duration,
};

use clap::{Args, Parser, builder::FalseyValueParser};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, timeout};
use tonic::{
    Code, Response, Status,
    transport::{Channel, ClientTlsConfig},
};

use super::{Failure, known_managers::KnownManagers};
use crate::{
    api::{
        client::{self, Unreachable, is_lost},
        document::FORMAT,
        pb::{Caller, Document, HelloReply, HelloRequest, admin_client::AdminClient},
        text::{safe, safe_lines},
    },
    cli::waits::POLL,
    config::{
        ClientConfig, Security,
        client::{DEFAULT_FILE, Given},
    },
    contain::Unpoisoned,
    input,
    tls::TlsFiles,
};

/// How long a manager may take to answer. A call that it passes on may wait for an election.
const ANSWER: Duration = Duration::from_secs(15);

/// The pause between two questions of a service for the group's managers.
const LEARNING: Duration = Duration::from_secs(5);

/// A connection serves the next question only if that follows within this time. A firewall may drop an idle one.
const REUSE: Duration = Duration::from_secs(1);

/// The managers for which this command has waited in vain. It asks them last from then on.
static SILENT: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// The order in which managers are asked. One without a leader may have been removed, and one without a group knows nothing.
fn rank(hello: &HelloReply) -> u8 {
    if hello.has_group { u8::from(hello.lacks_leader) } else { 2 }
}

/// Flags of all commands that ask a manager.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Reaching the managers")]
pub struct Reach {
    /// Managers to ask, in this order
    #[arg(
        long,
        global = true,
        env = "CONCLAVE_MANAGERS",
        hide_env_values = true,
        value_name = "HOST:PORT,..."
    )]
    #[arg(value_delimiter = ',')]
    managers: Vec<String>,
    /// The CA certificate of the group
    #[arg(long, global = true, env = "CONCLAVE_CA", hide_env_values = true, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Your certificate; the managers record its common name with each request
    #[arg(long, global = true, env = "CONCLAVE_CERT", hide_env_values = true, value_name = "FILE")]
    cert: Option<PathBuf>,
    /// Your private key
    #[arg(long, global = true, env = "CONCLAVE_KEY", hide_env_values = true, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Connect without TLS, to managers that run with insecure = true
    #[arg(long, global = true, env = "CONCLAVE_INSECURE", hide_env_values = true)]
    #[arg(value_parser = FalseyValueParser::new())]
    insecure: bool,
    #[arg(
        long,
        global = true,
        env = "CONCLAVE_CLIENT_CONFIG",
        hide_env_values = true,
        value_name = "FILE"
    )]
    #[arg(help = format!("File with these settings [default: {DEFAULT_FILE}]"))]
    pub(super) client_config: Option<PathBuf>,
    /// Of a service: its own folders for a changed list of the managers.
    #[arg(skip)]
    state_dirs: Option<Vec<PathBuf>>,
}

/// Managers that can be asked.
pub(super) struct Managers {
    addresses: Vec<String>,
    tls: Option<ClientTlsConfig>,
    /// The file of the CAs that `tls` trusts.
    pub ca: Option<PathBuf>,
    /// `None`: the caller wants exactly these managers.
    known: Option<KnownManagers>,
    /// The connection to each manager that has answered, and the time of its last greeting.
    open: Mutex<BTreeMap<String, (Instant, AdminClient<Channel>)>>,
}

/// Flags that are not given, for programs with other ones.
#[derive(Debug, Parser)]
struct NoFlags {
    #[command(flatten)]
    reach: Reach,
}

impl Reach {
    /// What the environment says.
    pub(super) fn of_environment() -> Result<Self, Failure> {
        let read = NoFlags::try_parse_from(["conclave"]).map(|flags| flags.reach);
        read.map_err(|error| Failure::usage(error.to_string().trim_end()))
    }

    /// A manager at that address, with files of one's own.
    pub(super) fn at(address: String, files: TlsFiles) -> Self {
        let (managers, insecure, client_config) = (vec![address], false, None);
        let (ca, cert, key) = (Some(files.ca), Some(files.cert), Some(files.key));
        Self { managers, ca, cert, key, insecure, client_config, state_dirs: None }
    }

    /// For a proxy, a beacon or a guard. From now on a task follows each change of the group, even if flags name the managers.
    pub(super) fn following(&self, state_dir: Option<PathBuf>) -> Self {
        let of_unit = std::env::var_os("STATE_DIRECTORY").map(PathBuf::from);
        let state_dirs = Some(state_dir.into_iter().chain(of_unit).collect());
        let reach = Self { state_dirs, ..self.clone() };
        let own = reach.clone();
        tokio::spawn(async move {
            loop {
                if let Ok(managers) = own.managers() {
                    managers.learn().await;
                }
                sleep(LEARNING).await;
            }
        });
        reach
    }

    /// The same person, asking these managers.
    pub(super) fn with_managers(&self, managers: Vec<String>) -> Self {
        Self { managers, ..self.clone() }
    }

    /// Whether flags or the environment say which managers there are.
    pub(super) fn names_managers(&self) -> bool {
        !self.managers.is_empty()
    }

    /// Whether there is a file that may say it.
    pub(super) fn has_file(&self) -> bool {
        self.client_config.is_some() || Path::new(DEFAULT_FILE).exists()
    }

    /// Puts flags, environment and file together and reads the certificates.
    pub(super) fn managers(&self) -> Result<Managers, Failure> {
        self.managers_at(self.managers.clone())
    }

    /// The same, for managers whose addresses are known otherwise.
    pub(super) fn managers_at(&self, addresses: Vec<String>) -> Result<Managers, Failure> {
        let is_of_file = addresses.is_empty();
        let (config, notes) = ClientConfig::resolve_with_notes(Given {
            managers: addresses,
            ca: self.ca.clone(),
            cert: self.cert.clone(),
            key: self.key.clone(),
            insecure: self.insecure,
            file: self.client_config.clone(),
        })?;
        static NOTED: Once = Once::new();
        if !notes.is_empty() {
            NOTED.call_once(|| notes.iter().for_each(|note| eprintln!("note: {note}")));
        }
        let (tls, ca) = match config.security {
            Security::Insecure => (None, None),
            Security::Tls(files) => {
                (Some(files.load().map_err(unreadable)?.client), Some(files.ca))
            }
        };
        let file = self.client_config.as_deref().unwrap_or(Path::new(DEFAULT_FILE));
        let neighbour = if is_of_file { Some(file) } else { ca.as_deref() };
        let beside =
            neighbour.and_then(|it| Some(std::path::absolute(it).ok()?.parent()?.to_owned()));
        let places = match &self.state_dirs {
            Some(own) => Some((own.iter().cloned().chain(beside).collect(), None)),
            None => is_of_file.then(|| {
                (Vec::from_iter(beside), input::home().map(|it| it.join(".local/state/conclave")))
            }),
        };
        let known = places.map(|it| KnownManagers::new(config.managers.clone(), ca.as_deref(), it));
        let mut addresses = match &known {
            Some(known) if self.state_dirs.is_some() => known.members(),
            Some(known) => known.all(),
            None => config.managers,
        };
        if self.state_dirs.is_none() {
            let silent = SILENT.lock().unpoisoned();
            addresses.sort_by_key(|it| silent.contains(it));
        }
        Ok(Managers { addresses, tls, ca, known, open: Mutex::default() })
    }
}

impl Managers {
    /// Their addresses, and what they are called with.
    pub(super) fn into_parts(self) -> (Vec<String>, Option<ClientTlsConfig>) {
        (self.addresses, self.tls)
    }

    /// Asks the leader first from now on, if it is one of them. A lost manager then delays no further question.
    pub(super) fn prefer_leader(&mut self, group: &crate::api::document::GroupDocument) {
        let leader = group.managers.iter().find(|it| Some(it.id) == group.leader);
        self.addresses.sort_by_key(|address| leader.is_none_or(|it| it.address != *address));
    }

    /// One of them, or another of their group.
    pub(super) fn only(&self, address: &str) -> Self {
        let (tls, ca) = (self.tls.clone(), self.ca.clone());
        Self { addresses: vec![address.to_owned()], tls, ca, known: None, open: Mutex::default() }
    }

    /// Greets over the last connection, because the manager may have lost its leader since. `None`: a new connection is needed.
    async fn greet_again(&self, address: &str) -> Option<(AdminClient<Channel>, HelloReply)> {
        let open = self.open.lock().unpoisoned().remove(address);
        let (_, mut there) = open.filter(|(at, _)| at.elapsed() < REUSE)?;
        let hello = timeout(POLL, there.hello(HelloRequest {})).await.ok()?.ok()?;
        Some((there, hello.into_inner()))
    }

    async fn greet(
        &self,
        address: &str,
    ) -> Result<(AdminClient<Channel>, HelloReply), Unreachable> {
        let began = Instant::now();
        let greeted = match self.greet_again(address).await {
            Some(greeted) => Ok(greeted),
            None => client::greet(address, self.tls.as_ref()).await,
        };
        match &greeted {
            Ok((there, hello)) => {
                self.known.iter().for_each(|it| it.note(address, hello));
                let open = (Instant::now(), there.clone());
                self.open.lock().unpoisoned().insert(address.into(), open);
            }
            Err(_) if began.elapsed() >= POLL => {
                _ = SILENT.lock().unpoisoned().insert(address.into())
            }
            Err(_) => {}
        }
        greeted
    }

    /// Greets the members until one has a leader, and then each other configured address. A list from there counts only if no
    /// member has a leader, because a former group may have returned.
    pub(super) async fn learn(&self) {
        let Some(known) = &self.known else { return };
        let mut is_led = false;
        for address in known.members() {
            is_led = self.greet(&address).await.is_ok_and(|(_, hello)| rank(&hello) == 0);
            if is_led {
                break;
            }
        }
        let members = known.members();
        for address in known.all().into_iter().skip(members.len()) {
            match client::greet(&address, self.tls.as_ref()).await {
                Ok((_, hello)) if is_led => known.note_address(&address, &hello),
                Ok((_, hello)) => known.note(&address, &hello),
                Err(_) => {}
            }
        }
    }

    /// Asks something that changes nothing: a manager that does not answer is passed over.
    pub(super) async fn ask<T, F>(
        &self,
        question: impl Fn(AdminClient<Channel>) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.ask_for(question, |_| true).await
    }

    /// As [`Managers::ask`]; goes on asking until an answer is good, and makes do with the first
    /// one if none is.
    pub(super) async fn ask_for<T, F>(
        &self,
        question: impl Fn(AdminClient<Channel>) -> F,
        is_good: impl Fn(&T) -> bool,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut troubles = Vec::new();
        let mut poor = None;
        let mut addresses = self.addresses.iter();
        let mut outsiders = Vec::new();
        loop {
            let (address, there) = match addresses.next() {
                Some(address) => match self.greet(address).await {
                    Ok((there, hello)) if rank(&hello) == 0 => (address, there),
                    Ok((there, hello)) => {
                        outsiders.push((rank(&hello), address, there));
                        outsiders.sort_by_key(|it| it.0);
                        continue;
                    }
                    Err(error) => {
                        troubles.push(error.to_string());
                        continue;
                    }
                },
                None if outsiders.is_empty() => break,
                None => {
                    let (_, address, there) = outsiders.remove(0);
                    (address, there)
                }
            };
            match timeout(ANSWER, question(there)).await {
                Ok(Ok(answer)) => {
                    let answer = answer.into_inner();
                    if is_good(&answer) {
                        return Ok(answer);
                    }
                    poor.get_or_insert(answer);
                }
                Ok(Err(status)) if is_lost(&status) => {
                    troubles.push(format!("manager at {address}: the connection was closed"));
                }
                Ok(Err(status)) => return Err(refusal(&status)),
                Err(_) => troubles
                    .push(format!("manager at {address}: no answer within {} s", ANSWER.as_secs())),
            }
        }
        poor.ok_or_else(|| nobody(&troubles))
    }

    /// A manager that said hello, for something that must be said once only; one of a group if there is one.
    pub(super) async fn any(&self) -> Result<AdminClient<Channel>, Failure> {
        let mut troubles = Vec::new();
        let mut outsiders = Vec::new();
        for address in &self.addresses {
            match self.greet(address).await {
                Ok((there, hello)) if rank(&hello) == 0 => return Ok(there),
                Ok((there, hello)) => outsiders.push((rank(&hello), there)),
                Err(error) => troubles.push(error.to_string()),
            }
        }
        outsiders.into_iter().min_by_key(|it| it.0).map(|it| it.1).ok_or_else(|| nobody(&troubles))
    }
}

/// Says something that changes something, and waits for the answer. It is said again, for a while, if the
/// leader lost its place before it did anything.
pub(super) async fn tell<Q: Clone, T>(
    mut there: AdminClient<Channel>,
    ask: Q,
    how: impl AsyncFn(&mut AdminClient<Channel>, Q) -> Result<Response<T>, Status>,
) -> Result<T, Failure> {
    let until = Instant::now() + ANSWER;
    loop {
        match told(how(&mut there, ask.clone())).await {
            Ok(answer) => return Ok(answer),
            Err(Untold::Undone(_)) if Instant::now() < until => sleep(POLL).await,
            Err(untold) => return Err(untold.failure()),
        }
    }
}

/// As [`tell`], for what is the same whether it is said once or twice: how something is to be from now on.
/// So it is also said again if nobody knows whether it was done, to whichever manager answers.
pub(super) async fn ensure<Q: Clone, T>(
    managers: &Managers,
    ask: Q,
    how: impl AsyncFn(&mut AdminClient<Channel>, Q) -> Result<Response<T>, Status>,
) -> Result<T, Failure> {
    see_through(managers, ask, |_| {}, how).await
}

/// As [`ensure`], for what has to be put in other words, by `resume`, once some of it may have been done.
pub(super) async fn see_through<Q: Clone, T>(
    managers: &Managers,
    mut ask: Q,
    resume: impl Fn(&mut Q),
    how: impl AsyncFn(&mut AdminClient<Channel>, Q) -> Result<Response<T>, Status>,
) -> Result<T, Failure> {
    let until = Instant::now() + ANSWER;
    // Once nobody knows whether it was done, no later failure says that it was not.
    let mut doubt = None;
    loop {
        let told = match managers.any().await {
            Ok(mut there) => told(how(&mut there, ask.clone())).await,
            Err(nobody) => Err(Untold::Refused(nobody)),
        };
        let is_over = Instant::now() >= until;
        match told {
            Ok(answer) => return Ok(answer),
            Err(Untold::Undone(_)) if !is_over => {}
            Err(Untold::Unknown(why)) if !is_over => {
                resume(&mut ask);
                doubt = Some(Untold::Unknown(why));
            }
            Err(untold) => return Err(doubt.unwrap_or(untold).failure()),
        }
        sleep(POLL).await;
    }
}

/// Why something was not agreed on, as far as one knows.
enum Untold {
    /// The leader lost its place before it did anything.
    Undone(String),
    /// It may or may not have been done.
    Unknown(String),
    /// A manager's own "no".
    Refused(Failure),
}

impl Untold {
    fn failure(self) -> Failure {
        match self {
            Untold::Undone(why) => Failure::refused(format!("nothing was changed: {why}")),
            Untold::Unknown(why) => Failure::refused(why),
            Untold::Refused(failure) => failure,
        }
    }
}

/// The answer, and what its absence means.
async fn told<T>(asked: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Untold> {
    let unknown = |why: &str| {
        Err(Untold::Unknown(format!(
            "{why}, so the change may or may not have been done. Check conclave status before you \
             run the command again"
        )))
    };
    match timeout(ANSWER, asked).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) if is_lost(&status) => unknown("the manager closed the connection"),
        Ok(Err(status)) => Err(match status.code() {
            Code::Aborted => Untold::Undone(status.message().to_owned()),
            Code::Unknown => Untold::Unknown(status.message().to_owned()),
            // No leader to decide it, although one was waited for.
            Code::Unavailable => Untold::Refused(Failure::refused(format!(
                "nothing was changed: {}",
                status.message()
            ))),
            _ => Untold::Refused(refusal(&status)),
        }),
        Err(_) => unknown(&format!("no answer within {} s", ANSWER.as_secs())),
    }
}

/// A manager's own "no".
pub(super) fn refusal(status: &Status) -> Failure {
    match status.code() {
        Code::InvalidArgument => Failure::usage(safe(status.message())),
        _ => Failure::refused(safe(status.message())),
    }
}

fn nobody(troubles: &[String]) -> Failure {
    match troubles {
        [one] => Failure::unreachable(format!("no manager could be asked; {one}")),
        many => {
            let list: String = many.iter().map(|trouble| format!("\n  {trouble}")).collect();
            Failure::unreachable(format!("no manager could be asked:{list}"))
        }
    }
}

/// Who asks: the certificate says it; without one, the login name does.
pub(super) fn caller() -> Option<Caller> {
    let names = ["SUDO_USER", "USER", "LOGNAME"];
    let login = names.iter().find_map(|name| std::env::var(name).ok().filter(|n| !n.is_empty()));
    let login = login.unwrap_or_else(input::user_name);
    Some(Caller { login, format: FORMAT, ..Caller::default() })
}

/// Reads a document.
pub(super) fn read<T: DeserializeOwned>(document: &Document) -> Result<T, Failure> {
    let wrong = |why: String| {
        Failure::refused(format!(
            "this command cannot read the managers' answer ({why}). Use the same version of conclave \
             as the managers"
        ))
    };
    if document.format != FORMAT {
        return Err(wrong(format!("it has format {}, not {FORMAT}", document.format)));
    }
    serde_json::from_slice(document.json.as_bytes()).map_err(|error| wrong(error.to_string()))
}

/// Prints a document's own text, for `-o json`.
pub(super) fn print_json(document: &Document) {
    let value: Result<serde_json::Value, _> = serde_json::from_str(&document.json);
    match value {
        Ok(value) => println!("{}", safe_lines(&format!("{value:#}"))),
        Err(_) => println!("{}", safe_lines(&document.json)),
    }
}

fn unreadable(error: crate::tls::TlsError) -> Failure {
    let is_denied = matches!(&error, crate::tls::TlsError::Io { cause, .. } if cause.kind() == std::io::ErrorKind::PermissionDenied);
    let advice = if is_denied {
        "\nRun the command with sudo. Or get your own certificate with conclave tls add --operator NAME, and pass --cert and --key."
    } else {
        ""
    };
    Failure::usage(format!("{error}{advice}"))
}
