//! Decides which route a server's host tries next, and with which login.
//!
//! A bare connection counts towards `max_connect_errors`, and a refused login can lock an account or delay its next logins. So a
//! route to a server is tried only with a login that the audits expect to work. No route to the primary is tried.

use std::collections::BTreeMap;

use super::{Load, durations::*};
use crate::{
    decide::{ClusterView, rules::server::readiness::is_like},
    model::{
        Account, ChannelTls, Family, LinkOptions, Millis, Mono, OptionalCheck, Password,
        RouteLogin, RouteTrial, ServerDefinition, ServerName, Unproved,
    },
    state::ClusterState,
};

/// A missing route is tried so often before its pause grows.
const QUICK_TRIES: u32 = 12;

/// One route to try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The server or the witness, with the port from which it sends its binlog.
    pub peer: ServerDefinition,
    /// `None`: a witness has an account only during a failover, and counts no bare connections.
    pub login: Option<RouteLogin>,
    /// Why even a working login would not prove the route.
    gap: Option<Unproved>,
    /// A change of the peer's account or variables calls for a new try.
    setup: (Vec<Account>, BTreeMap<String, String>),
}

#[derive(Debug, Default)]
struct Entry {
    route: Option<Route>,
    due: Mono,
    tried_at: Mono,
    /// The tries in a row that have not worked.
    failures: u32,
    result: Option<RouteTrial>,
    /// The last login that has worked.
    proved: Option<RouteLogin>,
}

/// The routes of one server's host.
#[derive(Debug, Default)]
pub struct Routes(BTreeMap<ServerName, Entry>);

impl Routes {
    /// Goes on from earlier results. A finding stays until a later try ends it.
    pub fn after(results: BTreeMap<ServerName, RouteTrial>) -> Self {
        Self(
            results
                .into_iter()
                .map(|(peer, it)| (peer, Entry { result: Some(it), ..Entry::default() }))
                .collect(),
        )
    }

    /// The route that has been due for the longest time.
    pub fn next(
        &mut self,
        cluster: &ClusterState,
        seen: &ClusterView,
        server: &ServerName,
        now: Mono,
    ) -> Option<Route> {
        let definition = &cluster.definition;
        let is_on = !definition.policy.watch_only
            && !definition.policy.skip_checks.contains(&OptionalCheck::Routes);
        let servers = definition
            .servers
            .iter()
            .map(|it| &it.name)
            .filter(|it| *it != server && !cluster.is_primary(it));
        let witnesses = definition.policy.witnesses.iter().map(|it| &it.name);
        let peers: Vec<&ServerName> =
            servers.chain(witnesses).filter(|_| is_on && cluster.primary().is_some()).collect();
        self.0.retain(|peer, _| peers.contains(&peer));
        let mut due = Vec::new();
        for peer in peers {
            let entry = self.0.entry(peer.clone()).or_default();
            let route = plan(cluster, seen, (server, peer), now);
            // Another login has not been tried yet.
            if route.as_ref().is_some_and(|it| {
                entry.proved.as_ref().is_some_and(|old| Some(old) != it.login.as_ref())
            }) {
                entry.proved = None;
                entry.result.take_if(|it| *it == RouteTrial::Works);
            }
            // A peer that has returned counts as changed. An operator's request may follow a repair.
            let has_changed = std::mem::replace(&mut entry.route, route.clone()) != route;
            let is_asked = seen.is_asked()
                && entry.failures > 0
                && now >= entry.tried_at.plus(HOST_AUDIT_AGAIN);
            if has_changed || is_asked {
                entry.due = entry.due.min(now);
            }
            due.extend(route.filter(|_| entry.due <= now).map(|it| (entry.due, it)));
        }
        due.into_iter().min_by_key(|(at, _)| *at).map(|(_, route)| route)
    }

    /// Takes the result of a try that has just ended.
    pub fn record(
        &mut self,
        route: &Route,
        found: RouteTrial,
        (is_leader, load): (bool, Load),
        now: Mono,
    ) {
        let entry = self.0.entry(route.peer.name.clone()).or_default();
        let is_of_same_kind = matches!(found, RouteTrial::Missing(_))
            == matches!(entry.result, Some(RouteTrial::Missing(_)));
        let before = if is_of_same_kind { entry.failures } else { 0 };
        entry.failures = if found == RouteTrial::Works { 0 } else { before.saturating_add(1) };
        let usual = if is_leader {
            load.stretched_far(LEADERS_ROUTE_CHECK, ROUTE_CHECK)
        } else {
            ROUTE_CHECK
        };
        let doubled = |times: u32| Millis(HOST_AUDIT_AGAIN.0 << times.min(10));
        entry.due = now.plus(match found {
            RouteTrial::Works => usual,
            RouteTrial::Missing(_) => {
                doubled(before.saturating_sub(QUICK_TRIES)).min(LEADERS_ROUTE_CHECK)
            }
            RouteTrial::Unproved(_) => doubled(before).min(usual),
            RouteTrial::Refused(_) => doubled(before).min(ROUTE_CHECK),
        });
        let has_finding =
            matches!(entry.result, Some(RouteTrial::Missing(_) | RouteTrial::Refused(_)));
        let is_stand_in = matches!(route.login, Some(RouteLogin::Managers { .. }));
        entry.tried_at = now;
        if found == RouteTrial::Works {
            entry.proved.clone_from(&route.login);
        }
        entry.result = Some(match (found, route.gap.clone()) {
            (found @ RouteTrial::Missing(_), _) => found,
            // A busy host may miss one try.
            (RouteTrial::Unproved(Unproved::Host(_)), _) if has_finding || before == 0 => return,
            (found, Some(gap)) if is_stand_in || found == RouteTrial::Works => {
                RouteTrial::Unproved(gap)
            }
            // The account may have changed since its last audit.
            (RouteTrial::Refused(_), _) if before == 0 && !has_finding => return,
            (found, _) => found,
        });
    }

    /// The last result of each route.
    pub fn results(&self) -> BTreeMap<ServerName, RouteTrial> {
        self.0.iter().filter_map(|(peer, it)| Some((peer.clone(), it.result.clone()?))).collect()
    }
}

/// Whether the channel has an option that the managers' login lacks, and that may keep a receiver out.
fn has_untried_option(options: &LinkOptions) -> bool {
    let is_untried = |(name, value): (&String, &String)| match name.as_str() {
        "SSL_CIPHER" | "SSL_CRL" | "SSL_CRLPATH" | "TLS_CIPHERSUITES" => options.tls,
        "TLS_VERSION" => options.tls && !["TLSv1.2", "TLSv1.3"].iter().all(|it| value.contains(it)),
        "PUBLIC_KEY_PATH" => !options.tls,
        "COMPRESSION_ALGORITHMS" => !value.contains("uncompressed"),
        _ => false,
    };
    options.security.iter().any(is_untried)
}

/// `None`: the peer does not answer, or its accounts have not been read.
fn plan(
    cluster: &ClusterState,
    seen: &ClusterView,
    (server, peer): (&ServerName, &ServerName),
    now: Mono,
) -> Option<Route> {
    let definition = &cluster.definition;
    if let Some(witness) = definition.policy.witnesses.iter().find(|it| it.name == *peer) {
        seen.witness(peer, now)?;
        let peer = ServerDefinition { port: witness.mysql_port(), ..witness.as_server() };
        return Some(Route { peer, login: None, gap: None, setup: Default::default() });
    }
    let (own, facts) =
        (definition.server(server)?, seen.answer_if_up(peer).filter(|it| !it.offline)?);
    let audit = seen.audits.get(peer).filter(|_| !seen.is_setup_outdated(peer))?;
    let ((_, setup), account) = (audit.setup.as_ref()?, own.replication_account.clone());
    let mut entries: Vec<Account> =
        setup.accounts.iter().flatten().filter(|it| it.user == account).cloned().collect();
    let hosts: Vec<String> = seen
        .addresses_of(server)
        .iter()
        .map(ToString::to_string)
        .chain([own.host.clone()])
        .collect();
    let fits = |entry: &Account| hosts.iter().any(|it| is_like(it, &entry.host));
    // Only the server can match a name or a netmask.
    let is_numeric =
        |entry: &Account| entry.host.chars().all(|it| it.is_ascii_digit() || ".%_".contains(it));
    if entries.iter().any(fits) || entries.iter().all(is_numeric) {
        entries.retain(fits);
    }
    // A former primary gets the channel options of its successor.
    let options = &seen.last_answer(server)?.replica.as_ref().or(facts.replica.as_ref())?.options;
    let any = |is_so: fn(&Account) -> bool| entries.iter().any(is_so);
    let has_logged_in = audit.rehearsal.logins.get(&account) == Some(&Ok(()));
    let is_unconfirmed = any(|it| it.password == Password::Wrong)
        || any(|it| it.password == Password::Unknown) && !has_logged_in;
    let needs_tls = any(|it| it.needs_tls);
    let obstacles = [
        (setup.accounts.is_none() || is_unconfirmed, Unproved::Password),
        (
            entries.is_empty()
                || any(|it| it.is_locked || it.is_expired)
                || needs_tls && !options.tls,
            Unproved::Account,
        ),
        (
            audit.rehearsal.logins.get(&account).is_some_and(Result::is_err)
                || audit.rehearsal.errors.contains_key(&account),
            Unproved::Account,
        ),
        (setup.limited.contains(&account), Unproved::Limits),
    ];
    if let Some((_, why)) = obstacles.into_iter().find(|(is_so, _)| *is_so) {
        let login = Some(RouteLogin::Managers { from: own.host.clone() });
        return Some(Route {
            peer: definition.server(peer)?.clone(),
            login,
            gap: Some(why),
            setup: Default::default(),
        });
    }
    let is_mariadb = facts.family() == Family::MariaDb;
    let path = |name: &str| options.security.get(name).cloned().unwrap_or_default();
    let files = match options.tls {
        true => ChannelTls {
            ca: options.tls_ca.clone(),
            ca_path: path("SSL_CAPATH"),
            cert: path("SSL_CERT"),
            key: path("SSL_KEY"),
            verifies_name: options.tls_verify,
            // From 11.4 on, MariaDB verifies a certificate only on request.
            is_strict: !is_mariadb || options.tls_verify,
        },
        false => ChannelTls { is_strict: true, ..ChannelTls::default() },
    };
    // Without an authority, MariaDB verifies a certificate by the account's password.
    let lacks_authority =
        files.verifies_name && files.ca.is_empty() && files.ca_path.is_empty() && !is_mariadb;
    let own_setup = seen.audits.get(server).and_then(|it| it.setup.as_ref());
    let is_bound = own_setup.is_some_and(|(_, it)| {
        ["SOURCE_BIND", "NETWORK_NAMESPACE"].iter().any(|name| it.variables.contains_key(*name))
    });
    Some(Route {
        peer: definition.server(peer)?.clone(),
        login: Some(RouteLogin::Replication {
            account,
            uses_tls: options.tls,
            accepts_plain_text: is_mariadb && !options.tls_verify,
            needs_tls,
            files,
        }),
        gap: (lacks_authority || is_bound || has_untried_option(options))
            .then_some(Unproved::Options),
        setup: (entries, setup.variables.clone()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fixture::*, model::Setup};

    /// The seconds at which db2 tries its replication account on db3 within five minutes, and the last results.
    fn tries(password: Password, found: &RouteTrial) -> (Vec<u64>, Vec<RouteTrial>) {
        let group = Group::adopted();
        let mut seen = view(&group, healthy()).clusters.pop_first().unwrap().1;
        let user = definition(3).servers[1].replication_account.clone();
        let account = Account {
            user,
            host: "%".into(),
            may_replicate: true,
            is_locked: false,
            is_expired: false,
            needs_tls: false,
            password,
        };
        for server in 1..=3 {
            let setup = Setup { accounts: Some(vec![account.clone()]), ..Setup::default() };
            seen.audits.entry(name(server)).or_default().setup = Some((NOW, setup));
        }
        let (mut routes, mut times) = (Routes::default(), Vec::new());
        for second in 0..300 {
            let now = NOW.plus(Millis(second * 1000));
            if let Some(route) = routes.next(group.cluster(), &seen, &name(2), now) {
                assert_eq!(route.peer.name, name(3));
                routes.record(&route, found.clone(), (false, Load::default()), now);
                times.extend(
                    matches!(route.login, Some(RouteLogin::Replication { .. })).then_some(second),
                );
            }
        }
        (times, routes.results().into_values().collect())
    }

    #[test]
    fn refused_login_is_repeated_after_growing_pauses() {
        let refused = RouteTrial::Refused("error 1045".into());
        assert_eq!(tries(Password::Right, &refused), (vec![0, 5, 15, 35, 75, 155], vec![refused]));
    }

    #[test]
    fn unconfirmed_password_is_never_tried() {
        for password in [Password::Wrong, Password::Unknown] {
            assert_eq!(
                tries(password, &RouteTrial::Works),
                (vec![], vec![RouteTrial::Unproved(Unproved::Password)])
            );
        }
    }
}
