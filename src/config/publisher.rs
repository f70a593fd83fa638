//! Reads and writes the `[[publisher]]` tables of a cluster file.

use conclave_core::model::{
    DnsRecords, Hostgroups, Millis, PublisherDefinition, PublisherKind, TsigAlgorithm,
};

use super::{reader::Section, writer::table};

/// Reads the keys of one kind. The second argument is the cluster's name.
type Reader = fn(&Section<'_, '_>, &str) -> PublisherKind;

const KINDS: [(&str, Reader); 6] = [
    ("consul", consul),
    ("etcd", etcd),
    ("dns", dns),
    ("webhook", webhook),
    ("proxysql", proxysql),
    ("kubernetes", kubernetes),
];

const ALGORITHMS: [(&str, TsigAlgorithm); 3] = [
    ("hmac-sha256", TsigAlgorithm::Sha256),
    ("hmac-sha384", TsigAlgorithm::Sha384),
    ("hmac-sha512", TsigAlgorithm::Sha512),
];

/// ProxySQL stores a hostgroup in a C `int`.
const LAST_HOSTGROUP: u64 = i32::MAX as u64;

/// A table with a mistake is left out, so that a missing key is reported only once.
pub(super) fn read(
    top: &Section<'_, '_>,
    subjects: &mut Vec<(String, usize)>,
) -> Vec<PublisherDefinition> {
    // A wrong cluster name is reported by itself, and must not also spoil the default key.
    let is_plain =
        |name: &String| name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
    let cluster = top.text("name").filter(is_plain).unwrap_or_else(|| "CLUSTER".into());
    let one = |section: Section<'_, '_>| {
        let mistakes_before = section.notes.count();
        let reader = section.choice("kind", &KINDS);
        if !section.has("kind") {
            let kinds = KINDS.map(|(kind, _)| kind).join(", ");
            section
                .blame("kind", format!("kind is missing in [[publisher]]; the kinds are {kinds}"));
        }
        let kind = reader?(&section, &cluster);
        let name = section.text("name").unwrap_or_else(|| kind.as_str().to_owned());
        subjects.push((format!("publisher {name}"), section.line));
        subjects.push((format!("publisher {name:?}"), section.line));
        for key in ["password", "secret", "token", "tsig_secret"] {
            if section.line_of(key) != section.line {
                let text = format!(
                    "a secret must not stand in the cluster file; write it as password in \
                     [publisher.{name}] of each manager's secrets file"
                );
                section.blame(key, text);
            }
        }
        let publisher = PublisherDefinition {
            name,
            addresses: section.need("addresses", section.texts("addresses")),
            deadline_ms: section
                .number("deadline_ms", 100, 10_000)
                .map_or(PublisherDefinition::DEADLINE, Millis),
            kind,
            needs_tls: false,
        }
        .allowing_plain_text(section.flag("allow_plain_text").unwrap_or(false));
        let is_complete = section.notes.count() == mistakes_before;
        section.finish();
        is_complete.then_some(publisher)
    };
    top.sections("publisher").into_iter().filter_map(one).collect()
}

/// The default is the key of orchestrator's default settings.
fn key(section: &Section<'_, '_>, cluster: &str) -> String {
    section.text("key").unwrap_or_else(|| format!("mysql/master/{cluster}"))
}

fn consul(section: &Section<'_, '_>, cluster: &str) -> PublisherKind {
    PublisherKind::Consul { key: key(section, cluster) }
}

fn etcd(section: &Section<'_, '_>, cluster: &str) -> PublisherKind {
    PublisherKind::Etcd { key: key(section, cluster), user: section.text("user") }
}

fn dns(section: &Section<'_, '_>, _: &str) -> PublisherKind {
    let name =
        |key| section.text(key).map(|it| it.strip_suffix('.').unwrap_or(&it).to_ascii_lowercase());
    PublisherKind::Dns(DnsRecords {
        zone: section.need("zone", name("zone")),
        writer_name: section.need("writer_name", name("writer_name")),
        reader_name: name("reader_name"),
        ttl_seconds: section.number("ttl_seconds", 0, 86_400).map_or(5, |ttl| ttl as u32),
        tsig_key: section.need("tsig_key", name("tsig_key")),
        tsig_algorithm: section
            .choice("tsig_algorithm", &ALGORITHMS)
            .unwrap_or(TsigAlgorithm::Sha256),
    })
}

fn webhook(section: &Section<'_, '_>, _: &str) -> PublisherKind {
    PublisherKind::Webhook {
        repeat_ms: Millis(section.number("repeat_ms", 0, u64::MAX).unwrap_or(3000)),
    }
}

fn proxysql(section: &Section<'_, '_>, _: &str) -> PublisherKind {
    let hostgroup = |key| section.number(key, 0, LAST_HOSTGROUP).map(|id| id as u32);
    PublisherKind::Proxysql(Hostgroups {
        user: section.need("user", section.text("user")),
        writer: section.need("writer_hostgroup", hostgroup("writer_hostgroup")),
        reader: hostgroup("reader_hostgroup"),
        drain_ms: Millis(section.number("drain_ms", 0, 10_000).unwrap_or(500)),
    })
}

fn kubernetes(section: &Section<'_, '_>, _: &str) -> PublisherKind {
    PublisherKind::Kubernetes { namespace: section.need("namespace", section.text("namespace")) }
}

/// The table that [`read`] reads back to the same.
pub(super) fn to_table(publisher: &PublisherDefinition) -> toml_edit::Table {
    let mut table = table! {
        kind: publisher.kind.as_str(),
        name: publisher.name,
        addresses: publisher.addresses,
        deadline_ms: publisher.deadline_ms.0,
        allow_plain_text: publisher.plain_address().filter(|_| !publisher.needs_tls).map(|_| true),
    };
    table.extend(match &publisher.kind {
        PublisherKind::Consul { key } => table! { key: key },
        PublisherKind::Etcd { key, user } => table! { key: key, user: user },
        PublisherKind::Dns(records) => table! {
            zone: records.zone,
            writer_name: records.writer_name,
            reader_name: records.reader_name,
            ttl_seconds: records.ttl_seconds,
            tsig_key: records.tsig_key,
            tsig_algorithm: ALGORITHMS.iter().find(|it| it.1 == records.tsig_algorithm).map(|it| it.0),
        },
        PublisherKind::Webhook { repeat_ms } => table! { repeat_ms: repeat_ms.0 },
        PublisherKind::Proxysql(groups) => table! {
            user: groups.user,
            writer_hostgroup: groups.writer,
            reader_hostgroup: groups.reader,
            drain_ms: groups.drain_ms.0,
        },
        PublisherKind::Kubernetes { namespace } => table! { namespace: namespace },
    });
    table
}

#[cfg(test)]
#[path = "publisher_tests.rs"]
mod tests;
