//! The adapters behind [`Destinations`]: one file for each kind of publisher.
//!
//! ```text
//!   PublisherPort --- consul, etcd ---> kv (the keys) ---> http
//!         |---------- webhook --------------------------> http
//!         |---------- kubernetes -----------------------> http
//!         |---------- dns         signed messages over TCP
//!         `---------- proxysql    the admin interface
//! ```

mod consul;
mod dns;
mod etcd;
mod http;
mod kubernetes;
mod kv;
mod pool;
mod proxysql;
mod resolver;
mod shared;
mod webhook;

use std::{
    collections::BTreeMap,
    future::Future,
    sync::{Arc, Mutex, MutexGuard},
};

use conclave_core::{
    model::{
        ClusterName, Micros, Mono, PublishError, PublishOrder, PublisherDefinition, PublisherFault,
        PublisherKind, Reading, Stamp, alert::Alert, publisher::host_and_port,
    },
    ports::{Clock, Destinations},
};
use secrecy::SecretString;

use super::secrets::Secrets;
use crate::{clock::SystemClock, contain::Unpoisoned};

type Result<T> = std::result::Result<T, PublishError>;

/// The most characters of another system's message that an error quotes.
const QUOTED: usize = 200;

/// An adapter's own timeout gets this head start, because its error names the address.
const GRACE: Micros = Micros(5_000);

/// Reads and writes every kind of publisher. Clones share their connections.
#[derive(Clone, Default)]
pub struct PublisherPort {
    secrets: Arc<Secrets>,
    pools: Arc<pool::Pools>,
    runtimes: Arc<proxysql::Runtimes>,
    links: Arc<Mutex<Links>>,
}

/// By cluster and destination.
type Links = BTreeMap<(ClusterName, String), Arc<Link>>;

/// The connections and the memory of one destination.
struct Link {
    publisher: PublisherDefinition,
    http: http::Http,
    etcd: etcd::Login,
    webhook: webhook::Outbox,
    proxysql: proxysql::Proxy,
}

/// The inputs of one read or write.
struct Call<'a> {
    port: &'a PublisherPort,
    link: Arc<Link>,
    order: &'a PublishOrder,
    deadline: Mono,
}

impl PublisherPort {
    /// Opens no connection.
    pub fn new(secrets: Arc<Secrets>) -> Self {
        Self { secrets, ..Self::default() }
    }

    /// Closes the connections to a destination that this manager no longer writes.
    pub fn forget(&self, cluster: &ClusterName, destination: &str) {
        lock(&self.links).remove(&(cluster.clone(), destination.to_owned()));
    }

    /// Sends an alert to a webhook.
    ///
    /// # Errors
    /// The receiver has not taken it.
    pub async fn alert(&self, order: &PublishOrder, alert: &Alert) -> Result<()> {
        let call =
            &self.call(order, SystemClock.now().plus(order.destination.publisher.deadline_ms));
        call.perform(Box::pin(webhook::alert(call, alert))).await
    }

    /// Whether the destination refuses this manager's secret. It changes nothing.
    pub async fn is_denied(&self, order: &PublishOrder, deadline: Mono) -> bool {
        let error = if let PublisherKind::Proxysql(groups) = &order.destination.publisher.kind {
            let call = &self.call(order, deadline);
            call.perform(Box::pin(proxysql::log_in(call, groups))).await.err()
        } else {
            self.read(order, deadline).await.err()
        };
        error.is_some_and(|error| error.fault == PublisherFault::Denied)
    }

    /// Names a server whose address a successful write leaves out. A reader in DNS counts, because DNS could not follow
    /// a failover to it.
    pub async fn omission(&self, order: &PublishOrder) -> Option<PublishError> {
        let (listing, kind) = (&order.listing, &order.destination.publisher.kind);
        let mut servers = Vec::new();
        if matches!(kind, PublisherKind::Consul { .. } | PublisherKind::Etcd { .. }) {
            servers.push(&listing.primary);
        } else if matches!(kind, PublisherKind::Dns(_)) {
            servers.extend(&listing.readers);
        }
        resolver::only_local(&servers).await
    }

    fn call<'a>(&'a self, order: &'a PublishOrder, deadline: Mono) -> Call<'a> {
        let publisher = &order.destination.publisher;
        let key = (order.cluster.clone(), order.destination.name.clone());
        let mut links = lock(&self.links);
        let link = links.remove(&key).filter(|link| link.publisher == *publisher);
        let link = link.unwrap_or_else(|| {
            Arc::new(Link {
                publisher: publisher.clone(),
                http: http::Http::default(),
                etcd: etcd::Login::default(),
                webhook: webhook::Outbox::default(),
                proxysql: proxysql::Proxy::default(),
            })
        });
        links.insert(key, link.clone());
        Call { port: self, link, order, deadline }
    }
}

impl Destinations for PublisherPort {
    async fn read(&self, order: &PublishOrder, deadline: Mono) -> Result<Reading> {
        let call = &self.call(order, deadline);
        let read = async {
            match &order.destination.publisher.kind {
                PublisherKind::Consul { key } => consul::read(call, key).await,
                PublisherKind::Etcd { key, user } => etcd::read(call, key, user.as_deref()).await,
                PublisherKind::Dns(records) => dns::read(call, records).await,
                PublisherKind::Webhook { repeat_ms } => Ok(webhook::read(call, *repeat_ms)),
                PublisherKind::Proxysql(groups) => proxysql::read(call, groups).await,
                PublisherKind::Kubernetes { namespace } => kubernetes::read(call, namespace).await,
            }
        };
        call.perform(Box::pin(read)).await
    }

    async fn write(
        &self,
        order: &PublishOrder,
        reading: &Reading,
        stamp: &Stamp,
        deadline: Mono,
    ) -> Result<()> {
        let call = &self.call(order, deadline);
        let write = async {
            match &order.destination.publisher.kind {
                PublisherKind::Consul { key } => consul::write(call, key, reading, stamp).await,
                PublisherKind::Etcd { key, user } => {
                    etcd::write(call, (key, user.as_deref()), reading, stamp).await
                }
                PublisherKind::Dns(records) => dns::write(call, records, reading, stamp).await,
                PublisherKind::Webhook { .. } => webhook::write(call, stamp).await,
                PublisherKind::Proxysql(groups) => {
                    proxysql::write(call, groups, reading, stamp).await
                }
                PublisherKind::Kubernetes { namespace } => {
                    kubernetes::write(call, namespace, reading, stamp).await
                }
            }
        };
        call.perform(Box::pin(write)).await
    }

    async fn connections_in_use(&self, order: &PublishOrder, deadline: Mono) -> Result<u64> {
        let PublisherKind::Proxysql(groups) = &order.destination.publisher.kind else {
            return Err(PublisherFault::Failed.because("only ProxySQL can be drained"));
        };
        let call = &self.call(order, deadline);
        call.perform(Box::pin(proxysql::connections_in_use(call, groups))).await
    }
}

/// Why a publisher's password must not be sent; `None`: it is encrypted, stays on this host, or may be seen.
pub(crate) fn exposure(
    secrets: &Secrets,
    cluster: &ClusterName,
    publisher: &PublisherDefinition,
) -> Option<String> {
    let (name, address) = (&publisher.name, publisher.plain_address()?);
    secrets.publisher_password(cluster, name).filter(|_| publisher.needs_tls)?;
    let remedy = match publisher.kind {
        PublisherKind::Proxysql(_) if secrets.publisher_tls(name).ca_file.is_some() => return None,
        PublisherKind::Proxysql(_) => {
            format!("set ca_file in [publisher.{name}] of the secrets file")
        }
        _ => "use https://".to_owned(),
    };
    Some(format!(
        "the password would go to {address} without TLS; {remedy}, or set allow_plain_text = true in \
         its [[publisher]]"
    ))
}

impl Call<'_> {
    fn publisher(&self) -> &PublisherDefinition {
        &self.order.destination.publisher
    }

    /// Does the work within the deadline, unless that would expose the password.
    async fn perform<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        if let Some(why) = exposure(&self.port.secrets, &self.order.cluster, self.publisher()) {
            return Err(PublisherFault::Failed.because(why));
        }
        let left = self.deadline.since(SystemClock.now());
        let late = |_| PublisherFault::Slow.because(format!("no answer within {left}"));
        tokio::time::timeout(left.plus(GRACE).into(), work).await.map_err(late)?
    }

    fn optional_secret(&self) -> Option<SecretString> {
        self.port.secrets.publisher_password(&self.order.cluster, &self.publisher().name)
    }

    fn secret(&self) -> Result<SecretString> {
        self.optional_secret().ok_or_else(|| {
            let name = &self.publisher().name;
            PublisherFault::Denied
                .because(format!("the leader's secrets file has no password in [publisher.{name}]"))
        })
    }

    /// The address of a destination that is not reached by a URL.
    fn host_and_port(&self) -> Result<(&str, u16)> {
        let PublisherDefinition { addresses, kind, .. } = self.publisher();
        let address = addresses.first().zip(kind.usual_port());
        let found = address.and_then(|(address, usual)| host_and_port(address, usual));
        found.ok_or_else(|| PublisherFault::Failed.because("its address is not HOST:PORT"))
    }

    /// Another system's message as one short line. A server may repeat a secret that it has refused.
    fn quote(&self, message: &str) -> String {
        use secrecy::ExposeSecret;
        let secret = match matches!(self.publisher().kind, PublisherKind::Kubernetes { .. }) {
            true => kubernetes::token(self).ok().flatten(),
            false => self.optional_secret(),
        };
        let secret = secret.filter(|secret| !secret.expose_secret().is_empty());
        let masked = secret.map(|secret| message.replace(secret.expose_secret(), "***"));
        let words: Vec<&str> = masked.as_deref().unwrap_or(message).split_whitespace().collect();
        words.join(" ").chars().filter(|c| !c.is_control()).take(QUOTED).collect()
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unpoisoned()
}
