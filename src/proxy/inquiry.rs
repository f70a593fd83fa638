//! Asks a manager for the names of the sessions' user variables. MySQL hides them from an ordinary account.

use std::{sync::Arc, time::Duration};

use conclave_core::model::{ServerName, UserVariables};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout},
};

use crate::follow::Managers;

/// The time for one manager's answer. Two tries fit into the default `proxy_hold_ms`.
const PATIENCE: Duration = Duration::from_millis(400);

pub(crate) struct Inquiry {
    pub(crate) server: ServerName,
    /// The answer to any call after this moment will do.
    pub(crate) since: Instant,
    pub(crate) reply: oneshot::Sender<Arc<UserVariables>>,
}

/// One call answers all inquiries about one server that have come before it. `latest` lists the managers to try.
pub(crate) async fn answer(
    managers: &impl Managers,
    latest: impl Fn() -> Vec<usize>,
    mut inquiries: mpsc::UnboundedReceiver<Inquiry>,
) {
    let (mut waiting, mut last) = (Vec::new(), None::<(ServerName, Instant, Arc<UserVariables>)>);
    while inquiries.recv_many(&mut waiting, usize::MAX).await > 0 {
        loop {
            if let Some((server, sent, found)) = &last {
                for inquiry in
                    waiting.extract_if(.., |it| it.server == *server && it.since <= *sent)
                {
                    drop(inquiry.reply.send(found.clone()));
                }
            }
            let Some(server) = waiting.first().map(|it| it.server.clone()) else { break };
            let (sent, mut found) = (Instant::now(), None);
            for manager in latest().into_iter().take(2) {
                if let Ok(Ok(all)) =
                    timeout(PATIENCE, managers.user_variables(manager, &server)).await
                {
                    found = Some(all);
                    break;
                }
            }
            last = Some((server, sent, found.unwrap_or(UserVariables::Unknown).into()));
        }
        // The next call may succeed.
        last.take_if(|it| *it.2 == UserVariables::Unknown);
    }
}
