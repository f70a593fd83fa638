//! Scripts of the operators' own: which are called, when, and what they are told.

use serde::{Deserialize, Serialize};

use super::{Agent, MailDefinition, Millis, PingType, ServerName};

/// A moment of an attempt at which scripts are called. Each sees the attempt's old primary, and
/// from `Published` on the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HookEvent {
    /// The primary was declared dead; nothing is decided yet. A required one is waited for before
    /// the election, and the attempt is undone if it fails (MHA: `shutdown_script`, and
    /// `master_ip_failover_script` with `--command=stop`).
    Opened,
    /// Writes on the primary are about to be ended, in a switchover. A required one is waited for, and
    /// the switchover is undone if it fails (MHA: `master_ip_online_change_script` with
    /// `--command=stop`).
    Closing,
    /// The new primary has all it needs and is about to be opened for writes; in `quorum` mode it was
    /// opened a moment ago, as a script that opens it by itself must not do so before its commits wait
    /// (MHA: both scripts for addresses with `--command=start`).
    Promoting,
    /// The new primary takes writes and its addresses lead there.
    Published,
    /// All servers that can follow do (MHA: `report_script`).
    Finished,
    /// The attempt was given up, and everything is put back.
    Undone,
    /// No moment of an attempt: see [`super::alert`].
    Alert,
}

impl HookEvent {
    /// All, in order of time.
    pub const ALL: [Self; 7] = [
        Self::Opened,
        Self::Closing,
        Self::Promoting,
        Self::Published,
        Self::Finished,
        Self::Undone,
        Self::Alert,
    ];

    /// As written in definitions and told to scripts.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Opened => "opened",
            Self::Closing => "closing",
            Self::Promoting => "promoting",
            Self::Published => "published",
            Self::Finished => "finished",
            Self::Undone => "undone",
            Self::Alert => "alert",
        }
    }
}

/// A script that MHA calls: which moments, arguments and exit codes it was written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MhaScript {
    /// Moves the address of the primary in a failover.
    MasterIpFailover,
    /// Moves it in a switchover.
    MasterIpOnlineChange,
    /// Powers the old primary off in a failover.
    Shutdown,
    /// Tells people about a failover.
    Report,
    /// Asks other hosts whether they reach the primary. Each manager calls its own before it says
    /// that the primary is down.
    SecondaryCheck,
}

impl MhaScript {
    /// All, in the order in which MHA calls them.
    pub const ALL: [Self; 5] = [
        Self::SecondaryCheck,
        Self::MasterIpFailover,
        Self::Shutdown,
        Self::MasterIpOnlineChange,
        Self::Report,
    ];

    /// As written in definitions: MHA's parameter without `_script`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MasterIpFailover => "master_ip_failover",
            Self::MasterIpOnlineChange => "master_ip_online_change",
            Self::Shutdown => "shutdown",
            Self::Report => "report",
            Self::SecondaryCheck => "secondary_check",
        }
    }

    /// Whether it is called at that moment of an attempt.
    fn is_called(self, event: HookEvent, is_switchover: bool) -> bool {
        use HookEvent::{Closing, Finished, Opened, Promoting, Undone};
        match self {
            Self::MasterIpFailover => {
                !is_switchover && matches!(event, Opened | Promoting | Undone)
            }
            Self::MasterIpOnlineChange => {
                is_switchover && matches!(event, Closing | Promoting | Undone)
            }
            Self::Shutdown => !is_switchover && event == Opened,
            Self::Report => !is_switchover && matches!(event, Finished | Undone),
            Self::SecondaryCheck => false,
        }
    }

    /// Whether MHA gives it a password.
    pub fn gets_passwords(self) -> bool {
        self.moves_address() || self == Self::SecondaryCheck
    }

    /// Whether it puts something out of service at first and into service at last.
    pub fn moves_address(self) -> bool {
        match self {
            Self::MasterIpFailover | Self::MasterIpOnlineChange => true,
            Self::Shutdown | Self::Report | Self::SecondaryCheck => false,
        }
    }
}

/// How a script is spoken to that was written for MHA.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MhaHook {
    /// Its contract.
    pub script: MhaScript,
    /// Of [`MhaScript::Shutdown`]: its exit status 0 proves that the old primary's host has no power,
    /// which counts as a fence (docs/internals/safety-argument.md).
    pub is_trusted: bool,
    /// The script finds the passwords in its environment, and not among its arguments.
    pub hides_passwords: bool,
    /// The script gets password arguments only through a loader, which keeps them out of the process list.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub needs_loader: bool,
}

/// The way in which a script of MHA's gets the passwords.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HookPassword {
    /// Among its arguments, through a loader. A program without a loader is refused.
    #[default]
    Loader,
    /// The same, but a program without a loader gets them on its command line.
    Argument,
    /// In its environment.
    Environment,
}

impl HookPassword {
    /// The words of a configuration file.
    pub const NAMED: [(&str, Self); 3] = [
        ("loader", Self::Loader),
        ("argument", Self::Argument),
        ("environment", Self::Environment),
    ];
}

impl MhaHook {
    /// A hook with this contract.
    pub fn new(script: MhaScript, is_trusted: bool, password: HookPassword) -> Self {
        Self {
            script,
            is_trusted,
            hides_passwords: password == HookPassword::Environment,
            needs_loader: password == HookPassword::Loader && script.gets_passwords(),
        }
    }

    /// The value of the key `password`.
    pub fn password_word(self) -> &'static str {
        match (self.hides_passwords, self.needs_loader || !self.script.gets_passwords()) {
            (true, _) => "environment",
            (false, true) => "loader",
            (false, false) => "argument",
        }
    }

    fn is_power_switch(self) -> bool {
        self.is_trusted && self.script == MhaScript::Shutdown
    }
}

/// A script that is called. What it does is its own: it acts by its own means, no turnstile stops
/// it, and it may be called again after the leader was lost, with the same key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookDefinition {
    /// Its file's name in every manager's own directory of hooks. The definition is replicated and
    /// may be changed by whoever reaches the managers; what is executed is not.
    pub name: String,
    /// When; nothing for a script of MHA's, whose contract says so.
    pub on: Vec<HookEvent>,
    /// It is killed after so long. 100 to 600,000 ms.
    pub deadline_ms: Millis,
    /// Tried three times rather than once; and on `opened` and `closing`, nothing goes on without it.
    pub required: bool,
    /// It was written for MHA; `None`: for Conclave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mha: Option<MhaHook>,
}

impl HookDefinition {
    /// Longest name.
    pub const NAME: usize = 80;

    /// Usual time for a script.
    pub const DEADLINE: Millis = Millis(10_000);

    /// Whether it is called at that moment of an attempt.
    pub fn is_called(&self, event: HookEvent, is_switchover: bool) -> bool {
        match &self.mha {
            Some(mha) => mha.script.is_called(event, is_switchover),
            None => self.on.contains(&event),
        }
    }

    /// Its word proves that the old primary's host has no power.
    pub fn is_power_switch(&self) -> bool {
        self.mha.is_some_and(|mha| mha.is_power_switch())
    }
}

/// One call, as planned in the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookCall {
    /// The script.
    pub name: String,
    /// The moment.
    pub event: HookEvent,
    /// See [`HookDefinition::deadline_ms`].
    pub deadline_ms: Millis,
    /// See [`HookDefinition::required`].
    pub required: bool,
    /// Who is replaced.
    pub old: ServerName,
    /// By whom, once that is settled. A script for addresses is told of the old primary here when the
    /// attempt is undone: it is to put that into service again.
    pub new: Option<ServerName>,
    /// Why it was given up, on `undone`; else empty.
    pub note: String,
    /// See [`HookDefinition::mha`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mha: Option<MhaHook>,
    /// In a switchover: the old primary is to be a replica of the new one.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub old_follows: bool,
    /// No script is called, but this mail is sent, after the attempt was closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mail: Option<Box<MailDefinition>>,
    /// No script is called, but this fence agent powers off the host of `old`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence_agent: Option<Box<Agent>>,
}

impl HookCall {
    /// See [`HookDefinition::is_power_switch`].
    pub fn is_power_switch(&self) -> bool {
        self.fence_agent.is_some() || self.mha.is_some_and(|mha| mha.is_power_switch())
    }
}

/// A ping as MHA calls it.
pub fn ping_word(ping: PingType) -> &'static str {
    match ping {
        PingType::Select => "SELECT",
        PingType::Connect => "CONNECT",
        PingType::Insert => "INSERT",
    }
}
