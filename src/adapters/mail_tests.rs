use std::net::TcpListener;

use conclave_core::{model::Millis, ports::Certainty};
use conclave_lab::{Manner, Smtp};

use super::*;

/// One that breaks what is not careful.
const PASSWORD: &str = "it's $5 & \"more\"";
/// The same behind its user, as `AUTH PLAIN` has it.
const LOGIN: &str = "AGNvbmNsYXZlAGl0J3MgJDUgJiAibW9yZSI=";

struct Office {
    server: Smtp,
    post: Post,
}

impl Office {
    /// A mail server on this machine whose certificate the sender trusts.
    fn new(manner: Manner) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let tls = dir.path().join("tls");
        crate::tls::init(&tls, &[("mx".into(), vec!["127.0.0.1".into()])]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        // The lab would choose a provider that checks no server's key, for all tests of this process.
        crate::tls::use_ring();
        let server = Smtp::serve(listener, (&tls.join("mx.pem"), &tls.join("mx.key")), manner);
        let authority = Certificate::from_pem(&std::fs::read(tls.join("ca.pem")).unwrap()).unwrap();
        Self { server, post: Post { authorities: vec![authority] } }
    }

    fn mail(&self) -> MailDefinition {
        MailDefinition {
            to: vec!["dba@example.com".into(), "ops@example.com".into()],
            from: "conclave@example.com".into(),
            host: "127.0.0.1".into(),
            port: self.server.address().port(),
            tls: MailTls::Starttls,
            user: Some("conclave".into()),
            deadline_ms: Millis(20_000),
        }
    }

    async fn send(&self, mail: &MailDefinition) -> Result<String, PortError> {
        let letter = Letter {
            id: "app1-1.12".into(),
            subject: "app1: MySQL Master failover db1 to db2 succeeded".into(),
            body: "Master db1 is down!\n.\n.. and a dot in front is kept, as is ü\n".into(),
        };
        let deadline = SystemClock.after(Duration::from_millis(mail.deadline_ms.0));
        self.post.send(mail, Some(&PASSWORD.to_owned().into()), &letter, deadline).await
    }
}

#[tokio::test]
async fn mail_goes_through_tls_with_its_password_to_everybody() {
    for (manner, tls) in [(Manner::Takes, MailTls::Starttls), (Manner::Wrapped, MailTls::Implicit)]
    {
        let office = Office::new(manner);
        let mail = MailDefinition { tls, ..office.mail() };
        let password = PASSWORD.to_owned().into();
        office.post.try_out(&mail, Some(&password)).await.unwrap();
        assert_eq!(office.send(&mail).await.unwrap(), "queued as 17");
        let taken = office.server.taken();
        let [taken] = &taken[..] else { panic!("one mail") };
        assert!(taken.is_secure);
        assert_eq!(taken.login, LOGIN);
        assert_eq!(taken.to, ["dba@example.com", "ops@example.com"]);
        for part in [
            "Subject: app1: MySQL Master failover db1 to db2 succeeded\n",
            "Message-ID: <app1-1.12@example.com>\n",
            "Auto-Submitted: auto-generated\n",
            "Master db1 is down!\n.\n.. and a dot in front is kept",
        ] {
            assert!(taken.text.contains(part), "{part:?} is not in {}", taken.text);
        }
    }
}

#[tokio::test]
async fn server_that_cannot_prove_who_it_is_gets_neither_password_nor_mail() {
    let office = Office { post: Post::default(), ..Office::new(Manner::Takes) };
    let error = office.send(&office.mail()).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Answered, Certainty::NotDone));
    assert!(error.why.contains("certificate"), "{}", error.why);
    assert!(!error.why.contains("more"), "{}", error.why);
    assert_eq!(office.server.taken(), []);
    let why = office.post.try_out(&office.mail(), Some(&PASSWORD.to_owned().into())).await;
    assert!(why.unwrap_err().contains("certificate"));
}

#[tokio::test]
async fn mail_that_is_refused_is_given_up_and_one_that_is_put_off_is_sent_again() {
    let office = Office::new(Manner::Refuses);
    let error = office.send(&office.mail()).await.unwrap_err();
    assert_eq!(error.trouble, Trouble::Answered);
    assert!(error.why.contains("nobody of that name here"), "{}", error.why);
    let office = Office::new(Manner::Busy);
    office.send(&office.mail()).await.unwrap();
    assert_eq!(office.server.taken().len(), 1);
}

#[tokio::test]
async fn server_that_says_nothing_is_given_up_at_the_deadline() {
    let office = Office::new(Manner::Silent);
    let mail = MailDefinition { deadline_ms: Millis(200), ..office.mail() };
    let error = office.send(&mail).await.unwrap_err();
    assert_eq!((error.trouble, error.certainty), (Trouble::Silent, Certainty::Unknown));
    assert!(
        error.why.ends_with("gave up after 200 ms: the server did not answer"),
        "{}",
        error.why
    );
    let why = office.post.try_out(&mail, Some(&PASSWORD.to_owned().into())).await.unwrap_err();
    assert!(why.ends_with("did not answer within 200 ms"), "{why}");
}

#[tokio::test]
async fn mail_without_its_password_is_not_tried() {
    let office = Office::new(Manner::Takes);
    let why = office.post.try_out(&office.mail(), None).await.unwrap_err();
    assert!(why.contains("add [smtp.\"conclave\"] with a password"), "{why}");
}

#[test]
fn escape_sequences_and_a_repeated_password_are_not_passed_on() {
    let (subject, body) = ("a\nBcc: b".into(), "reason \u{1B}[2J\n\tend".into());
    let letter = Letter { id: "1".into(), subject, body };
    let mail = compose(&Office::new(Manner::Takes).mail(), &letter).unwrap().formatted();
    let mail = String::from_utf8(mail).unwrap();
    assert!(mail.contains("Subject: a<U+000A>Bcc: b\r\n"), "{mail}");
    assert!(mail.ends_with("reason <U+001B>[2J\r\n\tend"), "{mail}");
    let refusal = without(Some(&PASSWORD.to_owned().into()), format!("535 {PASSWORD} is wrong"));
    assert_eq!(refusal, "535 *** is wrong");
}
