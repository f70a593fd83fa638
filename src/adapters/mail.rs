//! Mail over SMTP. A server that cannot prove who it is, to an authority that this host trusts, gets
//! neither the password nor the mail, unless the definition says `tls = "none"`.

use std::{error::Error as Cause, io, iter::successors, time::Duration};

use conclave_core::{
    model::{MailDefinition, MailTls, Micros, Mono},
    ports::{Clock, PortError, Trouble},
};
use lettre::{
    AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor,
    message::{
        Mailbox,
        header::{ContentType, HeaderName, HeaderValue},
    },
    transport::smtp::{
        Error,
        authentication::Credentials,
        client::{Certificate, Tls, TlsParameters},
        extension::ClientId,
    },
};
use secrecy::{ExposeSecret, SecretString};
use tokio::time::timeout;

use crate::{
    clock::SystemClock,
    input::{quoted, visible},
};

/// Pause before a mail is tried again that was not taken for now.
const AGAIN: Micros = Micros(1_000_000);

/// One mail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Letter {
    /// The same whenever it is sent again, so that mail programs drop the duplicate.
    pub id: String,
    /// One line.
    pub subject: String,
    /// Text.
    pub body: String,
}

/// Brings mail to mail servers.
#[derive(Clone, Default)]
pub struct Post {
    /// Authorities that are trusted beside this host's own.
    authorities: Vec<Certificate>,
}

type Transport = AsyncSmtpTransport<Tokio1Executor>;

impl Post {
    /// Sends a mail; what the server said. What fails for now is tried again until the deadline.
    ///
    /// # Errors
    /// `Local`: it cannot be written or sent from here; `Answered`: the server does not want it;
    /// `Silent`: the server did not take it in time.
    pub async fn send(
        &self,
        mail: &MailDefinition,
        password: Option<&SecretString>,
        letter: &Letter,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let label =
            format!("send mail to {} through {}:{}", mail.to.join(", "), mail.host, mail.port);
        let local = |why: String| PortError::not_done(Trouble::Local, format!("{label}: {why}"));
        let message = compose(mail, letter).map_err(local)?;
        let transport = self.transport(mail, password).map_err(local)?;
        let mut last = String::new();
        let sending = async {
            loop {
                match transport.send(message.clone()).await {
                    Ok(answer) => return Ok(answer.message().collect::<Vec<_>>().join(" ")),
                    Err(error) if is_final(&error) => return Err(without(password, told(&error))),
                    Err(error) => last = without(password, told(&error)),
                }
                SystemClock.sleep(AGAIN).await;
            }
        };
        match timeout(SystemClock.left(deadline), sending).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(why)) => Err(PortError::not_done(Trouble::Answered, format!("{label}: {why}"))),
            Err(_) => {
                let last = if last.is_empty() { "the server did not answer".into() } else { last };
                let why = format!("{label}: gave up after {} ms: {last}", mail.deadline_ms.0);
                Err(PortError::unknown(Trouble::Silent, why))
            }
        }
    }

    /// Goes as far as one can without a mail: to the server, through TLS, and past its password.
    ///
    /// # Errors
    /// What stands in the way; one sentence.
    pub async fn try_out(
        &self,
        mail: &MailDefinition,
        password: Option<&SecretString>,
    ) -> Result<(), String> {
        let transport = self.transport(mail, password)?;
        let limit = Duration::from_millis(mail.deadline_ms.0);
        let server = format!("{}:{}", mail.host, mail.port);
        match timeout(limit, transport.test_connection()).await {
            Ok(Ok(true)) => Ok(()),
            Ok(Ok(false)) => Err(format!("{server} does not accept mail now")),
            Ok(Err(error)) => Err(format!("{server}: {}", without(password, told(&error)))),
            Err(_) => Err(format!("{server} did not answer within {} ms", mail.deadline_ms.0)),
        }
    }

    fn transport(
        &self,
        mail: &MailDefinition,
        password: Option<&SecretString>,
    ) -> Result<Transport, String> {
        let parameters = || {
            let trusted = self.authorities.iter().cloned();
            let builder = TlsParameters::builder(mail.host.clone());
            let builder = trusted.fold(builder, |it, authority| it.add_root_certificate(authority));
            builder.build().map_err(|error| format!("prepare TLS: {}", told(&error)))
        };
        let tls = match mail.tls {
            MailTls::Implicit => Tls::Wrapper(parameters()?),
            MailTls::Starttls => Tls::Required(parameters()?),
            MailTls::None => Tls::None,
        };
        let builder = Transport::builder_dangerous(&mail.host).port(mail.port).tls(tls);
        let builder = match host_name() {
            Some(name) => builder.hello_name(ClientId::Domain(name)),
            None => builder,
        };
        let credentials = match (&mail.user, password) {
            (Some(user), Some(password)) => {
                Some(Credentials::new(user.clone(), password.expose_secret().to_owned()))
            }
            (Some(user), None) => {
                return Err(format!(
                    "there is no password for SMTP user {user}; add [smtp.{}] with a password to this \
                     manager's secrets file",
                    quoted(user)
                ));
            }
            (None, _) => None,
        };
        Ok(credentials.into_iter().fold(builder, |it, known| it.credentials(known)).build())
    }
}

/// This host's name, if it has one.
pub fn host_name() -> Option<String> {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    Some(name.trim().to_owned()).filter(|name| !name.is_empty())
}

fn compose(mail: &MailDefinition, letter: &Letter) -> Result<Message, String> {
    let domain = mail.from.rsplit('@').next().unwrap_or_default();
    let mut builder = Message::builder()
        .from(mailbox(&mail.from)?)
        .subject(inert(&letter.subject, &[]))
        .message_id(Some(format!("<{}@{domain}>", letter.id)))
        .header(ContentType::TEXT_PLAIN)
        // This suppresses out-of-office replies.
        .raw_header(HeaderValue::new(
            HeaderName::new_from_ascii_str("Auto-Submitted"),
            "auto-generated".into(),
        ));
    for to in &mail.to {
        builder = builder.to(mailbox(to)?);
    }
    builder
        .body(inert(&letter.body, &['\n', '\t']))
        .map_err(|error| format!("compose the mail: {error}"))
}

/// A mail may be read in a terminal, so its control characters are spelled out, except those in `kept`.
fn inert(text: &str, kept: &[char]) -> String {
    let spelled = |c: char| match c.is_control() && !kept.contains(&c) {
        true => visible(&c.to_string()),
        false => c.to_string(),
    };
    text.replace("\r\n", "\n").chars().map(spelled).collect()
}

/// A server may repeat the password in its refusal.
fn without(password: Option<&SecretString>, answer: String) -> String {
    let password = password.map(ExposeSecret::expose_secret).filter(|it| !it.is_empty());
    password.map(|password| answer.replace(password, "***")).unwrap_or(answer)
}

fn mailbox(address: &str) -> Result<Mailbox, String> {
    address
        .parse::<Mailbox>()
        .map_err(|error| format!("{} is not a mail address: {error}", quoted(address)))
}

/// What lies behind an error, nearest first.
fn causes(error: &Error) -> impl Iterator<Item = &(dyn Cause + 'static)> {
    successors(error.source(), |cause| (*cause).source())
}

/// Another try would end the same way.
fn is_final(error: &Error) -> bool {
    // A certificate that is not accepted comes as one of these.
    let is_distrusted = causes(error)
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| cause.kind() == io::ErrorKind::InvalidData);
    error.is_permanent() || error.is_client() || error.is_tls() || is_distrusted
}

/// What the server answered, or else what lies behind the error at last: the library's own words for its
/// kinds say nothing more.
fn told(error: &Error) -> String {
    match (error.status(), causes(error).last()) {
        (None, Some(cause)) => cause.to_string(),
        (Some(_), _) | (None, None) => error.to_string(),
    }
}

#[cfg(test)]
#[path = "mail_tests.rs"]
mod tests;
