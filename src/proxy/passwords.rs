//! The passwords that servers have accepted, and the RSA key with which a client without TLS sends its password.
//! Both exist only in memory.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use mysql_common::scramble::scramble_sha256;
use rsa::{
    Oaep, PrivateKey, PublicKey,
    pkcs8::{DecodePublicKey, EncodePublicKey, LineEnding},
};
use secrecy::{ExposeSecret, SecretSlice};
use sha1::{Digest, Sha1};
use subtle::ConstantTimeEq;
use tokio::{sync::OnceCell, task::spawn_blocking};

use crate::{
    fault::Fault,
    protocol::{Malformed, error_code},
    registry::lock,
};

const MOST_ACCOUNTS: usize = 10_000;

type FirstTry = OnceCell<Option<Vec<u8>>>;

pub(crate) type Password = SecretSlice<u8>;

/// The means to repeat a login.
#[derive(Clone)]
pub(crate) enum Secret {
    Password(Password),
    /// The SHA-1 of the password, which is enough for `mysql_native_password`.
    Native(SecretSlice<u8>),
}

impl Secret {
    pub(crate) fn password(&self) -> Option<&Password> {
        if let Self::Password(password) = self { Some(password) } else { None }
    }

    fn sha1(&self) -> Vec<u8> {
        match self {
            Self::Password(it) => Sha1::digest(it.expose_secret()).to_vec(),
            Self::Native(it) => it.expose_secret().to_vec(),
        }
    }

    /// The hash that a server stores for `mysql_native_password`.
    pub(crate) fn native_hash(&self) -> [u8; 20] {
        Sha1::digest(self.sha1()).into()
    }

    pub(crate) fn native_proof(&self, nonce: &[u8]) -> Vec<u8> {
        if self.password().is_some_and(|it| it.expose_secret().is_empty()) {
            return Vec::new();
        }
        masked(self.sha1(), &Sha1::digest([nonce, &self.native_hash()].concat()))
    }

    /// Reverses [`Secret::native_proof`] as the server does, with the account's stored hash.
    pub(crate) fn of_native(hash: &[u8], nonce: &[u8], proof: &[u8]) -> Option<Self> {
        Some(Self::Native(masked(proof.to_vec(), &Sha1::digest([nonce, hash].concat())).into()))
            .filter(|it| it.native_hash() == hash)
    }

    /// Whether the client has made this proof from this secret. The proof's length shows its plugin.
    pub(crate) fn gives(&self, nonce: &[u8], proof: &[u8]) -> bool {
        let own = match proof.len() {
            20 => Some(self.native_proof(nonce)),
            _ => self
                .password()
                .and_then(|it| scramble_sha256(nonce, it.expose_secret()))
                .map(Vec::from),
        };
        own.is_some_and(|it| it.ct_eq(proof).into())
    }
}

#[derive(Default)]
pub(crate) struct Passwords {
    accepted: Mutex<HashMap<Vec<u8>, Secret>>,
    /// The first repeated login of each secret at each place, with its denial.
    repeated: Mutex<HashMap<[u8; 20], Arc<FirstTry>>>,
    key: OnceCell<(Arc<PrivateKey>, String)>,
}

impl Passwords {
    /// The known secret from which the client has made this proof.
    pub(crate) fn behind(&self, user: &[u8], nonce: &[u8], proof: &[u8]) -> Option<Secret> {
        lock(&self.accepted).get(user).filter(|it| it.gives(nonce, proof)).cloned()
    }

    pub(crate) fn remember(&self, user: &[u8], secret: &Secret) {
        let mut accepted = lock(&self.accepted);
        if accepted.len() >= MOST_ACCOUNTS {
            accepted.clear();
        }
        accepted.insert(user.to_vec(), secret.clone());
    }

    /// Repeats a login for a move. Only one session tries an outdated password, because a whole pool would lock its account.
    pub(crate) async fn repeat<T, F: Future<Output = Result<T, Fault>>>(
        &self,
        (user, secret): (&[u8], &Secret),
        place: &str,
        log_in: impl Fn() -> F,
    ) -> Result<T, Fault> {
        let key: [u8; 20] =
            Sha1::digest([user, &secret.native_hash(), place.as_bytes()].concat()).into();
        let first = {
            let mut all = lock(&self.repeated);
            if all.len() >= MOST_ACCOUNTS {
                all.clear();
            }
            all.entry(key).or_default().clone()
        };
        let mut own = None;
        let try_first = async {
            match log_in().await {
                Err(Fault::Answered(error)) if error_code(&error) == 1045 => Ok(Some(error)),
                other => other.map(|it| {
                    own = Some(it);
                    None
                }),
            }
        };
        let denial = first.get_or_try_init(|| try_first).await?;
        match (denial, own) {
            (Some(denial), _) => Err(Fault::Answered(denial.clone())),
            (None, Some(own)) => Ok(own),
            // The password may have changed since the first try.
            (None, None) => log_in().await.inspect_err(|fault| {
                if let Fault::Answered(error) = fault
                    && error_code(error) == 1045
                {
                    lock(&self.repeated).insert(key, Arc::new(Some(error.clone()).into()));
                }
            }),
        }
    }

    /// The key, and its public part in PEM form. The first call makes it.
    pub(crate) async fn key(&self) -> &(Arc<PrivateKey>, String) {
        let make = || {
            let key = PrivateKey::new(&mut rand::rng(), 2048).expect("2048 bits are a valid size");
            let public = key
                .to_public_key()
                .to_public_key_pem(LineEnding::LF)
                .expect("an RSA key has a PEM form");
            (Arc::new(key), public)
        };
        self.key
            .get_or_init(async || spawn_blocking(make).await.expect("making a key does not panic"))
            .await
    }

    pub(crate) async fn decrypt(
        &self,
        message: Vec<u8>,
        nonce: &[u8],
    ) -> Result<Password, Malformed> {
        let key = self.key().await.0.clone();
        let plain = spawn_blocking(move || {
            key.decrypt_blinded(&mut rand::rng(), Oaep::<Sha1>::new(), &message)
        })
        .await;
        Ok(of_clear_text(masked(plain.map_err(|_| Malformed)?.map_err(|_| Malformed)?, nonce)))
    }
}

/// The password in a message that ends with a zero byte.
pub(crate) fn of_clear_text(mut message: Vec<u8>) -> Password {
    message.pop_if(|last| *last == 0);
    message.into()
}

pub(crate) fn clear_text(password: &Password) -> Vec<u8> {
    [password.expose_secret(), &[0]].concat()
}

/// The password for a server that has sent this public key.
pub(crate) fn encrypt(password: &Password, nonce: &[u8], key: &[u8]) -> Result<Vec<u8>, Malformed> {
    let key = str::from_utf8(key).map_err(|_| Malformed)?.trim_end_matches('\0');
    let key = PublicKey::from_public_key_pem(key).map_err(|_| Malformed)?;
    key.encrypt(&mut rand::rng(), Oaep::<Sha1>::new(), &masked(clear_text(password), nonce))
        .map_err(|_| Malformed)
}

fn masked(mut text: Vec<u8>, nonce: &[u8]) -> Vec<u8> {
    text.iter_mut().zip(nonce.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    text
}
