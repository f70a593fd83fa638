//! What does an error of the driver mean? One pure table for sessions, looks and pings.

use std::io::ErrorKind;

use conclave_core::ports::{Certainty, PortError, Trouble};
use mysql_async::{DriverError, Error, IoError};

use super::keys::UnknownKey;
use crate::{adapters::trouble_of_io, contain::Panic};

/// The errors of an account that lacks a privilege. A check reports the privileges that the managers need.
pub(super) const DENIED: &[u16] = &[1044, 1142, 1143, 1227];
/// [`DENIED`], and the errors of a release that lacks a column or a table.
pub(super) const DENIED_OR_MISSING: &[u16] = &[1044, 1142, 1143, 1227, 1054, 1109, 1146];

/// What went wrong on a connection.
#[derive(Debug)]
pub(super) enum Fault {
    /// The deadline passed.
    Late,
    /// The connection had broken before; nothing was sent.
    Gone,
    /// The name server says that the host's name has no address; nothing was sent.
    Absent(String),
    /// Our own side.
    Local(String),
    /// It answered, with something that makes no sense.
    Odd(String),
    /// The driver says so.
    Error(Error),
}

impl Fault {
    /// The server's error number, if the server itself answered.
    pub(super) fn code(&self) -> Option<u16> {
        match self {
            Fault::Error(Error::Server(error)) => Some(error.code),
            Fault::Error(_)
            | Fault::Late
            | Fault::Gone
            | Fault::Absent(_)
            | Fault::Local(_)
            | Fault::Odd(_) => None,
        }
    }

    pub(super) fn trouble(&self) -> Trouble {
        match self {
            Fault::Late | Fault::Absent(_) => Trouble::Silent,
            Fault::Gone => Trouble::Refused,
            Fault::Local(_) => Trouble::Local,
            Fault::Odd(_) => Trouble::Answered,
            Fault::Error(error) => trouble(error),
        }
    }

    /// The account may log in and lacks a privilege for this statement.
    pub(super) fn is_denial(&self) -> bool {
        self.code().is_some_and(|code| DENIED.contains(&code))
    }

    /// The server has not shown its known TLS key, so no login was sent.
    pub(super) fn is_unknown_key(&self) -> bool {
        matches!(self, Fault::Error(Error::Other(error)) if error.is::<UnknownKey>())
    }

    /// A login has ended as it does for an account that the server lacks. The server pretends that such an account has a
    /// random plugin, which the server or the driver may lack. **Source:** MySQL bug 109635.
    pub(super) fn may_be_unknown_account(&self) -> bool {
        matches!(self, Fault::Error(Error::Driver(DriverError::UnknownAuthPlugin { .. })))
            || self.code().is_some_and(|code| matches!(code, 1045 | 1130 | 1524 | 1698))
    }

    /// Whether a statement that met this fault may have had its effect.
    pub(super) fn certainty(&self) -> Certainty {
        match self {
            Fault::Gone | Fault::Absent(_) | Fault::Local(_) => Certainty::NotDone,
            Fault::Late | Fault::Odd(_) => Certainty::Unknown,
            Fault::Error(Error::Server(error)) if is_interrupted(error.code) => Certainty::Unknown,
            Fault::Error(Error::Server(_)) => Certainty::NotDone,
            Fault::Error(_) => Certainty::Unknown,
        }
    }

    /// What was found, without the subject.
    pub(super) fn found(&self) -> String {
        match self {
            Fault::Late => "no answer in time".into(),
            Fault::Gone => "the connection was already broken".into(),
            Fault::Absent(why) | Fault::Local(why) | Fault::Odd(why) => why.clone(),
            Fault::Error(error) => sentence(error),
        }
    }

    /// As the port reports it, for something that changes nothing.
    pub(super) fn not_done(&self, wanted: &str) -> PortError {
        PortError::not_done(self.trouble(), format!("{wanted}: {}", self.found()))
    }
}

/// The driver panics on some malformed packets. The server has answered, so it is not down.
impl From<Panic> for Fault {
    fn from(panic: Panic) -> Self {
        Fault::Odd(format!("the MySQL driver cannot read the server's reply ({panic})"))
    }
}

/// What kind of trouble.
pub(super) fn trouble(error: &Error) -> Trouble {
    match error {
        Error::Io(IoError::Io(error)) if is_tls(error) => Trouble::Denied,
        Error::Io(IoError::Io(error)) => trouble_of_io(error.kind()),
        Error::Io(IoError::Tls(_)) => Trouble::Denied,
        Error::Driver(error) => trouble_of_driver(error),
        Error::Server(error) if is_denial(error.code) => Trouble::Denied,
        Error::Server(_) => Trouble::Answered,
        Error::Other(error) if error.is::<UnknownKey>() => Trouble::Denied,
        Error::Url(_) | Error::Other(_) => Trouble::Local,
    }
}

fn trouble_of_driver(error: &DriverError) -> Trouble {
    match error {
        DriverError::ConnectionClosed | DriverError::PoolDisconnected => Trouble::Refused,
        DriverError::UnknownAuthPlugin { .. }
        | DriverError::MysqlOldPasswordDisabled
        | DriverError::CleartextPluginDisabled
        | DriverError::NoClientSslFlagFromServer => Trouble::Denied,
        _ => Trouble::Answered,
    }
}

/// The TLS handshake has failed.
pub(super) fn is_of_tls(error: &Error) -> bool {
    match error {
        Error::Io(IoError::Io(error)) => is_tls(error),
        Error::Io(IoError::Tls(_)) => true,
        Error::Driver(_) | Error::Server(_) | Error::Url(_) | Error::Other(_) => false,
    }
}

/// What TLS has against the peer comes as an input error.
fn is_tls(error: &std::io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>())
}

/// Login or privilege. MySQL 8.4 pretends that some accounts which it does not have use a plugin which it
/// has not loaded (1524) [ran].
fn is_denial(code: u16) -> bool {
    matches!(
        code,
        1044 | 1045
            | 1129
            | 1130
            | 1142
            | 1227
            | 1251
            | 1396
            | 1524
            | 1698
            | 1820
            | 1862
            | 3118
            | 3955
    )
}

/// The statement was begun and then cut short: killed, timed out, or the server went down.
fn is_interrupted(code: u16) -> bool {
    matches!(code, 1053 | 1077 | 1080 | 1152 | 1180 | 1317 | 1875 | 1876 | 1927 | 3024 | 3169)
}

/// The error as one sentence. Texts of the server are quoted; payloads never are.
pub(super) fn sentence(error: &Error) -> String {
    match error {
        Error::Io(IoError::Io(error)) if is_tls(error) => format!(
            "TLS: {error}; the server needs TLS 1.2 with ECDHE or newer and an X.509 version 3 certificate. If \
             manager.toml asks for verification, that certificate must come from the configured authority. With \
             tls = \"verified\" or ssl_mode = \"verify_identity\", it must also name the address that the managers \
             connect to"
        ),
        Error::Io(IoError::Io(error)) => io_sentence(error),
        Error::Io(IoError::Tls(error)) => format!("TLS: {error}"),
        Error::Server(error) => format!("error {} ({})", error.code, error.message),
        Error::Driver(DriverError::FromValue { .. } | DriverError::FromRow { .. }) => {
            "the server's reply has an unexpected type".into()
        }
        Error::Driver(DriverError::UnexpectedPacket { .. }) => "a malformed reply".into(),
        Error::Driver(DriverError::NoClientSslFlagFromServer) => {
            "the server offers no TLS; enable it there, or change ssl_mode or [mysql] tls in manager.toml"
                .into()
        }
        Error::Driver(DriverError::UnknownAuthPlugin { name }) => format!(
            "the account does not exist for that host, or it uses the plugin {name}, which the \
             managers do not support"
        ),
        Error::Driver(error) => error.to_string(),
        Error::Url(error) => error.to_string(),
        Error::Other(error) => error.to_string(),
    }
}

fn io_sentence(error: &std::io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => conclave_core::model::Observation::REFUSED.into(),
        ErrorKind::ConnectionReset => "connection reset".into(),
        ErrorKind::UnexpectedEof | ErrorKind::BrokenPipe => {
            "the server closed the connection".into()
        }
        _ => error.to_string(),
    }
}

#[cfg(test)]
#[path = "fault_tests.rs"]
mod tests;
