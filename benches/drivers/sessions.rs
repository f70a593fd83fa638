//! The cost of sessions in the proxy: the memory of idle ones, their share in a switchover's pause, and the processor time of
//! short ones.

use std::{
    fs,
    net::Ipv4Addr,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use conclave_lab::{APP_PASSWORD, APP_USER, Group, Lab, Process, WRITER_VIP, drivers, proxy};
use serde_json::{Value, json};

use super::{SOON, cost, median, switch_over};

const SESSIONS: u64 = 1000;

/// Opens sessions with TLS on both sides, each of which has read a row.
fn idle(lab: &Lab, group: &Group<'_>) -> anyhow::Result<Process> {
    for server in lab.servers() {
        server.sql(&format!("SET GLOBAL max_connections = {}", 2 * SESSIONS))?;
    }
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
    let log = group.dir().join(format!("idle-{}.log", drivers::now_ms()));
    let sessions = lab.host("client")?.spawn(
        drivers::install()?.join("python/bin/python"),
        &["-c", &script],
        &[],
        &log,
    )?;
    conclave_lab::wait("the sessions", SOON, Duration::from_millis(200), || {
        fs::read_to_string(&log).is_ok_and(|it| it == "idle\n")
    });
    Ok(sessions)
}

/// The growth of the proxy's resident memory for each idle session.
pub fn memory(lab: &Lab, group: &Group<'_>, pid: u32) -> anyhow::Result<Value> {
    let resident = || -> anyhow::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let line =
            status.lines().find_map(|line| line.strip_prefix("RssAnon:")).context("no RssAnon")?;
        Ok(1024 * line.trim_end_matches("kB").trim().parse::<u64>()?)
    };
    let (before, _sessions) = (resident()?, idle(lab, group)?);
    Ok(json!({"bytes_per_idle_session": (resident()? - before) / SESSIONS}))
}

/// The longest statement of one writer during a switchover, without and with the idle sessions.
pub fn pool(lab: &Lab, group: &Group<'_>, runs: usize) -> anyhow::Result<Value> {
    let (mut pauses, mut writer) =
        ([Vec::new(), Vec::new()], lab.host("client")?.application(proxy::WRITER, SOON)?);
    for run in 0..2 * runs {
        let _sessions = (run % 2 == 1).then(|| idle(lab, group)).transpose()?;
        group.wait_healthy(SOON)?;
        thread::scope(|scope| {
            let switch = scope.spawn(|| {
                thread::sleep(Duration::from_secs(1));
                switch_over(group)
            });
            let mut longest = Duration::ZERO;
            while !switch.is_finished() {
                let began = Instant::now();
                writer.sql(SOON, "INSERT INTO app.t (id) VALUES (UUID_SHORT())")?;
                longest = longest.max(began.elapsed());
                thread::sleep(Duration::from_millis(5));
            }
            pauses[run % 2].push(longest.as_millis() as u64);
            switch.join().expect("the switchover does not panic")
        })?;
    }
    Ok(
        json!({"pauses_ms": pauses[0], "with_idle_sessions_ms": pauses[1], "medians_ms": pauses.clone().map(median)}),
    )
}

/// The processor time in a process's file `stat`, which Linux counts in hundredths of a second.
fn cpu_us(stat: &str) -> anyhow::Result<u64> {
    let fields = stat.rsplit_once(')').context("no command name")?.1.split_whitespace();
    fields.skip(11).take(2).map(|it| Ok(it.parse::<u64>()? * 10_000)).sum()
}

/// The processor time of PHP, mysqld and the proxy for a session that logs in without TLS, reads one value and ends.
pub fn short(lab: &Lab, group: &mut Group<'_>, pid: u32, runs: usize) -> anyhow::Result<Value> {
    drivers::frameworks()?;
    let (client, server) = (lab.host("client")?, lab.host("db1")?);
    let file = format!("/proc/{}/stat", server.mysqld_pid()?.context("no mysqld")?);
    let used = || -> anyhow::Result<[u64; 2]> {
        let mysqld = String::from_utf8(server.run("cat", &[&file], b"")?.stdout)?;
        Ok([cpu_us(&mysqld)?, cpu_us(&fs::read_to_string(format!("/proc/{pid}/stat"))?)?])
    };
    let play = |address: Ipv4Addr| -> anyhow::Result<[u64; 3]> {
        let script = format!(
            "for ($n = 0; $n < {SESSIONS}; $n++) {{ $link = new mysqli('{address}', '{APP_USER}', '{APP_PASSWORD}', 'app'); \
             $link->set_charset('utf8mb4'); $link->query('SELECT COUNT(*) FROM t WHERE id = 1'); $link->close(); }} \
             readfile('/proc/self/stat');"
        );
        let (before, said, after) =
            (used()?, client.run_within(SOON, "php", &["-r", &script], b"")?, used()?);
        ensure!(said.status.success(), "PHP has failed: {said:?}");
        Ok([cpu_us(&String::from_utf8(said.stdout)?)?, after[0] - before[0], after[1] - before[1]]
            .map(|it| it / SESSIONS))
    };
    let compare = || -> anyhow::Result<Value> {
        let all: Vec<_> = (0..runs)
            .map(|_| Ok([play(WRITER_VIP)?, play(proxy::WRITER)?]))
            .collect::<anyhow::Result<_>>()?;
        let of = |path: usize| {
            let [php, mysqld, proxy] =
                [0, 1, 2].map(|at| median(all.iter().map(|it| it[path][at]).collect()));
            json!({"php": php, "mysqld": mysqld, "proxy": proxy, "all": median(all.iter().map(|it| it[path].iter().sum()).collect())})
        };
        Ok(json!({"direct_us": of(0), "proxied_us": of(1)}))
    };
    let with_tls = compare()?;
    cost::disable_tls(group)?;
    Ok(json!({"tls_to_the_server": with_tls, "without_tls": compare()?}))
}
