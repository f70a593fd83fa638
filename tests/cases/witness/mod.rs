//! Binlog witnesses on real servers.

mod disks;
mod failovers;
mod history;
mod operation;
mod readiness;
mod recovery;
mod server_keys;
mod trust;

use conclave_lab::{
    Group, GroupSpec, Host, Lab, LabSpec, Witnessing, Writer, WriterSpec, mariadb, mysql5,
    witness::NAMES,
};

use super::stand::{self, SOON};

#[derive(Clone, Copy, PartialEq)]
enum Release {
    /// The lab's own release, which `CONCLAVE_LAB_MYSQL` selects.
    Mysql,
    FiveSeven,
    MariaDb,
}

fn two() -> LabSpec {
    LabSpec { servers: 2, ..LabSpec::default() }
}

impl Release {
    fn lab(self, spec: LabSpec) -> Lab {
        match self {
            Self::Mysql => Ok(stand::lab_of(spec)),
            Self::FiveSeven => mysql5::up_replicated(mysql5::Five::Seven, spec),
            Self::MariaDb => mariadb::up_semi_sync(spec),
        }
        .unwrap()
    }

    fn spec(self, policy: &[&str]) -> GroupSpec {
        let witnessing =
            if self == Self::MariaDb { Witnessing::MariaDb } else { Witnessing::Mysql };
        GroupSpec {
            witnessing,
            policy: policy.iter().map(|it| it.to_string()).collect(),
            ..stand::spec()
        }
    }

    fn group<'a>(self, lab: &'a Lab, policy: &[&str]) -> Group<'a> {
        let group = Group::start_all(lab, self.spec(policy)).unwrap();
        settled(&group);
        group
    }
}

/// Waits until all witnesses acknowledge, and the cluster is protected.
fn settled(group: &Group<'_>) {
    for name in NAMES {
        group.wait_witness(name, "acknowledging", SOON).unwrap();
    }
    group.wait_healthy(SOON).unwrap();
}

/// A client that writes to this server's own address, and waits for each commit.
fn patient_writer(lab: &Lab, server: &Host) -> Writer {
    let spec = WriterSpec {
        address: server.ip(),
        connections: 4,
        op_deadline: SOON,
        interval: std::time::Duration::from_millis(20),
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    writer.wait_ok_after(0, SOON).unwrap();
    writer
}

fn writes_more(writer: &mut Writer, count: usize) {
    let wanted = writer.acked().unwrap().len() + count;
    stand::wait("more acknowledged writes", || writer.acked().unwrap().len() >= wanted);
}

/// A status variable of the semi-sync source, under either naming.
fn semi_sync(server: &Host, name: &str) -> String {
    let rows = server.sql(&format!("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_%_{name}'")).unwrap();
    rows.iter().find(|row| row[0].contains("source") || row[0].contains("master")).unwrap()[1]
        .clone()
}

/// Holds each failover in its freeze stage, until the returned file exists.
fn hold_failovers(group: &Group<'_>) -> std::path::PathBuf {
    let release = super::hooks::script(
        group,
        "wait",
        "for i in $(seq 900); do [ -e $TOLD ] && break; sleep 0.1; done",
    );
    super::hooks::hook(
        group,
        "[[hook]]\nname = \"wait\"\non = [\"opened\"]\nrequired = true\ndeadline_ms = 29000\n",
    );
    settled(group);
    release
}

fn wait_log(group: &Group<'_>, witness: &str, text: &str, count: usize) {
    let has_it =
        || std::fs::read_to_string(group.log(witness)).unwrap().matches(text).count() >= count;
    stand::wait(&format!("{witness} to log {text:?}"), has_it);
}

/// Cuts the power of a manager's host, with its manager and its witness. Their peers see silence.
fn power_off(lab: &Lab, group: &mut Group<'_>, witness: &str) {
    let host = group.witness_host(witness).unwrap();
    lab.isolate(&host.name()).unwrap();
    group.witness(witness).unwrap().kill().unwrap();
    group.kill(&host.name()).unwrap();
    host.power_off().unwrap();
}
