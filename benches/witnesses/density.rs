//! One witness keeps many copies of one real primary, each as a cluster of its own. The primary waits for as many acknowledgements. The
//! benchmark gives the orders and makes the probes of three managers, without TLS. The primary's connections use TLS.

use std::{
    fs,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use conclave_core::model::{
    Epoch, GtidSet, Millis, ServerTls, Term, Token, WitnessCommand, WitnessSource,
};
use conclave_lab::{Host, Lab, LabSpec, MYSQL_PORT, REPL_PASSWORD, WriterSpec, repl_user};
use conclave_witness::{Answer, Login, Order};
use serde_json::{Value, json};
use tonic::transport::Channel;

use super::{Args, SOON};

mod pb {
    #![allow(dead_code)]
    tonic::include_proto!("conclave.witness.v1");
}

type Client = pb::witness_client::WitnessClient<Channel>;

const PORT: u16 = 7310;
const MANAGERS: usize = 3;

pub(super) fn measure(args: &Args, clusters: u32, rate: u32) -> anyhow::Result<Value> {
    let my_cnf = vec!["max_connections=5000".into()];
    let lab = Lab::up_replicated(LabSpec {
        servers: 1,
        managers: 1,
        my_cnf,
        ..LabSpec::with_default_sizes()
    })?;
    let (primary, file) = (lab.host("db1")?, lab.root().join("witness.toml"));
    fs::write(
        &file,
        format!("listen = \"0.0.0.0:{PORT}\"\ndata_dir = \"/srv/witness\"\ninsecure = true\n"),
    )?;
    let log = lab.root().join("witness.log");
    let witness = lab.host("m1")?.spawn(
        &args.program,
        &["witness", "--config", &file.display().to_string()],
        &[],
        &log,
    )?;
    conclave_lab::wait("the witness", SOON, Duration::from_millis(20), || {
        fs::read_to_string(&log).is_ok_and(|it| it.contains("running"))
    });
    let (attached, (sender, address)) = (Lab::attach(lab.name())?, mpsc::channel());
    thread::spawn(move || attached.forward(0, PORT, |it| _ = sender.send(it)));
    let (runtime, address) =
        (tokio::runtime::Runtime::new()?, format!("http://{}", address.recv()?));
    let source = source(&primary)?;
    let from: GtidSet = primary.sql_value("SELECT @@global.gtid_executed")?.parse()?;
    for number in 0..clusters {
        let client = runtime.block_on(Client::connect(address.clone()))?;
        runtime.block_on(admit(client, number, &source, &from))?;
    }
    for _ in 0..MANAGERS {
        let client = runtime.block_on(Client::connect(address.clone()))?;
        (0..clusters)
            .for_each(|number| drop(runtime.spawn(poll(client.clone(), number, clusters))));
    }
    primary.sql_within(SOON, &format!("SET GLOBAL rpl_semi_sync_source_wait_for_replica_count = {clusters}; CREATE TABLE app.all_copies (n INT)"))?;
    primary.bind_mysqld(0)?;
    witness.bind(1)?;
    let connections = rate.min(8);
    let spec = |rate| WriterSpec {
        connections,
        interval: Duration::from_secs(connections.into()) / rate,
        op_deadline: SOON,
        ..WriterSpec::default()
    };
    let mut writer = (rate > 0).then(|| lab.write(&spec(rate))).transpose()?;
    thread::sleep(Duration::from_secs(2));
    let mut counters = || -> anyhow::Result<(f64, usize)> {
        Ok((
            cpu_seconds(witness.pid())?,
            writer.as_mut().map(|it| it.acked()).transpose()?.map_or(0, |it| it.len()),
        ))
    };
    let (before, began) = (counters()?, Instant::now());
    thread::sleep(Duration::from_secs(args.seconds));
    let (after, seconds) = (counters()?, began.elapsed().as_secs_f64());
    let status = fs::read_to_string(format!("/proc/{}/status", witness.pid()))?;
    let peak = status
        .lines()
        .find_map(|it| it.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse::<f64>().ok());
    let connected = primary.sql("SHOW STATUS LIKE 'Rpl_semi_sync_source_clients'")?;
    ensure!(
        connected[0][1] == clusters.to_string(),
        "only {} copies are connected",
        connected[0][1]
    );
    Ok(json!({
        "clusters": clusters,
        "commits_per_s_in_each": (after.1 - before.1) as f64 / seconds,
        "cores": (after.0 - before.0) / seconds,
        "peak_mb": peak.context("read the witness's memory")? / 1e3,
    }))
}

fn source(primary: &Host) -> anyhow::Result<WitnessSource> {
    Ok(WitnessSource {
        witness: "w".into(),
        primary: "db1".into(),
        host: primary.ip().to_string(),
        port: MYSQL_PORT,
        identity: primary.sql_value("SELECT @@server_uuid")?,
        epoch: Epoch(0),
        account: repl_user("db1"),
        heartbeat_ms: Millis(500),
        limit_bytes: 1 << 30,
        peers: Vec::new(),
    })
}

async fn probe(client: &mut Client, number: u32) -> anyhow::Result<Answer> {
    let reply =
        client.probe(pb::Request { cluster: format!("c{number}"), json: "{}".into() }).await?;
    Ok(serde_json::from_str(&reply.get_ref().json)?)
}

async fn order(
    client: &mut Client,
    number: u32,
    seq: u64,
    command: WitnessCommand,
) -> anyhow::Result<()> {
    let login = Some(Login {
        password: REPL_PASSWORD.into(),
        ssl_mode: ServerTls::Required,
        ssl_ca: String::new(),
    });
    let json = serde_json::to_string(&Order {
        tls_keys: None,
        token: Token { epoch: Epoch(0), term: Term(1), seq },
        command,
        login,
    })?;
    client.command(pb::Request { cluster: format!("c{number}"), json }).await?;
    Ok(())
}

async fn admit(
    mut client: Client,
    number: u32,
    source: &WitnessSource,
    from: &GtidSet,
) -> anyhow::Result<()> {
    let source = WitnessSource { witness: format!("w{number}").as_str().into(), ..source.clone() };
    let directory = probe(&mut client, number).await?.facts.directory;
    order(
        &mut client,
        number,
        1,
        WitnessCommand::Copy {
            directory,
            from: from.clone(),
            saves_beyond: None,
            source: source.clone(),
        },
    )
    .await?;
    loop {
        let copy = probe(&mut client, number).await?.facts.copy.context("the copy is lost")?;
        ensure!(copy.fault.is_none(), "{:?}", copy.fault);
        if copy.is_complete {
            return order(
                &mut client,
                number,
                2,
                WitnessCommand::Acknowledge { copy: copy.id, source, base: from.clone() },
            )
            .await;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Probes one cluster once a second, as a manager does.
async fn poll(mut client: Client, number: u32, clusters: u32) -> anyhow::Result<()> {
    let second = Duration::from_secs(1);
    let mut ticks =
        tokio::time::interval_at((Instant::now() + second * number / clusters).into(), second);
    loop {
        ticks.tick().await;
        probe(&mut client, number).await?;
    }
}

/// The kernel counts in hundredths of a second.
fn cpu_seconds(pid: u32) -> anyhow::Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let times = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
    Ok(times.map(str::parse::<f64>).sum::<Result<f64, _>>()? / 100.0)
}
