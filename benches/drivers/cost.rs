//! Point selects through the proxy, and through HAProxy in TCP mode.

use std::{fs, time::Duration};

use conclave_lab::{Group, Lab, haproxy, proxy, sysbench::Sysbench};
use serde_json::{Value, json};

use super::{SOON, median};

const LENGTH: Duration = Duration::from_secs(2);

/// Sets `ssl_mode = 'disabled'`, so that the proxy uses no TLS to the servers.
pub fn disable_tls(group: &mut Group<'_>) -> anyhow::Result<()> {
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
    Ok(())
}

pub fn measure(lab: &Lab, group: &mut Group<'_>, runs: usize) -> anyhow::Result<Value> {
    // HAProxy relays plain text here too.
    disable_tls(group)?;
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
    let sysbench = Sysbench::prepare(lab, 1, 10_000)?;
    let compare = |threads: u32| {
        let mut rates = [Vec::new(), Vec::new()];
        for run in 0..=runs {
            // The two take turns in going first. The first round only warms the server up.
            for which in [run % 2, 1 - run % 2] {
                let address = [haproxy::ADDRESS, proxy::WRITER][which];
                let rate = sysbench.through(address, "point_select").measure(threads, LENGTH)?;
                rates[which].extend((run > 0).then_some(rate as u64));
            }
        }
        let shares =
            rates[0].iter().zip(&rates[1]).map(|(haproxy, proxy)| 100 * proxy / haproxy).collect();
        Ok(
            json!({"threads": threads, "haproxy": rates[0], "proxy": rates[1], "median_percent": median(shares)}),
        )
    };
    [1, 8].into_iter().map(compare).collect()
}
