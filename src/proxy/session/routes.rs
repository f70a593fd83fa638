//! One session's copy of the route. A command neither subscribes to the route, nor takes its lock.

use std::{pin::Pin, sync::Arc};

use tokio::sync::watch;

use crate::{route::Route, shared::Shared};

pub(super) struct Routes {
    receiver: watch::Receiver<Arc<Route>>,
    present: Arc<Route>,
    /// Wakes the task at the next change.
    alarm: Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>,
}

impl Routes {
    pub(super) fn new(mut receiver: watch::Receiver<Arc<Route>>) -> Self {
        let present = receiver.borrow_and_update().clone();
        Self { receiver, present, alarm: None }
    }

    fn refresh(&mut self) {
        if self.receiver.has_changed().unwrap_or(false) {
            (self.present, self.alarm) = (self.receiver.borrow_and_update().clone(), None);
        }
    }

    /// See [`Shared::route`].
    pub(super) fn now(&mut self, shared: &Shared) -> Arc<Route> {
        shared.checked(|| {
            self.refresh();
            self.present.clone()
        })
    }

    pub(super) async fn changed(&mut self) {
        let alarm = self.alarm.get_or_insert_with(|| {
            let mut receiver = self.receiver.clone();
            Box::pin(async move { drop(receiver.changed().await) })
        });
        // The alarm must be polled after each wake-up, because the notice of an earlier change may reach it.
        alarm.await;
        self.alarm = None;
        self.refresh();
    }

    pub(super) async fn until(&mut self, is_over: impl Fn(&Route) -> bool) {
        while !is_over(&self.present) {
            self.changed().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{sync::mpsc, time::timeout};

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn session_that_waits_again_at_once_misses_no_change() {
        let (sender, receiver) = watch::channel(Arc::<Route>::default());
        let (mut routes, (seen, mut answers)) = (Routes::new(receiver), mpsc::unbounded_channel());
        let session = tokio::spawn(async move {
            loop {
                routes.changed().await;
                seen.send(()).unwrap();
            }
        });
        for _ in 0..5000 {
            sender.send_modify(|_| {});
            timeout(Duration::from_secs(60), answers.recv()).await.unwrap();
        }
        session.abort();
    }
}
