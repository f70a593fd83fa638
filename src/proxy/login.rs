//! Greets a client, and gets its password. The server then decides the login.
//!
//! A proof is valid for one challenge only, so a move needs the password itself. The proxy asks every client for the
//! full authentication of `caching_sha2_password`, whatever plugin the account has on the server.

use crate::{
    fault::{Fault, Refusal},
    passwords::{Password, of_clear_text},
    protocol::handshake::{CACHING_SHA2, Greeting, LOGIN_PACKET, Login, PLUGIN_AUTH, RELAYED, SSL},
    shared::Shared,
    wire::Wire,
};

pub(crate) struct Credentials {
    pub(crate) login: Login,
    pub(crate) password: Password,
    /// The client's proof fits a known password, and the client waits to be told so.
    pub(crate) is_cached: bool,
}

/// The proxy's own greeting, in the likeness of a server's.
pub(crate) fn greeting(server: Greeting, id: u32) -> Greeting {
    let capabilities = server.capabilities & RELAYED | SSL | PLUGIN_AUTH;
    Greeting { id, nonce: nonce(), capabilities, plugin: CACHING_SHA2.to_vec(), ..server }
}

pub(crate) fn nonce() -> Vec<u8> {
    std::iter::repeat_with(|| rand::random_range(b'%'..=b'~')).take(20).collect()
}

/// `is_answered`: the login's proof answers `nonce`.
pub(crate) async fn credentials(
    shared: &Shared,
    client: &mut Wire,
    mut login: Login,
    (nonce, is_answered): (&[u8], bool),
) -> Result<Credentials, Fault> {
    if shared.settings.requires_tls && !client.has_tls {
        return Err(Refusal::NeedsTls.into());
    }
    if !login.has(PLUGIN_AUTH) {
        return Err(Refusal::OldClient.into());
    }
    let mut proof = std::mem::take(&mut login.proof);
    if login.plugin != CACHING_SHA2 || !is_answered {
        client.send(&[&[0xfe], CACHING_SHA2, &[0], nonce, &[0]].concat()).await?;
        proof = client.read(LOGIN_PACKET).await?;
    }
    if matches!(proof[..], [] | [0]) {
        return Ok(Credentials { login, password: Vec::new().into(), is_cached: false });
    }
    if let Some(password) = shared.passwords.behind(&login.user, nonce, &proof) {
        return Ok(Credentials { login, password, is_cached: true });
    }
    client.send(&[1, 4]).await?;
    let mut message = client.read(LOGIN_PACKET).await?;
    if client.has_tls {
        return Ok(Credentials { login, password: of_clear_text(message), is_cached: false });
    }
    if message == [2] {
        client.send(&[&[1], shared.passwords.key().await.1.as_bytes()].concat()).await?;
        message = client.read(LOGIN_PACKET).await?;
    }
    Ok(Credentials {
        login,
        password: shared.passwords.decrypt(message, nonce).await?,
        is_cached: false,
    })
}
