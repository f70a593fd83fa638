//! Webhooks. Each message holds the whole listing, and is signed as Standard Webhooks specifies.
//!
//! A receiver cannot be read, so a read reports whether a message is due. It is due until the receiver has accepted the
//! present listing, and again after `repeat_ms`.
//!
//! A secret without `whsec_` is its own key, but the standard's libraries decode it from Base64. The header may hold
//! both signatures, but some receivers compare the whole header with the first one. A receiver therefore gets the second
//! signature only after it has refused a message without it.

use std::sync::{
    Mutex,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use conclave_core::{
    model::{Epoch, Listing, Millis, Mono, PublisherFault, Reading, Stamp, Term, alert::Alert},
    ports::Clock,
};
use hmac::{Hmac, KeyInit, Mac};
use hyper::{Method, StatusCode};
use secrecy::ExposeSecret;
use serde_json::json;
use sha2::Sha256;

use super::{
    Call, Result,
    http::{self, Answer, Ask},
    lock,
};
use crate::clock::{SystemClock, wall_s};

/// Numbers the messages of this process. One term has one process as its leader, so the number orders the messages of
/// a term.
static SEQUENCE: AtomicU64 = AtomicU64::new(1);

/// It also decodes a secret that lacks its padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

/// The state of one receiver.
#[derive(Default)]
pub(super) struct Outbox {
    newest: Mutex<Option<Message>>,
    /// The last message that the receiver accepted had both signatures.
    takes_both: AtomicBool,
}

struct Message {
    content: Content,
    sequence: u64,
    /// When the receiver accepted the last delivery; `None`: that delivery failed, or has not ended.
    accepted: Option<(Mono, Stamp)>,
}

type Content = (Epoch, Term, Listing);

fn content(call: &Call<'_>) -> Content {
    (call.order.token.epoch, call.order.token.term, call.order.listing.clone())
}

pub(super) fn read(call: &Call<'_>, repeat: Millis) -> Reading {
    let outbox = lock(&call.link.webhook.newest);
    let present = outbox.as_ref().filter(|message| message.content == content(call));
    let accepted = present.and_then(|message| message.accepted.clone());
    let is_old = |at: Mono| repeat.0 > 0 && SystemClock.now() >= at.plus(repeat);
    Reading {
        is_due: accepted.as_ref().is_none_or(|(at, _)| is_old(*at)),
        stamp: accepted.map(|(_, stamp)| stamp),
        ..Reading::default()
    }
}

pub(super) async fn write(call: &Call<'_>, stamp: &Stamp) -> Result<()> {
    let keys = keys(call.secret()?.expose_secret())?;
    let sequence = begin_delivery(call);
    let (cluster, (epoch, term, _)) = (&call.order.cluster, content(call));
    let body = body(call, content(call), sequence).to_string();
    let answer =
        deliver(call, &keys, &format!("{cluster}-{epoch}-{term}-{sequence}"), &body).await?;
    if answer.status == StatusCode::CONFLICT {
        return Err(answer.error(call, PublisherFault::Superseded));
    }
    if !answer.status.is_success() {
        return Err(answer.refusal(call));
    }
    if let Some(message) =
        lock(&call.link.webhook.newest).as_mut().filter(|it| it.sequence == sequence)
    {
        message.accepted = Some((SystemClock.now(), stamp.clone()));
    }
    Ok(())
}

/// Repeats this manager's newest message, with the alert as a further field. A receiver that ignores the field thus learns
/// nothing new. One that refuses the listing as stale has got the alert all the same.
pub(super) async fn alert(call: &Call<'_>, alert: &Alert) -> Result<()> {
    let keys = keys(call.secret()?.expose_secret())?;
    let newest =
        lock(&call.link.webhook.newest).as_ref().map(|it| (it.content.clone(), it.sequence));
    let (content, sequence) = newest.unwrap_or_else(|| (content(call), 0));
    let mut body = body(call, content, sequence);
    body["alert"] = json!(alert);
    let answer = deliver(call, &keys, &alert.id, &body.to_string()).await?;
    match answer.status.is_success() || answer.status == StatusCode::CONFLICT {
        true => Ok(()),
        false => Err(answer.refusal(call)),
    }
}

fn body(call: &Call<'_>, (epoch, term, listing): Content, sequence: u64) -> serde_json::Value {
    json!({
        "cluster": call.order.cluster,
        "epoch": epoch,
        "term": term,
        "sequence": sequence,
        "primary": listing.primary,
        "readers": listing.readers,
    })
}

/// Sends the message with the signatures that the receiver last accepted, and after a refusal with the other choice.
async fn deliver(call: &Call<'_>, keys: &[Vec<u8>], id: &str, body: &str) -> Result<Answer> {
    let takes_both = &call.link.webhook.takes_both;
    let usual = takes_both.load(Ordering::Relaxed);
    let chosen = |is_both: bool| if is_both { keys } else { &keys[..1] };
    let is_verified = |it: &Answer| it.status.is_success() || it.status == StatusCode::CONFLICT;
    let first = post(call, chosen(usual), id, body).await?;
    if is_verified(&first) || keys.len() == 1 {
        return Ok(first);
    }
    let second = post(call, chosen(!usual), id, body).await?;
    if is_verified(&second) {
        takes_both.store(!usual, Ordering::Relaxed);
        return Ok(second);
    }
    // An answer about another fault than the signature is the more useful one.
    Ok(if first.refusal(call).fault == PublisherFault::Denied { second } else { first })
}

async fn post(call: &Call<'_>, keys: &[Vec<u8>], id: &str, body: &str) -> Result<Answer> {
    let time = wall_s().to_string();
    let signatures = signatures(keys, &format!("{id}.{time}.{body}"));
    let headers =
        [("webhook-id", id), ("webhook-timestamp", &time), ("webhook-signature", &signatures)];
    let ask = Ask { method: Method::POST, path: "", headers: &headers, body: body.to_owned() };
    http::write(call, &ask).await
}

/// Returns the number of the message. A retry and a repetition keep the number.
fn begin_delivery(call: &Call<'_>) -> u64 {
    let (mut outbox, content) = (lock(&call.link.webhook.newest), content(call));
    let same = outbox.as_ref().filter(|message| message.content == content);
    let sequence = same.map_or_else(|| SEQUENCE.fetch_add(1, Ordering::Relaxed), |it| it.sequence);
    *outbox = Some(Message { content, sequence, accepted: None });
    sequence
}

/// The one or two keys that a receiver may derive from the secret.
fn keys(secret: &str) -> Result<Vec<Vec<u8>>> {
    let Some(encoded) = secret.strip_prefix("whsec_") else {
        return Ok([Vec::from(secret)].into_iter().chain(BASE64.decode(secret).ok()).collect());
    };
    BASE64.decode(encoded).map(|key| vec![key]).map_err(|_| {
        PublisherFault::Denied.because("the secret begins with whsec_, but the rest is not Base64")
    })
}

/// The value of the header `webhook-signature`.
fn signatures(keys: &[Vec<u8>], signed: &str) -> String {
    let signature = |key: &Vec<u8>| {
        let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
        mac.update(signed.as_bytes());
        format!("v1,{}", BASE64.encode(mac.finalize().into_bytes()))
    };
    keys.iter().map(signature).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_equals_that_of_openssl_for_both_forms_of_the_secret() {
        // printf %s 'app1-1-2-3.1700000000.{}' | openssl dgst -sha256 -hmac secret -binary | base64
        for secret in ["secret", "whsec_c2VjcmV0"] {
            let found = signatures(&keys(secret).unwrap()[..1], "app1-1-2-3.1700000000.{}");
            assert_eq!(found, "v1,Mxctj7VRk+WDmfhR8mk7FkGUw4IpABvzILMUpQ/i0Js=");
        }
        assert_eq!(keys("whsec_*").unwrap_err().fault, PublisherFault::Denied);
    }

    #[test]
    fn only_a_bare_secret_in_base64_has_a_second_key() {
        assert_eq!(keys("a2V5cw==").unwrap(), [&b"a2V5cw=="[..], b"keys"]);
        assert_eq!(keys("a2V5cw").unwrap(), [&b"a2V5cw"[..], b"keys"]);
        assert_eq!(keys("whsec_a2V5cw==").unwrap(), [b"keys"]);
        assert_eq!(keys("two words").unwrap(), [b"two words"]);
    }
}
