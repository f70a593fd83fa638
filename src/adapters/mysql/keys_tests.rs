//! Logins to a stranger at a server's address. It asks for the password in clear, as a MySQL with an empty cache does.

use conclave_core::model::{Listed, ManagerId, ServerTls};
use conclave_proxy::{link::Upstream, server_key::key_of};
use rcgen::PublicKeyData;
use rustls::{ServerConfig, pki_types::PrivatePkcs8KeyDer};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::adapters::{
    mysql::{MysqlPort, MysqlPortOptions, PingOutcome},
    secrets::Secrets,
};

const ACCOUNT: &str = "application";
const PASSWORD: &str = "the-password";

struct Stranger {
    place: Place,
    key: ServerKey,
    heard: Arc<Mutex<Vec<u8>>>,
}

async fn read(link: &mut (impl AsyncRead + Unpin)) -> std::io::Result<(u8, Vec<u8>)> {
    let head = link.read_u32_le().await?;
    let mut body = vec![0; (head & 0xff_ffff) as usize];
    link.read_exact(&mut body).await?;
    Ok(((head >> 24) as u8, body))
}

async fn send(
    link: &mut (impl AsyncWrite + Unpin),
    number: u8,
    body: &[u8],
) -> std::io::Result<()> {
    link.write_all(&[&[body.len() as u8, 0, 0, number], body].concat()).await?;
    link.flush().await
}

async fn listen(
    mut link: impl AsyncRead + AsyncWrite + Unpin,
    heard: &Mutex<Vec<u8>>,
) -> std::io::Result<()> {
    for reply in [&b"\x01\x04"[..], b"\xff\x15\x04#28000denied"] {
        let (number, body) = read(&mut link).await?;
        heard.lock().unwrap().extend(body);
        send(&mut link, number + 1, reply).await?;
    }
    Ok(())
}

impl Stranger {
    async fn start(cluster: &str, has_tls: bool) -> Self {
        let made = rcgen::generate_simple_self_signed(["stranger".to_owned()]).unwrap();
        let private = PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let config = ServerConfig::builder_with_provider(crate::tls::provider().into());
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = config.with_single_cert(vec![made.cert.der().clone()], private.into());
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = serde_json::json!({
            "name": "db1", "host": "127.0.0.1", "port": listener.local_addr().unwrap().port(), "rack": "r",
            "promotion": "allow", "acker": true, "replication_account": "repl", "data_dir": "/srv/data",
        });
        let server = serde_json::from_value(server).unwrap();
        let mut greeting = b"\x0a8.4.0\0\x01\0\0\0saltsalt\0\xff".to_vec();
        greeting.push(if has_tls { 0xff } else { 0xf7 });
        greeting.extend(
            b"\xff\x02\0\x3f\0\x15\0\0\0\0\0\0\0\0\0\0saltsaltsalt\0caching_sha2_password\0",
        );
        let heard = Arc::new(Mutex::new(Vec::new()));
        let notes = heard.clone();
        tokio::spawn(async move {
            while let Ok((mut link, _)) = listener.accept().await {
                let serve = async {
                    send(&mut link, 0, &greeting).await?;
                    if !has_tls {
                        return listen(link, &notes).await;
                    }
                    read(&mut link).await?;
                    listen(acceptor.accept(link).await?, &notes).await
                };
                drop(serve.await);
            }
        });
        let place = Place { cluster: cluster.into(), admin_account: ACCOUNT.into(), server };
        Self { place, key: key_of(&made.signing_key.subject_public_key_info()), heard }
    }

    fn has_heard(&self, text: &str) -> bool {
        String::from_utf8_lossy(&self.heard.lock().unwrap()).contains(text)
    }

    async fn ping(&self, recorded: ServerKey) -> PingOutcome {
        know_one(&self.place, Some(recorded));
        let secrets = Arc::new(Secrets::of_account(ACCOUNT, PASSWORD.into()));
        let port = MysqlPort::new(secrets, &MysqlPortOptions::default()).unwrap();
        let pinger = port.pinger(&self.place, ManagerId(1)).unwrap();
        pinger.ping_fresh(SystemClock.after(Duration::from_secs(20))).await
    }

    async fn log_in_as_witness(&self, recorded: ServerKey) {
        let server = Listed::from(&self.place.server);
        let keys = ServerKeys::from([(server.name.clone(), [recorded].into())]);
        let tls = (ServerTls::Preferred, "", &keys);
        assert!(Upstream::open(&server, (ACCOUNT, PASSWORD), tls).await.is_err());
    }
}

#[tokio::test]
async fn manager_sends_its_password_only_after_the_printed_key_is_accepted() {
    let stranger = Stranger::start("other_key", true).await;
    let found = stranger.ping(ServerKey::of([1; 32])).await;
    let command = format!("conclave server accept other_key db1 --tls-key {}", stranger.key);
    assert!(
        matches!(&found, PingOutcome::AliveError { text, .. } if text.ends_with(&command)),
        "{found:?}"
    );
    assert!(!stranger.has_heard(ACCOUNT) && !stranger.has_heard(PASSWORD));
    stranger.ping(stranger.key.clone()).await;
    assert!(stranger.has_heard(PASSWORD));
}

#[tokio::test]
async fn witness_and_proxy_send_a_password_only_to_the_recorded_key() {
    let stranger = Stranger::start("witness_key", true).await;
    stranger.log_in_as_witness(ServerKey::of([1; 32])).await;
    assert!(stranger.has_heard("conclave_key_check"));
    assert!(!stranger.has_heard(ACCOUNT) && !stranger.has_heard(PASSWORD));
    stranger.log_in_as_witness(stranger.key.clone()).await;
    assert!(stranger.has_heard(PASSWORD));
}

#[tokio::test]
async fn server_that_has_had_tls_gets_no_login_without_it() {
    let stranger = Stranger::start("no_tls", false).await;
    let found = stranger.ping(stranger.key.clone()).await;
    assert!(
        matches!(&found, PingOutcome::AliveError { text, .. } if text.ends_with("--tls-key none")),
        "{found:?}"
    );
    stranger.log_in_as_witness(stranger.key.clone()).await;
    assert!(!stranger.has_heard(ACCOUNT));
}
