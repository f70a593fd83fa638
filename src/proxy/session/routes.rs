//! One session's copy of the route. A command takes no lock that all sessions share.

use std::{future::poll_fn, pin::Pin, sync::Arc, task::Poll};

use tokio::{sync::watch, task::unconstrained};

use crate::{route::Route, shared::Shared};

/// Only one task may use it, because the task is registered once for each route.
pub(super) struct Routes {
    receiver: watch::Receiver<Arc<Route>>,
    present: Arc<Route>,
    /// Wakes the task at the next change.
    alarm: Option<Pin<Box<dyn Future<Output = ()> + Send + Sync>>>,
}

impl Routes {
    pub(super) fn new(shared: &Shared) -> Self {
        let mut receiver = shared.routes.subscribe();
        let present = receiver.borrow_and_update().clone();
        Self { receiver, present, alarm: None }
    }

    /// Returns whether the route has changed.
    fn refresh(&mut self) -> bool {
        let has_changed = self.receiver.has_changed().unwrap_or(false);
        if has_changed {
            (self.present, self.alarm) = (self.receiver.borrow_and_update().clone(), None);
        }
        has_changed
    }

    /// See [`Shared::route`].
    pub(super) fn now(&mut self, shared: &Shared) -> Arc<Route> {
        shared.checked(|| {
            self.refresh();
            self.present.clone()
        })
    }

    pub(super) async fn changed(&mut self) {
        poll_fn(|context| {
            if self.alarm.is_none() {
                let mut receiver = self.receiver.clone();
                let alarm = self
                    .alarm
                    .insert(Box::pin(unconstrained(async move { drop(receiver.changed().await) })));
                _ = alarm.as_mut().poll(context);
            }
            if self.refresh() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await
    }

    pub(super) async fn until(&mut self, is_over: impl Fn(&Route) -> bool) {
        while !is_over(&self.present) {
            self.changed().await;
        }
    }
}
