//! To whom is a failover reported by mail, and over which server? Its password is each manager's own
//! secret.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::Millis;

/// How the connection to a mail server is secured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MailTls {
    /// From the first byte on, as is usual on port 465.
    Implicit,
    /// `STARTTLS` before anything else is said; a server that does not offer it gets no mail.
    Starttls,
    /// Not at all: for a relay on the managers' own hosts.
    None,
}

impl MailTls {
    /// All, by the words for them.
    pub const WORDS: [(&str, Self); 3] =
        [("implicit", Self::Implicit), ("starttls", Self::Starttls), ("none", Self::None)];

    /// As written in definitions.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Implicit => "implicit",
            Self::Starttls => "starttls",
            Self::None => "none",
        }
    }

    /// What is usual on a port.
    pub fn usual(port: u16) -> Self {
        if port == 465 { Self::Implicit } else { Self::Starttls }
    }
}

/// The mail that follows each failover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailDefinition {
    /// Addresses that get it; at least one.
    pub to: Vec<String>,
    /// The address that it comes from.
    pub from: String,
    /// Name of the mail server, which its certificate has to bear.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the way there is secured.
    pub tls: MailTls,
    /// Account there; `None`: it takes mail from the managers' hosts without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// It is given up after so long. 100 to 600,000 ms.
    pub deadline_ms: Millis,
}

impl MailDefinition {
    /// Port of a server that is named without one.
    pub const PORT: u16 = 587;
    /// Usual time. Nobody waits for it but a process that is about to end.
    pub const DEADLINE: Millis = Millis(10_000);

    /// Every rule that it breaks, each as one sentence.
    pub fn mistakes(&self) -> Vec<String> {
        let mut out = Vec::new();
        if self.to.is_empty() {
            out.push("mail: to lists no recipient, so no mail would be sent".into());
        }
        for address in self.to.iter().chain([&self.from]).filter(|it| !is_address(it)) {
            out.push(format!(
                "mail: expected an address such as dba@example.com, found {address:?}"
            ));
        }
        if self.host.is_empty() || self.port == 0 {
            out.push("mail: server: needs a host and a port above 0".into());
        }
        let is_here = self.host == "localhost"
            || self.host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        if self.user.is_some() && self.tls == MailTls::None && !is_here {
            out.push(format!(
                "mail: user with tls = \"none\" would send a password to {} in plain text",
                self.host
            ));
        }
        if !(100..=600_000).contains(&self.deadline_ms.0) {
            let found = self.deadline_ms.0;
            out.push(format!("mail: deadline_ms = {found}: expected 100 to 600000"));
        }
        out
    }
}

/// One address and nothing else: whoever writes the mail's head relies on it.
fn is_address(text: &str) -> bool {
    let is_odd = |c: char| c.is_whitespace() || c.is_control() || "<>,;\"()".contains(c);
    let parts = text.rsplit_once('@');
    parts.is_some_and(|(name, host)| !name.is_empty() && !host.is_empty()) && !text.contains(is_odd)
}
