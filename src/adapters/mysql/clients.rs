//! Lists the TCP connections of a server's clients.

use conclave_core::{
    model::Mono,
    ports::{Place, PortError},
};

use super::{Eye, MysqlPort, fault::Fault, reply::Named, wire::Wire};

const ASK: &str = "SELECT HOST AS host FROM information_schema.processlist WHERE HOST LIKE '%:%' \
    AND COMMAND NOT LIKE 'Binlog Dump%' AND USER NOT IN ('system user', 'unauthenticated user') \
    AND USER <> SUBSTRING_INDEX(USER(), '@', 1) ORDER BY ID DESC LIMIT 20000";

impl MysqlPort {
    /// The host and the port of each client, the newest first. A host is an address or a name.
    pub(crate) async fn clients(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<Vec<(String, u16)>, PortError> {
        let target = self.shared.target(place)?;
        let failed =
            |fault: Fault| fault.not_done(&format!("list the clients of {}", target.label));
        let (mut wire, eye) = match self.shared.take_idle(place) {
            Some(idle) => (idle.wire, idle.eye),
            None => (Wire::open(&target, deadline).await.map_err(failed)?, Eye::default()),
        };
        let sets = wire.run(ASK, deadline).await.map_err(failed)?;
        self.shared.put_idle(place, wire, eye);
        Ok(sets.iter().flatten().filter_map(|row| client(&Named(row).text("host").ok()?)).collect())
    }
}

fn client(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let is_plain = host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".:_-".contains(&byte));
    let is_local =
        host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|it| it.is_loopback());
    Some((host.to_owned(), port.parse().ok()?))
        .filter(|_| is_plain && !is_local && !host.is_empty())
}
