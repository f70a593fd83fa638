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
        /// The channel's own certificates.
        files: ChannelTls,
    },
    /// The managers' own login, if their account admits this host. It proves only the network.
    Managers { from: String },
}

/// The TLS files of a channel, as paths on the replica's host. An empty path stands for none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChannelTls {
    pub ca: String,
    pub ca_path: String,
    pub cert: String,
    pub key: String,
    /// The source's certificate must name its host.
    pub verifies_name: bool,
    /// The receiver is known to refuse a certificate that no authority in `ca` has signed.
    pub is_strict: bool,
}

impl ChannelTls {
    pub fn has_files(&self) -> bool {
        [&self.ca, &self.ca_path, &self.cert, &self.key].iter().any(|it| !it.is_empty())
    }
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
    /// The channel has options that the managers' login lacks.
    Options,
    /// The managers' TLS library refuses a certificate that mysqld may accept, with this error.
    Certificate(String),
    /// No try has ended in time.
    Late,
}

impl Unproved {
    /// One clause, with the way to make the try possible.
    pub fn sentence(&self) -> String {
        match self {
            Self::NoSsh => "the cluster file has no ssh login; add one",
            Self::Host(why) => why,
            Self::Password => {
                "the managers cannot confirm the replication account's password; give them that password, and SELECT on mysql.user"
            }
            Self::Account => "the replication account is not usable there; create or unlock it",
            Self::Limits => {
                "the replication account has a limit on connections or queries; remove that limit"
            }
            Self::Tls => {
                "the channel uses TLS, and the managers' own connection cannot; give each server an X.509 version 3 certificate"
            }
            Self::Options => {
                "the managers cannot try the channel's ciphers, revocation lists, public key, compression or SOURCE_BIND, or a \
                 verification without SOURCE_SSL_CA; remove that option"
            }
            Self::Certificate(why) => {
                return format!(
                    "the managers cannot judge a certificate ({why}); use X.509 version 3, with the host in subjectAltName"
                );
            }
            Self::Late => "no try has ended in 5 min; see the leader's log",
        }
        .into()
    }
}
