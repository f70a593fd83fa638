//! How is a manager called? Connections for the command line and for calls that a manager passes
//! on, with the reasons for a failure as sentences.

use std::{error::Error, io, time::Duration};

use rustls::{AlertDescription, CertificateError};
use tonic::{
    Code, Status,
    transport::{Channel, ClientTlsConfig},
};

use super::pb::{HelloReply, HelloRequest, admin_client::AdminClient};
use crate::clock::utc;

/// How long a manager may take to accept a connection and say hello.
const HELLO: Duration = Duration::from_secs(2);

/// Largest document, in bytes.
const DOCUMENT_MAX: usize = 64 << 20;

/// The largest headers of an answer, in bytes. They hold the text of a refusal, which an older manager does not shorten.
const HEADERS_MAX: u32 = 1 << 20;

/// A manager that cannot be spoken to.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("manager at {address}: {why}")]
pub struct Unreachable {
    /// `host:port`.
    pub address: String,
    /// One sentence.
    pub why: String,
}

/// Connects and says hello.
///
/// # Errors
/// It cannot be spoken to; nothing was asked of it.
pub async fn connect(
    address: &str,
    tls: Option<&ClientTlsConfig>,
) -> Result<AdminClient<Channel>, Unreachable> {
    greet(address, tls).await.map(|(client, _)| client)
}

/// The same, with what it says of itself.
///
/// # Errors
/// As [`connect`].
pub async fn greet(
    address: &str,
    tls: Option<&ClientTlsConfig>,
) -> Result<(AdminClient<Channel>, HelloReply), Unreachable> {
    let unreachable = |why: String| Unreachable { address: address.to_owned(), why };
    let endpoint =
        conclave_raft::endpoint(address, tls).map_err(|error| unreachable(error.to_string()))?;
    let endpoint = endpoint.http2_max_header_list_size(HEADERS_MAX);
    let greet = async {
        let channel = endpoint.connect().await.map_err(|error| reason(&error, tls.is_some()))?;
        let mut client = AdminClient::new(channel).max_decoding_message_size(DOCUMENT_MAX);
        match client.hello(HelloRequest {}).await {
            Ok(reply) => Ok((client, reply.into_inner())),
            Err(status) if is_lost(&status) => Err(reason(&status, tls.is_some())),
            Err(status) => {
                Err(format!("this is not a compatible Conclave manager: {}", status.message()))
            }
        }
    };
    match tokio::time::timeout(HELLO, greet).await {
        Ok(result) => result.map_err(unreachable),
        Err(_) => Err(unreachable(format!(
            "no answer within {} s; check the host, the firewall and the manager process",
            HELLO.as_secs()
        ))),
    }
}

/// Whether the connection failed, rather than the manager having answered with an error.
pub fn is_lost(status: &Status) -> bool {
    status.source().is_some() || status.code() == Code::Cancelled
}

/// The reason behind a transport error, with the remedy.
fn reason(error: &(dyn Error + 'static), is_tls: bool) -> String {
    let mut deepest = error.to_string();
    let mut next = Some(error);
    while let Some(error) = next {
        deepest = error.to_string();
        if let Some(io) = error.downcast_ref::<io::Error>()
            && let Some(sentence) = io_reason(io)
        {
            return sentence;
        }
        if let Some(tls) = error.downcast_ref::<rustls::Error>() {
            return tls_reason(tls);
        }
        next = error.source();
    }
    match is_tls {
        true => format!(
            "{deepest}; if the manager runs with insecure = true, use --insecure; otherwise check \
             that the group's CA signed your certificate"
        ),
        false => {
            format!(
                "{deepest}; if the manager uses TLS, give --ca, --cert and --key instead of \
                 --insecure"
            )
        }
    }
}

fn io_reason(error: &io::Error) -> Option<String> {
    if let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        return Some(tls_reason(tls));
    }
    match error.kind() {
        io::ErrorKind::ConnectionRefused => Some(
            "connection refused; check that the manager is running and listens on this port".into(),
        ),
        io::ErrorKind::TimedOut => {
            Some("connection timed out; check the host and the firewall".into())
        }
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
            Some("no route to the host".into())
        }
        _ => {
            error.to_string().contains("lookup").then(|| "the host name cannot be resolved".into())
        }
    }
}

fn tls_reason(error: &rustls::Error) -> String {
    match error {
        rustls::Error::AlertReceived(AlertDescription::CertificateExpired) => {
            "the manager rejected your certificate (it has expired); compare the clocks of both \
             hosts, or replace it with: conclave tls renew NAME"
                .into()
        }
        rustls::Error::InvalidCertificate(CertificateError::ExpiredContext {
            not_after, ..
        }) => format!(
            "the manager's certificate expired on {}; run conclave tls renew NAME in the folder \
             of the CA, copy the files to each manager, and then send each manager SIGHUP",
            utc(not_after.as_secs() * 1000)
        ),
        rustls::Error::AlertReceived(alert) => format!(
            "the manager rejected your certificate ({}); use a certificate signed by this group's \
             CA",
            alert_reason(*alert)
        ),
        rustls::Error::InvalidCertificate(why) => format!(
            "the manager's certificate is not accepted ({}); check that --ca is this group's CA and \
             that the certificate names this address",
            certificate_reason(why)
        ),
        rustls::Error::InvalidMessage(_) => {
            "the manager does not use TLS; if it runs with insecure = true, use --insecure".into()
        }
        other => format!("TLS failed: {other}"),
    }
}

fn alert_reason(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::UnknownCA => "unknown CA".into(),
        AlertDescription::CertificateRequired => "none was sent".into(),
        AlertDescription::DecryptError => "its signature is invalid".into(),
        other => format!("TLS alert {}", u8::from(other)),
    }
}

/// rustls displays most of these errors by their Rust names.
fn certificate_reason(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "another CA signed it".into()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "it has expired".into()
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "it is not valid yet".into()
        }
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            "it was issued for another address".into()
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "it is not a server certificate".into()
        }
        CertificateError::Revoked => "it was revoked".into(),
        _ => "it is malformed or uses an unsupported feature".into(),
    }
}
