//! Logs in to the primary, and asks for its binlog.

use std::time::Duration;

use conclave_binlog::{MariaPosition, encode_gtids};
use conclave_core::model::{
    GtidSet, Listed, ServerKeys, WitnessDefinition, WitnessSource, gtid::server_identity,
};
use conclave_proxy::link::{LinkError, Upstream};
use tokio::time::timeout;

use crate::{Login, peers::Pairing, stream::Stream};

const CONNECT: Duration = Duration::from_secs(5);
const PEER: Duration = Duration::from_secs(3);
const ACCESS_DENIED: u16 = 1045;

const REGISTER: u8 = 0x15;
pub(crate) const DUMP: u8 = 0x12;
pub(crate) const DUMP_BY_GTID: u8 = 0x1e;
/// The flags of a request: end at the end of the binlog; MariaDB: send annotations too; MySQL: a GTID set follows.
pub(crate) const NON_BLOCKING: u16 = 1;
const ANNOTATIONS: u16 = 2;
const THROUGH_GTID: u16 = 4;

pub(crate) struct Session {
    pub(crate) upstream: Upstream,
    pub(crate) stream: Stream,
    /// The transactions that the primary had executed before the request.
    pub(crate) executed: GtidSet,
}

/// A semi-sync request acknowledges its start position, and so every transaction in `received`. With a `pairing` it
/// therefore waits until a second witness holds them.
pub(crate) async fn open(
    source: WitnessSource,
    (logins, keys): (Vec<Login>, ServerKeys),
    received: GtidSet,
    acknowledges: bool,
    pairing: Option<Pairing>,
) -> Result<Session, LinkError> {
    let opened = async {
        let mut upstream = log_in(&source, &logins, &keys).await?;
        let executed = identify(&mut upstream, &source).await?;
        if upstream.is_mariadb() {
            end_old_connections(&mut upstream).await?;
        }
        if let Some(pairing) = pairing {
            let held = timeout(PEER, pairing.until_it_holds(&received)).await;
            held.map_err(|_| {
                LinkError::Other("it reaches no other witness that holds its transactions".into())
            })?;
        }
        request(&mut upstream, &source, &received, acknowledges).await?;
        Ok(Session { upstream, stream: Stream::new(acknowledges), executed })
    };
    timeout(CONNECT, opened).await.unwrap_or_else(|_| {
        Err(LinkError::Network(format!("no answer within {} s", CONNECT.as_secs())))
    })
}

/// MariaDB sends nothing to a new connection while an older one with the same `server_id` is open.
async fn end_old_connections(upstream: &mut Upstream) -> Result<(), LinkError> {
    let ask = "SELECT COALESCE(GROUP_CONCAT(ID), '') FROM information_schema.processlist \
               WHERE USER = SUBSTRING_INDEX(USER(), '@', 1) AND ID <> CONNECTION_ID()";
    for id in upstream.query(ask).await?.concat().split(',').filter_map(|it| it.parse::<u64>().ok())
    {
        match upstream.query(&format!("KILL {id}")).await {
            // The connection may have ended by itself.
            Ok(_) | Err(LinkError::Answered(..)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// During a rotation the newest password may not be valid yet.
pub(crate) async fn log_in(
    source: &WitnessSource,
    logins: &[Login],
    keys: &ServerKeys,
) -> Result<Upstream, LinkError> {
    let server =
        Listed { name: source.primary.clone(), host: source.host.clone(), port: source.port };
    let mut opened = Err(LinkError::Answered(ACCESS_DENIED, "the witness has no password".into()));
    for login in logins {
        opened = Upstream::open(
            &server,
            (&source.account, &login.password),
            (login.ssl_mode, &login.ssl_ca, keys),
        )
        .await;
        if !matches!(opened, Err(LinkError::Answered(ACCESS_DENIED, _))) {
            break;
        }
    }
    opened
}

async fn identify(upstream: &mut Upstream, source: &WitnessSource) -> Result<GtidSet, LinkError> {
    let row = match upstream.is_mariadb() {
        true => upstream.query("SELECT @@GLOBAL.server_id, @@GLOBAL.gtid_binlog_pos").await?,
        false => upstream.query("SELECT @@GLOBAL.server_uuid, @@GLOBAL.gtid_executed").await?,
    };
    let [identity, executed] = &row[..] else {
        return Err(LinkError::Other("it does not tell its identity".into()));
    };
    let identity = identity.parse().map_or_else(|_| identity.to_lowercase(), server_identity);
    if identity != source.identity {
        return Err(LinkError::Other(format!("another server answers at its address: {identity}")));
    }
    executed.parse().map_err(|error| LinkError::Other(format!("{error}")))
}

async fn request(
    upstream: &mut Upstream,
    source: &WitnessSource,
    received: &GtidSet,
    acknowledges: bool,
) -> Result<(), LinkError> {
    let (uuid, id) = (
        WitnessDefinition::uuid(&source.witness),
        WitnessDefinition::server_id(&source.witness).to_le_bytes(),
    );
    let (period, semi_sync) = (source.heartbeat_ms.0 * 1_000_000, u8::from(acknowledges));
    let mut settings = Vec::new();
    // Each release reads these variables under one of the two names.
    for (primary, replica) in [("master", "slave"), ("source", "replica")] {
        settings.push(format!(
            "@{primary}_binlog_checksum = @@GLOBAL.binlog_checksum, @{primary}_heartbeat_period = {period}, \
             @{replica}_uuid = '{uuid}', @rpl_semi_sync_{replica} = {semi_sync}"
        ));
    }
    if upstream.is_mariadb() {
        settings.push(format!(
            "@mariadb_slave_capability = 4, @slave_connect_state = '{}'",
            MariaPosition::from(received)
        ));
    }
    upstream.query(&format!("SET {}", settings.join(", "))).await?;
    // The host, the user, the password, the port, a rank and the source's id stay empty.
    upstream.run(&[&[REGISTER], &id[..], &[0; 13]].concat()).await?;
    let flags = if acknowledges { 0 } else { NON_BLOCKING };
    let packet = if upstream.is_mariadb() {
        [&[DUMP], &4_u32.to_le_bytes()[..], &(flags | ANNOTATIONS).to_le_bytes(), &id].concat()
    } else {
        dump_by_gtid(flags, id, received)
    };
    upstream.send(&packet).await
}

/// MySQL's request for every transaction that is not in `received`.
pub(crate) fn dump_by_gtid(flags: u16, server_id: [u8; 4], received: &GtidSet) -> Vec<u8> {
    let set = encode_gtids(received);
    let (flags, length) = ((flags | THROUGH_GTID).to_le_bytes(), (set.len() as u32).to_le_bytes());
    [&[DUMP_BY_GTID], &flags[..], &server_id, &[0; 4], &4_u64.to_le_bytes(), &length, &set].concat()
}
