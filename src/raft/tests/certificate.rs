//! Certificates for managers on loopback.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tonic::transport::{Certificate, ClientTlsConfig, Identity, ServerTlsConfig};

pub struct Authority(CertifiedIssuer<'static, KeyPair>);

pub struct Tls {
    pub client: ClientTlsConfig,
    pub server: ServerTlsConfig,
}

impl Authority {
    pub fn new() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "authority");
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    pub fn issue(&self, id: u64) -> Tls {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, id.to_string());
        let certificate = params.signed_by(&key, &self.0).unwrap();
        let identity = Identity::from_pem(certificate.pem(), key.serialize_pem());
        let authority = Certificate::from_pem(self.0.pem());
        Tls {
            client: ClientTlsConfig::new()
                .ca_certificate(authority.clone())
                .identity(identity.clone()),
            server: ServerTlsConfig::new().client_ca_root(authority).identity(identity),
        }
    }
}
