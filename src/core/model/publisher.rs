//! The publishers of a cluster, as its definition declares them. Their secrets are in each manager's secrets file.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv6Addr},
};

use serde::{Deserialize, Serialize};

use super::{ClusterName, Millis, ServerName};

/// A system in which the managers publish the primary and the readers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PublisherDefinition {
    /// Unique in the cluster. It also names the publisher's section in the secrets file.
    pub name: String,
    /// URLs for Consul, etcd, Kubernetes and webhooks; `HOST` or `HOST:PORT` for DNS and ProxySQL.
    pub addresses: Vec<String>,
    /// The longest time for one read or one write.
    pub deadline_ms: Millis,
    /// The system and its own settings.
    pub kind: PublisherKind,
    /// The managers send its password to no [plain address](Self::plain_address) without TLS.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub needs_tls: bool,
}

/// The systems that the managers can publish in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum PublisherKind {
    /// Consul's key-value store.
    Consul {
        /// The key that holds `HOST:PORT` of the primary. The other keys are below it.
        key: String,
    },
    /// etcd, version 3.4 or newer.
    Etcd {
        /// As for Consul.
        key: String,
        /// The etcd user; `None`: authentication is off.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        user: Option<String>,
    },
    /// A primary name server that accepts dynamic updates.
    Dns(DnsRecords),
    /// An HTTP receiver of signed messages.
    Webhook {
        /// The newest message is sent again this often; zero: it is not.
        repeat_ms: Millis,
    },
    /// ProxySQL's admin interface.
    Proxysql(Hostgroups),
    /// Labels on the servers' pods. Each server has the name of its pod.
    Kubernetes {
        /// The namespace of the pods.
        namespace: String,
    },
}

/// The records of a DNS publisher. Names have no final dot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DnsRecords {
    /// The zone that holds the names.
    pub zone: String,
    /// The name of the primary.
    pub writer_name: String,
    /// The name of the readers; `None`: readers are not published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader_name: Option<String>,
    /// The TTL of the records.
    pub ttl_seconds: u32,
    /// The name of the TSIG key.
    pub tsig_key: String,
    /// The algorithm of that key.
    pub tsig_algorithm: TsigAlgorithm,
}

/// The algorithms that sign DNS messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TsigAlgorithm {
    /// `hmac-sha256`.
    Sha256,
    /// `hmac-sha384`.
    Sha384,
    /// `hmac-sha512`.
    Sha512,
}

/// The settings of a ProxySQL publisher.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hostgroups {
    /// The user of the admin interface.
    pub user: String,
    /// The hostgroup of the primary.
    pub writer: u32,
    /// The hostgroup of the readers; `None`: readers are not published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<u32>,
    /// The longest time for which a switchover waits for transactions through a proxy; zero: it does not drain.
    pub drain_ms: Millis,
}

/// One copy of the published values. Each is written and compared independently of the others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination {
    /// The publisher's name, or `NAME@ADDRESS` if the publisher has several destinations.
    pub name: String,
    /// The publisher, with only the addresses that lead to this copy.
    pub publisher: PublisherDefinition,
    /// All servers of the cluster, for a kind that keeps an epoch record for each server; otherwise empty.
    pub servers: Vec<ServerName>,
}

impl Destination {
    /// Adds the cluster's servers, if this kind needs them.
    pub(super) fn among<'a>(mut self, servers: impl Iterator<Item = &'a ServerName>) -> Self {
        if self.publisher.kind.is_kubernetes() {
            self.servers = servers.cloned().collect();
        }
        self
    }
}

impl PublisherKind {
    /// As written in a cluster file.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Consul { .. } => "consul",
            Self::Etcd { .. } => "etcd",
            Self::Dns(_) => "dns",
            Self::Webhook { .. } => "webhook",
            Self::Proxysql(_) => "proxysql",
            Self::Kubernetes { .. } => "kubernetes",
        }
    }

    pub(super) fn is_kubernetes(&self) -> bool {
        matches!(self, Self::Kubernetes { .. })
    }

    /// The port of an address that names none; `None`: the addresses are URLs.
    pub fn usual_port(&self) -> Option<u16> {
        match self {
            Self::Dns(_) => Some(53),
            Self::Proxysql(_) => Some(6032),
            Self::Consul { .. }
            | Self::Etcd { .. }
            | Self::Webhook { .. }
            | Self::Kubernetes { .. } => None,
        }
    }

    /// Whether a manager cannot publish without a secret.
    pub fn needs_secret(&self) -> bool {
        match self {
            Self::Consul { .. } | Self::Kubernetes { .. } => false,
            Self::Etcd { user, .. } => user.is_some(),
            Self::Dns(_) | Self::Webhook { .. } | Self::Proxysql(_) => true,
        }
    }

    /// How long a switchover drains the old primary; `None`: it does not.
    pub fn drain_time(&self) -> Option<Millis> {
        let Self::Proxysql(groups) = self else { return None };
        (groups.drain_ms.0 > 0).then_some(groups.drain_ms)
    }

    /// Whether all addresses lead to the same data.
    fn is_one_store(&self) -> bool {
        match self {
            Self::Consul { .. } | Self::Etcd { .. } | Self::Kubernetes { .. } => true,
            Self::Dns(_) | Self::Webhook { .. } | Self::Proxysql(_) => false,
        }
    }

    fn example_address(&self) -> &'static str {
        match self {
            Self::Consul { .. } => "http://127.0.0.1:8500",
            Self::Etcd { .. } => "https://etcd1.example.com:2379",
            Self::Dns(_) => "ns1.example.com:53",
            Self::Webhook { .. } => "https://router.example.com/mysql",
            Self::Proxysql(_) => "proxy1.example.com:6032",
            Self::Kubernetes { .. } => "https://kubernetes.default.svc",
        }
    }
}

impl PublisherDefinition {
    /// The default of `deadline_ms`.
    pub const DEADLINE: Millis = Millis(2000);

    /// The most destinations of one cluster. Each adds up to two steps to a switchover.
    pub const DESTINATIONS: usize = 64;

    /// The publisher with the value of the key `allow_plain_text`.
    #[must_use]
    pub fn allowing_plain_text(self, is_allowed: bool) -> Self {
        Self { needs_tls: !is_allowed && self.plain_address().is_some(), ..self }
    }

    /// An address on the network that would get the password, and whose form does not ask for TLS. DNS and webhooks
    /// send only signatures, and Kubernetes always has TLS.
    pub fn plain_address(&self) -> Option<&str> {
        let scheme = match &self.kind {
            PublisherKind::Consul { .. } | PublisherKind::Etcd { user: Some(_), .. } => "http://",
            PublisherKind::Proxysql(_) => "",
            PublisherKind::Etcd { user: None, .. }
            | PublisherKind::Dns(_)
            | PublisherKind::Webhook { .. }
            | PublisherKind::Kubernetes { .. } => return None,
        };
        let is_loopback = |rest: &str| {
            let place = rest.split('/').next().and_then(|it| host_and_port(it, 80));
            place.is_some_and(|(host, _)| {
                host == "localhost" || host.parse::<IpAddr>().is_ok_and(|it| it.is_loopback())
            })
        };
        let mut addresses = self.addresses.iter().map(String::as_str);
        addresses.find(|it| it.strip_prefix(scheme).is_some_and(|rest| !is_loopback(rest)))
    }

    /// Its destinations: one for Consul, etcd and Kubernetes, and otherwise one for each address.
    pub fn destinations(&self) -> Vec<Destination> {
        if self.kind.is_one_store() || self.addresses.len() == 1 {
            let (name, publisher) = (self.name.clone(), self.clone());
            return vec![Destination { name, publisher, servers: Vec::new() }];
        }
        let at = |address: &String| Destination {
            name: format!("{}@{address}", self.name),
            publisher: Self { addresses: vec![address.clone()], ..self.clone() },
            servers: Vec::new(),
        };
        self.addresses.iter().map(at).collect()
    }

    /// Every rule that the publishers of one cluster break, each as one sentence.
    pub fn mistakes_of(all: &[Self]) -> Vec<String> {
        let (mut out, mut names) = (Vec::new(), BTreeSet::new());
        for publisher in all {
            let name = &publisher.name;
            let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
            if !(1..=48).contains(&name.len()) || !name.chars().all(is_plain) {
                out.push(format!(
                    "publisher {name:?}: use 1 to 48 letters, digits, '_' or '-' as its name"
                ));
            } else if !names.insert(name) {
                out.push(format!("publisher {name} is defined twice; give each its own name"));
            }
            let own = publisher.mistakes_of_addresses().into_iter().chain(publisher.mistakes());
            out.extend(own.map(|mistake| format!("publisher {name}: {mistake}")));
        }
        let addresses: usize = all.iter().map(|it| it.addresses.len()).sum();
        if addresses > Self::DESTINATIONS {
            let most = Self::DESTINATIONS;
            out.push(format!("the publishers have {addresses} addresses; the limit is {most}"));
        }
        out
    }

    /// The mistake if this publisher cannot hold the cluster's name.
    pub(super) fn mistake_in(&self, cluster: &ClusterName) -> Option<String> {
        let is_label_value = cluster.0.trim_matches(['_', '-']) == cluster.0;
        (self.kind.is_kubernetes() && !is_label_value).then(|| {
            format!(
                "publisher {}: the cluster's name {:?} cannot be the value of a label; use a name \
                 that begins and ends with a letter or a digit",
                self.name, cluster.0
            )
        })
    }

    fn mistakes_of_addresses(&self) -> Vec<String> {
        let example = self.kind.example_address();
        if self.addresses.is_empty() {
            return vec![format!("addresses is empty; list at least one, such as {example:?}")];
        }
        let mut listed = BTreeSet::new();
        let mistake = |address: &String| {
            // The message must not repeat a password.
            if address.contains('@') {
                return Some(
                    "addresses must not contain '@', a user or a password; put the secret into \
                     each manager's secrets file"
                        .to_owned(),
                );
            }
            let is_right = match self.kind.usual_port() {
                Some(usual) => host_and_port(address, usual).is_some(),
                // A service account's token must not travel in plain text.
                None if self.kind.is_kubernetes() && !address.starts_with("https:") => false,
                None => is_url(address) && !(self.kind.is_one_store() && address.contains('?')),
            };
            if !is_right {
                return Some(format!(
                    "addresses: expected the form {example:?}, found {address:?}"
                ));
            }
            (!listed.insert(address.clone())).then(|| format!("addresses lists {address} twice"))
        };
        self.addresses.iter().filter_map(mistake).collect()
    }

    fn mistakes(&self) -> Vec<String> {
        let range = |key: &str, found: u64, least: u64, most: u64| {
            let is_inside = (least..=most).contains(&found);
            (!is_inside).then(|| format!("{key} = {found}: expected {least} to {most}"))
        };
        let mut out = Vec::from_iter(range("deadline_ms", self.deadline_ms.0, 100, 10_000));
        match &self.kind {
            PublisherKind::Consul { key } | PublisherKind::Etcd { key, .. } => {
                // Keys in etcd often begin with a slash. Consul refuses such keys.
                let is_etcd = matches!(self.kind, PublisherKind::Etcd { .. });
                let path = key.strip_prefix('/').filter(|_| is_etcd).unwrap_or(key);
                if !path.split('/').all(is_key_part) {
                    out.push(format!(
                        "key: expected a path such as \"mysql/master/app1\", of letters, digits, \
                         '_', '-', '.' and ':'; found {key:?}"
                    ));
                }
            }
            PublisherKind::Dns(records) => {
                out.extend(range("ttl_seconds", records.ttl_seconds.into(), 0, 86_400));
                out.extend(records.mistakes());
            }
            PublisherKind::Webhook { repeat_ms: Millis(0) } => {}
            PublisherKind::Webhook { repeat_ms } => {
                let mistake = range("repeat_ms", repeat_ms.0, 1000, 3_600_000);
                out.extend(mistake.map(|text| text + ", or 0 to send each message only once"));
            }
            PublisherKind::Proxysql(groups) => {
                out.extend(range("drain_ms", groups.drain_ms.0, 0, 10_000));
                if groups.reader == Some(groups.writer) {
                    out.push(format!(
                        "writer_hostgroup and reader_hostgroup are both {}; use two hostgroups, or \
                         remove reader_hostgroup",
                        groups.writer
                    ));
                }
            }
            PublisherKind::Kubernetes { namespace } => {
                let is_plain = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '-');
                let is_name = (1..=63).contains(&namespace.len())
                    && namespace.chars().all(is_plain)
                    && namespace.trim_matches('-') == namespace;
                if !is_name {
                    out.push(format!(
                        "namespace: expected the name of a Kubernetes namespace, of 1 to 63 \
                         lower-case letters, digits and inner '-'; found {namespace:?}"
                    ));
                }
            }
        }
        out
    }
}

impl DnsRecords {
    fn mistakes(&self) -> Vec<String> {
        let names = [
            ("zone", Some(&self.zone)),
            ("tsig_key", Some(&self.tsig_key)),
            ("writer_name", Some(&self.writer_name)),
            ("reader_name", self.reader_name.as_ref()),
        ];
        let zone = &self.zone;
        let mistake = |(key, name): (&str, Option<&String>)| {
            let name = name?;
            if !is_dns_name(name) {
                // A user may have pasted the key's secret in place of its name.
                let found =
                    if key == "tsig_key" { String::new() } else { format!("; found {name:?}") };
                return Some(format!(
                    "{key}: expected a DNS name of letters, digits, '_', '-' and '.'{found}"
                ));
            }
            let is_inside = name == zone || name.ends_with(&format!(".{zone}"));
            (key.ends_with("_name") && !is_inside && is_dns_name(zone)).then(|| {
                format!(
                    "{key} = {name:?} is not in zone {zone}; write the full name, ending in .{zone}"
                )
            })
        };
        let mut out: Vec<String> = names.into_iter().filter_map(mistake).collect();
        if self.reader_name.as_ref() == Some(&self.writer_name) {
            out.push("reader_name equals writer_name; use two names, or remove reader_name".into());
        }
        out
    }
}

/// Splits `HOST`, `HOST:PORT`, `[IPV6]` or `[IPV6]:PORT`; `None`: the text has none of these forms.
pub fn host_and_port(text: &str, usual: u16) -> Option<(&str, u16)> {
    let (host, rest) = match text.strip_prefix('[') {
        Some(inner) => inner.split_once(']').filter(|it| it.0.parse::<Ipv6Addr>().is_ok())?,
        None => Some(text.split_at(text.find(':').unwrap_or(text.len())))
            .filter(|it| is_dns_name(it.0.strip_suffix('.').unwrap_or(it.0)))?,
    };
    let port = if rest.is_empty() { usual } else { rest.strip_prefix(':')?.parse().ok()? };
    (port > 0).then_some((host, port))
}

fn is_url(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("http://").or(text.strip_prefix("https://")) else {
        return false;
    };
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let is_allowed = |c: char| c.is_ascii_graphic() && !"\"#<>\\^`{|}".contains(c);
    host_and_port(authority, 80).is_some() && path.chars().all(is_allowed)
}

fn is_key_part(part: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.:".contains(c);
    !["", ".", ".."].contains(&part) && part.chars().all(is_plain)
}

/// The limit of 240 characters leaves room for the label of the epoch record.
fn is_dns_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    let is_label = |label: &str| {
        (1..=63).contains(&label.len()) && !label.starts_with('-') && label.chars().all(is_plain)
    };
    name.len() <= 240 && name.split('.').all(is_label)
}
