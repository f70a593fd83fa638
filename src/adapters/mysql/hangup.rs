//! Notices that a server has closed an idle connection, without sending anything.
//!
//! The driver reads its socket only during a statement, and has no accessor for it. Its `Debug` output names the file
//! descriptor, so that is duplicated and watched. If a later driver omits it, the next ping finds the closed
//! connection, and a test in `tests/cases/detection.rs` fails.

use std::{
    fmt::{self, Write},
    os::fd::{BorrowedFd, OwnedFd, RawFd},
};

use mysql_async::Conn;
use tokio::io::{Interest, unix::AsyncFd};

/// A second descriptor of a connection's socket. It keeps the socket open, so drop it with the connection.
pub(super) struct Hangup(AsyncFd<OwnedFd>);

impl Hangup {
    pub(super) fn of(conn: &Conn) -> Option<Self> {
        let mut search = Search::default();
        // The search ends the output with an error.
        write!(search, "{conn:?}").err()?;
        // SAFETY: `conn` owns this descriptor, and is borrowed until the duplicate exists.
        let socket = unsafe { BorrowedFd::borrow_raw(search.found?) }.try_clone_to_owned().ok()?;
        // SAFETY: the `AsyncFd` owns the duplicate, which stays open until both are dropped.
        unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE) }.ok().map(Self)
    }

    /// Returns when the server has closed or reset the connection. It reads no data.
    pub(super) async fn wait(&self) {
        while let Ok(mut event) = self.0.readable().await {
            if event.ready().is_read_closed() {
                return;
            }
            event.clear_ready();
        }
    }
}

/// Reads `Debug` output up to the socket's descriptor. The options, which hold the password, come later.
#[derive(Default)]
struct Search {
    text: String,
    found: Option<RawFd>,
}

impl Write for Search {
    fn write_str(&mut self, more: &str) -> fmt::Result {
        self.text.push_str(more);
        if let Some(socket) =
            self.text.strip_suffix(" }").and_then(|it| it.split_once("TcpStream {"))
        {
            self.found = socket.1.rsplit_once("fd: ").and_then(|(_, number)| number.parse().ok());
            return Err(fmt::Error);
        }
        if more == "options" { Err(fmt::Error) } else { Ok(()) }
    }
}
