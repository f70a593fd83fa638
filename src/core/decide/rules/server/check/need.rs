//! The finding of a check, and its remedy. A remedy stays a value until a [`Syntax`] prints it.

use crate::model::{Millis, Setting, Syntax};

/// A requirement that a server does not meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Need {
    /// The requirement, with the value that was found.
    pub what: String,
    /// How to meet it.
    pub remedy: Remedy,
    /// It is known to be unmet. Otherwise the managers cannot check it.
    pub is_certain: bool,
}

/// How to meet a requirement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// A setting.
    Set(Setting),
    /// Semi-sync on the primary.
    Arm {
        /// The number of acknowledgements.
        acks: u32,
    },
    /// Another account or heartbeat period for the channel. The receiver stops for a moment.
    Relink {
        /// The account; `None`: it stays.
        account: Option<String>,
        /// The period of heartbeats.
        heartbeat_ms: Millis,
    },
    /// An account that is created if it is missing, and that the channel then uses.
    Account {
        /// Its name.
        account: String,
        /// The period of heartbeats.
        heartbeat_ms: Millis,
    },
    /// Variables for the managers' own option file on the server's host.
    Options {
        /// Each as `name = value`.
        assignments: Vec<String>,
        /// They say how the server starts, so the running server keeps its values.
        is_of_boot: bool,
    },
    /// A drop-in that makes systemd stop mysqld with SIGKILL.
    KillSignal {
        /// The unit.
        unit: String,
    },
    /// A MariaDB replica changes from file and position to GTIDs. Its threads stop for a moment.
    UseGtid,
    /// An operator's task.
    Hand {
        /// Statements and instructions, one per line.
        text: String,
    },
    /// A replication account is created, and no channel changes: that of a witness, or of the primary.
    WitnessAccount {
        /// Its name.
        account: String,
    },
}

impl Need {
    pub(super) fn new(what: impl Into<String>, remedy: Remedy) -> Self {
        Self { what: what.into(), remedy, is_certain: true }
    }

    pub(super) fn by_hand(what: impl Into<String>, text: impl Into<String>) -> Self {
        Self::new(what, Remedy::Hand { text: text.into() })
    }

    /// A reason without a remedy of its own.
    pub(super) fn reason(what: impl Into<String>) -> Self {
        Self::by_hand(what, "")
    }

    /// The same requirement, which the managers cannot check for this reason.
    pub(super) fn unchecked(self, why: &str) -> Self {
        Self { what: format!("{} (not checked: {why})", self.what), is_certain: false, ..self }
    }

    /// A change that the managers cannot make on this server becomes an operator's task.
    pub(super) fn for_server(mut self, syntax: Syntax, has_ssh: bool) -> Self {
        if let Remedy::Set(setting) = self.remedy
            && syntax.needs_option_file()
            && setting != Setting::Plugins
        {
            self.remedy = Remedy::Options {
                assignments: syntax.assignments(setting),
                is_of_boot: setting.is_of_boot(),
            };
        }
        let is_applicable = match self.remedy {
            Remedy::Set(_) => syntax.persists(),
            Remedy::Arm { .. } => {
                syntax.variable(Syntax::ACKS).is_some() || syntax.needs_option_file()
            }
            Remedy::Options { .. } | Remedy::KillSignal { .. } => has_ssh,
            Remedy::Relink { .. }
            | Remedy::Account { .. }
            | Remedy::WitnessAccount { .. }
            | Remedy::UseGtid
            | Remedy::Hand { .. } => true,
        };
        match is_applicable {
            true => self,
            false => Self {
                remedy: Remedy::Hand { text: self.remedy.lines_in(syntax).join("\n") },
                ..self
            },
        }
    }
}

/// Milliseconds as the seconds that SQL takes.
pub fn seconds(millis: u64) -> f64 {
    f64::from(u32::try_from(millis).unwrap_or(u32::MAX)) / 1e3
}

impl Remedy {
    /// The drop-in of [`Remedy::KillSignal`]. An orderly shutdown answers OK to commits that wait for an acknowledgement.
    pub const UNIT: [&str; 3] = ["[Service]", "KillSignal=SIGKILL", "ExecStop="];

    /// The statement that gives the running server an assignment of [`Remedy::Options`].
    pub fn set_global(assignment: &str) -> String {
        format!("SET GLOBAL {assignment}")
    }

    /// [`Remedy::lines_in`] for MySQL 8.4.
    pub fn lines(&self) -> Vec<String> {
        self.lines_in(Syntax::default())
    }

    /// Statements, one per line. A line that begins with `--` is an instruction for the operator.
    pub fn lines_in(&self, syntax: Syntax) -> Vec<String> {
        match self {
            Remedy::Set(setting) => syntax.statements(*setting),
            Remedy::Arm { acks } => {
                let count = syntax.set_global(Syntax::ACKS, &acks.to_string());
                count
                    .into_iter()
                    .chain(syntax.set_global("rpl_semi_sync_source_enabled", "ON"))
                    .collect()
            }
            Remedy::Relink { account, heartbeat_ms } => {
                let login =
                    |account| [("USER", format!("'{account}'")), ("PASSWORD", "'...'".into())];
                let mut options: Vec<(&str, String)> = account.iter().flat_map(login).collect();
                options.push(("HEARTBEAT_PERIOD", seconds(heartbeat_ms.0).to_string()));
                syntax.with_stopped("IO_THREAD", Some(syntax.change_source(&options)))
            }
            Remedy::Account { account, heartbeat_ms } => {
                let make = [
                    "-- on the primary:".into(),
                    format!(
                        "CREATE USER {} IDENTIFIED BY '...'",
                        crate::model::sql::account(account, "%")
                    ),
                    format!(
                        "GRANT REPLICATION SLAVE ON *.* TO {}",
                        crate::model::sql::account(account, "%")
                    ),
                    "-- then on this server:".into(),
                ];
                let last = format!(
                    "-- and set replication_account = \"{account}\" in the cluster configuration"
                );
                let link =
                    Remedy::Relink { account: Some(account.clone()), heartbeat_ms: *heartbeat_ms };
                make.into_iter().chain(link.lines_in(syntax)).chain([last]).collect()
            }
            Remedy::Options { assignments, is_of_boot } => {
                let now = assignments.iter().filter(|_| !is_of_boot).map(|it| Self::set_global(it));
                now.chain([format!("-- in an option file: {}", assignments.join(", "))]).collect()
            }
            Remedy::KillSignal { unit } => {
                vec![format!("-- in a drop-in of {unit}: {}", Self::UNIT.join(" "))]
            }
            Remedy::UseGtid => {
                ["STOP SLAVE", "CHANGE MASTER TO MASTER_USE_GTID = slave_pos", "START SLAVE"]
                    .map(Into::into)
                    .into()
            }
            Remedy::WitnessAccount { account } => vec![
                format!(
                    "CREATE USER {} IDENTIFIED BY '...'",
                    crate::model::sql::account(account, "%")
                ),
                format!(
                    "GRANT REPLICATION SLAVE ON *.* TO {}",
                    crate::model::sql::account(account, "%")
                ),
            ],
            Remedy::Hand { text } => text.lines().map(str::to_owned).collect(),
        }
    }
}
