//! Has a primary's host close the sockets of an exiting mysqld at once (docs/internals/probes.md).
//!
//! Linux frees a process's memory before it closes its sockets. Until then managers, replicas and clients would all wait for
//! a dead server.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use conclave_core::{
    model::SshTarget,
    ports::{Place, PortError, Trouble},
};
use tokio::time::timeout;

use super::{
    SshPort, command,
    files::answered,
    identity::Keys,
    script::script,
    session::{self, Held},
    shell::assign,
    unit::MYSQLD,
};

/// Each watcher logs in. By default sshd refuses logins while ten are under way (`MaxStartups`).
const MOST_PER_HOST: usize = 3;
const LOGIN_LIMIT: Duration = Duration::from_secs(5);

/// The watchers that this manager has on one host.
#[derive(Default)]
pub(super) struct Watchers(AtomicUsize);

/// Counts a watcher until it is dropped.
struct Counted<'a>(&'a Watchers);

impl Watchers {
    fn add(&self) -> Option<Counted<'_>> {
        let before = self.0.fetch_add(1, Ordering::Relaxed);
        let counted = Counted(self);
        (before < MOST_PER_HOST).then_some(counted)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Reads the watcher's command from the input. sudo runs as long as the watcher does, so `pgrep -f mysqld` would find a script on
/// its command line.
const STARTER: &str = r#"read -r line && eval "exec $line""#;

/// The watcher's command, as one line for [`STARTER`].
fn input(data_dir: &str) -> Vec<u8> {
    let values = assign(&[("data_dir", data_dir.trim_end_matches('/'))]);
    let script = format!("{values}{MYSQLD}{}", script!("await_exit.sh"));
    format!("{}\n", command::in_sh(&script)).into_bytes()
}

/// The number of closed sockets, or the reason why the watcher has closed none.
fn parse(printed: &str) -> Result<u32, PortError> {
    let last = printed.lines().last().unwrap_or("the watcher printed nothing");
    last.strip_prefix("closed ").and_then(|it| it.parse().ok()).ok_or_else(|| answered(last))
}

impl SshPort {
    /// Runs a watcher until it ends or this call is dropped. Returns the number of sockets that it has closed. `None`: the
    /// watcher cannot start now, and nothing was sent to the host.
    pub(crate) async fn await_exit(&self, place: &Place) -> Option<Result<u32, PortError>> {
        let target = place.server.ssh.as_ref().filter(|_| !place.server.data_dir.is_empty())?;
        let slot = self.shared.slot(target);
        // Further failed logins could get this manager's address blocked.
        if slot.session().is_none() || self.failed_login(place).is_some() {
            return None;
        }
        let _counted = slot.watchers.add()?;
        Some(self.run_watcher(target, &place.server.data_dir).await)
    }

    /// The watcher has a session of its own. sshd may allow only two channels in each (`MaxSessions`), and a failover needs
    /// those of the standing session.
    async fn run_watcher(&self, target: &SshTarget, data_dir: &str) -> Result<u32, PortError> {
        let login = Box::pin(self.shared.ring.log_in(target, Keys::AlsoFormer));
        let late = |_| PortError::not_done(Trouble::Silent, "log in: no answer in time");
        let login = timeout(LOGIN_LIMIT, login).await.map_err(late)??;
        let mut channel = Held::from(login.begin(&target.user, command::in_sh(STARTER)).await?);
        // A closed channel shows in the output.
        drop(channel.data_bytes(input(data_dir)).await);
        parse(&session::read_to_end(&mut channel, 1024).await.text)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        io::{BufRead, BufReader, ErrorKind, Read, Write},
        net::TcpStream,
        process::{Child, Command, Stdio},
    };

    use super::*;

    /// It prints its port. Then it answers each byte of one client.
    const SERVER: &str = r#"use Socket; $| = 1;
        socket(my $port, AF_INET, SOCK_STREAM, 0); bind($port, pack_sockaddr_in(0, INADDR_LOOPBACK)); listen($port, 9);
        print((unpack_sockaddr_in(getsockname $port))[0], "\n");
        accept(my $client, $port); syswrite($client, $_) while sysread($client, $_, 1);"#;

    /// A child process that ends with its test.
    struct Running(Child);

    impl Running {
        fn start(command: &mut Command) -> Self {
            Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap())
        }

        fn line(&mut self) -> String {
            let mut line = String::new();
            BufReader::with_capacity(1, self.0.stdout.as_mut().unwrap())
                .read_line(&mut line)
                .unwrap();
            line.trim_end().to_owned()
        }

        fn signal(&self, name: &str) {
            let kill = format!("kill -{name} {}", self.0.id());
            assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        }
    }

    impl Drop for Running {
        fn drop(&mut self) {
            drop(self.0.kill());
            drop(self.0.wait());
        }
    }

    fn echoes(client: &mut TcpStream) -> bool {
        client.write_all(b"x").and_then(|()| client.read_exact(&mut [0])).is_ok()
    }

    #[test]
    fn watcher_ends_with_its_input_or_with_mysqld_and_leaves_a_stopped_one_alone() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("mysqld");
        std::os::unix::fs::symlink("/usr/bin/perl", &program).unwrap();
        let mut server =
            Running::start(Command::new(&program).args(["-e", SERVER]).current_dir(dir.path()));
        let mut client = TcpStream::connect(format!("127.0.0.1:{}", server.line())).unwrap();
        assert!(echoes(&mut client));
        let watch = || {
            let line = command::in_sh(STARTER);
            let mut watcher = Running::start(Command::new("sh").args(["-c", &line]));
            let input = input(dir.path().to_str().unwrap());
            watcher.0.stdin.as_mut().unwrap().write_all(&input).unwrap();
            watcher
        };

        let mut left = watch();
        match &*left.line() {
            // The test needs root, and a kernel with CONFIG_INET_DIAG_DESTROY.
            "the kernel does not close sockets on request" => return,
            line => assert_eq!(line, "waiting"),
        }
        drop(left.0.stdin.take());
        assert_eq!(left.line(), "", "a watcher ends with its input");

        let mut watcher = watch();
        assert_eq!(watcher.line(), "waiting");
        server.signal("STOP");
        let stat = format!("/proc/{}/stat", server.0.id());
        while !fs::read_to_string(&stat).unwrap().contains(") T ") {
            std::thread::yield_now();
        }
        client.set_read_timeout(Some(std::time::Duration::from_millis(100))).unwrap();
        assert_eq!(client.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
        client.set_read_timeout(None).unwrap();
        server.signal("CONT");
        assert!(echoes(&mut client));

        // The kernel or the watcher closes the sockets of so small a process. A case on real servers has a large one.
        server.signal("KILL");
        let last = watcher.line();
        assert!(parse(&last).is_ok() || last == "mysqld has ended", "{last}");
    }

    #[test]
    fn host_has_few_watchers_and_an_ended_one_makes_room() {
        let watchers = Watchers::default();
        let mut all: Vec<_> = (0..MOST_PER_HOST).map(|_| watchers.add().unwrap()).collect();
        assert!(watchers.add().is_none());
        all.pop();
        assert!(watchers.add().is_some());
    }
}
