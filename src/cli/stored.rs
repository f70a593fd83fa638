//! Reads the group's status and cluster configurations, and stores a configuration. Many commands need these calls.

use conclave_core::model::ClusterDefinition;

use super::{
    Done, Failure,
    reach::{Managers, Reach, caller, ensure, read},
};
use crate::{
    api::{
        document::{
            ClusterDocument, ClusterLine, ClusterListDocument, ClusterShowDocument, StatusDocument,
        },
        pb::{ClusterApplyRequest, ClusterListRequest, ClusterRequest, StatusRequest},
    },
    config,
};

/// An empty name stands for all clusters.
pub(super) async fn group_status(
    managers: &Managers,
    cluster: &str,
) -> Result<StatusDocument, Failure> {
    let ask = || StatusRequest { caller: caller(), cluster: cluster.into() };
    read(&managers.ask(|mut there| async move { there.status(ask()).await }).await?)
}

pub(super) async fn status(managers: &Managers, cluster: &str) -> Result<ClusterDocument, Failure> {
    let found = group_status(managers, cluster).await?.clusters.pop();
    found.ok_or_else(|| Failure::refused(format!("there is no cluster {cluster}")))
}

/// Refuses a dry run whose change no majority of the managers would accept.
pub(super) async fn need_majority(reach: &Reach) -> Result<(), Failure> {
    let status = group_status(&reach.managers()?, "").await?;
    status
        .lack_of_majority()
        .map_or(Ok(()), |why| Err(Failure::refused(crate::api::text::safe(why))))
}

pub(super) async fn has_cluster(reach: &Reach, name: &str) -> Result<bool, Failure> {
    Ok(listed(reach, name).await?.is_some())
}

/// A cluster's line in `conclave cluster list`.
pub(super) async fn listed(reach: &Reach, name: &str) -> Result<Option<ClusterLine>, Failure> {
    let managers = reach.managers()?;
    let list = managers.ask(|mut there| async move {
        there.cluster_list(ClusterListRequest { caller: caller() }).await
    });
    Ok(read::<ClusterListDocument>(&list.await?)?.clusters.into_iter().find(|it| it.name == name))
}

/// The configuration that is in force.
pub(super) async fn configuration(
    reach: &Reach,
    cluster: &str,
) -> Result<ClusterShowDocument, Failure> {
    let ask = || ClusterRequest { caller: caller(), cluster: cluster.into() };
    read(&reach.managers()?.ask(|mut there| async move { there.cluster_show(ask()).await }).await?)
}

pub(super) async fn send(
    reach: &Reach,
    definition: &ClusterDefinition,
    replaces: Option<u64>,
) -> Done {
    send_with(reach, definition, ClusterApplyRequest { replaces, ..Default::default() }).await
}

/// `terms` is the request without its caller and its definition.
pub(super) async fn send_with(
    reach: &Reach,
    definition: &ClusterDefinition,
    terms: ClusterApplyRequest,
) -> Done {
    tell_version(definition, &deliver(reach, definition, terms).await?);
    Ok(0)
}

pub(super) fn tell_version(
    definition: &ClusterDefinition,
    reply: &crate::api::pb::ClusterApplyReply,
) {
    for warning in &reply.warnings {
        println!("note: {}", crate::api::text::safe(warning));
    }
    println!("cluster {}: version {} is in force", definition.name, reply.version);
}

pub(super) async fn deliver(
    reach: &Reach,
    definition: &ClusterDefinition,
    terms: ClusterApplyRequest,
) -> Result<crate::api::pb::ClusterApplyReply, Failure> {
    if let Some(why) = config::cluster::oversize(definition) {
        return Err(Failure::refused(format!("nothing was changed: {why}")));
    }
    let json = serde_json::to_string(definition).map_err(Failure::refused)?;
    let ask = ClusterApplyRequest { caller: caller(), definition: json, ..terms };
    ensure(&reach.managers()?, ask, async |there, ask| there.cluster_apply(ask).await).await
}
