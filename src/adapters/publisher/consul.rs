//! Consul's key-value store. One transaction checks the epoch key's `ModifyIndex` and sets every key.

use conclave_core::model::{PublishError, PublisherFault, Reading, Stamp};
use hyper::{Method, StatusCode};
use secrecy::{ExposeSecret, SecretString};
use serde_json::{Value, json};

use super::{
    Call, Result,
    http::{self, Ask},
    kv::{self, Pair},
};

pub(super) async fn read(call: &Call<'_>, key: &str) -> Result<Reading> {
    // A recursive read of KEY would also return the keys of every cluster whose name begins alike.
    let mut pairs = get(call, &format!("/v1/kv/{key}/?recurse&consistent")).await?;
    pairs.extend(get(call, &format!("/v1/kv/{key}?consistent")).await?);
    Ok(kv::reading(call, key, pairs).await)
}

pub(super) async fn write(
    call: &Call<'_>,
    key: &str,
    reading: &Reading,
    stamp: &Stamp,
) -> Result<()> {
    let check = json!({ "KV": {
        "Verb": "cas",
        "Key": kv::epoch_key(key),
        "Value": kv::encode(&stamp.to_string()),
        "Index": kv::version(reading),
    } });
    let sets = reading.wanted.iter().map(
        |(key, value)| json!({ "KV": { "Verb": "set", "Key": key, "Value": kv::encode(value) } }),
    );
    let body = Value::from_iter([check].into_iter().chain(sets)).to_string();
    let token = call.optional_secret();
    let ask = Ask { method: Method::PUT, path: "/v1/txn", headers: &headers(token.as_ref()), body };
    let answer = http::write(call, &ask).await?;
    if answer.status != StatusCode::CONFLICT {
        return answer.json(call).map(drop);
    }
    // Consul reports every rolled-back transaction with this status, and its reason only as text.
    let errors: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let reason = errors["Errors"][0]["What"].as_str().unwrap_or_default();
    Err(if reason.contains("Permission denied") {
        PublisherFault::Denied.because(format!("the token may not write the keys below {key}"))
    } else if reason.contains("index is stale") {
        PublishError::conflict()
    } else {
        answer.refusal(call)
    })
}

async fn get(call: &Call<'_>, path: &str) -> Result<Vec<Pair>> {
    let token = call.optional_secret();
    let ask =
        Ask { method: Method::GET, path, headers: &headers(token.as_ref()), body: String::new() };
    let answer = http::read(call, &ask).await?;
    if answer.status == StatusCode::NOT_FOUND && answer.body.is_empty() {
        return Ok(Vec::new());
    }
    let pair = |entry: &Value| {
        Some(Pair {
            key: entry["Key"].as_str()?.to_owned(),
            value: kv::decode(&entry["Value"]),
            changed: entry["ModifyIndex"].as_u64()?,
        })
    };
    let pairs = answer.json(call)?.as_array().and_then(|all| all.iter().map(pair).collect());
    pairs.ok_or_else(|| http::foreign(call))
}

fn headers(token: Option<&SecretString>) -> Vec<(&'static str, &str)> {
    token.iter().map(|token| ("x-consul-token", token.expose_secret())).collect()
}
