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

#[cfg(test)]
mod tests {
    use std::{
        fs,
        io::{BufRead, BufReader, Read, Write},
        net::TcpListener,
        os::unix::fs::PermissionsExt,
        sync::Arc,
    };

    use super::*;

    /// Answers one request with this status, and returns its head and its body.
    fn receive(listener: &TcpListener, status: &str) -> (String, serde_json::Value) {
        let stream = listener.accept().unwrap().0;
        let mut reader = BufReader::new(&stream);
        let lines = reader.by_ref().lines().map(|it| it.unwrap().to_lowercase());
        let head = Vec::from_iter(lines.take_while(|it| !it.is_empty()));
        let length = head.iter().find_map(|it| it.strip_prefix("content-length: ")).unwrap();
        let mut body = vec![0; length.parse().unwrap()];
        reader.read_exact(&mut body).unwrap();
        write!(&stream, "HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").unwrap();
        (head.join("\n"), serde_json::from_slice(&body).unwrap())
    }

    #[tokio::test]
    async fn manuals_sample_for_slack_keeps_each_character_and_reports_a_refusal() {
        let page = include_str!("../../../docs/operating/alerts.md");
        let script = page.split("```").find_map(|it| it.strip_prefix("sh\n#!")).unwrap();
        let (dir, listener) =
            (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
        let (path, address) = (dir.path().join("slack"), listener.local_addr().unwrap());
        fs::write(&path, format!("#!{script}")).unwrap();
        fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
        fs::write(dir.path().join("slack.url"), format!("http://{address}/services/key\n"))
            .unwrap();
        let receiver = std::thread::spawn(move || {
            ["200 OK", "404 Not Found"].map(|it| receive(&listener, it))
        });

        let port =
            HookPort::new(dir.path().into(), Arc::default(), Arc::new(|_| Default::default()));
        let hook = HookDefinition {
            name: "slack".into(),
            on: vec![HookEvent::Alert],
            deadline_ms: conclave_core::model::Millis(60_000),
            required: false,
            mha: None,
        };
        let alert = Alert {
            id: "1".into(),
            cluster: "app1".into(),
            code: "protection.lost",
            wall_ms: 0,
            subject: String::new(),
            text: "it's \"ALTER `t`\" \\n $HOME\n\t<!channel> & 表".into(),
        };
        port.call_on_alert(&hook, &alert).await.unwrap();
        let error = port.call_on_alert(&hook, &alert).await.unwrap_err();
        assert!(error.contains("404") && !error.contains("/services/key"), "{error}");
        let [(head, body), _] = receiver.join().unwrap();
        assert!(head.starts_with("post /services/key ") && head.contains("application/json"));
        let text = "it's \"ALTER `t`\" \\n $HOME\n\t&lt;!channel&gt; &amp; 表";
        assert_eq!(body, serde_json::json!({"text": text, "mrkdwn": false}));
    }
}
