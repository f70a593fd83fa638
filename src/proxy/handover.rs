//! Keeps the listening sockets open from one process to the next: through systemd, or straight from a running proxy.
//!
//! **Source:** sd_notify(3), unix(7).

use std::{
    io::{self, IoSlice, IoSliceMut, Read, Write},
    mem::MaybeUninit,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        linux::net::SocketAddrExt,
        unix::net::{SocketAddr, UnixDatagram, UnixListener, UnixStream},
    },
    sync::Arc,
    time::Duration,
};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg, sockopt::socket_peercred,
};
use socket2::{SockAddr, Socket};

use crate::shared::{Settings, Shared};

const PATIENCE: Duration = Duration::from_secs(5);
const SPACE: usize = rustix::cmsg_space!(ScmRights(8));

/// The sockets of a starting proxy.
pub(crate) struct Sockets {
    inherited: Vec<Socket>,
    used: Vec<Socket>,
    /// A running proxy, which goes on until [`Sockets::take_over`].
    predecessor: Option<UnixStream>,
}

/// The abstract socket on which a proxy waits for its successor.
fn name(settings: &Settings) -> String {
    let name = format!("conclave-proxy/{}/{}", settings.writer, settings.cluster);
    name.chars().take(100).collect()
}

/// Any user can reach an abstract socket, and the holder of the ports gets the clients' passwords.
fn trusted(stream: UnixStream) -> io::Result<UnixStream> {
    if socket_peercred(&stream)?.uid != rustix::process::geteuid() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(PATIENCE)).map(|()| stream)
}

fn send(to: impl AsFd, text: &str, sockets: &[Socket]) -> io::Result<()> {
    let (files, mut space): (Vec<BorrowedFd<'_>>, _) =
        (sockets.iter().map(AsFd::as_fd).collect(), [MaybeUninit::uninit(); SPACE]);
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !files.is_empty() {
        control.push(SendAncillaryMessage::ScmRights(&files));
    }
    Ok(sendmsg(to, &[IoSlice::new(text.as_bytes())], &mut control, SendFlags::NOSIGNAL)
        .map(drop)?)
}

fn from_predecessor(settings: &Settings) -> io::Result<(UnixStream, Vec<Socket>)> {
    let stream =
        trusted(UnixStream::connect_addr(&SocketAddr::from_abstract_name(name(settings))?)?)?;
    let mut space = [MaybeUninit::uninit(); SPACE];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(&stream, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let Some(RecvAncillaryMessage::ScmRights(files)) = control.drain().next() else {
        return Err(io::ErrorKind::UnexpectedEof.into());
    };
    Ok((stream, files.map(Socket::from).collect()))
}

fn from_systemd() -> Vec<Socket> {
    let mut given = listenfd::ListenFd::from_env();
    let all = (0..given.len()).filter_map(|at| match given.take_tcp_listener(at) {
        Ok(listener) => listener.map(Socket::from),
        Err(_) => given.take_unix_listener(at).ok()?.map(Socket::from),
    });
    all.collect()
}

/// Replaces the sockets that systemd keeps for the unit. Outside a unit it does nothing.
fn keep_in_systemd(sockets: &[Socket]) -> io::Result<()> {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    let systemd = UnixDatagram::unbound()?;
    systemd.connect(path)?;
    send(&systemd, "FDSTOREREMOVE=1\nFDNAME=port", &[])?;
    send(&systemd, "FDSTORE=1\nFDNAME=port", sockets)
}

/// Makes systemd close the ports that it has kept for a proxy that fails to start. Clients would wait on them for ever, and they
/// may be in the way of the next start.
pub fn close_kept_ports() {
    if std::env::var("LISTEN_FDNAMES").is_ok_and(|names| names.split(':').any(|it| it == "port")) {
        drop(keep_in_systemd(&[]));
    }
}

impl Sockets {
    pub(crate) fn inherit(settings: &Settings) -> Self {
        let (predecessor, inherited) = from_predecessor(settings).ok().unzip();
        Self { inherited: inherited.unwrap_or_else(from_systemd), used: Vec::new(), predecessor }
    }

    /// The inherited socket with this address, or else the one from `bind`.
    pub(crate) fn listen<L: From<OwnedFd> + Into<OwnedFd>>(
        &mut self,
        address: &SockAddr,
        bind: impl FnOnce() -> io::Result<L>,
    ) -> io::Result<L> {
        let socket = match self
            .inherited
            .iter()
            .position(|it| it.local_addr().is_ok_and(|own| own == *address))
        {
            Some(at) => self.inherited.swap_remove(at),
            None => Socket::from(bind()?.into()),
        };
        socket.set_nonblocking(true)?;
        self.used.push(socket.try_clone()?);
        Ok(OwnedFd::from(socket).into())
    }

    /// Makes the predecessor stop. The returned work offers the sockets to a successor.
    pub(crate) fn take_over(mut self, shared: Arc<Shared>) -> impl Future<Output = ()> {
        let ports = self.used.len();
        let name = name(&shared.settings);
        let bind = || UnixListener::bind_addr(&SocketAddr::from_abstract_name(&name)?);
        let door =
            SockAddr::unix(format!("\0{name}")).and_then(|address| self.listen(&address, bind));
        let kept = keep_in_systemd(&self.used[..ports]);
        self.predecessor.iter_mut().for_each(|it| drop(it.write_all(b"!")));
        let used: Arc<[Socket]> = self.used.into();
        async move {
            match async { offer(kept.and(door)?, used).await }.await {
                Ok(()) => _ = shared.is_replaced.send_replace(true),
                Err(error) => {
                    tracing::warn!(%error, "a restart of this proxy will close its ports for a moment")
                }
            }
        }
    }
}

/// Ends once a successor has started. One that fails to start changes nothing.
async fn offer(door: UnixListener, sockets: Arc<[Socket]>) -> io::Result<()> {
    let door = tokio::net::UnixListener::from_std(door)?;
    loop {
        let (stream, sockets) = (door.accept().await?.0.into_std()?, sockets.clone());
        let hand_over = move || {
            let mut stream = trusted(stream)?;
            send(&stream, "?", &sockets)?;
            stream.read_exact(&mut [0])
        };
        if let Ok(Ok(())) = tokio::task::spawn_blocking(hand_over).await {
            return Ok(());
        }
    }
}
