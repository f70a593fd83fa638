//! TLS to the clients, and to the servers in the modes of MySQL's `--ssl-mode`.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use conclave_core::model::{Listed, ProxyAnswer, ServerKey, ServerKeys, ServerTls};
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{
        CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime, pem::PemObject,
    },
    server::ParsedCertificate,
};
use sha2::{Digest, Sha256};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// Reads the certificate for clients. Without files it makes a self-signed one, as mysqld does. It also returns the SHA-256.
pub(crate) fn to_clients(
    files: Option<&(PathBuf, PathBuf)>,
) -> Result<(TlsAcceptor, [u8; 32]), String> {
    let (chain, key) = match files {
        Some((certificate, key)) => {
            let chain = CertificateDer::pem_file_iter(certificate)
                .and_then(Iterator::collect::<Result<Vec<_>, _>>);
            let chain = chain.map_err(|error| {
                format!("read the certificate {}: {error}", certificate.display())
            })?;
            let read = PrivateKeyDer::from_pem_file(key);
            (
                chain,
                read.map_err(|error| format!("read the private key {}: {error}", key.display()))?,
            )
        }
        None => {
            let made = rcgen::generate_simple_self_signed(["conclave-proxy".to_owned()])
                .map_err(|it| it.to_string())?;
            (
                vec![made.cert.der().clone()],
                PrivatePkcs8KeyDer::from(made.signing_key.serialize_der()).into(),
            )
        }
    };
    let fingerprint = chain.first().map(Sha256::digest).unwrap_or_default().into();
    let builder = ServerConfig::builder_with_provider(provider().into())
        .with_safe_default_protocol_versions();
    let config = builder.and_then(|it| it.with_no_client_auth().with_single_cert(chain, key));
    Ok((
        Arc::new(config.map_err(|error| {
            format!("--tls-cert and --tls-key cannot be used together: {error}")
        })?)
        .into(),
        fingerprint,
    ))
}

pub(crate) struct ToServers {
    pub(crate) mode: ServerTls,
    authorities: String,
    keys: ServerKeys,
    connector: TlsConnector,
    /// For the servers with a recorded key. It resumes no session of the other connector.
    proving: TlsConnector,
}

impl ToServers {
    /// `authorities` are in PEM form.
    pub(crate) fn of(mode: ServerTls, authorities: &str, keys: ServerKeys) -> Self {
        let connector = |needs_proof: bool| -> TlsConnector {
            let (provider, mut roots) = (provider(), RootCertStore::empty());
            roots.add_parsable_certificates(
                CertificateDer::pem_slice_iter(authorities.as_bytes()).flatten(),
            );
            let algorithms = provider.signature_verification_algorithms;
            let verifier = Verifier { mode, needs_proof, roots, algorithms };
            let builder = ClientConfig::builder_with_provider(provider.into())
                .with_safe_default_protocol_versions();
            let builder = builder.expect("ring supports the default versions").dangerous();
            let config =
                builder.with_custom_certificate_verifier(Arc::new(verifier)).with_no_client_auth();
            Arc::new(config).into()
        };
        Self {
            mode,
            authorities: authorities.to_owned(),
            keys,
            connector: connector(mode >= ServerTls::VerifyCa),
            proving: connector(true),
        }
    }

    pub(crate) fn is_for(&self, answer: &ProxyAnswer, keys: &ServerKeys) -> bool {
        (self.mode, &self.authorities, &self.keys) == (answer.ssl_mode, &answer.ssl_ca, keys)
    }

    /// The keys of which the server must show one. `None`: it has no recorded key, or an authority verifies it.
    pub(crate) fn keys_of(&self, server: &Listed) -> Option<&BTreeSet<ServerKey>> {
        self.keys.get(&server.name).filter(|_| self.mode < ServerTls::VerifyCa)
    }

    /// A server that has had TLS is never used without it.
    pub(crate) fn is_optional(&self, server: &Listed) -> bool {
        self.mode == ServerTls::Preferred && self.keys_of(server).is_none()
    }

    pub(crate) fn connector(&self, server: &Listed) -> &TlsConnector {
        if self.keys_of(server).is_some() { &self.proving } else { &self.connector }
    }
}

#[derive(Debug)]
struct Verifier {
    mode: ServerTls,
    /// The server must prove that it has the private key of its certificate.
    needs_proof: bool,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

type Signed = Result<HandshakeSignatureValid, Error>;

impl Verifier {
    /// Without a proof it also accepts a certificate that rustls cannot parse, such as one of version 1.
    fn signature(&self, verify: impl FnOnce() -> Signed) -> Signed {
        if self.needs_proof { verify() } else { Ok(HandshakeSignatureValid::assertion()) }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.mode >= ServerTls::VerifyCa {
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
            if self.mode == ServerTls::VerifyIdentity {
                verify_server_name(&parsed, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Signed {
        self.signature(|| verify_tls12_signature(message, certificate, signed, &self.algorithms))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Signed {
        self.signature(|| verify_tls13_signature(message, certificate, signed, &self.algorithms))
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// The cryptography of each TLS connection.
#[expect(
    deprecated,
    reason = "rustls prefers a provider with post-quantum algorithms, which would need CMake"
)]
pub(crate) fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
