//! Scripts of the operators' own, run on this manager's host as this manager's user.
//!
//! ```text
//!   definition says: hook notify, on published  -->  DIR/notify, an executable file of this host
//!   told by environment: CONCLAVE_EVENT, _CLUSTER, _CALL, _OLD_HOST, _NEW_HOST, ...
//!   written for MHA: by MHA's arguments, too (mha.rs); passwords pass through loader.rs
//!   heard: exit status 0 is success; each line goes to the log, and the last ones are kept
//! ```
//! Its whole process group is killed at its deadline, and when nobody hears it out any more: another
//! leader may be calling it by now.

mod agent_tool;
mod alert;
mod fence_agent;
mod loader;
mod mask;
mod mha;
pub(crate) mod orchestrator;
mod voice;

pub(crate) use agent_tool::run_as_agent_tool;
pub(crate) use loader::restored;
pub use mha::Mail;
pub use voice::OUTPUT as SCRIPT_OUTPUT;

use std::{
    collections::BTreeMap,
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    process::{ExitStatus, Stdio},
    sync::Arc,
};

use conclave_core::{
    model::{
        ClusterDefinition, ClusterName, HookDefinition, HookEvent, MailDefinition, MhaHook,
        MhaScript, Millis, Mono, PingType, ServerDefinition, hook::ping_word,
    },
    ports::{Clock, HookEnd, HookOrder, Hooks, Place, PortError, Trouble},
};
use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use secrecy::{ExposeSecret, SecretString};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::unix::pipe,
    process::{Child, Command},
    time::timeout,
};
use voice::Voice;

use super::{
    mail::{Letter, Post},
    secrets::Secrets,
};
use crate::clock::SystemClock;

/// Exit status of MHA's scripts: it did not work, and that holds nothing up.
const GO_ON: i32 = 10;

/// The value of `PATH` for a script that does not get this process's environment.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Lines before the last one that the error of a failed script quotes. The log has all of them.
const QUOTED_LINES: usize = 10;

/// Tells what `report_script`, or a mail, is to say of an attempt.
pub type Reporter = Arc<dyn Fn(&HookOrder) -> Mail + Send + Sync>;

/// Returns the variables of a call that come from the record of its attempt.
pub(crate) type Variables = Arc<dyn Fn(&HookOrder) -> Vec<(String, String)> + Send + Sync>;

/// [`Hooks`] for real scripts.
#[derive(Clone)]
pub struct HookPort {
    dir: PathBuf,
    commands: BTreeMap<String, String>,
    secrets: Arc<Secrets>,
    reporter: Reporter,
    post: Post,
    variables: Variables,
    /// Scripts get this process's environment, too.
    shares_environment: bool,
}

impl HookPort {
    /// Scripts are looked for in that directory, and nowhere else.
    pub fn new(dir: PathBuf, secrets: Arc<Secrets>, reporter: Reporter) -> Self {
        Self {
            dir,
            commands: BTreeMap::new(),
            secrets,
            reporter,
            post: Post::default(),
            variables: Arc::new(|_| Vec::new()),
            shares_environment: false,
        }
    }

    /// Hooks that were not written for MHA also get these variables.
    pub(crate) fn with_variables(self, variables: Variables) -> Self {
        Self { variables, ..self }
    }

    /// These names are texts for a shell instead, from a file of this host.
    #[must_use]
    pub fn with_commands(self, commands: BTreeMap<String, String>) -> Self {
        Self { commands, ..self }
    }

    /// Scripts get the environment of whoever started this process, as those of MHA's manager do.
    #[must_use]
    pub fn with_environment(self) -> Self {
        Self { shares_environment: true, ..self }
    }

    /// Whether there is something of that name that can be run.
    ///
    /// # Errors
    /// Why not, and what to do.
    pub fn find(&self, name: &str) -> Result<(), String> {
        match self.commands.contains_key(name) {
            true => Ok(()),
            false => check(&self.dir.join(name)),
        }
    }

    /// Why a hook cannot get its passwords; `None`: it can, or it gets none.
    pub fn exposure(&self, hook: &HookDefinition) -> Option<String> {
        hook.mha.filter(|mha| mha.needs_loader)?;
        let loader::Unloadable(program) = self.launch(&hook.name).err()?;
        Some(format!(
            "{program} would show the managers' MySQL password in the process list, because it is \
             not known to be a Perl or shell script. Let it read CONCLAVE_PASSWORD, and set password = \
             \"environment\" in its [[hook]]; or accept that with password = \"argument\". In MHA's \
             file, the parameter is script_password"
        ))
    }

    fn launch(&self, name: &str) -> Result<loader::Launch, loader::Unloadable> {
        let path = std::env::var("PATH").ok().filter(|_| self.shares_environment);
        let path = path.as_deref().unwrap_or(PATH);
        match self.commands.get(name) {
            Some(text) => loader::of_text(text, path),
            None => loader::of_file(&self.dir.join(name), path),
        }
    }

    /// Takes the passwords off the command line, unless the hook has no loader and may show them.
    fn conceal(&self, name: &str, hook: MhaHook, told: &mut Told) {
        let mut arguments = told.arguments.clone();
        let passwords = loader::hide(&mut arguments);
        if passwords.is_empty() {
            return;
        }
        match self.launch(name) {
            Ok(launch) => {
                told.environment.extend(passwords.into_iter().chain(launch.environment));
                (told.arguments, told.loader) = (arguments, Some(launch.text));
            }
            // Status has reported this hook. It may still move its address without a password.
            Err(_) if hook.needs_loader => {
                tracing::warn!("hook {name} has no loader, so it gets no password");
                told.arguments.retain(|argument| passwords.iter().all(|it| it.1 != *argument));
            }
            Err(_) => {}
        }
    }

    /// Whether a script could be called now, by its own word if it was written for MHA and has one.
    ///
    /// # Errors
    /// Why not; one sentence.
    pub async fn try_out(
        &self,
        hook: &HookDefinition,
        primary: Option<&Place>,
    ) -> Result<(), String> {
        self.find(&hook.name)?;
        self.exposure(hook).map_or(Ok(()), Err)?;
        let has_word = |script: &MhaScript| match script {
            MhaScript::MasterIpFailover | MhaScript::Shutdown => true,
            MhaScript::MasterIpOnlineChange | MhaScript::Report | MhaScript::SecondaryCheck => {
                false
            }
        };
        let script = hook.mha.map(|mha| mha.script).filter(has_word);
        let Some((script, primary)) = script.zip(primary) else { return Ok(()) };
        let deadline = SystemClock.now().plus(hook.deadline_ms);
        let answer = self.status(hook, script, primary, deadline).await;
        answer.map(drop).map_err(|error| error.to_string())
    }

    /// Whether mail about a cluster could be sent now, if it is to be.
    ///
    /// # Errors
    /// Why not; one sentence.
    pub async fn try_mail(&self, definition: &ClusterDefinition) -> Result<(), String> {
        let Some(mail) = &definition.mail else { return Ok(()) };
        self.post.try_out(mail, self.mail_password(&definition.name, mail).as_ref()).await
    }

    fn mail_password(&self, cluster: &ClusterName, mail: &MailDefinition) -> Option<SecretString> {
        self.secrets.smtp_password(cluster, mail.user.as_ref()?)
    }

    /// Sends the report of an attempt.
    async fn mail(
        &self,
        order: &HookOrder,
        mail: &MailDefinition,
        deadline: Mono,
    ) -> Result<HookEnd, PortError> {
        let Mail { subject, body, .. } = (self.reporter)(order);
        // Other groups may look after a cluster of the same name.
        let old = order.old.as_ref().map(|old| &old.server);
        let at = old.map(|old| format!(".{}.{}", old.host, old.port));
        let id = format!("{}-{}{}", order.cluster, order.step, at.unwrap_or_default());
        let letter = Letter { id, subject, body };
        let password = self.mail_password(&order.cluster, mail);
        let text = self.post.send(mail, password.as_ref(), &letter, deadline).await?;
        Ok(HookEnd { status: 0, text })
    }

    /// Asks a script of MHA's whether it would work (`--command=status`).
    ///
    /// # Errors
    /// As for a call.
    pub async fn status(
        &self,
        hook: &HookDefinition,
        script: MhaScript,
        primary: &Place,
        deadline: Mono,
    ) -> Result<HookEnd, PortError> {
        let arguments = mha::status(script, &self.party(primary).await);
        let environment = whose(&primary.server, &primary.server).into();
        let told =
            Told { arguments, environment, secrets: self.passwords(primary), ..Told::default() };
        let label = format!("hook {} (status)", hook.name);
        let subject = "the call with --command=status".into();
        let run = Run { subject, ..Run::new(&hook.name, label, hook.deadline_ms) };
        self.run(&run, &told, deadline).await.and_then(|end| succeed(&run, end, &[0]))
    }

    /// Asks a script of MHA's whether the primary can be reached from elsewhere: 0 is no, 3 is yes, and
    /// everything else that nobody knows.
    ///
    /// # Errors
    /// It could not be run, or did not end.
    pub async fn secondary_check(
        &self,
        hook: &HookDefinition,
        primary: &Place,
        ping: PingType,
        deadline: Mono,
    ) -> Result<i32, PortError> {
        let ping = ping_word(ping);
        let hides = hook.mha.is_some_and(|mha| mha.hides_passwords);
        let party = self.party(primary).await;
        let mut environment: Vec<_> = whose(&primary.server, &primary.server).into();
        if hides {
            environment.extend(secret_environment(&party, None));
        }
        let mut told = Told {
            arguments: mha::secondary_check(&party, hides, ping),
            environment,
            secrets: self.passwords(primary),
            ..Told::default()
        };
        if let Some(mha) = hook.mha {
            self.conceal(&hook.name, mha, &mut told);
        }
        let label = format!("hook {}", hook.name);
        let run = Run::new(&hook.name, label, hook.deadline_ms);
        let end = self.run(&run, &told, deadline).await?;
        Ok(end.status.code().unwrap_or(-1))
    }

    /// The passwords of the managers' account and of the replication account on a server.
    fn passwords(&self, place: &Place) -> Vec<SecretString> {
        let link = self.secrets.mysql_password(&place.cluster, &place.server.replication_account);
        self.secrets.admin_password(place).into_iter().chain(link).collect()
    }

    async fn party(&self, place: &Place) -> mha::Party {
        mha::Party::of(place, self.secrets.admin_password(place)).await
    }

    /// Everything a call of an attempt tells the script.
    async fn told(&self, order: &HookOrder) -> Told {
        // A script may read passwords from files of its own, so they are hidden whether or not it is told them.
        let secrets =
            order.old.iter().chain(&order.new).flat_map(|place| self.passwords(place)).collect();
        let mut out = Told { environment: environment(order), secrets, ..Told::default() };
        let Some(hook) = order.call.mha else {
            out.environment.extend((self.variables)(order));
            return out;
        };
        let Some(old) = order.old.as_ref().or(order.new.as_ref()) else { return out };
        let is_start = matches!(order.call.event, HookEvent::Promoting | HookEvent::Undone);
        let is_of_new = is_start && hook.script.moves_address();
        let called_for = order.new.as_ref().filter(|_| is_of_new).unwrap_or(old);
        out.environment.extend(whose(&called_for.server, &old.server));
        let old = self.party(old).await;
        let new = match &order.new {
            Some(new) => Some(self.party(new).await),
            None => None,
        };
        if hook.hides_passwords {
            out.environment.extend(secret_environment(&old, new.as_ref()));
        }

        let call = mha::Call {
            hook,
            event: order.call.event,
            is_greeted: order.call.event == HookEvent::Opened && old.greets().await,
            old,
            new,
            old_follows: order.call.old_follows,
            mail: match hook.script {
                MhaScript::Report => (self.reporter)(order),
                MhaScript::MasterIpFailover
                | MhaScript::MasterIpOnlineChange
                | MhaScript::Shutdown
                | MhaScript::SecondaryCheck => Mail::default(),
            },
        };
        out.arguments = call.arguments();
        self.conceal(&order.call.name, hook, &mut out);
        out
    }

    /// Runs something to its end, whatever that is.
    async fn run(&self, run: &Run<'_>, told: &Told, deadline: Mono) -> Result<End, PortError> {
        let Run { label, subject, .. } = run;
        let local = |why: String| PortError::not_done(Trouble::Local, format!("{subject}: {why}"));
        let mut command = self.command(run, told.loader.as_deref()).map_err(local)?;
        command.args(&told.arguments);
        if !self.shares_environment {
            command.env_clear().env("PATH", PATH);
        }
        command.envs(told.environment.iter().cloned());
        command.stdin(if told.input.is_some() { Stdio::piped() } else { Stdio::null() });
        if !run.is_quiet {
            tracing::info!("{label} begins");
        }
        let (heard, pipe) = pipe().map_err(|error| local(error.to_string()))?;
        let mut child = spawn(command, pipe).map_err(|error| local(error.to_string()))?;
        let mut group = Group(child.id().map(|id| Pid::from_raw(id.cast_signed())));
        let mut voice = Voice::new(label, &told.secrets);
        voice.is_quiet = run.is_quiet;
        let talk = async {
            if let Some((mut stdin, input)) = child.stdin.take().zip(told.input.as_ref()) {
                // The exit status reports a program that ends before it has read its input.
                let _ = stdin.write_all(input.expose_secret().as_bytes()).await;
            }
            hear(&mut child, heard, &mut voice).await
        };
        let ended = timeout(SystemClock.left(deadline), talk).await;
        match ended {
            // What it left running is its own affair.
            Ok(_) => group.0 = None,
            Err(_) => {
                drop(group);
                let _ = child.wait().await;
            }
        }
        let text = voice.finish();
        match ended {
            Ok(Ok(status)) => {
                if !run.is_quiet {
                    tracing::info!("{label} ended: {status}");
                }
                Ok(End { status, text })
            }
            Ok(Err(error)) => {
                Err(PortError::unknown(Trouble::Local, format!("{subject}: {error}")))
            }
            Err(_) => {
                let limit = run.limit.0;
                let why =
                    format!("{subject}: killed at its deadline of {limit} ms{}", quoted(&text));
                Err(PortError::unknown(Trouble::Silent, why))
            }
        }
    }

    /// What is run for that name, without arguments.
    fn command(&self, run: &Run<'_>, loader: Option<&str>) -> Result<Command, String> {
        let name = run.name;
        let shell = |text: &str| {
            let mut command = Command::new("/bin/sh");
            command.args(["-c", text, name]);
            command
        };
        if let Some(text) = self.commands.get(name) {
            return Ok(shell(loader.unwrap_or(text)));
        }
        let path = run.program.clone().unwrap_or_else(|| self.dir.join(name));
        check(&path)?;
        let mut command = loader.map_or_else(|| Command::new(path), shell);
        command.current_dir("/");
        Ok(command)
    }
}

impl Hooks for HookPort {
    async fn call(&self, order: &HookOrder, deadline: Mono) -> Result<HookEnd, PortError> {
        if let Some(agent) = &order.call.fence_agent {
            return self.power_off(order, agent, deadline).await;
        }
        if let Some(mail) = &order.call.mail {
            return self.mail(order, mail, deadline).await;
        }
        let (name, event) = (order.call.name.as_str(), order.call.event.as_str());
        let (cluster, step) = (&order.cluster, order.step);
        let label = format!("{cluster} step {step}: hook {name} on {event}");
        let run = Run::new(name, label, order.call.deadline_ms);
        let told = self.told(order).await;
        let good: &[i32] = match order.call.mha.map(|mha| mha.script) {
            Some(
                MhaScript::MasterIpFailover | MhaScript::MasterIpOnlineChange | MhaScript::Shutdown,
            ) => &[0, GO_ON],
            Some(MhaScript::Report | MhaScript::SecondaryCheck) | None => &[0],
        };
        self.run(&run, &told, deadline).await.and_then(|end| succeed(&run, end, good))
    }

    async fn rebuild(
        &self,
        name: &str,
        (donor, to): (&Place, &Place),
        token: conclave_core::model::Token,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let mut environment = vec![
            ("CONCLAVE_EVENT".to_owned(), "rebuild".to_owned()),
            ("CONCLAVE_CLUSTER".to_owned(), to.cluster.to_string()),
            ("CONCLAVE_TOKEN".to_owned(), token.to_string()),
        ];
        for (role, server) in [("SERVER", &to.server), ("DONOR", &donor.server)] {
            let values = [
                ("", server.name.to_string()),
                ("_HOST", server.host.clone()),
                ("_PORT", server.port.to_string()),
                ("_DATA_DIR", server.data_dir.clone()),
            ];
            environment
                .extend(values.map(|(part, value)| (format!("CONCLAVE_{role}{part}"), value)));
        }
        let told = Told {
            environment,
            secrets: [self.passwords(donor), self.passwords(to)].concat(),
            ..Told::default()
        };
        let run = Run::new(
            name,
            format!("{}: hook {name} for {}", to.cluster, to.server.name),
            Millis(conclave_core::step::copy::LONGEST.0 / 1000),
        );
        self.run(&run, &told, deadline).await.and_then(|end| succeed(&run, end, &[0])).map(drop)
    }
}

/// What is run, and how it is called in sentences.
struct Run<'a> {
    name: &'a str,
    /// The call's name in the log.
    label: String,
    /// The call's name in an error.
    subject: String,
    /// How long it may take, for a sentence.
    limit: Millis,
    /// The program; `None`: the file of that name in the hooks directory.
    program: Option<PathBuf>,
    /// The call is a routine check, and writes nothing to the log.
    is_quiet: bool,
}

impl<'a> Run<'a> {
    fn new(name: &'a str, label: String, limit: Millis) -> Self {
        Self { name, subject: label.clone(), label, limit, program: None, is_quiet: false }
    }
}

/// What a script is told.
#[derive(Default)]
struct Told {
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// The text for its standard input.
    input: Option<SecretString>,
    /// What must not be seen in anything it prints.
    secrets: Vec<SecretString>,
    /// The shell text that starts it through its loader.
    loader: Option<String>,
    /// A directory with secrets, which is deleted after the call.
    private_dir: Option<tempfile::TempDir>,
}

/// How it ended.
struct End {
    status: ExitStatus,
    text: String,
}

fn succeed(run: &Run<'_>, end: End, good: &[i32]) -> Result<HookEnd, PortError> {
    match end.status.code().filter(|code| good.contains(code)) {
        Some(code) => Ok(HookEnd { status: u8::try_from(code).unwrap_or(u8::MAX), text: end.text }),
        None => {
            let why = format!("{}: {}{}", run.subject, end.status, quoted(&end.text));
            Err(PortError::not_done(Trouble::Answered, why))
        }
    }
}

/// A script and its children, which end with this.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        // It may be gone by itself in this very moment.
        let _ = self.0.map(|group| killpg(group, Signal::SIGKILL));
    }
}

/// The end of a script's output, for an error of one line.
fn quoted(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    let Some((last, before)) = lines.split_last() else { return String::new() };
    let before = before[before.len().saturating_sub(QUOTED_LINES)..].iter();
    let before: String = before
        .map(|line| format!("; it printed: {}", line.chars().take(200).collect::<String>()))
        .collect();
    format!("{before}; it printed last: {last}")
}

/// A file that anybody on the host could have written is not run.
fn check(path: &Path) -> Result<(), String> {
    let meta = path.metadata().map_err(|error| {
        let shown = path.display();
        format!(
            "{shown}: {error}; every manager needs an executable file of that name in its hooks_dir"
        )
    })?;
    let mode = meta.permissions().mode();
    let me = nix::unistd::geteuid().as_raw();
    let path = path.display();
    match () {
        () if !meta.is_file() => Err(format!("{path}: this is not a file")),
        () if mode & 0o111 == 0 => Err(format!("{path}: it is not executable: chmod 755")),
        () if mode & 0o002 != 0 => Err(format!("{path}: it is world-writable: chmod o-w")),
        () if meta.uid() != 0 && meta.uid() != me => Err(format!(
            "{path}: it belongs to user {}, but must belong to root or user {me}",
            meta.uid()
        )),
        () => Ok(()),
    }
}

/// One pipe for both outputs, so that lines stay in their order.
fn pipe() -> io::Result<(pipe::Receiver, io::PipeWriter)> {
    let (reader, writer) = io::pipe()?;
    Ok((pipe::Receiver::from_owned_fd(reader.into())?, writer))
}

fn spawn(mut command: Command, pipe: io::PipeWriter) -> io::Result<Child> {
    command.stdout(pipe.try_clone()?).stderr(pipe);
    command.process_group(0).kill_on_drop(true).spawn()
}

/// Hears the script until it ends. What it left running may hold the pipe open for longer.
async fn hear(
    child: &mut Child,
    mut heard: pipe::Receiver,
    voice: &mut Voice<'_>,
) -> io::Result<ExitStatus> {
    let mut chunk = [0; 4096];
    let status = loop {
        tokio::select! {
            biased;
            read = heard.read(&mut chunk) => match read? {
                0 => break child.wait().await?,
                n => voice.hear(&chunk[..n]),
            },
            status = child.wait() => break status?,
        }
    };
    while let Ok(n @ 1..) = heard.try_read(&mut chunk) {
        voice.hear(&chunk[..n]);
    }
    Ok(status)
}

/// Everything a script is told. Nothing of this manager's own environment, which may hold secrets.
fn environment(order: &HookOrder) -> Vec<(String, String)> {
    let call = &order.call;
    let mut out = Vec::new();
    let mut tell = |name: &str, value: String| out.push((format!("CONCLAVE_{name}"), value));
    tell("EVENT", call.event.as_str().into());
    tell("CLUSTER", order.cluster.to_string());
    tell("FAILOVER", format!("{}-{}", order.cluster, order.token.epoch));
    tell("CALL", format!("{}:{}", order.cluster, order.step));
    tell("REPEATS", order.repeats.to_string());
    tell("TOKEN", order.token.to_string());
    tell("OLD_PRIMARY", call.old.to_string());
    tell("NOTE", call.note.clone());
    call.new.iter().for_each(|new| tell("NEW_PRIMARY", new.to_string()));
    for (which, place) in [("OLD", &order.old), ("NEW", &order.new)] {
        let Some(Place { server, .. }) = place else { continue };
        tell(&format!("{which}_HOST"), server.host.clone());
        tell(&format!("{which}_PORT"), server.port.to_string());
        tell(&format!("{which}_RACK"), server.rack.clone());
    }
    out
}

/// For scripts of MHA's that differ between servers: the one that it is called for, and the old primary.
fn whose(called_for: &ServerDefinition, old: &ServerDefinition) -> [(String, String); 2] {
    [("CONCLAVE_SERVER", called_for), ("CONCLAVE_OLD_PRIMARY", old)]
        .map(|(name, server)| (name.to_owned(), server.name.to_string()))
}

/// Passwords of the managers' accounts, for scripts that are not told them by arguments: that of the new
/// primary, if there is one, and always that of the old one.
fn secret_environment(old: &mha::Party, new: Option<&mha::Party>) -> Vec<(String, String)> {
    let parties =
        [("CONCLAVE_PASSWORD", new.unwrap_or(old)), ("CONCLAVE_OLD_PASSWORD", old)].into_iter();
    let tell = |(name, party): (&str, &mha::Party)| {
        Some((name.to_owned(), party.password.as_ref()?.expose_secret().to_owned()))
    };
    parties.filter_map(tell).collect()
}

#[cfg(test)]
#[path = "hook_tests.rs"]
mod tests;
