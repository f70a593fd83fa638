//! Judges certificates as a replica's receiver would.

use chrono::NaiveDateTime;
use conclave_core::model::{ChannelTls, RouteTrial, Unproved};
use mysql_async::{ClientIdentity, SslOpts};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use secrecy::{ExposeSecret, SecretString};

use super::ANY_NAME;

/// The days that have begun until a time such as `Jan  5 02:36:29 2027 GMT`; zero: it has passed.
/// A certificate is valid through its last second, and a login in that second still works.
pub(super) fn days_left(end: &str, now_s: i64) -> Option<u64> {
    let end = NaiveDateTime::parse_from_str(end, "%b %e %H:%M:%S %Y GMT").ok()?;
    Some(u64::try_from(end.and_utc().timestamp() + 1 - now_s).unwrap_or(0).div_ceil(86_400))
}

/// The contents of a channel's files, from the replica's host. They stay in this manager's memory for one try.
#[derive(Default)]
pub(crate) struct ChannelFiles {
    pub(crate) authorities: String,
    pub(crate) cert: String,
    pub(crate) key: SecretString,
}

fn is_valid(der: &CertificateDer<'_>) -> bool {
    x509_parser::parse_x509_certificate(der).map_or(true, |(_, it)| it.validity().is_valid())
}

impl ChannelFiles {
    /// The options of a login that verifies no certificate. With `has_identity` it shows the channel's own one.
    pub(super) fn unverified(&self, has_identity: bool) -> SslOpts {
        let identity = (has_identity && !self.cert.is_empty()).then(|| {
            let key = self.key.expose_secret().as_bytes().to_vec();
            ClientIdentity::new(self.cert.clone().into_bytes().into(), key.into())
        });
        SslOpts::default().with_client_identity(identity).with_danger_accept_invalid_certs(true)
    }

    /// The options of the receiver's login.
    ///
    /// # Errors
    /// The files alone show that the login would fail. OpenSSL refuses an expired authority, and rustls would not.
    pub(super) fn options(&self, tls: &ChannelTls) -> Result<SslOpts, RouteTrial> {
        let all = |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect();
        let (own, authorities): (Vec<_>, Vec<_>) = (all(&self.cert), all(&self.authorities));
        if own.first().is_some_and(|it| !is_valid(it)) {
            return Err(refusal(tls, "the certificate in the channel's SSL_CERT has expired"));
        }
        if tls.ca.is_empty() && tls.ca_path.is_empty() {
            return Ok(self.unverified(true));
        }
        let valid: Vec<_> =
            authorities.into_iter().filter(is_valid).map(|it| it.to_vec().into()).collect();
        if valid.is_empty() {
            return Err(refusal(
                tls,
                "the channel's SSL_CA has no certificate that is valid today",
            ));
        }
        Ok(self
            .unverified(true)
            .with_danger_accept_invalid_certs(false)
            .with_disable_built_in_roots(true)
            .with_root_certs(valid)
            .with_danger_skip_domain_validation(!tls.verifies_name)
            .with_danger_tls_hostname_override((!tls.verifies_name).then_some(ANY_NAME)))
    }
}

fn refusal(tls: &ChannelTls, why: &str) -> RouteTrial {
    match tls.is_strict {
        true => RouteTrial::Refused(why.into()),
        false => RouteTrial::Unproved(Unproved::Certificate(why.into())),
    }
}

/// The result for a failed TLS handshake. rustls refuses more certificates than OpenSSL, so only the faults that both refuse
/// count as a refusal.
pub(super) fn judge(tls: &ChannelTls, error: &rustls::Error) -> RouteTrial {
    use rustls::{AlertDescription as Alert, CertificateError as Fault, Error};
    let why = match error {
        Error::InvalidCertificate(Fault::Expired | Fault::ExpiredContext { .. }) => {
            "the source's certificate has expired"
        }
        Error::InvalidCertificate(Fault::NotValidYet | Fault::NotValidYetContext { .. }) => {
            "the source's certificate is not valid yet"
        }
        Error::InvalidCertificate(Fault::UnknownIssuer | Fault::BadSignature) => {
            "no authority in the channel's SSL_CA has signed the source's certificate"
        }
        // Without a DNS name in the certificate, OpenSSL compares the common name.
        Error::InvalidCertificate(Fault::NotValidForNameContext { presented, .. })
            if presented.iter().any(|it| it.starts_with("DnsName")) =>
        {
            "the source's certificate does not name its host"
        }
        Error::AlertReceived(
            Alert::UnknownCA | Alert::CertificateExpired | Alert::DecryptError,
        ) => "the source refuses the certificate in the channel's SSL_CERT",
        other => return RouteTrial::Unproved(Unproved::Certificate(other.to_string())),
    };
    refusal(tls, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_that_has_begun_counts_and_a_past_end_gives_zero() {
        let end = "Jan  5 00:00:00 1970 GMT";
        let left = [1, 2, 4 * 86_400, 4 * 86_400 + 1, 9 * 86_400].map(|now| days_left(end, now));
        assert_eq!(left, [4, 4, 1, 0, 0].map(Some));
        assert_eq!(days_left("", 0), None);
    }

    #[test]
    fn certificate_that_only_rustls_refuses_is_no_refusal() {
        let tls = ChannelTls { is_strict: true, ..ChannelTls::default() };
        let of = |it| judge(&tls, &rustls::Error::InvalidCertificate(it));
        assert!(matches!(of(rustls::CertificateError::Expired), RouteTrial::Refused(_)));
        assert!(matches!(of(rustls::CertificateError::BadEncoding), RouteTrial::Unproved(_)));
    }
}
