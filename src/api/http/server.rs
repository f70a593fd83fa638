//! Accepts HTTP connections and applies the limits.

use std::{
    net::{IpAddr, TcpListener},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context;
use axum::{
    Router,
    http::{HeaderValue, Request, StatusCode, header},
    response::IntoResponse,
};
use hyper::{
    body::Incoming,
    server::conn::http1,
    service::{Service as _, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    sync::watch,
};

use super::{
    Site,
    auth::ClientCertificate,
    checks,
    error::HttpError,
    limit::{self, Rate},
    routes,
};
use crate::{
    api::{handle::ManagerHandle, service::Service},
    config::HttpConfig,
    tls::{Holder, Keyring, Listener},
};

/// The page loads nothing from another site, and no other site may frame it.
const POLICY: &str = "default-src 'self'; img-src 'self' data:; frame-ancestors 'none'; base-uri 'none'; form-action 'self'";

/// The pause after `accept` has failed, as it does when the process has no file descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A bound port that is not served yet.
pub struct Http {
    listener: TcpListener,
    config: HttpConfig,
}

/// Binds the port.
///
/// # Errors
/// The address is taken, or is not one of this host.
pub fn listen(config: &HttpConfig) -> anyhow::Result<Http> {
    let listener = TcpListener::bind(config.listen).with_context(|| {
        format!("[http] cannot listen on {}; choose another address in manager.toml", config.listen)
    })?;
    listener.set_nonblocking(true)?;
    Ok(Http { listener, config: config.clone() })
}

impl Http {
    /// Serves on a new thread until `stop` changes.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn serve<D: ManagerHandle>(
        self,
        service: Service<D>,
        keyring: Option<Keyring>,
        mut stop: watch::Receiver<bool>,
    ) -> anyhow::Result<()> {
        let keyring = keyring.filter(|_| !self.config.is_insecure);
        let site = Arc::new(Site {
            service,
            anonymous: self.config.anonymous,
            cut_off: self.config.cut_off,
            limits: Default::default(),
            turns: tokio::sync::Semaphore::new(limit::READS),
            status: Default::default(),
            attempts: Default::default(),
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = {
            let _entered = runtime.enter();
            tokio::net::TcpListener::from_std(self.listener)?
        };
        let scheme = if keyring.is_some() { "https" } else { "http" };
        tracing::info!("the web page and the API are at {scheme}://{}/", self.config.listen);
        let run = async move {
            tokio::select! {
                () = accept(listener, site, keyring) => {}
                _ = stop.changed() => {}
            }
        };
        std::thread::Builder::new().name("http".into()).spawn(move || runtime.block_on(run))?;
        Ok(())
    }
}

async fn accept<D: ManagerHandle>(
    listener: tokio::net::TcpListener,
    site: Arc<Site<D>>,
    keyring: Option<Keyring>,
) {
    let router = routes::router(site.clone());
    loop {
        let Ok((socket, from)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        if site.limits.connect(from.ip(), Instant::now()) {
            let connection =
                Connection { site: site.clone(), router: router.clone(), ip: from.ip() };
            let keyring = keyring.clone();
            tokio::spawn(async move {
                if let Err(error) = connection.run(socket, keyring).await {
                    tracing::debug!(%from, %error, "an HTTP connection failed");
                }
            });
        }
    }
}

struct Connection<D> {
    site: Arc<Site<D>>,
    router: Router,
    ip: IpAddr,
}

impl<D> Drop for Connection<D> {
    fn drop(&mut self) {
        self.site.limits.disconnect(self.ip);
    }
}

impl<D: ManagerHandle> Connection<D> {
    async fn run(&self, socket: TcpStream, keyring: Option<Keyring>) -> anyhow::Result<()> {
        socket.set_nodelay(true)?;
        socket2::SockRef::from(&socket).set_tcp_user_timeout(Some(limit::PATIENCE))?;
        let Some(keyring) = keyring else { return self.answer(socket, None).await };
        let stream = keyring.accept(Listener::Http, socket).await?;
        let chain = stream.get_ref().1.peer_certificates();
        let holder = chain.and_then(|chain| Holder::of(chain.first()?));
        self.answer(stream, holder).await
    }

    async fn answer(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        holder: Option<Holder>,
    ) -> anyhow::Result<()> {
        let router = TowerToHyperService::new(self.router.clone());
        let handle = service_fn(|mut request: Request<Incoming>| {
            request.extensions_mut().insert(ClientCertificate(holder.clone()));
            let rate =
                if checks::is_check(request.uri().path()) { Rate::Checks } else { Rate::Api };
            let answer = self
                .site
                .limits
                .request(self.ip, rate, Instant::now())
                .then(|| router.call(request));
            let has_certificate = holder.is_some();
            async move {
                let mut response = match answer {
                    Some(answer) => answer.await?,
                    None => too_many_requests(rate).await.into_response(),
                };
                // A client can show a renewed certificate only on a new connection.
                if has_certificate && response.status() == StatusCode::UNAUTHORIZED {
                    let close = HeaderValue::from_static("close");
                    response.headers_mut().insert(header::CONNECTION, close);
                }
                let headers = [
                    (header::CONTENT_SECURITY_POLICY, POLICY),
                    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
                    (header::CACHE_CONTROL, "no-store"),
                ];
                response
                    .headers_mut()
                    .extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
                Ok::<_, std::convert::Infallible>(response)
            }
        });
        let mut server = http1::Builder::new();
        server
            .timer(TokioTimer::new())
            .header_read_timeout(limit::PATIENCE)
            .max_buf_size(limit::BYTES);
        Ok(server.serve_connection(TokioIo::new(stream), handle).await?)
    }
}

/// The answer waits, so that a client which asks again at once cannot keep a core busy.
async fn too_many_requests(rate: Rate) -> HttpError {
    tokio::time::sleep(Duration::from_millis(250)).await;
    let message = format!("one address may make {} such requests in a second", rate.per_second());
    HttpError::new(StatusCode::TOO_MANY_REQUESTS, "too_many_requests", message)
}
