//! Why a replica would make a poor primary right now, with the remedy for each reason.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Blockage, GtidSet, HostFault, LockKind, ServerName};

/// Why a server would refuse a replica's login.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LoginFault {
    /// The account does not exist for the replica's host.
    NoAccount,
    /// It lacks `REPLICATION SLAVE`.
    NoPrivilege,
    /// It is locked.
    Locked,
    /// Its password has expired.
    Expired,
    /// It requires TLS, and the replica's channel has none.
    NeedsTls,
    /// It has another password than on the primary.
    OtherPassword,
}

/// Something that would delay or prevent a server's promotion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Hindrance {
    /// It cannot apply, commit or take connections.
    Blocked { by: Blockage },
    /// `offline_mode` is ON.
    Offline,
    /// A replica could not log in to it.
    Login { replica: ServerName, account: String, fault: LoginFault },
    /// It has purged transactions that a replica lacks.
    Purged { replica: ServerName, gtids: GtidSet },
    /// A replica has the same `server_id`.
    SameServerId { replica: ServerName },
    /// The managers' account lacks privileges on it.
    Privileges { account: String, lacking: BTreeSet<String> },
    /// A fence or a VIP move would not work on its host.
    Host { fault: HostFault },
}

impl Hindrance {
    /// The replica that could not follow the server because of this.
    pub fn replica(&self) -> Option<&ServerName> {
        match self {
            Hindrance::Login { replica, .. }
            | Hindrance::Purged { replica, .. }
            | Hindrance::SameServerId { replica } => Some(replica),
            Hindrance::Blocked { .. }
            | Hindrance::Offline
            | Hindrance::Privileges { .. }
            | Hindrance::Host { .. } => None,
        }
    }

    /// One clause about the server.
    pub fn sentence(&self) -> String {
        match self {
            Hindrance::Blocked { by } => by.sentence(),
            Hindrance::Offline => "offline_mode is ON, so replicas cannot log in".into(),
            Hindrance::Login { replica, account, fault } => {
                let why = match fault {
                    LoginFault::NoAccount => "does not exist for that host",
                    LoginFault::NoPrivilege => "lacks REPLICATION SLAVE",
                    LoginFault::Locked => "is locked",
                    LoginFault::Expired => "has an expired password",
                    LoginFault::NeedsTls => "requires TLS, and the channel has SOURCE_SSL = 0",
                    LoginFault::OtherPassword => "has another password than on the primary",
                };
                format!("{replica} could not log in to it, as account {account} {why}")
            }
            Hindrance::Purged { replica, gtids } => {
                format!("it has purged binary logs that {replica} needs ({gtids})")
            }
            Hindrance::SameServerId { replica } => format!("{replica} has the same server_id"),
            Hindrance::Privileges { account, lacking } => {
                let lacking: Vec<&str> = lacking.iter().map(String::as_str).collect();
                format!("the managers' account {account} lacks {}", lacking.join(", "))
            }
            Hindrance::Host { fault } => fault.sentence(),
        }
    }

    /// What the operator can do.
    pub fn remedy(&self) -> &'static str {
        match self {
            Hindrance::Blocked { by } => by.remedy(),
            Hindrance::Offline => {
                "SET GLOBAL offline_mode = OFF there, or conclave drain CLUSTER SERVER"
            }
            Hindrance::Login { .. } => {
                "compare SHOW CREATE USER and SHOW GRANTS for that account there and on the primary"
            }
            Hindrance::Purged { .. } => "let that replica catch up from the primary",
            Hindrance::SameServerId { .. } => "give each server a server_id of its own",
            Hindrance::Privileges { .. } => "conclave grants prints the GRANT statements",
            Hindrance::Host { fault } => match fault {
                HostFault::OtherHost | HostFault::DataDirUnknown | HostFault::OtherUnit { .. } => {
                    "correct the server's ssh, data_dir or service in the cluster's definition"
                }
                HostFault::NoProgram { .. } => {
                    "install it; arping must be the one of iputils (iputils-arping)"
                }
                HostFault::NoCapability { .. } => {
                    "log in as root, or as a user with sudo without a password"
                }
                HostFault::NoInterface { .. } => {
                    "bring it up, or correct the VIP's interface in the definition"
                }
            },
        }
    }
}

impl Blockage {
    /// Whether no transaction commits on the server while it lasts.
    pub fn stops_commits(&self) -> bool {
        match self {
            Blockage::Locked { lock } => lock.kind == LockKind::GlobalRead,
            Blockage::Commit { .. } => true,
            Blockage::Applier { .. } | Blockage::Connections => false,
        }
    }

    /// What the operator can do.
    pub fn remedy(&self) -> &'static str {
        match self {
            Blockage::Locked { .. } => {
                "wait for the backup to end, or KILL its connection; give a replica that is kept for backups \
                 promotion = \"never\""
            }
            Blockage::Applier { .. } => {
                "SHOW PROCESSLIST there shows the session in the way; or free disk space"
            }
            Blockage::Commit { .. } => {
                "free disk space there, and read its error log and the kernel's"
            }
            Blockage::Connections => "end idle connections, or raise max_connections",
        }
    }
}
