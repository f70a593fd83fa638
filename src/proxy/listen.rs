//! Starts and stops a proxy.

use std::{
    fs, io,
    net::SocketAddr,
    os::unix::{
        self,
        fs::{FileTypeExt, PermissionsExt},
    },
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use socket2::SockAddr;
use tokio::{
    net::{TcpListener, TcpSocket, UnixListener},
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::{
    accept::Listener,
    follow::{Follower, Managers},
    handover::Sockets,
    http,
    registry::lock,
    route::Port,
    shared::{Settings, Shared},
    tls,
};

/// The pause between two looks at the sessions of a stopping proxy.
const PAUSE: Duration = Duration::from_millis(20);
/// The least time that the youngest sessions of a stopping proxy get.
const LAST: Duration = Duration::from_secs(1);

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot listen on {0}: {1}; choose another address, or stop the program that uses it")]
    Listen(SocketAddr, io::Error),
    #[error("cannot listen on {}: {}; choose another path for --socket", .0.display(), .1)]
    Socket(PathBuf, io::Error),
    #[error("{0}")]
    Certificate(String),
}

impl Settings {
    /// # Errors
    /// The certificate for clients cannot be used.
    pub fn check(&self) -> Result<(), StartError> {
        tls::to_clients(self.certificate.as_ref()).map(drop).map_err(StartError::Certificate)
    }
}

/// A running proxy.
pub struct Proxy<M> {
    shared: Arc<Shared>,
    follower: Arc<Follower<M>>,
    listeners: JoinSet<()>,
    background: JoinSet<()>,
}

impl<M: Managers> Proxy<M> {
    /// Listens, and begins to follow the managers.
    ///
    /// # Errors
    /// An address or the certificate cannot be used.
    pub fn start(settings: Settings, managers: M) -> Result<Self, StartError> {
        let to_clients =
            tls::to_clients(settings.certificate.as_ref()).map_err(StartError::Certificate)?;
        let mut sockets = Sockets::inherit(&settings);
        let mut tcp = |address: SocketAddr| {
            let listener =
                sockets.listen(&address.into(), || bind(address)?.listen(4096)?.into_std());
            listener
                .and_then(TcpListener::from_std)
                .map_err(|error| StartError::Listen(address, error))
        };
        let mut ports = vec![(Port::Writer, Listener::Tcp(tcp(settings.writer)?))];
        ports.extend(
            settings.reader.map(&mut tcp).transpose()?.map(|it| (Port::Reader, Listener::Tcp(it))),
        );
        let http = settings.http.map(tcp).transpose()?;
        if let Some(path) = &settings.socket {
            let listener = SockAddr::unix(path)
                .and_then(|it| sockets.listen(&it, || bind_file(path)))
                .and_then(UnixListener::from_std);
            ports.push((
                Port::Writer,
                Listener::Unix(listener.map_err(|error| StartError::Socket(path.clone(), error))?),
            ));
        }
        let (sender, inquiries) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared::new(settings, to_clients, sender));
        let ((follower, mut background), mut listeners) =
            (Follower::start(shared.clone(), managers, inquiries), JoinSet::new());
        listeners.spawn(sockets.take_over(shared.clone()));
        for (port, listener) in ports {
            listeners.spawn(listener.serve(shared.clone(), port));
        }
        if let Some(listener) = http {
            listeners.spawn(http::serve(listener, shared.clone()));
        }
        if !shared.settings.relays && !shared.settings.requires_tls {
            let shared = shared.clone();
            background.spawn(async move { _ = shared.passwords.key().await });
        }
        Ok(Self { shared, follower, listeners, background })
    }

    /// Reads the certificate for clients again.
    ///
    /// # Errors
    /// It cannot be used, and the previous one stays.
    pub fn reload(&self) -> Result<(), StartError> {
        if let Some(files) = &self.shared.settings.certificate {
            *lock(&self.shared.to_clients) =
                tls::to_clients(Some(files)).map_err(StartError::Certificate)?.0;
        }
        Ok(())
    }

    /// Ends when another process has taken the ports.
    pub async fn replaced(&self) {
        drop(self.shared.is_replaced.subscribe().wait_for(|it| *it).await);
    }

    /// Closes each session after its transaction. Without a successor, it accepts clients until the present transactions have ended.
    pub async fn stop(mut self) {
        let (shared, end) = (&self.shared, Instant::now() + self.shared.settings.wait);
        shared.is_draining.store(true, Ordering::Relaxed);
        let signal = Instant::now();
        while shared.registry.is_busy_since(signal)
            && !*shared.is_replaced.borrow()
            && Instant::now() < end
        {
            sleep(PAUSE).await;
        }
        self.listeners.shutdown().await;
        shared.routes.send_modify(|route| Arc::make_mut(route).is_stopping = true);
        let end = end.max(Instant::now() + LAST);
        while !shared.registry.is_empty() && Instant::now() < end {
            sleep(PAUSE).await;
        }
        // The remaining sessions get no further news of the managers, so they must send nothing more.
        self.background.shutdown().await;
        self.shared.set_valid_until(self.shared.started);
        self.follower.leave().await;
    }
}

pub(crate) fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

pub(crate) fn listen(address: SocketAddr) -> Result<TcpListener, StartError> {
    let listener = bind(address).and_then(|socket| socket.listen(4096));
    listener.map_err(|error| StartError::Listen(address, error))
}

/// Replaces only a socket on which no program listens. As with mysqld, every user may connect.
fn bind_file(path: &Path) -> io::Result<unix::net::UnixListener> {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|it| it.file_type().is_socket());
    if is_socket
        && unix::net::UnixStream::connect(path)
            .is_err_and(|it| it.kind() == io::ErrorKind::ConnectionRefused)
    {
        fs::remove_file(path)?;
    }
    let listener = unix::net::UnixListener::bind(path)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o777)).map(|()| listener)
}
