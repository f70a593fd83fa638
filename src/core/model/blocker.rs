//! Why a replica would make a poor primary right now, with the remedy for each reason.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    Blockage, GtidSet, HostFault, LockKind, ServerName,
    advice::{Action, Advice, Failover, Goal, chosen, now},
};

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
    /// It has refused a login with the password from the managers' secrets.
    Denied,
    /// The password has changed since the replica logged in, and the managers do not have the new one.
    Rotated,
    /// The replica's host cannot connect to it.
    NoRoute,
}

/// Something that would delay or prevent a server's promotion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Blocker {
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
    /// It logs rows, and a replica has `binlog_format = STATEMENT`.
    LogsRows { replica: ServerName },
    /// The primary has scheduled events, and its own scheduler cannot be started.
    NoScheduler,
    /// The managers' account lacks privileges on it.
    Privileges { account: String, lacking: BTreeSet<String> },
    /// A fence or a VIP move would not work on its host.
    Host { fault: HostFault },
    /// It needs about this long to apply the transactions that it has received.
    Backlog { ms: super::Millis },
    /// The managers' open connections to it work, and new ones fail.
    NoNewConnections { why: String },
    /// A replica has to apply its relay log before it is repointed, and a lock or its delay keeps it from that.
    ReplicaHeld { replica: ServerName },
    /// It lacks transactions that only this replica has received, and that replica cannot pass them on.
    DonorHeld { donor: ServerName },
    /// The leader cannot log in to its host, so the writer VIP could not move there.
    NoLogin,
    /// The passwords of these accounts expire within so many days; zero: they have expired.
    PasswordsExpire { accounts: BTreeSet<String>, days: u64 },
    /// It has refused a login with a replica's account, with this unexpected error.
    LoginError { replica: ServerName, account: String, why: String },
    /// Its host has a fencing token of this later epoch. `is_needed`: a failover needs a command on a host.
    NewerToken { epoch: super::Epoch, is_needed: bool },
    /// Its mysqld cannot connect to this port of a witness.
    NoRouteToWitness { witness: ServerName, port: u16 },
    /// One of its settings does not suit a primary. `is_fatal`: no application could write to it.
    Setting { what: String, is_fatal: bool },
}

impl Blocker {
    /// The replica that could not follow the server because of this.
    pub fn replica(&self) -> Option<&ServerName> {
        match self {
            Blocker::Login { replica, .. }
            | Blocker::LoginError { replica, .. }
            | Blocker::NoRouteToWitness { witness: replica, .. }
            | Blocker::Purged { replica, .. }
            | Blocker::ReplicaHeld { replica }
            | Blocker::SameServerId { replica } => Some(replica),
            Blocker::Blocked { .. }
            | Blocker::Offline
            | Blocker::LogsRows { .. }
            | Blocker::NoScheduler
            | Blocker::Setting { .. }
            | Blocker::Privileges { .. }
            | Blocker::NoNewConnections { .. }
            | Blocker::NoLogin
            | Blocker::NewerToken { .. }
            | Blocker::DonorHeld { .. }
            | Blocker::PasswordsExpire { .. }
            | Blocker::Backlog { .. }
            | Blocker::Host { .. } => None,
        }
    }

    /// One clause about the server.
    pub fn sentence(&self) -> String {
        match self {
            Blocker::Blocked { by } => by.sentence(),
            Blocker::Offline => "offline_mode is ON, so replicas cannot log in".into(),
            Blocker::Login { replica, account, fault } => {
                let why = match fault {
                    LoginFault::NoRoute => {
                        return format!(
                            "{replica} could not replicate from it, because the host of {replica} cannot connect to it"
                        );
                    }
                    LoginFault::Rotated => {
                        "has a new password, which neither the replica nor the managers have"
                    }
                    LoginFault::NoAccount => "does not exist for that host",
                    LoginFault::NoPrivilege => "lacks REPLICATION SLAVE",
                    LoginFault::Locked => "is locked",
                    LoginFault::Denied => "is refused there with the managers' password",
                    LoginFault::Expired => "has an expired password",
                    LoginFault::NeedsTls => "requires TLS, and the channel has SOURCE_SSL = 0",
                    LoginFault::OtherPassword => {
                        "has a different password there than on the primary"
                    }
                };
                format!("{replica} could not replicate from it, because account {account} {why}")
            }
            Blocker::LoginError { replica, account, why } => {
                format!(
                    "{replica} could not replicate from it, because a login as {account} fails: {why}"
                )
            }
            Blocker::NoRouteToWitness { witness, port } => {
                format!("its mysqld cannot connect to port {port} of witness {witness}")
            }
            Blocker::Purged { replica, gtids } => {
                format!("it has purged binary logs that {replica} needs ({gtids})")
            }
            Blocker::SameServerId { replica } => format!("{replica} has the same server_id"),
            Blocker::LogsRows { replica } => format!(
                "{replica} has binlog_format = STATEMENT, and could not apply its row events"
            ),
            Blocker::NoScheduler => {
                "event_scheduler is DISABLED, so the primary's scheduled events would not run"
                    .into()
            }
            Blocker::Privileges { account, lacking } => {
                let lacking: Vec<&str> = lacking.iter().map(String::as_str).collect();
                format!("the managers' account {account} lacks {}", lacking.join(", "))
            }
            Blocker::Host { fault } => fault.sentence(),
            Blocker::Setting { what, .. } => what.clone(),
            Blocker::NewerToken { epoch, .. } => {
                format!(
                    "its host refuses this group's commands, because it has a fencing token of epoch {epoch}"
                )
            }
            Blocker::ReplicaHeld { replica } => format!(
                "{replica} must apply its relay log before it is repointed, and the global read lock or MASTER_DELAY keeps it from that"
            ),
            Blocker::DonorHeld { donor } => format!(
                "it may lack transactions that only {donor} has received, and {donor} cannot pass them on because of its filters, \
                 its errant transactions, or an applier that is delayed, is held or has failed"
            ),
            Blocker::NoLogin => {
                "the writer VIP could not move to its host, which refuses the leader's SSH login"
                    .into()
            }
            Blocker::NoNewConnections { why } => format!("new connections to it fail: {why}"),
            Blocker::PasswordsExpire { accounts, days } => {
                let accounts: Vec<&str> = accounts.iter().map(String::as_str).collect();
                let accounts = accounts.join(", ");
                match days {
                    0 => format!("the password of {accounts} has expired"),
                    1.. => format!("the password of {accounts} expires within {days} day(s)"),
                }
            }
            Blocker::Backlog { ms } => {
                format!("it needs about {} s to apply its backlog", ms.0.div_ceil(1000))
            }
        }
    }

    /// What the operator can do. `CLUSTER` and `SERVER` stand for the names.
    pub fn remedy(&self) -> Advice {
        let failover = Action::Failover(Failover::PLAIN);
        let words = match self {
            Blocker::Blocked { by } => by.remedy(),
            Blocker::Offline => return now(Action::Sql("SET GLOBAL offline_mode = OFF".into()), "Run {} on SERVER,").or(Action::Drain, "or take it out of service with {}."),
            Blocker::Login { fault: LoginFault::NoRoute, .. } => {
                "Repair the network between that replica and SERVER, or the firewall for its MySQL port."
            }
            Blocker::Login { fault: LoginFault::Rotated, .. } => {
                "Put the new password into each manager's secrets file, and reload the managers."
            }
            Blocker::Login { .. } => {
                "Compare SHOW CREATE USER and SHOW GRANTS for that account on SERVER and on the \
                 primary."
            }
            Blocker::LoginError { .. } => return now(Action::Repair,
                "Correct the cause of that error. If the account does not allow the replica's address, create it for that address on \
                 the primary. If SERVER lacks the account's authentication plugin, load the plugin, or \
                 give the account another one with ALTER USER on the primary.").and(Action::Look("switchover CLUSTER --dry-run"), "{} makes the managers try again."),
            Blocker::NoRouteToWitness { .. } => return now(Action::RepairNetwork, "Repair the network or the firewall between SERVER and that witness.").or(Action::Shell("semanage port -a -t mysqld_port_t -p tcp PORT".into()), "With SELinux, run {} on the host of SERVER."),
            Blocker::ReplicaHeld { .. } => {
                "Start or repair another replica that has acker = true. Or end the backup or the delay on that replica."
            }
            Blocker::DonorHeld { .. } => return now(Action::Repair, "Start or repair replication on SERVER while the primary runs.").or(failover, "If the primary is down, run {}."),
            Blocker::NoLogin => "Check that the host of SERVER runs, and check its sshd.",
            Blocker::NoNewConnections { .. } => return now(Action::Repair, "Check the firewall and the error log of SERVER, and the managers' account there.").or(Action::StopMysqld, "If SERVER is the primary and stays like this, stop its mysqld, and the managers fail over."),
            Blocker::PasswordsExpire { .. } => {
                "On the primary, run ALTER USER ... PASSWORD EXPIRE NEVER for these accounts. If the primary is down, run it on \
                 each replica with sql_log_bin = 0. Or give them new \
                 passwords, put these into each manager's secrets file, and reload the managers."
            }
            Blocker::Setting { .. } => "Correct that, or set promotion = \"never\" for SERVER.",
            Blocker::Purged { .. } => "Let that replica catch up from the primary.",
            Blocker::SameServerId { .. } => "Give SERVER a unique server_id.",
            Blocker::LogsRows { .. } => "Give all servers of CLUSTER the same binlog_format.",
            Blocker::NoScheduler => "Set event_scheduler = OFF on SERVER, and restart mysqld.",
            Blocker::Privileges { .. } => return now(Action::Grants(None), "Run {} to print the GRANT statements, and execute them on the primary."),
            Blocker::Backlog { .. } => return now(Action::Wait(Goal::Failover), "Wait. The failover starts once SERVER has caught up, unless the primary answers again.").or(failover, "If the primary is dead, {} starts it now."),
            Blocker::NewerToken { .. } => return chosen(Action::TakeOver, "Another group has managed CLUSTER. If it no longer does, run {}."),
            Blocker::Host { fault } => match fault {
                HostFault::DamagedToken => {
                    "If no other group manages SERVER, remove the file turnstile.CLUSTER from /var/lib/conclave and \
                     /run/conclave on its host."
                }
                HostFault::Fenced { .. } => {
                    "The managers remove that file. If it stays, remove it on the host of SERVER, and reload systemd."
                }
                HostFault::OtherHost | HostFault::DataDirUnknown | HostFault::OtherUnit { .. } => {
                    "Correct ssh, data_dir or service for SERVER in the cluster configuration."
                }
                HostFault::NoProgram { .. } => {
                    "Install the program on the host of SERVER. arping must come from iputils \
                     (package iputils-arping). ndptool is in the package libndp-tools or libndp."
                }
                HostFault::ToolFails { .. } => {
                    "Repair that program on the host of SERVER, or install GNU coreutils 8.22 or newer."
                }
                HostFault::AddressAgent { .. } => {
                    "Install the package resource-agents on the host of SERVER, and correct the VIP's options \
                     or the host's cloud credentials."
                }
                HostFault::NoIpv6 { .. } => {
                    "Set the sysctl net.ipv6.conf.INTERFACE.disable_ipv6 to 0 on the host of SERVER."
                }
                HostFault::CannotWakeClients { .. } => {
                    "Install perl with its module Socket on the host of SERVER, and let root open raw sockets there. Or set \
                     wake_clients = false in [policy], and give the clients a read timeout."
                }
                HostFault::NotListeningOnIpv6 => {
                    "Set bind_address = * on SERVER, and restart mysqld."
                }
                HostFault::NoCapability { .. } => {
                    "Set the SSH user of SERVER to root, or to a user with passwordless sudo."
                }
                HostFault::NoInterface { .. } => {
                    "Bring an interface in the VIP's network up on the host of SERVER, or correct the VIP \
                     in the cluster configuration."
                }
            },
        };
        words.into()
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

    /// What the operator can do. `CLUSTER` and `SERVER` stand for the names.
    pub fn remedy(&self) -> &'static str {
        match self {
            Blockage::Locked { .. } => {
                "If that connection is a backup, wait for its end. Otherwise KILL it on SERVER. A replica for \
                 backups needs promotion = \"never\" in the cluster file."
            }
            Blockage::Applier { .. } => {
                "Find the blocking session with SHOW PROCESSLIST on SERVER, and check its free \
                 disk space."
            }
            Blockage::Commit { .. } => {
                "Check the free disk space, the MySQL error log and the kernel log on SERVER."
            }
            Blockage::Connections => "Close idle connections on SERVER, or raise max_connections.",
        }
    }
}
