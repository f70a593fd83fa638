//! Compares a password with its hash in `mysql.user`.
//!
//! A trial login would come from the manager's host, for which a replication account may not exist. A failed one
//! would also count towards `FAILED_LOGIN_ATTEMPTS`, and could lock the account.

use conclave_core::model::Password;
use ring::digest::{SHA256, digest};
use sha1::{Digest, Sha1};

/// Whether `password` has that `authentication_string`.
pub(super) fn compare(password: &[u8], hash: &[u8]) -> Password {
    let is_same = match hash {
        [b'*', digits @ ..] => digits.eq_ignore_ascii_case(native(password).as_bytes()),
        // `$A$`, three digits of rounds in thousands, `$`, 20 bytes of salt, the digest.
        [b'$', b'A', b'$', rest @ ..] if rest.len() == 67 => {
            let thousands = std::str::from_utf8(&rest[..3])
                .ok()
                .and_then(|it| usize::from_str_radix(it, 16).ok());
            let Some(thousands) = thousands else { return Password::Unknown };
            sha256_crypt(password, &rest[4..24], thousands * 1000) == rest[24..]
        }
        _ => return Password::Unknown,
    };
    if is_same { Password::Right } else { Password::Wrong }
}

/// `mysql_native_password`.
fn native(password: &[u8]) -> String {
    hex::encode_upper(Sha1::digest(Sha1::digest(password)))
}

/// The digest of `caching_sha2_password`. Libraries for it cut the salt at 16 bytes, and MySQL uses 20.
/// **Source:** Ulrich Drepper, "Unix crypt using SHA-256 and SHA-512".
fn sha256_crypt(password: &[u8], salt: &[u8], rounds: usize) -> Vec<u8> {
    let hash = |parts: &[&[u8]]| digest(&SHA256, &parts.concat()).as_ref().to_vec();
    let stretch =
        |digest: &[u8], len: usize| digest.iter().copied().cycle().take(len).collect::<Vec<u8>>();
    let alternate = hash(&[password, salt, password]);
    let mut first = [password, salt, &stretch(&alternate, password.len())].concat();
    for bit in 0..usize::BITS - password.len().leading_zeros() {
        first.extend(if password.len() >> bit & 1 == 1 { &alternate } else { password });
    }
    let mut digest = hash(&[&first]);
    let password = stretch(&hash(&[&password.repeat(password.len())]), password.len());
    let salt = stretch(&hash(&[&salt.repeat(16 + usize::from(digest[0]))]), salt.len());
    for round in 0..rounds {
        let (head, tail) = if round % 2 == 1 { (&password, &digest) } else { (&digest, &password) };
        let salt: &[u8] = if round % 3 == 0 { &[] } else { &salt };
        let again: &[u8] = if round % 7 == 0 { &[] } else { &password };
        digest = hash(&[head, salt, again, tail]);
    }
    encode(&digest)
}

/// crypt's own base 64, with its own order of bytes.
fn encode(digest: &[u8]) -> Vec<u8> {
    const DIGITS: &[u8] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let byte = |at: usize| usize::from(digest[at]);
    let triple = |group: usize| {
        [0, 10, 20].iter().fold(0, |sum, at| sum << 8 | byte((group * 21 + at) % 30))
    };
    let groups = (0..10).map(|group| (triple(group), 4)).chain([(byte(31) << 8 | byte(30), 3)]);
    groups
        .flat_map(|(bits, count)| (0..count).map(move |at| DIGITS[bits >> (6 * at) & 63]))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As MySQL 9.7 stored the password `secret-1`.
    const CACHING: &[u8] = b"$A$00A$W2W\x0bGZ\x11e:_\x09`%\x02+\x7f3\x013\x1927pURDnPxVj4oCdG2WsemY6xnFliAJ0A4Yf2yxmYCED";

    #[test]
    fn password_is_compared_with_the_hashes_of_both_usual_plugins() {
        assert_eq!(compare(b"secret-1", CACHING), Password::Right);
        assert_eq!(compare(b"secret-2", CACHING), Password::Wrong);
        let native = b"*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19";
        assert_eq!(compare(b"password", native), Password::Right);
        assert_eq!(compare(b"Password", native), Password::Wrong);
    }

    #[test]
    fn hash_of_another_plugin_says_nothing() {
        for hash in [&b""[..], b"cn=replica", b"$B$00A$salt", &CACHING[..40]] {
            assert_eq!(compare(b"secret-1", hash), Password::Unknown);
        }
    }
}
