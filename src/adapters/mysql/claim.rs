//! Which managers does this cluster belong to, if not to the first that looked after it? Its servers
//! tell.
//!
//! A named lock lasts as long as its session. So a group that takes a cluster over leaves a mark that
//! outlives it: an empty table, whose name is the cluster and the generation of epochs that the group
//! counts in, and whose comment names the group. It is made on the primary, so that every replica, copy and
//! backup has it; of two groups that want the same generation one cannot make it. Whoever acts in an
//! earlier one is turned away under the lock (safety invariant 6).
//!
//! As a table's name it can be asked for before there is any, without an error.

use std::fmt;

use conclave_core::{
    model::{ClusterName, Mono, Token},
    ports::{Mysql, Place, PortError, Trouble},
};
use mysql_async::Row;

use super::{
    MysqlPort,
    act::{MARKER_SETTINGS, failed},
    dialect::quote,
    fault::Fault,
    read::Eye,
    reply::{Named, Odd},
    wire::Wire,
};

/// There is such a table.
const IS_THERE: u16 = 1050;

/// The newest mark on a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// [`conclave_core::model::Epoch::generation`] of whoever made it.
    pub generation: u64,
    /// The id of the group.
    pub group: String,
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { generation, group } = self;
        write!(f, "group {group}, which has taken over the cluster (generation {generation})")
    }
}

fn prefix(cluster: &ClusterName) -> String {
    format!("claim-{cluster}-")
}

/// Asks for all marks of a cluster.
pub(super) fn ask(cluster: &ClusterName) -> String {
    let prefix = prefix(cluster);
    let length = prefix.len();
    format!(
        "SELECT SUBSTRING(TABLE_NAME, {}) AS generation, TABLE_COMMENT AS holder \
         FROM information_schema.TABLES \
         WHERE TABLE_SCHEMA = 'conclave' AND LEFT(TABLE_NAME, {length}) = {}",
        length + 1,
        quote(&prefix)
    )
}

/// The newest mark in the reply to that.
pub(super) fn read(rows: Option<&Vec<Row>>) -> Result<Option<Claim>, Fault> {
    let rows = rows.into_iter().flatten().map(Named);
    let claims = rows.map(|row| Ok((row.text("generation")?, row.text("holder")?)));
    let claims = claims.collect::<Result<_, Odd>>().map_err(|odd| Fault::Odd(odd.0))?;
    Ok(newest(claims))
}

/// The name of one cluster may begin as another one's does: what is no number then is not ours.
fn newest(claims: Vec<(String, String)>) -> Option<Claim> {
    let numbered = claims.into_iter().filter_map(|(generation, group)| {
        Some(Claim { generation: generation.parse().ok()?, group })
    });
    numbered.max_by_key(|claim| claim.generation)
}

/// Turns an actor of an earlier generation away.
pub(super) fn admit(
    claim: Option<&Claim>,
    cluster: &ClusterName,
    label: &str,
    token: Token,
) -> Result<(), PortError> {
    let Some(claim) = claim.filter(|claim| claim.generation > token.epoch.generation()) else {
        return Ok(());
    };
    let why = format!(
        "act on {label} in epoch {}: cluster {cluster} belongs to {claim}; if that group is \
         permanently lost, run: conclave cluster take-over {cluster}",
        token.epoch
    );
    Err(PortError::not_done(Trouble::Superseded, why))
}

impl MysqlPort {
    /// The newest mark that a server has; `None`: no cluster of that name was ever taken over there.
    ///
    /// # Errors
    /// It could not be asked.
    pub async fn claimed(&self, place: &Place, deadline: Mono) -> Result<Option<Claim>, PortError> {
        let target = self.shared.target(place)?;
        let failed = |fault: Fault| {
            fault.not_done(&format!("ask {} which group manages this cluster", target.label))
        };
        let (mut wire, eye) = match self.shared.take_idle(place) {
            Some(idle) => (idle.wire, idle.eye),
            None => (Wire::open(&target, deadline).await.map_err(failed)?, Eye::default()),
        };
        let sets = wire.run(&ask(&place.cluster), deadline).await.map_err(failed)?;
        self.shared.put_idle(place, wire, eye);
        read(sets.first()).map_err(failed)
    }

    /// Marks a cluster as that group's, on its primary, from the generation of `token` on. Ends the session
    /// of whoever acts there.
    ///
    /// # Errors
    /// `Superseded`: another group was faster. `Unknown`: it waits for acknowledgements, and may still
    /// be made.
    pub async fn claim(
        &self,
        place: &Place,
        token: Token,
        group: &str,
        deadline: Mono,
    ) -> Result<(), PortError> {
        let _held = self.lock(place, token, deadline).await?;
        let target = self.shared.target(place)?;
        let what = format!("write the take-over marker of generation {}", token.epoch.generation());
        let fail = |fault: Fault| match fault.code() {
            Some(IS_THERE) => {
                let why = format!(
                    "{what} on {}: another group took over the cluster first",
                    target.label
                );
                PortError::not_done(Trouble::Superseded, why)
            }
            Some(_) | None => failed(&fault, &what, &target.label, None),
        };
        // Over a connection of its own, as a marker is written: it waits for acknowledgements.
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let table = format!(
            "CREATE TABLE conclave.`{}{}` (id INT PRIMARY KEY) COMMENT = {}",
            prefix(&place.cluster),
            token.epoch.generation(),
            quote(group)
        );
        for sql in [MARKER_SETTINGS, "CREATE DATABASE IF NOT EXISTS conclave", &table] {
            wire.run(sql, deadline).await.map_err(fail)?;
        }
        wire.close(deadline).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::model::{Epoch, Term};

    use super::*;

    fn claims(found: &[(&str, &str)]) -> Option<Claim> {
        newest(found.iter().map(|(number, group)| ((*number).into(), (*group).into())).collect())
    }

    #[test]
    fn newest_mark_counts_and_those_of_clusters_with_longer_names_do_not() {
        assert_eq!(claims(&[]), None);
        assert_eq!(claims(&[("b-7", "another cluster's")]), None);
        let found = claims(&[("9", "former"), ("10", "newest"), ("b-77", "another cluster's")]);
        assert_eq!(found, Some(Claim { generation: 10, group: "newest".into() }));
    }

    #[test]
    fn who_acts_in_an_earlier_generation_is_turned_away() {
        let claim = claims(&[("2", "b7")]);
        let admitted = |epoch: u64| {
            let token = Token { epoch: Epoch(epoch), term: Term(99), seq: 9 };
            admit(claim.as_ref(), &"app1".into(), "db1", token).map_err(|error| error.trouble)
        };
        assert_eq!(admitted(1_999_999), Err(Trouble::Superseded));
        assert_eq!(admitted(2_000_000), Ok(()));
        assert_eq!(admitted(3_000_000), Ok(()), "it is about to make its own");
    }

    #[test]
    fn longest_name_of_a_cluster_leaves_room_for_the_generation() {
        let name = format!("{}{}", prefix(&"c".repeat(48).as_str().into()), u32::MAX / 1_000_000);
        assert!(name.len() <= 64, "{name}");
    }
}
