//! The passwords that servers have accepted, and the RSA key with which a client without TLS sends its password.
//! Both exist only in memory.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use mysql_common::scramble::scramble_sha256;
use rsa::{
    Oaep, RsaPrivateKey, RsaPublicKey,
    pkcs8::{DecodePublicKey, EncodePublicKey, LineEnding},
};
use secrecy::{ExposeSecret, SecretSlice};
use sha1::Sha1;
use subtle::ConstantTimeEq;
use tokio::{sync::OnceCell, task::spawn_blocking};

use crate::{protocol::Malformed, registry::lock};

const MOST_ACCOUNTS: usize = 10_000;

pub(crate) type Password = SecretSlice<u8>;

#[derive(Default)]
pub(crate) struct Passwords {
    accepted: Mutex<HashMap<Vec<u8>, Password>>,
    key: OnceCell<(Arc<RsaPrivateKey>, String)>,
}

impl Passwords {
    /// The known password from which the client has made this proof.
    pub(crate) fn behind(&self, user: &[u8], nonce: &[u8], proof: &[u8]) -> Option<Password> {
        let known = lock(&self.accepted).get(user)?.clone();
        bool::from(scramble_sha256(nonce, known.expose_secret())?[..].ct_eq(proof)).then_some(known)
    }

    pub(crate) fn remember(&self, user: &[u8], password: &Password) {
        let mut accepted = lock(&self.accepted);
        if accepted.len() >= MOST_ACCOUNTS {
            accepted.clear();
        }
        accepted.insert(user.to_vec(), password.clone());
    }

    /// The key, and its public part in PEM form. The first call makes it.
    pub(crate) async fn key(&self) -> &(Arc<RsaPrivateKey>, String) {
        let make = || {
            let key =
                RsaPrivateKey::new(&mut rand::rng(), 2048).expect("2048 bits are a valid size");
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
    let key = RsaPublicKey::from_public_key_pem(key).map_err(|_| Malformed)?;
    key.encrypt(&mut rand::rng(), Oaep::<Sha1>::new(), &masked(clear_text(password), nonce))
        .map_err(|_| Malformed)
}

fn masked(mut text: Vec<u8>, nonce: &[u8]) -> Vec<u8> {
    text.iter_mut().zip(nonce.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    text
}
