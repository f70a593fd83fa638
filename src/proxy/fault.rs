//! The failures of a connection, and the MySQL errors with which the proxy answers.

use std::time::Duration;

use crate::protocol::{Malformed, error_code, error_text};

/// One of a session's two connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Server,
}

/// Why a connection cannot go on.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error("{1}")]
    Broken(Side, std::io::Error),
    #[error("a packet is malformed")]
    Malformed,
    #[error("the managers have taken the server out of service")]
    Replaced,
    #[error("the server is read-only")]
    ReadOnly,
    /// The server's error packet.
    #[error("{}", error_text(.0))]
    Answered(Vec<u8>),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

impl From<Malformed> for Fault {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

/// `ER_SERVER_SHUTDOWN` and `ER_SERVER_OFFLINE_MODE`.
const GOING_AWAY: [u16; 2] = [1053, 3032];

impl Fault {
    /// Whether the server is down or on its way out, so that another try may succeed.
    pub(crate) fn is_outage(&self) -> bool {
        match self {
            Self::Broken(Side::Server, _) | Self::Replaced | Self::ReadOnly => true,
            Self::Answered(packet) => GOING_AWAY.contains(&error_code(packet)),
            Self::Broken(Side::Client, _) | Self::Malformed | Self::Refused(_) => false,
        }
    }

    /// Whether this server is unreachable or full, or refuses the proxy's host. Another one may take the session.
    pub(crate) fn is_of_one_server(&self) -> bool {
        matches!(self, Self::Broken(Side::Server, _))
            || matches!(self, Self::Answered(packet) if [1040, 1129, 1130].contains(&error_code(packet)))
    }

    /// The error packet for the client; `None`: the client has gone.
    pub(crate) fn into_packet(self) -> Option<Vec<u8>> {
        match self {
            Self::Broken(Side::Client, _) => None,
            Self::Answered(packet) => Some(packet),
            Self::Refused(refusal) => Some(refusal.packet()),
            Self::Malformed => Some(Refusal::Malformed.packet()),
            lost => Some(Refusal::Lost(lost.to_string()).packet()),
        }
    }
}

/// An error of the proxy's own.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("too many connections; the limit is --max-connections {0}")]
    TooManyConnections(usize),
    #[error("a packet is larger than {0} bytes; --max-packet sets the limit")]
    TooLarge(usize),
    #[error("a packet is malformed")]
    Malformed,
    #[error("this proxy accepts only connections with TLS")]
    NeedsTls,
    #[error("the server has require_secure_transport = ON; connect with TLS")]
    InsecureTransport,
    #[error(
        "access denied: the account requires TLS, or its password has expired; connect with TLS"
    )]
    InsecureAccount,
    #[error(
        "init_connect prepares a transaction, so the proxy cannot check whether the account requires TLS; connect with TLS"
    )]
    InitTransaction,
    #[error("this address is listed in --proxy-protocol, and has sent no valid header")]
    NoHeader,
    #[error(
        "the client has used the RSA key of a server; let it fetch the key, or connect with TLS"
    )]
    OtherKey,
    #[error("other large commands use all of --max-memory; the statement was not sent")]
    NoMemory,
    #[error(
        "a KILL has ended the session while it waited for a server; the statement was not sent"
    )]
    Cancelled,
    #[error("the rest of a command has not arrived in time; the statement was not sent")]
    Stalled,
    #[error(
        "connection {0} has moved, or is on another server; use the id from its greeting, or read its CONNECTION_ID() again"
    )]
    MovedId(u32),
    #[error(
        "the next server may lack rows that this session has read or written; connect again; the statement was not sent"
    )]
    Stale,
    #[error("the next server does not give this session the same {0}; the statement was not sent")]
    Differs(String),
    #[error(
        "the proxy cannot log in with the plugin {0}; start it with --relay, or connect to the server directly"
    )]
    Plugin(String),
    #[error("the server lacks a protocol feature that this session uses; connect again")]
    Capabilities,
    #[error("TLS to the server has failed: {0}")]
    ServerTls(String),
    #[error("command {0} is not relayed; connect to the server directly")]
    Command(u8),
    #[error("no server took the connection within {} s: {}; nothing was sent", .0.as_secs(), .1)]
    NoServer(Duration, String),
    #[error(
        "the server connection is lost: {0}; a running statement may or may not have been committed"
    )]
    Lost(String),
    #[error(
        "a KILL may have ended the commit's wait for a replica; the statement may or may not have been committed"
    )]
    Unacknowledged,
    #[error(
        "the session cannot move to another server, because it has {0}; the statement was not sent"
    )]
    Unmovable(&'static str),
    #[error("a change of the primary has cost this session {0}; the statement was not sent")]
    Forgotten(&'static str),
}

impl Refusal {
    /// Connection pools discard a connection after an SQLSTATE of class 08.
    /// **Source:** MySQL manual, "Server Error Message Reference".
    pub(crate) fn packet(&self) -> Vec<u8> {
        let (code, state): (u16, &str) = match self {
            Self::TooManyConnections(_) => (1040, "08004"),
            Self::Cancelled => (1317, "08S01"),
            Self::TooLarge(_) => (1153, "08S01"),
            Self::Malformed
            | Self::Capabilities
            | Self::NoHeader
            | Self::OtherKey
            | Self::ServerTls(_) => (1043, "08S01"),
            Self::NeedsTls | Self::InsecureTransport | Self::InitTransaction => (3159, "HY000"),
            Self::InsecureAccount => (1045, "28000"),
            Self::NoMemory => (1041, "08S01"),
            Self::Stalled => (1159, "08S01"),
            Self::MovedId(_) => (1094, "HY000"),
            Self::Plugin(_) => (1251, "08004"),
            Self::Command(_) => (1047, "08S01"),
            Self::NoServer(..) => (1053, "08S01"),
            Self::Lost(_)
            | Self::Unacknowledged
            | Self::Unmovable(_)
            | Self::Forgotten(_)
            | Self::Stale
            | Self::Differs(_) => (1158, "08S01"),
        };
        [&[0xff][..], &code.to_le_bytes(), format!("#{state}conclave proxy: {self}").as_bytes()]
            .concat()
    }
}
