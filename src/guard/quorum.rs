//! The guard of one server in `quorum` mode. It asks the managers, probes the server, and does what [`Watcher`] decides.

use std::time::Duration;

use conclave_core::{
    guard::{
        Deed,
        quorum::{Action, Probe, Watcher},
    },
    model::{Backing, Charge, Family, Guard, ServerFacts},
    ports::{Clock, Session, SqlAction},
    state::Word,
    step::goal::keep_out,
};
use tokio::time::{Instant, timeout};

use super::{
    Settings, Stop,
    charge::{Post, act},
    memory::Memory,
    said, sockets,
};
use crate::{adapters::mysql::MysqlSession, clock::SystemClock};

/// The pause between two rounds while the managers answer. It is shorter than the shortest lease.
const CALM: Duration = Duration::from_secs(2);
/// The same at any other time.
const BRISK: Duration = Duration::from_millis(500);
/// The limit for one manager's answer.
const ANSWER: Duration = Duration::from_millis(1500);
/// The limit for a probe, and for each part of an action.
const LIMIT: Duration = Duration::from_secs(3);
/// The pause between two probes that only keep the connection open. Waiting commits could leave no room for a new one.
const KEEP_ALIVE: Duration = Duration::from_secs(20);

/// The connection to the guard's server, with the facts of its last probe.
struct Line {
    post: Post,
    session: MysqlSession,
    facts: ServerFacts,
}

/// Guards until the process must stop, or until the managers report another mode. It changes nothing when it ends.
pub(super) async fn run(settings: &Settings, mut stop: Stop) -> anyhow::Result<()> {
    let mut memory = Memory::load(&settings.memory)?;
    let mut watcher = Watcher::new(SystemClock.now(), memory.marks());
    let (mut line, mut probed_at, mut heard, mut trouble) = (None, None::<Instant>, None, None);
    let mut saved = None;
    let mut save = |memory: &Memory| {
        // A full disk must not keep the guard from acting.
        if saved.as_ref() != Some(memory) {
            memory.save(&settings.memory).unwrap_or_else(|error| tracing::error!("{error:#}"));
            saved = Some(memory.clone());
        }
    };
    while !*stop.borrow() {
        let answer = settings.group.ask(&report(settings, &memory), false, None, ANSWER).await;
        let word = answer.as_ref().ok().map(|it| it.word);
        match &answer {
            _ if heard.replace(word) == Some(word) => {}
            Ok(answer) => tracing::info!("the managers answered: {}", said(answer.word)),
            Err(why) => tracing::warn!("no majority of the managers answers: {why}"),
        }
        watcher.hear(SystemClock.now(), answer.as_ref().ok().map(|it| (it.word, it.may_be_open)));
        if let Some(charge) = answer.ok().and_then(|it| it.charge) {
            memory.charge = Some(*charge);
        }
        let Some(charge) = memory.charge.clone() else { return Ok(()) };

        if !watcher.is_calm() || probed_at.is_none_or(|at| at.elapsed() >= KEEP_ALIVE) {
            probed_at = Some(Instant::now());
            let probe = probe(settings, &charge, &mut line).await;
            let why = probe.as_ref().err().cloned();
            if let Some(why) = why.as_ref().filter(|_| trouble.is_none()) {
                tracing::warn!("local server: {why}");
            }
            trouble = why;
            let action = watcher.next(SystemClock.now(), probe.ok());
            // The connection ends with the action, and so does any lock that the action has taken.
            if let Some((action, line)) = action.and_then(|it| Some((it, line.take()?))) {
                memory.set_marks(watcher.marks);
                save(&memory);
                let done = perform(action, line).await;
                if let Err(why) = &done {
                    tracing::warn!("local server: {why}");
                }
                watcher.end(action, done.is_ok());
            }
        }
        memory.set_marks(watcher.marks);
        if settings.group.is_of_host() && word == Some(Word::Unwanted) && !memory.has_acted {
            return memory.forget(&settings.memory);
        }
        save(&memory);
        if !charge.keeps_waits && !settings.group.is_of_host() {
            return Ok(());
        }
        drop(timeout(if watcher.is_calm() { CALM } else { BRISK }, stop.changed()).await);
    }
    // The managers need the record of a guard that has closed the primary.
    if !settings.group.is_of_host() && !memory.has_closed {
        drop(settings.group.ask(&report(settings, &memory), true, None, ANSWER).await);
    }
    Memory::after(&memory)?.save(&settings.memory)
}

fn report(settings: &Settings, memory: &Memory) -> Guard {
    Guard {
        run: memory.run.clone(),
        lease: settings.lease,
        backing: Backing::Nothing { why: "its guard uses no watchdog in quorum mode".into() },
        has_closed: memory.has_closed,
        keeps_waits: true,
    }
}

/// After a failure, `line` is empty.
async fn probe(
    settings: &Settings,
    charge: &Charge,
    line: &mut Option<Line>,
) -> Result<Probe, String> {
    let deadline = SystemClock.after(LIMIT);
    let (post, mut session, facts) = match line.take().filter(|it| it.post.charge == *charge) {
        Some(Line { post, mut session, .. }) => {
            let facts = session.look(deadline).await.map_err(|error| error.to_string())?;
            (post, session, facts)
        }
        None => {
            let post = Post { mysql: (settings.mysql)()?, charge: charge.clone(), limit: LIMIT };
            let (session, facts) = post.attend(deadline).await?;
            (post, session, facts)
        }
    };
    let peers = session.dump_ports(&charge.ackers, deadline).await;
    let dumps = sockets::dumps(charge.server.port, &peers.map_err(|error| error.to_string())?);
    let probe = Probe::of(&facts, dumps);
    *line = Some(Line { post, session, facts });
    Ok(probe)
}

async fn perform(action: Action, line: Line) -> Result<(), String> {
    let Line { mut post, mut session, facts } = line;
    let (name, is_mariadb) = (post.charge.server.name.clone(), facts.family() == Family::MariaDb);
    let deadline = || SystemClock.after(LIMIT);
    match action {
        Action::Close => {
            tracing::warn!(
                "{name} lacks both the managers and its ackers, so the guard drops its VIPs and its clients"
            );
            let are_dropped = post.drop_addresses().await;
            if let Some(action) = keep_out(&facts).filter(|_| !facts.has_offline_mode()) {
                act(&mut session, &action, deadline()).await?;
            }
            if is_mariadb {
                let refused = session.refuse_logins(Some(&post.charge.ackers), deadline()).await;
                refused.map_err(|error| error.to_string())?;
            }
            act(&mut session, &SqlAction::CutClients, deadline()).await?;
            are_dropped.then_some(()).ok_or_else(|| "a VIP is still on this host".into())
        }
        Action::Kill => {
            tracing::warn!(
                "{name} lacks both the managers and its ackers, and only SIGKILL disconnects its clients safely"
            );
            // A held unit would keep a server down that is still the primary.
            post.charge.server.service = None;
            post.drop_addresses().await;
            post.perform(Deed::Kill).await.map(drop)
        }
        Action::Undo { takes_vip } => {
            if is_mariadb {
                session.refuse_logins(None, deadline()).await.map_err(|error| error.to_string())?;
            } else if facts.offline && facts.read_only {
                act(&mut session, &SqlAction::SetOffline { on: false }, deadline()).await?;
            }
            if takes_vip {
                post.perform(Deed::Publish).await?;
            }
            tracing::info!("the guard lets clients use {name} again");
            Ok(())
        }
    }
}
