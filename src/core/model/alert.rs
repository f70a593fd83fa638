//! An alert tells people that a cluster's protection has changed, or that a failover has run or is refused.

use serde::{Deserialize, Serialize};

use super::{
    ClusterDefinition, ClusterName, Destination, Epoch, HookDefinition, HookEvent, MailDefinition,
    PublisherKind,
};

/// One message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Alert {
    /// It stays the same if the message is sent again.
    pub id: String,
    /// The cluster.
    pub cluster: ClusterName,
    /// The stable code of the change.
    pub code: &'static str,
    /// The sender's time of the change, in milliseconds since 1970.
    pub wall_ms: u64,
    /// One short line.
    pub subject: String,
    /// The whole message, in several lines.
    pub text: String,
}

/// The states between which an alert is due; the worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    /// The primary is down, and no failover replaces it.
    Refused,
    /// No failover would work.
    Missing,
    /// A premise of a failover's guarantees is false.
    AtRisk,
    /// A failover would work after some faults only, or could lose writes.
    Partial,
    /// The cluster is protected.
    Full,
}

/// What one receiver knows of a cluster. A new leader goes on from this record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alerted {
    /// The condition in its last alert.
    pub condition: Condition,
    /// The last failover that it knows of.
    pub failover: Epoch,
    /// How often it has heard of a worse condition since the last quiet hour.
    pub losses: u32,
    /// The time of this record, in milliseconds since 1970.
    pub wall_ms: u64,
}

/// A receiver of alerts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Recipient {
    /// The addresses of the `[mail]` table.
    Mail(MailDefinition),
    /// A hook with the event `alert`.
    Hook(HookDefinition),
    /// One address of a webhook.
    Webhook(Box<Destination>),
}

impl Recipient {
    /// Its name in the replicated state and in the log.
    pub fn name(&self) -> String {
        match self {
            Self::Mail(_) => "mail".into(),
            Self::Hook(hook) => format!("hook {}", hook.name),
            Self::Webhook(destination) => format!("publisher {}", destination.name),
        }
    }
}

impl ClusterDefinition {
    /// The receivers of the cluster's alerts.
    pub fn recipients(&self) -> impl Iterator<Item = Recipient> {
        let hooks = self.hooks.iter().filter(|it| it.on.contains(&HookEvent::Alert));
        let webhooks = self
            .destinations()
            .filter(|it| matches!(it.publisher.kind, PublisherKind::Webhook { .. }));
        let mail = self.mail.iter().cloned().map(Recipient::Mail);
        mail.chain(hooks.cloned().map(Recipient::Hook))
            .chain(webhooks.map(|it| Recipient::Webhook(Box::new(it))))
    }
}
