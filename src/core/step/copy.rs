//! Puts a copy of a donor beside a server's data, lets the two change places, and starts mysqld (docs/internals/copy.md).

use std::collections::BTreeSet;

use super::host;
use crate::{
    decide::{StepOrder, rules::server::copy::only_on_request},
    model::{Copier, Micros, OldData},
    ports::{
        Certainty, Clock, CopyCommand, Mysql, Place, PortError, Ports, Remote, RemoteCommand,
        Trouble,
    },
};

/// The longest time for copying a server. A new leader starts the copy again.
pub const LONGEST: Micros = Micros(86_400_000_000);

/// The pause between two looks at a starting mysqld.
const LOOK: Micros = Micros(500_000);

/// The time in which a supervisor that the managers do not know may restart mysqld.
const SUPERVISOR: Micros = Micros(5_000_000);

/// A start has failed if no mysqld has run for so long, or if so many processes have come and gone.
const ABSENCE: Micros = Micros(10_000_000);
const PROCESSES: usize = 3;

/// Why there is no copy.
pub(super) enum Failure {
    /// The host has no place for both the old data and a copy, for this reason.
    CannotKeep(String),
    Port(PortError),
}

impl From<PortError> for Failure {
    fn from(error: PortError) -> Self {
        Self::Port(error)
    }
}

impl Failure {
    /// The errors with which the clone plugin rejects its folder: it cannot create it, a tablespace exists
    /// already, or the disk is too small. The donor's errors come as error 3862.
    pub(super) fn of_clone(error: PortError) -> Self {
        let code = error.why.split_once("error ").and_then(|it| it.1.get(..4)?.parse().ok());
        match code {
            Some(1006 | 1086 | 3632 | 3873) => Self::CannotKeep(error.why),
            Some(_) | None => Self::Port(error),
        }
    }

    pub(super) fn sentence(&self, order: &StepOrder) -> String {
        let Place { cluster, server, .. } = &order.place;
        match self {
            Self::CannotKeep(why) if order.step_options.copier == Copier::Backup => {
                format!("mariadb-backup needs a place beside the data of {}: {why}", server.name)
            }
            Self::CannotKeep(why) => only_on_request(cluster, &server.name, why),
            Self::Port(error) => error.to_string(),
        }
    }
}

async fn on_host<P: Ports>(
    ports: &P,
    order: &StepOrder,
    command: CopyCommand,
) -> Result<String, PortError> {
    let limit = match command {
        CopyCommand::Keep { .. } | CopyCommand::Seal { .. } => LONGEST,
        CopyCommand::Look => order.deadline,
        _ => host::SAVE,
    };
    let data_dir = order.place.server.data_dir.clone();
    let command = RemoteCommand::Copy { uuid: order.uuid.clone(), data_dir, command };
    ports.remote().run(&order.place, order.token, &command, ports.clock().now().plus(limit)).await
}

fn after<'a>(said: &'a str, word: &str) -> Option<&'a str> {
    said.lines().find_map(|it| it.strip_prefix(word))
}

fn accepted(said: String) -> Result<String, Failure> {
    match after(&said, CopyCommand::CANNOT_KEEP) {
        Some(why) => Err(Failure::CannotKeep(why.into())),
        None => Ok(said),
    }
}

fn run_of(order: &StepOrder) -> String {
    order.token.to_string()
}

/// The folder for the copy. `None`: the host has kept the old data for an earlier run of the hook.
pub(super) async fn prepare<P: Ports>(
    ports: &P,
    order: &StepOrder,
) -> Result<Option<String>, Failure> {
    if order.is_on_other_host {
        return Err(Failure::CannotKeep("its ssh login leads to another host".into()));
    }
    let deadline = ports.clock().now().plus(order.deadline);
    let command = CopyCommand::Prepare {
        run: run_of(order),
        copier: order.step_options.copier.clone(),
        variables: ports.mysql().file_variables(&order.place, deadline).await?,
        bytes: order.step_options.donor_bytes,
        repeats: order.step_options.has_run_hook,
    };
    let said = accepted(on_host(ports, order, command).await?)?;
    match after(&said, CopyCommand::INTO) {
        Some(folder) => Ok(Some(folder.into())),
        None if said.contains(CopyCommand::IS_KEPT) => Ok(None),
        None => {
            let why = format!("the host has named no folder for the copy: {said}");
            Err(PortError::not_done(Trouble::Answered, why).into())
        }
    }
}

/// A hook writes into the data directory, so the old data is copied aside first.
pub(super) async fn keep<P: Ports>(ports: &P, order: &StepOrder) -> Result<(), Failure> {
    let command = CopyCommand::Keep { run: run_of(order) };
    accepted(on_host(ports, order, command).await?).map(drop)
}

pub(super) async fn seal<P: Ports>(ports: &P, order: &StepOrder) -> Result<(), Failure> {
    let command = CopyCommand::Seal { run: run_of(order) };
    accepted(on_host(ports, order, command).await?).map(drop)
}

/// Frees the room of a copy that will not be used. Otherwise the next copy does that.
pub(super) async fn discard<P: Ports>(ports: &P, order: &StepOrder) {
    drop(on_host(ports, order, CopyCommand::Discard).await);
}

/// Tells the host that the rebuild is over, in case the run that has started mysqld could not.
pub(super) async fn conclude<P: Ports>(ports: &P, order: &StepOrder) {
    if order.step_options.old_data != OldData::Overwritten {
        drop(on_host(ports, order, CopyCommand::Confirm).await);
    }
}

/// Keeps the server's unit down, if it has one.
async fn hold<P: Ports>(ports: &P, order: &StepOrder) -> Result<(), PortError> {
    if order.place.server.service.is_some() {
        let (fence, deadline) = (host::fence(order, vec![]), ports.clock().now().plus(host::SAVE));
        ports.remote().run(&order.place, order.token, &fence, deadline).await?;
    }
    Ok(())
}

/// Puts the copy in place, and waits until mysqld answers on it.
pub(super) async fn swap<P: Ports>(ports: &P, order: &StepOrder) -> Result<(), PortError> {
    hold(ports, order).await?;
    on_host(ports, order, CopyCommand::Swap { run: run_of(order) }).await?;
    if !start_or_swap_back(ports, order).await? {
        // No step watches a start by hand, so it is never undone.
        on_host(ports, order, CopyCommand::Confirm).await?;
    }
    Ok(())
}

/// Starts a server whose rebuild was interrupted, at whatever point.
pub(super) async fn resume<P: Ports>(ports: &P, order: &StepOrder) -> Result<(), PortError> {
    on_host(ports, order, CopyCommand::Resume).await?;
    let why = format!("the managers know no service of the server; {}", CopyCommand::BY_HAND);
    let is_started = start_or_swap_back(ports, order).await?;
    is_started.then_some(()).ok_or_else(|| PortError::not_done(Trouble::Answered, why))
}

/// `false`: nothing has tried to start mysqld.
async fn start_or_swap_back<P: Ports>(ports: &P, order: &StepOrder) -> Result<bool, PortError> {
    let why = match start(ports, order).await? {
        Start::Answers => return on_host(ports, order, CopyCommand::Confirm).await.map(|_| true),
        Start::Failed { is_on_copy: true } => {
            // The swap itself stops a mysqld that the fence has missed.
            drop(hold(ports, order).await);
            let why = on_host(ports, order, CopyCommand::SwapBack).await?;
            start(ports, order).await?;
            why
        }
        Start::Failed { is_on_copy: false } => "mysqld does not start; see its error log".into(),
        Start::NotTried => return Ok(false),
    };
    Err(PortError::not_done(Trouble::Answered, why))
}

enum Start {
    Answers,
    Failed { is_on_copy: bool },
    NotTried,
}

/// Starts mysqld, and waits for as long as its process lives. The recovery of a large copy may take hours.
async fn start<P: Ports>(ports: &P, order: &StepOrder) -> Result<Start, PortError> {
    let (clock, place) = (ports.clock(), &order.place);
    let began = clock.now();
    let (mut seen_at, mut is_tried, mut processes) = (began, None, BTreeSet::new());
    while clock.now().since(began) < LONGEST {
        let is_due = place.server.service.is_some() || clock.now().since(seen_at) >= SUPERVISOR;
        if is_due && is_tried.is_none() {
            let (command, deadline) = (host::start(order), clock.now().plus(host::SAVE));
            if let Some(restriction) = host::restriction(order) {
                ports.remote().run(place, order.token, &restriction, deadline).await?;
            }
            let said = ports.remote().run(place, order.token, &command, deadline).await;
            is_tried = Some(match said {
                Ok(said) => !said.contains(CopyCommand::BY_HAND),
                // The unit has failed.
                Err(PortError {
                    trouble: Trouble::Answered,
                    certainty: Certainty::Unknown,
                    ..
                }) => true,
                Err(error) => return Err(error),
            });
            seen_at = clock.now();
        }
        clock.sleep(LOOK).await;
        let answer = ports.mysql().glimpse(place, clock.now().plus(order.deadline)).await;
        // A server that refuses the login has started too.
        if answer.err().is_none_or(|it| matches!(it.trouble, Trouble::Denied | Trouble::Answered)) {
            return Ok(Start::Answers);
        }
        let said = on_host(ports, order, CopyCommand::Look).await?;
        if let Some(process) = after(&said, CopyCommand::PROCESS) {
            processes.insert(process.to_owned());
            seen_at = clock.now();
        }
        if processes.len() > PROCESSES || clock.now().since(seen_at) >= ABSENCE {
            return Ok(match is_tried == Some(true) || !processes.is_empty() {
                true => Start::Failed { is_on_copy: said.contains(CopyCommand::UNCONFIRMED) },
                false => Start::NotTried,
            });
        }
    }
    Err(PortError::unknown(Trouble::Silent, "mysqld runs, and has not answered for a day"))
}

/// The command that kills the mysqld with this identity and data directory.
pub fn kill_command(
    (identity, data_dir): (Option<String>, &str),
    service: Option<String>,
    vips: Vec<crate::model::Vip>,
) -> RemoteCommand {
    let data_dir = data_dir.to_owned();
    match identity.filter(|it| crate::model::gtid::is_server_uuid(it)) {
        Some(uuid) => RemoteCommand::FenceServer { uuid, data_dir, service, vips },
        None => RemoteCommand::Fence { data_dir, service, vips },
    }
}
