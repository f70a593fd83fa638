//! One row for each [`SqlAction`]. The dialects have the statements, and a dialect without one refuses the action.

use conclave_core::{
    model::{ChannelChange, LogPoint, LogSync},
    ports::SqlAction,
};

use super::privilege::Purpose;

pub(super) struct ActionRow<'a> {
    /// The action, as words that follow "cannot".
    pub(super) what: String,
    /// The group of privileges that its statements need.
    pub(super) purpose: Purpose,
    /// The account whose password the statement needs.
    pub(super) account: Option<&'a str>,
    /// The statement depends on the server's present replication channel.
    pub(super) needs_channel: bool,
}

impl<'a> ActionRow<'a> {
    fn new(purpose: Purpose, what: impl Into<String>) -> Self {
        Self { what: what.into(), purpose, account: None, needs_channel: false }
    }

    fn on_channel(what: impl Into<String>) -> Self {
        Self { needs_channel: true, ..Self::new(Purpose::Replicate, what) }
    }

    fn with(self, account: &'a str) -> Self {
        Self { account: Some(account), ..self }
    }
}

pub(super) fn describe(action: &SqlAction) -> String {
    row(action).what
}

#[rustfmt::skip]
pub(super) fn row(action: &SqlAction) -> ActionRow<'_> {
    use ActionRow as Row;
    use Purpose::{Accounts, Events, Kill, Marker, Persist, Replicate, Set};
    let switch = |on: &bool| if *on { "on" } else { "off" };
    let point = |to: &LogPoint| format!("{}:{} of the source's binary log", to.file, to.position);
    match action {
        SqlAction::StopReceiver => Row::on_channel("stop the receiver"),
        SqlAction::StartReceiver => Row::on_channel("start the receiver"),
        SqlAction::StartApplier => Row::on_channel("start the applier"),
        SqlAction::StopReplica => Row::on_channel("stop replication"),
        SqlAction::StopApplier => Row::on_channel("stop the applier"),
        SqlAction::StartReplica => Row::on_channel("start replication"),
        SqlAction::ForgetSource => Row::on_channel("reset the replication source"),
        SqlAction::ApplyRescued { .. } => Row::on_channel("apply the recovered transactions"),
        SqlAction::DropRescued => Row::new(Replicate, "remove the binlog recovery channel"),
        SqlAction::StartRescued => Row::new(Replicate, "resume the binlog recovery channel"),
        SqlAction::StopRescued => Row::new(Replicate, "stop the binlog recovery channel"),
        SqlAction::Renumber { to, .. } => Row::new(Replicate, format!("rotate the binary log to file {to}")),
        SqlAction::SkipTo { to } => Row::on_channel(format!("resume at {}", point(to))),
        SqlAction::ReadUntil { to } => Row::on_channel(format!("replicate up to {}", point(to))),
        SqlAction::ChangeSource { host, port, account, options, .. } => Row {
            needs_channel: options.is_none(),
            ..Row::new(Replicate, format!("replicate from {host}:{port} as {account}")).with(account)
        },
        SqlAction::RepointReceiver { host, port, account } => {
            Row::on_channel(format!("replicate from {host}:{port} as {account}")).with(account)
        }
        SqlAction::ChangeLink { account: Some(account), .. } => {
            Row::on_channel(format!("replicate as {account}")).with(account)
        }
        SqlAction::ChangeLink { account: None, heartbeat_ms, .. } => {
            Row::on_channel(format!("set the heartbeat period to {heartbeat_ms} ms"))
        }
        SqlAction::SetSemiSyncReplica { on } => Row::new(Set, format!("switch semi-sync acknowledgements {}", switch(on))),
        SqlAction::SetSemiSyncSource { on, acks } => {
            Row::new(Set, format!("switch waiting for {acks} acknowledgements {}", switch(on)))
        }
        SqlAction::EndWaits => Row::new(Kill, "disconnect all clients and disable semi-sync"),
        SqlAction::SetWritable => Row::new(Set, "switch read_only off"),
        SqlAction::SetReadOnly => Row::new(Set, "switch super_read_only on"),
        SqlAction::SetOffline { on } => Row::new(Kill, format!("switch offline_mode {}", switch(on))),
        SqlAction::CloseForWrites { .. } => Row::new(Set, "block writes (super_read_only on)"),
        SqlAction::CutClients => Row::new(Kill, "kill the applications' connections"),
        SqlAction::SetLogSync { change: change @ LogSync::Flush } => Row::new(Replicate, change.describe()),
        SqlAction::SetLogSync { change } => Row::new(Set, change.describe()),
        SqlAction::AllowRebuild => Row::new(Set, "switch super_read_only off"),
        SqlAction::Clone { host, port, account, .. } => Row::new(Purpose::Clone, format!(
            "copy the data of {host}:{port} (both need the clone plugin: INSTALL PLUGIN clone SONAME 'mysql_clone.so')"
        )).with(account),
        SqlAction::WriteMarker { step } => Row::new(Marker, format!("write the marker row of step {step}")),
        SqlAction::ChangeChannel { change } => Row::new(Replicate, match change {
            ChannelChange::Create(settings) => format!("set up {}", settings.label()),
            ChannelChange::Start(name) => format!("start channel '{name}'"),
            ChannelChange::Stop(name) => format!("stop channel '{name}'"),
            ChannelChange::Remove(name) => format!("remove channel '{name}'"),
        }),
        SqlAction::StopScheduler => Row::new(Set, "stop the event scheduler"),
        SqlAction::Adjust { change } => Row::new(Set, change.describe()),
        SqlAction::EnableEvents { .. } => Row::new(Events, "enable the scheduled events"),
        SqlAction::MakeAccount { account } => Row::new(Accounts, format!("create account {account}")).with(account),
        SqlAction::LockAccount { account } => Row::new(Accounts, format!("lock account {account} and end its connections")),
        SqlAction::UnlockAccount { account } => Row::new(Accounts, format!("unlock account {account}")),
        SqlAction::Persist { setting } => Row::new(Persist, setting.statements().join("; ")),
    }
}
