//! A TCP relay from the machine's loopback interface into a lab, so that a browser reaches the managers.

use std::io;
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use nix::sys::socket::{setsockopt, sockopt::ReceiveTimeout};
use nix::sys::time::TimeVal;

use crate::error::{Context, Result};
use crate::host::Host;
use crate::lab::Lab;
use crate::spec::Role;

/// A manager's host that is powered off sends no reset.
const CONNECT_LIMIT: Duration = Duration::from_millis(500);

impl Lab {
    /// Relays connections from `127.0.0.1:local_port` to `port` of the first manager that accepts them.
    /// Calls `listening` with the local address, and returns when the lab is down.
    ///
    /// # Errors
    /// The local port is in use.
    pub fn forward(
        &self,
        local_port: u16,
        port: u16,
        listening: impl FnOnce(SocketAddr),
    ) -> Result<()> {
        let what = || format!("listen at 127.0.0.1:{local_port}");
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, local_port)).context(what)?;
        // accept() then returns once a second, and the loop notices the lab's end.
        setsockopt(&listener, ReceiveTimeout, &TimeVal::new(1, 0)).context(what)?;
        listening(listener.local_addr().context(what)?);
        let client = self.host("client")?;
        let managers = self.hosts().into_iter().filter(|host| host.place().role == Role::Manager);
        let targets: Vec<SocketAddr> = managers.map(|host| (host.ip(), port).into()).collect();
        while self.root().exists() {
            let Ok((outside, _)) = listener.accept() else { continue };
            let (client, targets) = (client.clone(), targets.clone());
            thread::spawn(move || relay(&outside, &connect(&client, &targets)?).ok());
        }
        Ok(())
    }
}

/// Connects from the lab's client host. A socket stays in the network that it was made in.
fn connect(client: &Host, targets: &[SocketAddr]) -> Option<TcpStream> {
    let first = || targets.iter().find_map(|to| TcpStream::connect_timeout(to, CONNECT_LIMIT).ok());
    client.namespaces().ok()?.within(first).ok()?
}

fn relay(outside: &TcpStream, inside: &TcpStream) -> io::Result<()> {
    // An accepted socket inherits the listener's timeout.
    outside.set_read_timeout(None)?;
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        let how =
            if io::copy(&mut from, &mut to).is_ok() { Shutdown::Write } else { Shutdown::Both };
        to.shutdown(how)
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(outside, inside));
        copy(inside, outside)
    })
}
