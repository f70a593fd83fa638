//! The servers behind publishers: a real program, or threads of this process.

use std::{
    io,
    net::{Shutdown, TcpListener, TcpStream},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use crate::{Host, Process, Result, Signal, error::Context};

const POLL: Duration = Duration::from_millis(1);

/// A program on a host, with its output in `log` of its folder.
pub(super) struct Daemon(Mutex<Process>);

impl Daemon {
    pub(super) fn start(host: &Host, program: &Path, args: &[String], dir: &Path) -> Result<Self> {
        host.spawn(program, args, &[], &dir.join("log")).map(|it| Self(Mutex::new(it)))
    }

    pub(super) fn freeze(&self, is_frozen: bool) {
        let signal = if is_frozen { Signal::SIGSTOP } else { Signal::SIGCONT };
        self.0.lock().expect("no panic while held").signal(signal).expect("signal the server");
    }
}

/// A port of a host, with one thread for each connection. All of them end when this is dropped.
pub(super) struct Port(Arc<Gate>);

#[derive(Default)]
pub(super) struct Gate {
    is_frozen: AtomicBool,
    is_over: AtomicBool,
}

impl Gate {
    /// Returns once the server may answer.
    pub(super) fn pass(&self) {
        while self.is_frozen.load(Relaxed) && !self.is_over.load(Relaxed) {
            thread::sleep(POLL * 10);
        }
    }
}

impl Port {
    pub(super) fn serve(
        host: &Host,
        port: u16,
        talk: impl Fn(&TcpStream, &Gate) -> io::Result<()> + Send + Sync + 'static,
    ) -> Result<Self> {
        let listener = host.within(|| TcpListener::bind((host.ip(), port)))?;
        let listener = listener.and_then(|it| it.set_nonblocking(true).map(|()| it));
        let listener = listener.context(|| format!("listen at port {port}"))?;
        let gate = Arc::<Gate>::default();
        let shared = gate.clone();
        thread::spawn(move || {
            let (talk, gate) = (&talk, &*shared);
            thread::scope(|scope| {
                let mut open = Vec::new();
                while !gate.is_over.load(Relaxed) {
                    let Ok((stream, _)) = listener.accept() else {
                        thread::sleep(POLL);
                        continue;
                    };
                    let stream = Arc::new(stream);
                    open.push(Arc::downgrade(&stream));
                    // A broken connection is the client's business.
                    scope.spawn(move || {
                        stream.set_nodelay(true).and_then(|()| talk(&stream, gate)).ok()
                    });
                }
                open.iter()
                    .filter_map(|it| it.upgrade())
                    .for_each(|it| drop(it.shutdown(Shutdown::Both)));
            });
        });
        Ok(Self(gate))
    }

    pub(super) fn freeze(&self, is_frozen: bool) {
        self.0.is_frozen.store(is_frozen, Relaxed);
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.0.is_over.store(true, Relaxed);
    }
}
