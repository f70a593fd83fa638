//! Webhooks. Each message holds the whole listing, and is signed as Standard Webhooks specifies.
//!
//! A receiver cannot be read, so a read reports whether a message is due. It is due until the receiver has accepted the
//! present listing, and again after `repeat_ms`.

use std::sync::{
    Mutex,
    atomic::{AtomicU64, Ordering},
};

use base64::{Engine, prelude::BASE64_STANDARD};
use conclave_core::{
    model::{Epoch, Listing, Millis, Mono, PublisherFault, Reading, Stamp, Term},
    ports::Clock,
};
use hmac::{Hmac, KeyInit, Mac};
use hyper::{Method, StatusCode};
use secrecy::ExposeSecret;
use serde_json::json;
use sha2::Sha256;

use super::{
    Call, Result,
    http::{self, Ask},
    lock,
};
use crate::{adapters::clock::SystemClock, clock::wall_s};

/// Numbers the messages of this process. One term has one process as its leader, so the number orders the messages of
/// a term.
static SEQUENCE: AtomicU64 = AtomicU64::new(1);

/// The newest message for one receiver.
#[derive(Default)]
pub(super) struct Outbox(Mutex<Option<Message>>);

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
    let outbox = lock(&call.link.webhook.0);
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
    let key = key(call.secret()?.expose_secret())?;
    let sequence = begin_delivery(call);
    let (cluster, (epoch, term, listing)) = (&call.order.cluster, content(call));
    let body = json!({
        "cluster": cluster,
        "epoch": epoch,
        "term": term,
        "sequence": sequence,
        "primary": listing.primary,
        "readers": listing.readers,
    })
    .to_string();
    let (id, time) = (format!("{cluster}-{epoch}-{term}-{sequence}"), wall_s().to_string());
    let signature = signature(&key, &format!("{id}.{time}.{body}"));
    let headers =
        [("webhook-id", &*id), ("webhook-timestamp", &time), ("webhook-signature", &signature)];
    let answer =
        http::write(call, &Ask { method: Method::POST, path: "", headers: &headers, body }).await?;
    if answer.status == StatusCode::CONFLICT {
        return Err(answer.error(call, PublisherFault::Superseded));
    }
    if !answer.status.is_success() {
        return Err(answer.refusal(call));
    }
    if let Some(message) = lock(&call.link.webhook.0).as_mut().filter(|it| it.sequence == sequence)
    {
        message.accepted = Some((SystemClock.now(), stamp.clone()));
    }
    Ok(())
}

/// Returns the number of the message. A retry and a repetition keep the number.
fn begin_delivery(call: &Call<'_>) -> u64 {
    let (mut outbox, content) = (lock(&call.link.webhook.0), content(call));
    let same = outbox.as_ref().filter(|message| message.content == content);
    let sequence = same.map_or_else(|| SEQUENCE.fetch_add(1, Ordering::Relaxed), |it| it.sequence);
    *outbox = Some(Message { content, sequence, accepted: None });
    sequence
}

/// The libraries for Standard Webhooks write a key as `whsec_` and its Base64. Any other secret is its own key.
fn key(secret: &str) -> Result<Vec<u8>> {
    let Some(encoded) = secret.strip_prefix("whsec_") else { return Ok(secret.into()) };
    BASE64_STANDARD.decode(encoded).map_err(|_| {
        PublisherFault::Denied.because("the secret begins with whsec_, but the rest is not Base64")
    })
}

fn signature(key: &[u8], signed: &str) -> String {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    mac.update(signed.as_bytes());
    format!("v1,{}", BASE64_STANDARD.encode(mac.finalize().into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signature_equals_that_of_openssl_for_both_forms_of_the_secret() {
        // printf %s 'app1-1-2-3.1700000000.{}' | openssl dgst -sha256 -hmac secret -binary | base64
        for secret in ["secret", "whsec_c2VjcmV0"] {
            let found = signature(&key(secret).unwrap(), "app1-1-2-3.1700000000.{}");
            assert_eq!(found, "v1,Mxctj7VRk+WDmfhR8mk7FkGUw4IpABvzILMUpQ/i0Js=");
        }
        assert_eq!(key("whsec_*").unwrap_err().fault, PublisherFault::Denied);
    }
}
