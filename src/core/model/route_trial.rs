//! One try of the connection that a server would make to its next source.

/// The login with which a route is tried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RouteLogin {
    /// The login that the server's receiver would make.
    Replication {
        account: String,
        /// The channel asks for TLS.
        uses_tls: bool,
        /// The channel goes on without TLS if the source has none, as on MariaDB.
        accepts_plain_text: bool,
        /// The source accepts this account only over TLS.
        needs_tls: bool,
    },
    /// The managers' own login, if their account admits this host. It proves only the network.
    Managers { from: String },
}

/// The result of a try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RouteTrial {
    /// The connection and the login have worked.
    Works,
    /// The host cannot connect, with the system's error.
    Missing(String),
    /// The login has failed, with the server's error.
    Refused(String),
    /// The result is not known.
    Unproved(Unproved),
}

/// Why the managers cannot prove a route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unproved {
    /// The server has no SSH login.
    NoSsh,
    /// The host could not run the check, for this reason.
    Host(String),
    /// A login with a wrong password could lock the account.
    Password,
    /// The account is missing, locked or expired, or requires TLS that the channel lacks. Other checks report these faults.
    Account,
    /// A login would use up a limit of the account.
    Limits,
    /// The channel uses TLS, and the managers do not with that server.
    Tls,
    /// The channel has certificates, keys or other options that the managers' login lacks.
    Options,
}

impl Unproved {
    /// One clause.
    pub fn sentence(&self) -> &str {
        match self {
            Self::NoSsh => "the cluster file has no ssh login",
            Self::Host(why) => why,
            Self::Password => "the managers cannot confirm the replication account's password",
            Self::Account => "the replication account is not usable there",
            Self::Limits => "the replication account has a limit on connections or queries",
            Self::Tls => "the channel uses TLS, and the managers' own connection does not",
            Self::Options => {
                "the managers cannot try the channel's own certificates, keys, ciphers or compression"
            }
        }
    }
}
