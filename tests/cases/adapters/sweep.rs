//! Lets each query of the audits fail and hang in turn. A relay on loopback stands between the adapter and a real server.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave::{
    adapters::mysql::{MysqlPort, MysqlPortOptions, MysqlTls, Rehearsed},
    clock::SystemClock,
};
use conclave_core::ports::Place;
use conclave_lab::MYSQL_PORT;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::{World, ip, place};

const COM_QUERY: u8 = 3;
/// Error 1037, which no query of an audit expects.
const ERROR: &[u8] = b"\xff\x0d\x04#HY001Out of memory";

#[derive(Default)]
struct Script {
    /// Every query so far.
    asked: BTreeSet<Vec<u8>>,
    /// The query that gets no answer from the server, and whether it hangs.
    victim: Option<(Vec<u8>, bool)>,
}

async fn relay(client: TcpStream, script: Arc<Mutex<Script>>) -> std::io::Result<()> {
    let (mut from_server, mut to_server) =
        TcpStream::connect((ip("db2"), MYSQL_PORT)).await?.into_split();
    let (mut from_client, to_client) = client.into_split();
    let to_client = tokio::sync::Mutex::new(to_client);
    let replies = async {
        let mut buffer = [0; 16384];
        loop {
            match from_server.read(&mut buffer).await? {
                0 => return Ok(()),
                count => to_client.lock().await.write_all(&buffer[..count]).await?,
            }
        }
    };
    let requests = async {
        loop {
            let head = from_client.read_u32_le().await?;
            let mut body = vec![0; head as usize & 0xff_ffff];
            from_client.read_exact(&mut body).await?;
            let mut victim = None;
            if head >> 24 == 0 && body[0] == COM_QUERY {
                let mut script = script.lock().unwrap();
                script.asked.insert(body.clone());
                victim = script.victim.clone().filter(|it| it.0 == body);
            }
            match victim {
                None => to_server.write_all(&[&head.to_le_bytes()[..], &body].concat()).await?,
                Some((_, true)) => {}
                Some((_, false)) => {
                    to_client
                        .lock()
                        .await
                        .write_all(&[&[ERROR.len() as u8, 0, 0, 1], ERROR].concat())
                        .await?
                }
            }
        }
    };
    tokio::select! { end = replies => end, end = requests => end }
}

/// Whether the audit gives an answer.
async fn answers(world: &World, audit: &str, at: &Place, patience: Duration) -> bool {
    let port =
        MysqlPort::new(world.secrets.clone(), &MysqlPortOptions { tls: MysqlTls::Off }).unwrap();
    let (accounts, deadline) =
        (BTreeSet::from(["repl_db1", "repl_db2", "repl_db3"]), SystemClock.after(patience));
    match audit {
        "activity" => port.blockages(at, deadline).await.is_ok(),
        "setup" => port.setup(at, &accounts, deadline).await.is_ok(),
        "tables" => port.nontransactional_tables(at, deadline).await.is_ok(),
        "files" => port.whereabouts(at, deadline).await.is_ok(),
        _ => matches!(
            port.rehearse(at, (&accounts, &mut Default::default()), deadline).await,
            Ok(Rehearsed::Done(found)) if found.errors.is_empty()
        ),
    }
}

pub(super) async fn each_query(world: &World) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut at = place("db2");
    (at.server.host, at.server.port) = ("127.0.0.1".into(), listener.local_addr().unwrap().port());
    let script = Arc::new(Mutex::new(Script::default()));
    let shared = script.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(relay(client, shared.clone()));
        }
    });
    // A hung query makes the adapter ask for the list of sessions, so all queries are noted before the first fault.
    let (mut audits, mut taken_for_answers) = (Vec::new(), Vec::new());
    for audit in ["activity", "setup", "tables", "files", "logins"] {
        *script.lock().unwrap() = Script::default();
        assert!(
            answers(world, audit, &at, Duration::from_secs(20)).await,
            "{audit} fails without a fault"
        );
        let queries = std::mem::take(&mut script.lock().unwrap().asked);
        assert!(!queries.is_empty());
        audits.push((audit, queries));
    }
    for (audit, queries) in audits {
        for (query, hangs) in queries.iter().flat_map(|it| [(it, false), (it, true)]) {
            script.lock().unwrap().victim = Some((query.clone(), hangs));
            if answers(world, audit, &at, Duration::from_millis(if hangs { 400 } else { 20_000 }))
                .await
            {
                taken_for_answers.push(format!(
                    "{audit}, hangs: {hangs}: {}",
                    String::from_utf8_lossy(&query[1..])
                ));
            }
        }
    }
    assert!(taken_for_answers.is_empty(), "{taken_for_answers:#?}");
}
