//! Shares `--max-memory` between large commands and unfinished logins. Each pays only for the bytes that have arrived.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::Notify,
    time::timeout,
};

/// A command's buffer doubles, by steps within these bounds.
const STEPS: (usize, usize) = (64 << 10, 4 << 20);

/// A command leaves room for so many others of its size, up to this part of all memory.
const SPARE: usize = 8;

/// An ordinary login with its TLS handshake has fewer bytes, and so has an ordinary prepared statement. They need no share,
/// so large ones cannot keep them out.
pub(crate) const SMALL: usize = 4 << 10;

/// The proxy keeps no more of a login's bytes than this, in so many buffers and copies.
const KEPT_LOGIN: usize = 512 << 10;
const COPIES: usize = 4;

pub(crate) struct Memory {
    all: usize,
    free: AtomicUsize,
    freed: Notify,
}

impl Memory {
    pub(crate) fn new(all: usize) -> Arc<Self> {
        Arc::new(Self { all, free: all.into(), freed: Notify::new() })
    }

    /// An empty share.
    pub(crate) fn share(self: &Arc<Self>) -> Share {
        Share { memory: self.clone(), held: 0 }
    }
}

/// Dropping a share frees its bytes.
pub(crate) struct Share {
    memory: Arc<Memory>,
    held: usize,
}

impl Share {
    pub(crate) fn held(&self) -> usize {
        self.held
    }

    /// Takes `more` bytes if `left` bytes stay free.
    pub(crate) fn take(&mut self, more: usize, left: usize) -> bool {
        let rest = |free: usize| free.checked_sub(more).filter(|it| *it >= left);
        let mut free = self.memory.free.load(SeqCst);
        while let Some(rest) = rest(free) {
            match self.memory.free.compare_exchange(free, rest, SeqCst, SeqCst) {
                Ok(_) => {
                    self.held += more;
                    return true;
                }
                Err(present) => free = present,
            }
        }
        false
    }

    /// Grows to `size` for a login or for the text of a prepared statement. Those leave half of the memory to running commands.
    pub(crate) fn keep(&mut self, size: usize) -> bool {
        let half = self.memory.all / 2;
        self.take(size.saturating_sub(self.held), half)
    }

    /// Takes the next part of a command of at most `size` bytes. The rest of the command must fit too, so the last command
    /// that has grown can always finish. The spare bytes keep large commands from starving smaller ones.
    pub(crate) async fn grow(&mut self, size: usize, wait: Duration) -> bool {
        let (memory, rest) = (self.memory.clone(), size.saturating_sub(self.held));
        let more = self.held.clamp(STEPS.0, STEPS.1).min(rest);
        let spare =
            size.saturating_mul(SPARE).min(memory.all / SPARE).min(memory.all.saturating_sub(size));
        let taking = async {
            loop {
                let freed = memory.freed.notified();
                if self.take(more, rest - more + spare) {
                    return;
                }
                freed.await;
            }
        };
        timeout(wait, taking).await.is_ok()
    }

    /// Frees all but `kept` bytes.
    pub(crate) fn shrink_to(&mut self, kept: usize) {
        let freed = self.held.saturating_sub(kept);
        if freed > 0 {
            self.held = kept;
            self.memory.free.fetch_add(freed, SeqCst);
            self.memory.freed.notify_waiters();
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

/// A client's connection. During the login, it takes a share for all received bytes, whichever layer buffers them.
pub(crate) struct Metered<S> {
    stream: S,
    received: usize,
    share: Weak<Mutex<Share>>,
}

impl<S> Metered<S> {
    /// The login ends when the caller drops the share.
    pub(crate) fn new(stream: S, memory: &Arc<Memory>) -> (Self, Arc<Mutex<Share>>) {
        let share = Arc::new(Mutex::new(memory.share()));
        (Self { stream, received: 0, share: Arc::downgrade(&share) }, share)
    }

    fn pay(&mut self, count: usize) -> io::Result<()> {
        let Some(share) = self.share.upgrade() else { return Ok(()) };
        self.received = KEPT_LOGIN.min(self.received + count);
        let mut share = share.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        match self.received <= SMALL || share.keep(COPIES * self.received) {
            true => Ok(()),
            false => Err(io::Error::other("--max-memory has no room for a large login")),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let paid = self.pay(buffer.filled().len() - before);
        Poll::Ready(paid.inspect_err(|_| buffer.set_filled(before)))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    /// A command that has got up to `arrived` of its `size` bytes.
    async fn upload(memory: &Arc<Memory>, arrived: usize, size: usize) -> Share {
        let mut share = memory.share();
        while share.held < arrived && share.grow(size, Duration::ZERO).await {}
        share
    }

    #[tokio::test]
    async fn no_number_of_slow_uploads_keeps_a_smaller_command_out() {
        for size in [64 * MIB, 15 * MIB, MIB, 100_000] {
            let (memory, mut slow) = (Memory::new(256 * MIB), Vec::new());
            while slow.last().is_none_or(|it: &Share| it.held > 0) {
                slow.push(upload(&memory, size, size).await);
            }
            assert_eq!(upload(&memory, 40_000, 40_000).await.held, 40_000, "{size}");
        }
    }

    #[tokio::test]
    async fn commands_that_grow_in_turns_all_finish() {
        let memory = Memory::new(256 * MIB);
        let mut all: Vec<Share> = std::iter::repeat_with(|| memory.share()).take(12).collect();
        while !all.is_empty() {
            let mut has_grown = false;
            for share in &mut all {
                has_grown |= share.grow(64 * MIB, Duration::ZERO).await;
            }
            assert!(has_grown);
            all.retain(|it| it.held < 64 * MIB);
        }
        assert_eq!(memory.free.load(SeqCst), 256 * MIB);
    }

    #[test]
    fn large_logins_get_half_of_the_memory_and_a_small_one_needs_none() {
        let memory = Memory::new(4 * MIB);
        let log_in = |bytes| {
            let (mut stream, share) = Metered::new((), &memory);
            stream.pay(bytes).map(|()| share)
        };
        let large: Vec<_> = (0..99).map_while(|_| log_in(128 << 10).ok()).collect();
        assert_eq!(large.len(), 4);
        assert!(log_in(SMALL).is_ok() && memory.free.load(SeqCst) == 2 * MIB);
        drop(large);
        assert!(log_in(128 << 10).is_ok());
    }
}
