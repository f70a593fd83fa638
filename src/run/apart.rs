//! Threads of their own for the probes. Raft, votes and failover steps then never queue behind thousands of probes: the
//! kernel shares the processors between the two sets of threads.

use std::{io, num::NonZero, thread::available_parallelism};

use tokio::{
    runtime::{Builder, Runtime},
    task::JoinHandle,
};

/// A second runtime. Its tasks end when this is dropped.
pub(super) struct Apart(Option<Runtime>);

impl Apart {
    /// It has one thread fewer than the manager has cores, which leaves a core to Raft and the failovers.
    pub(super) fn start(name: &str) -> io::Result<Self> {
        let threads = (available_parallelism().map_or(1, NonZero::get) - 1).max(1);
        Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name(name)
            .enable_all()
            .build()
            .map(|it| Self(Some(it)))
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        self.0.as_ref().expect("it is taken only when dropped").spawn(task)
    }
}

impl Drop for Apart {
    /// A runtime must not wait for its threads inside another one.
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
