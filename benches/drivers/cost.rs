//! The proxy's memory for an idle session, and its throughput beside HAProxy in TCP mode.

use std::{fs, time::Duration};

use anyhow::Context;
use conclave_lab::{
    APP_PASSWORD, APP_USER, Group, Lab, drivers, haproxy, proxy, sysbench::Sysbench,
};
use serde_json::{Value, json};

use super::{SOON, median};

const SESSIONS: u64 = 1000;
const THREADS: u32 = 8;
const LENGTH: Duration = Duration::from_secs(8);

pub fn measure(lab: &Lab, group: &mut Group<'_>, pid: u32, runs: usize) -> anyhow::Result<Value> {
    let bytes = memory(lab, group, pid)?;
    // HAProxy relays plain text here, so the proxy gets no TLS to the servers either.
    for name in group.names() {
        let file = group.dir().join(format!("{name}.toml"));
        fs::write(
            &file,
            fs::read_to_string(&file)? + "[mysql.clusters.app1]\nssl_mode = 'disabled'\n",
        )?;
        group.kill(&name)?;
        group.start(&name)?;
    }
    group.wait_healthy(SOON)?;
    let (file, server) = (lab.root().join("tcp.cfg"), lab.host("db1")?.ip());
    let timeouts = "timeout connect 5s\n timeout client 1h\n timeout server 1h";
    fs::write(
        &file,
        format!(
            "listen mysql\n mode tcp\n {timeouts}\n bind {}:3306\n server db1 {server}:3306\n",
            haproxy::ADDRESS
        ),
    )?;
    let _haproxy = lab.host("client")?.spawn(
        "haproxy",
        &["-db", "-f", &file.display().to_string()],
        &[],
        &lab.root().join("tcp.log"),
    )?;
    let (sysbench, mut rates) = (Sysbench::prepare(lab, 4, 10_000)?, [Vec::new(), Vec::new()]);
    for run in 0..=runs {
        // The two take turns in going first. The first round only warms the server up.
        for which in [run % 2, 1 - run % 2] {
            let rate = sysbench.measure_read_write(
                [haproxy::ADDRESS, proxy::WRITER][which],
                THREADS,
                LENGTH,
            )?;
            rates[which].extend((run > 0).then_some(rate as u64));
        }
    }
    let shares =
        rates[0].iter().zip(&rates[1]).map(|(haproxy, proxy)| 100 * proxy / haproxy).collect();
    Ok(
        json!({"bytes_per_idle_session": bytes, "haproxy_tps": rates[0], "proxy_tps": rates[1], "median_percent": median(shares)}),
    )
}

/// The growth of the proxy's resident memory for each session with TLS on both sides that has read a row.
fn memory(lab: &Lab, group: &Group<'_>, pid: u32) -> anyhow::Result<u64> {
    let resident = || -> anyhow::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let line =
            status.lines().find_map(|line| line.strip_prefix("RssAnon:")).context("no RssAnon")?;
        Ok(1024 * line.trim_end_matches("kB").trim().parse::<u64>()?)
    };
    lab.host("db1")?.sql(&format!("SET GLOBAL max_connections = {}", 2 * SESSIONS))?;
    let script = format!(
        "import pymysql, resource, ssl, time\n\
         resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))\n\
         tls = ssl._create_unverified_context()\n\
         links = [pymysql.connect(host='{}', user='{APP_USER}', password='{APP_PASSWORD}', ssl=tls) for _ in range({SESSIONS})]\n\
         [link.query('SELECT REPEAT(1, 10000)') for link in links]\n\
         print('idle', flush=True)\n\
         time.sleep(600)",
        proxy::WRITER
    );
    let (python, log, before) =
        (drivers::install()?.join("python/bin/python"), group.dir().join("idle.log"), resident()?);
    let _sessions = lab.host("client")?.spawn(python, &["-c", &script], &[], &log)?;
    conclave_lab::wait("the sessions", SOON, Duration::from_millis(200), || {
        fs::read_to_string(&log).is_ok_and(|it| it == "idle\n")
    });
    Ok((resident()? - before) / SESSIONS)
}
