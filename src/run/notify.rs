//! Reports to systemd, for units with `Type=notify` and `WatchdogSec=`. Outside such a unit it does nothing.
//! **Source:** sd_notify(3).

use sd_notify::NotifyState;
use tokio::task::JoinHandle;

/// A process that has told systemd that it is ready.
pub struct Service {
    /// Feeds systemd's watchdog as long as the runtime schedules tasks.
    feeder: Option<JoinHandle<()>>,
}

impl Service {
    /// Reports that the start is complete, and feeds the watchdog until this value is dropped.
    #[must_use = "dropping it stops feeding the watchdog"]
    pub fn ready() -> Self {
        send(NotifyState::Ready);
        let feed = |limit: std::time::Duration| async move {
            loop {
                send(NotifyState::Watchdog);
                tokio::time::sleep(limit / 4).await;
            }
        };
        Self { feeder: sd_notify::watchdog_enabled().map(|limit| tokio::spawn(feed(limit))) }
    }

    /// Reports that an orderly stop has begun.
    pub fn stopping(self) {
        send(NotifyState::Stopping);
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        self.feeder.iter().for_each(JoinHandle::abort);
    }
}

fn send(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!("cannot send a notification to systemd: {error}");
    }
}
