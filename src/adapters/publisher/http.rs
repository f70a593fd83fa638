//! HTTP requests for Consul, etcd and webhooks. Redirects are not followed, and no proxy is used.

use std::{
    error::Error,
    path::Path,
    sync::{
        Arc, LazyLock, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
};

use conclave_core::{
    model::{Micros, PublishError, PublisherFault},
    ports::Clock,
};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{
    Method, Request, StatusCode,
    body::Bytes,
    header::{CONTENT_TYPE, HeaderValue, USER_AGENT},
};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use serde_json::Value;

use super::{Call, Result, lock, pool::Pool};
use crate::{
    adapters::secrets::PublisherTls,
    clock::SystemClock,
    input::{self, Limit},
};

/// The largest answer that is read.
const ANSWER_BYTES: usize = 1 << 20;

static SYSTEM_ROOTS: LazyLock<Vec<CertificateDer<'static>>> =
    LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// The HTTP state of one destination.
#[derive(Default)]
pub(super) struct Http {
    /// Dropped after each failure, so that the next request looks for changed TLS files.
    pool: Mutex<Option<Arc<Pool>>>,
    /// The index of the address that is tried first.
    preferred: AtomicUsize,
}

/// A request, for any of the destination's addresses.
pub(super) struct Ask<'a> {
    pub(super) method: Method,
    /// Appended to the address.
    pub(super) path: &'a str,
    pub(super) headers: &'a [(&'static str, &'a str)],
    pub(super) body: String,
}

pub(super) struct Answer {
    pub(super) status: StatusCode,
    pub(super) body: Bytes,
}

impl Answer {
    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The error for a status that the caller has no use for.
    pub(super) fn refusal(&self, call: &Call<'_>) -> PublishError {
        let fault = match self.status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => PublisherFault::Denied,
            _ => PublisherFault::Failed,
        };
        self.error(call, fault)
    }

    pub(super) fn error(&self, call: &Call<'_>, fault: PublisherFault) -> PublishError {
        let (status, text) = (self.status, call.quote(&self.text()));
        let colon = if text.is_empty() { "" } else { ": " };
        fault.because(format!("it answered HTTP {status}{colon}{text}"))
    }

    /// The body of a successful answer.
    pub(super) fn json(&self, call: &Call<'_>) -> Result<Value> {
        if !self.status.is_success() {
            return Err(self.refusal(call));
        }
        serde_json::from_slice(&self.body).map_err(|_| foreign(call))
    }
}

/// The error for an answer that does not have the expected form.
pub(super) fn foreign(call: &Call<'_>) -> PublishError {
    let kind = call.publisher().kind.as_str();
    PublisherFault::Failed.because(format!("the answer does not come from {kind}; check addresses"))
}

/// Sends a request that changes nothing. The addresses are tried in turn, and share the time.
pub(super) async fn read(call: &Call<'_>, ask: &Ask<'_>) -> Result<Answer> {
    let count = call.publisher().addresses.len().max(1);
    let preferred = &call.link.http.preferred;
    let mut index = preferred.load(Ordering::Relaxed);
    let mut errors = Vec::new();
    for tries_left in (1..=count as u64).rev() {
        let time = Micros(call.deadline.since(SystemClock.now()).0 / tries_left);
        errors.push(match send(call, ask, index, time).await {
            Ok(answer) if answer.status.is_server_error() => answer.refusal(call),
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        });
        index = (index + 1) % count;
        preferred.store(index, Ordering::Relaxed);
    }
    // An address that was reached says more about the store than one that was not.
    let mut faults = errors.iter().map(|error| error.fault);
    let reached = faults.find(|fault| *fault != PublisherFault::Unreachable);
    let whys: Vec<&str> = errors.iter().map(|error| error.why.as_str()).collect();
    Err(reached.unwrap_or(PublisherFault::Unreachable).because(whys.join("; ")))
}

/// Sends a request once, to the address that answered last.
pub(super) async fn write(call: &Call<'_>, ask: &Ask<'_>) -> Result<Answer> {
    let index = call.link.http.preferred.load(Ordering::Relaxed);
    send(call, ask, index, call.deadline.since(SystemClock.now())).await
}

async fn send(call: &Call<'_>, ask: &Ask<'_>, index: usize, time: Micros) -> Result<Answer> {
    let address = call.publisher().addresses.get(index).map_or("", String::as_str);
    let request = request(address, ask)?;
    let kept = lock(&call.link.http.pool).take().filter(|pool| pool.address == address);
    let tls = |files: &PublisherTls| tls(files, address.starts_with("https:"));
    let pool = kept.map_or_else(|| Pool::of(call, address, tls), Ok)?;
    let exchange = async {
        let _turn = pool.turn().await;
        let (head, body) =
            pool.client.request(request).await.map_err(|it| broken(address, &it))?.into_parts();
        let body = Limited::new(body, ANSWER_BYTES).collect().await;
        let body = body.map_err(|it| PublisherFault::Failed.because(format!("{address}: {it}")))?;
        Ok(Answer { status: head.status, body: body.to_bytes() })
    };
    let late =
        |_| Err(PublisherFault::Slow.because(format!("{address} gave no answer within {time}")));
    let answer = tokio::time::timeout(time.into(), exchange).await.unwrap_or_else(late);
    // A server may refuse the client certificate with one of these answers.
    let refusals = [StatusCode::BAD_REQUEST, StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN];
    let is_accepted = answer.as_ref().is_ok_and(|answer| !refusals.contains(&answer.status));
    *lock(&call.link.http.pool) = is_accepted.then_some(pool);
    answer
}

fn request(address: &str, ask: &Ask<'_>) -> Result<Request<Full<Bytes>>> {
    let base = if ask.path.is_empty() { address } else { address.trim_end_matches('/') };
    let mut request = Request::builder()
        .method(ask.method.clone())
        .uri(format!("{base}{}", ask.path))
        .header(USER_AGENT, concat!("conclave/", env!("CARGO_PKG_VERSION")));
    if ask.headers.iter().all(|(name, _)| *name != CONTENT_TYPE.as_str()) {
        request = request.header(CONTENT_TYPE, "application/json");
    }
    for (name, value) in ask.headers {
        let mut value = HeaderValue::from_str(value).map_err(|_| {
            PublisherFault::Denied
                .because("the secret contains a line break or a control character")
        })?;
        value.set_sensitive(true);
        request = request.header(*name, value);
    }
    let request = request.body(Full::new(Bytes::from(ask.body.clone())));
    request.map_err(|cause| PublisherFault::Failed.because(format!("{address}: {cause}")))
}

/// The innermost cause names the trouble.
fn broken(address: &str, error: &(dyn Error + 'static)) -> PublishError {
    let cause = std::iter::successors(Some(error), |&it| it.source()).last().unwrap_or(error);
    PublisherFault::Unreachable.because(format!("{address}: {cause}"))
}

fn tls(files: &PublisherTls, is_secure: bool) -> Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &files.ca_file {
        Some(path) => certificates(path)?,
        None if is_secure => SYSTEM_ROOTS.clone(),
        None => Vec::new(),
    });
    let unusable = |cause| PublisherFault::Failed.because(format!("TLS settings: {cause}"));
    let provider = Arc::new(crate::tls::provider());
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.map_err(unusable)?.with_root_certificates(roots);
    let Some((cert, key)) = identity(files)? else { return Ok(config.with_no_client_auth()) };
    let key =
        PrivateKeyDer::from_pem_slice(&read_pem(key)?).map_err(|_| not_pem(key, "private key"))?;
    config.with_client_auth_cert(certificates(cert)?, key).map_err(unusable)
}

/// The files of the client certificate and of its key.
pub(super) fn identity(files: &PublisherTls) -> Result<Option<(&Path, &Path)>> {
    match (&files.cert_file, &files.key_file) {
        (Some(cert), Some(key)) => Ok(Some((cert, key))),
        (None, None) => Ok(None),
        (Some(_), None) | (None, Some(_)) => Err(PublisherFault::Failed
            .because("the leader's secrets file must set both cert_file and key_file, or neither")),
    }
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let pem = read_pem(path)?;
    let all: Option<Vec<_>> = CertificateDer::pem_slice_iter(&pem).map(|it| it.ok()).collect();
    all.filter(|all| !all.is_empty()).ok_or_else(|| not_pem(path, "certificate"))
}

pub(super) fn read_pem(path: &Path) -> Result<Vec<u8>> {
    input::read_plain(path, Limit::Config).map(String::into_bytes).map_err(|cause| {
        PublisherFault::Failed.because(format!("{}: {}", path.display(), input::reason(&cause)))
    })
}

fn not_pem(path: &Path, what: &str) -> PublishError {
    PublisherFault::Failed.because(format!("{} holds no {what} in PEM form", path.display()))
}
