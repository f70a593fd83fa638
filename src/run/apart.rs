//! Threads of their own for the probes. Raft, votes and failover steps then never queue behind thousands of probes: the
//! kernel shares the processors between the two sets of threads.

use std::io;

use tokio::{
    runtime::{Builder, Runtime},
    task::JoinHandle,
};

/// A second runtime. Its tasks end when this is dropped.
pub(super) struct Apart(Option<Runtime>);

impl Apart {
    pub(super) fn start(name: &str) -> io::Result<Self> {
        Builder::new_multi_thread().thread_name(name).enable_all().build().map(|it| Self(Some(it)))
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
