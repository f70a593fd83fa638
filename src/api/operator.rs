//! The owner of the client certificate of a gRPC call. TLS has verified the certificate.

use conclave_core::state::GroupState;
use tonic::{Request, Status};

use crate::tls::{Holder, Rights, sha256};

/// What a certificate says of its owner.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// Common name of the subject.
    pub name: String,
    /// It may serve, not only call: a manager's certificate.
    pub is_manager: bool,
}

/// Lets managers through and nobody else: what is said between managers decides who leads and which
/// primary is dead, and an operator's certificate is no manager's.
///
/// # Errors
/// The caller showed no certificate, or not a manager's.
pub fn only_managers(request: Request<()>) -> Result<Request<()>, Status> {
    let chain = request.peer_certs();
    let owner = chain.and_then(|chain| chain.first().and_then(|leaf| owner(leaf)));
    match owner {
        Some(Owner { is_manager: true, .. }) => Ok(request),
        Some(Owner { name, .. }) => Err(Status::permission_denied(format!(
            "this call needs a manager's certificate, but the caller used the certificate of {name}"
        ))),
        None => Err(Status::unauthenticated(
            "this call needs a manager's certificate, but the caller showed none",
        )),
    }
}

/// Reads a certificate; `None`: it has no common name.
pub fn owner(der: &[u8]) -> Option<Owner> {
    Holder::of(der).map(|it| Owner { name: it.name, is_manager: it.rights == Rights::Manager })
}

/// The holder of the call's client certificate.
pub fn holder<T>(request: &Request<T>) -> Option<Holder> {
    Holder::of(request.peer_certs()?.first()?)
}

/// Refuses a client certificate that the group has revoked.
///
/// # Errors
/// The certificate is revoked.
pub fn unless_revoked(request: Request<()>, group: &GroupState) -> Result<Request<()>, Status> {
    let revoked = &group.access.revoked;
    let chain = request.peer_certs().filter(|_| !revoked.is_empty());
    match chain.and_then(|chain| revoked.get(&sha256(chain.first()?))) {
        Some(name) => {
            Err(Status::unauthenticated(format!("this certificate of {name} is revoked")))
        }
        None => Ok(request),
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::{CertificateDer, pem::PemObject};

    use super::*;
    use crate::tls;

    fn read(dir: &std::path::Path, name: &str) -> Option<Owner> {
        let pem = std::fs::read(dir.join(format!("{name}.pem"))).unwrap();
        owner(&CertificateDer::from_pem_slice(&pem).unwrap())
    }

    #[test]
    fn certificates_of_tls_init_name_their_owners() {
        let dir = tempfile::tempdir().unwrap();
        let names = [("m1".to_owned(), vec!["10.0.0.1".to_owned()]), ("alice".to_owned(), vec![])];
        tls::init(dir.path(), &names).unwrap();
        let is = |name: &str, is_manager| Some(Owner { name: name.into(), is_manager });
        assert_eq!(read(dir.path(), "m1"), is("m1", true));
        assert_eq!(read(dir.path(), "alice"), is("alice", false));
        assert_eq!(read(dir.path(), tls::ADMIN), is(tls::ADMIN, false));
    }

    #[test]
    fn a_cut_certificate_names_nobody_and_does_no_harm() {
        let dir = tempfile::tempdir().unwrap();
        tls::init(dir.path(), &[]).unwrap();
        let pem = std::fs::read(dir.path().join("admin.pem")).unwrap();
        let der = CertificateDer::from_pem_slice(&pem).unwrap();
        for length in 0..der.len() - 1 {
            assert_eq!(owner(&der[..length]), None, "at {length} bytes");
        }
    }
}
