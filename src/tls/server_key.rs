//! Checks a MySQL server's public key inside the driver's TLS handshake, before the driver sends a login.
//!
//! mysql_async takes no verifier, but it uses the process's provider of cryptography. rustls gives that provider the
//! server's public key when it verifies the handshake's signature. So the provider compares the key there, for each task that
//! runs inside [`expecting`]. A resumed session has no signature, so a driver's connector may serve only checked handshakes.

use std::{cell::RefCell, collections::BTreeSet, sync::OnceLock};

use conclave_core::model::ServerKey;
use conclave_proxy::server_key::key_of;
use rustls::{
    SignatureScheme,
    crypto::CryptoProvider,
    pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm},
    sign::public_key_to_spki,
};

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// The algorithms for the signatures of handshakes. Those of certificates are not wrapped.
static CHECKING: OnceLock<Vec<(SignatureScheme, &'static [Algorithm])>> = OnceLock::new();

struct Expected {
    keys: BTreeSet<ServerKey>,
    shown: RefCell<Option<ServerKey>>,
}

tokio::task_local! {
    static EXPECTED: Expected;
}

#[derive(Debug)]
struct Checking(Algorithm);

impl SignatureVerificationAlgorithm for Checking {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        self.0.verify_signature(public_key, message, signature)?;
        let is_refused = EXPECTED.try_with(|expected| {
            let key = key_of(public_key_to_spki(&self.public_key_alg_id(), public_key).as_ref());
            let is_refused = !expected.keys.is_empty() && !expected.keys.contains(&key);
            expected.shown.replace(Some(key));
            is_refused
        });
        if is_refused.unwrap_or(false) { Err(InvalidSignature) } else { Ok(()) }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}

/// The provider, with the check of the keys.
pub(super) fn checking(mut provider: CryptoProvider) -> CryptoProvider {
    let plain = provider.signature_verification_algorithms.mapping;
    let wrap = |inner: &Algorithm| -> Algorithm { Box::leak(Box::new(Checking(*inner))) };
    let wrapped = CHECKING.get_or_init(|| {
        plain
            .iter()
            .map(|(scheme, all)| (*scheme, &*Vec::from_iter(all.iter().map(wrap)).leak()))
            .collect()
    });
    provider.signature_verification_algorithms.mapping = wrapped.as_slice();
    provider
}

/// Whether the process's provider makes the check.
pub(crate) fn is_checking() -> bool {
    CryptoProvider::get_default().zip(CHECKING.get()).is_some_and(|(provider, wrapped)| {
        std::ptr::eq(provider.signature_verification_algorithms.mapping, wrapped.as_slice())
    })
}

/// Runs a login whose TLS handshake fails unless the server proves one of `keys`. Without keys it accepts any. It also returns
/// the key that the server has proved.
pub(crate) async fn expecting<T>(
    keys: BTreeSet<ServerKey>,
    login: impl Future<Output = T>,
) -> (T, Option<ServerKey>) {
    let login = async {
        let ended = login.await;
        (ended, EXPECTED.with(|it| it.shown.take()))
    };
    EXPECTED.scope(Expected { keys, shown: RefCell::new(None) }, login).await
}
