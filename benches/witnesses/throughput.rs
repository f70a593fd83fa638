//! Three ways to replicate take turns under sysbench `oltp_write_only`. The primary has one core in place of a host of its
//! own. All other servers, the managers and the witnesses share another core.

use std::{collections::BTreeMap, time::Duration};

use conclave_lab::{
    Lab, LabSpec, REPL_PASSWORD, WRITER_VIP, repl_user, sysbench::Sysbench, witness::NAMES,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{Args, SOON, group, median};

const THREADS: u32 = 16;
const WARM_UP: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Variant {
    /// Two servers without managers.
    PlainSemiSync,
    /// Two servers, three managers and three witnesses.
    Witnesses,
    /// Three servers with a single primary.
    GroupReplication,
}

pub(super) fn compare(args: &Args) -> anyhow::Result<Value> {
    let mut rates: BTreeMap<Variant, Vec<f64>> = BTreeMap::new();
    for _ in 0..args.runs {
        for variant in [Variant::PlainSemiSync, Variant::Witnesses, Variant::GroupReplication] {
            if variant == Variant::GroupReplication && args.no_group_replication {
                continue;
            }
            let rate = measure(args, variant)?;
            eprintln!("{rate:7.0} transactions/s  {variant:?}");
            rates.entry(variant).or_default().push(rate);
        }
    }
    let plain = median(&rates[&Variant::PlainSemiSync]);
    let figures = |(variant, rates): (&Variant, &Vec<f64>)| json!({"variant": variant, "transactions_per_s": rates, "median": median(rates), "percent_of_plain": median(rates) / plain * 100.0});
    Ok(rates.iter().map(figures).collect())
}

fn measure(args: &Args, variant: Variant) -> anyhow::Result<f64> {
    let mut spec = LabSpec { performance_schema: true, ..LabSpec::with_default_sizes() };
    spec.unset.push("sync_relay_log".into());
    let lab = match variant {
        Variant::GroupReplication => replication_group(spec)?,
        Variant::PlainSemiSync | Variant::Witnesses => {
            Lab::up_replicated(LabSpec { servers: 2, ..spec })?
        }
    };
    let mut group = (variant == Variant::Witnesses).then(|| group(args, &lab)).transpose()?;
    let sysbench = Sysbench::prepare(&lab, 4, 10_000)?;
    let executed = lab.host("db1")?.sql_value("SELECT @@global.gtid_executed")?;
    for server in lab.servers() {
        server.sql_within(SOON, &format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}')"))?;
        server.bind_mysqld(usize::from(server.name() != "db1"))?;
    }
    if let Some(group) = &mut group {
        for (manager, witness) in group.names().iter().zip(NAMES) {
            group.manager(manager)?.bind(1)?;
            group.witness(witness)?.bind(1)?;
        }
    }
    sysbench.measure(THREADS, WARM_UP)?;
    Ok(sysbench.measure(THREADS, Duration::from_secs(args.seconds))?)
}

fn replication_group(mut spec: LabSpec) -> anyhow::Result<Lab> {
    spec.my_cnf.extend(
        ["plugin_load_add=group_replication.so", "loose_group_replication_start_on_boot=OFF"]
            .map(String::from),
    );
    let lab = Lab::up(spec)?;
    let seeds: Vec<String> = lab.servers().iter().map(|it| format!("{}:33061", it.ip())).collect();
    for (server, address) in lab.servers().iter().zip(&seeds) {
        server.sql_within(
            SOON,
            &format!(
                "SET GLOBAL group_replication_group_name = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa', \
                 GLOBAL group_replication_communication_stack = 'XCOM', GLOBAL group_replication_ip_allowlist = '10.77.0.0/16', \
                 GLOBAL group_replication_local_address = '{address}', GLOBAL group_replication_group_seeds = '{}', \
                 GLOBAL group_replication_recovery_get_public_key = ON, GLOBAL group_replication_bootstrap_group = {}; \
                 START GROUP_REPLICATION USER = '{}', PASSWORD = '{REPL_PASSWORD}'",
                seeds.join(","),
                u8::from(server.name() == "db1"),
                repl_user(&server.name())
            ),
        )?;
    }
    let (primary, online) = (
        lab.host("db1")?,
        "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state = 'ONLINE'",
    );
    conclave_lab::wait("three members", SOON, Duration::from_millis(100), || {
        primary.sql_value(online).is_ok_and(|it| it == "3")
    });
    lab.move_vip(WRITER_VIP, "db1")?;
    Ok(lab)
}
