//! Gives an alert to a hook or to a mail server.

use conclave_core::{
    model::{HookDefinition, HookEvent, MailDefinition, alert::Alert},
    ports::Clock,
};

use super::{HookPort, Run, Told, succeed};
use crate::{adapters::mail::Letter, clock::SystemClock};

impl HookPort {
    /// Calls a hook with the event `alert`.
    ///
    /// # Errors
    /// Why the hook has failed.
    pub async fn call_on_alert(&self, hook: &HookDefinition, alert: &Alert) -> Result<(), String> {
        let variables = [
            ("EVENT", HookEvent::Alert.as_str()),
            ("CLUSTER", alert.cluster.as_str()),
            ("CALL", &*alert.id),
            ("CODE", alert.code),
            ("SUBJECT", &*alert.subject),
            ("TEXT", &*alert.text),
        ];
        let environment = variables.map(|(name, value)| (format!("CONCLAVE_{name}"), value.into()));
        let told = Told { environment: environment.into(), ..Told::default() };
        let label = format!("{}: hook {} on alert {}", alert.cluster, hook.name, alert.code);
        let run = Run::new(&hook.name, label, hook.deadline_ms);
        let end = self.run(&run, &told, SystemClock.now().plus(hook.deadline_ms)).await;
        end.and_then(|end| succeed(&run, end, &[0])).map(drop).map_err(|error| error.to_string())
    }

    /// Mails an alert.
    ///
    /// # Errors
    /// Why the mail server has not taken it.
    pub async fn mail_alert(&self, mail: &MailDefinition, alert: &Alert) -> Result<(), String> {
        let Alert { id, subject, text: body, .. } = alert.clone();
        let (letter, password) =
            (Letter { id, subject, body }, self.mail_password(&alert.cluster, mail));
        let deadline = SystemClock.now().plus(mail.deadline_ms);
        let sent = self.post.send(mail, password.as_ref(), &letter, deadline).await;
        sent.map(drop).map_err(|error| error.to_string())
    }
}
