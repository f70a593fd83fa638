//! `conclave group export` and `conclave group rebuild`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use conclave_core::{
    model::{ClusterDefinition, Epoch},
    state::{AccessChange, Inheritance, Shared},
};

use super::{
    Done, Failure,
    members::{self, Member},
    reach::{Reach, caller, read, tell},
    stored,
    takeover::take_over,
    token,
};
use crate::{
    api::{
        document::StatusDocument,
        export::Export,
        pb::{
            ClusterApplyRequest, ClusterRequest, GroupExportRequest, StatusRequest,
            admin_client::AdminClient,
        },
        text::safe,
    },
    config,
    input::{self, Limit},
};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Files from conclave group export, or cluster configuration files (.toml)
    #[arg(required = true, value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    /// Every manager of the new group
    #[arg(long, required = true, num_args = 1.., value_name = "ID=HOST:PORT,RACK")]
    pub(super) members: Vec<Member>,
    /// Take a cluster over even if one of its servers or hosts is unreachable
    #[arg(long)]
    pub(super) anyway: bool,
}

/// The clock of the manager that has written an export may be this far behind this host's.
const CLOCK_ERROR_MS: u64 = 15_000;

/// A cluster as the files have it.
#[derive(Debug, PartialEq)]
struct Lost {
    definition: ClusterDefinition,
    /// `None`: the file is a configuration, and has no record.
    inheritance: Option<Inheritance>,
    epoch: u64,
}

/// The group's export, and its text.
pub(super) async fn fetch(reach: &Reach) -> Result<(Export, String), Failure> {
    let document = reach
        .managers()?
        .ask(|mut there| async move {
            there.group_export(GroupExportRequest { caller: caller() }).await
        })
        .await?;
    Ok((Export::parse(&document.json).map_err(Failure::refused)?, document.json))
}

pub(super) async fn export(reach: &Reach, file: PathBuf) -> Done {
    let (export, json) = fetch(reach).await?;
    let wrong = |error| Failure::refused(format!("cannot write {}: {error}", file.display()));
    conclave_durable::replace(&file, json.as_bytes(), 0o644, None).map_err(wrong)?;
    let count = export.state.clusters.len();
    println!("{}: exported {count} cluster(s) from manager {}", file.display(), export.manager);
    Ok(0)
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let Args { files, members, anyway } = args;
    let (mut lost, mut revoked) = (Vec::new(), BTreeMap::new());
    for file in &files {
        lost.extend(clusters(file, &mut revoked)?);
    }
    let addresses: Vec<String> = members.iter().map(|member| member.address.clone()).collect();
    let reach = &reach.with_managers(addresses);
    if is_empty(reach).await? {
        members::init(reach, members).await?;
    } else {
        println!("note: these managers already form a group; continuing with the clusters");
    }
    let mut left = Vec::new();
    for one in &lost {
        if let Err(failure) = bring_back(reach, one, anyway).await {
            let name = &one.definition.name;
            println!("cluster {name} is NOT taken over: {}", safe(failure.text()));
            left.push(name.as_str());
        }
    }
    // A failure here must not keep a cluster without managers.
    for (sha256, name) in revoked {
        let shown = safe(&name);
        let change = AccessChange::RevokeCertificate { name, sha256 };
        match token::send(reach, Some(change), false).await {
            Ok(_) => println!("a certificate of {shown} stays revoked"),
            Err(failure) => {
                println!("a certificate of {shown} is NOT revoked: {}", safe(failure.text()));
                left.push("the revocation of a certificate");
            }
        }
    }
    match left.is_empty() {
        true => Ok(0),
        false => Err(Failure::refused(format!(
            "not taken over: {}; fix the errors above and run the command again",
            left.join(", ")
        ))),
    }
}

/// The clusters of an export, or the one that a definition is about. Adds the export's revoked certificates to `revoked`.
fn clusters(file: &Path, revoked: &mut BTreeMap<String, String>) -> Result<Vec<Lost>, Failure> {
    if file.extension().is_some_and(|kind| kind == "toml") {
        let definition = config::cluster::load(file).map_err(Failure::refused)?;
        return Ok(vec![Lost { definition, inheritance: None, epoch: 0 }]);
    }
    let wrong = |why: String| Failure::refused(format!("{}: {why}", file.display()));
    let text =
        input::read_strict(file, Limit::Export).map_err(|error| wrong(input::reason(&error)))?;
    let export = Export::parse(&text).map_err(wrong)?;
    revoked.extend(export.state.access.revoked.clone());
    let age_ms =
        crate::clock::wall_ms().saturating_sub(export.wall_ms).saturating_sub(CLOCK_ERROR_MS);
    let clusters = export.state.clusters.into_values().map(Shared::into_inner);
    let lost = clusters.map(|cluster| Lost {
        inheritance: Some(Inheritance::of(&cluster, export.state.clock_ms, age_ms)),
        epoch: cluster.epoch.0,
        definition: cluster.definition,
    });
    Ok(lost.collect())
}

/// Whether the first manager that answers is part of no group yet.
async fn is_empty(reach: &Reach) -> Result<bool, Failure> {
    let ask = StatusRequest { caller: caller(), cluster: String::new() };
    let there = reach.managers()?.any().await?;
    let status: StatusDocument = read(&tell(there, ask, AdminClient::status).await?)?;
    Ok(status.group.id.is_empty())
}

async fn bring_back(reach: &Reach, lost: &Lost, anyway: bool) -> Result<(), Failure> {
    let cluster = lost.definition.name.to_string();
    let is_new = !stored::has_cluster(reach, &cluster).await?;
    let inheritance = lost.inheritance.as_ref().filter(|_| is_new).map(serde_json::to_string);
    let inheritance = inheritance.transpose().map_err(Failure::refused)?.unwrap_or_default();
    let is_sent = !inheritance.is_empty();
    let terms = ClusterApplyRequest { inheritance, ..Default::default() };
    let reply = stored::deliver(reach, &lost.definition, terms).await?;
    stored::tell_version(&lost.definition, &reply);
    if lost.inheritance.is_some() && !is_new {
        println!(
            "note: these managers already have {cluster}, so they keep their own record of its pause, its drains and \
             its last failover; to use the file's, run conclave cluster remove {cluster}, and this command again"
        );
    }
    let before = generation(reach, &cluster).await?;
    let taken = if is_sent && !reply.has_read_inheritance {
        Err(Failure::refused("the managers run an older version than this command; upgrade them"))
    } else {
        take_over(reach, &cluster, lost.epoch, anyway).await
    };
    if let Err(failure) = &taken
        && is_new
        // The take-over may have happened although its reply was lost.
        && generation(reach, &cluster).await? == before
    {
        // The other group may still run. This one would take its next switchover for a fault, and repair it.
        let ask = ClusterRequest { caller: caller(), cluster: cluster.clone() };
        let removed =
            async { tell(reach.managers()?.any().await?, ask, AdminClient::cluster_remove).await };
        removed.await.map_err(|why| {
            Failure::refused(format!(
                "{}; the new group may still watch the cluster ({}), so run there: conclave cluster remove {cluster}",
                failure.text(),
                why.text()
            ))
        })?;
        println!("cluster {cluster} is removed from the new group again");
    }
    taken
}

/// The generation of the cluster's epoch in the new group.
async fn generation(reach: &Reach, cluster: &str) -> Result<Option<u64>, Failure> {
    let found = stored::listed(reach, cluster).await?;
    Ok(found.map(|it| Epoch(it.epoch).generation()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_and_revocations_are_read_from_exports_and_definitions() {
        let mut revoked = BTreeMap::new();
        let definition = config::cluster::load(Path::new("deploy/samples/app1.toml")).unwrap();
        let wanted = vec![Lost { definition, inheritance: None, epoch: 0 }];
        assert_eq!(
            clusters(Path::new("deploy/samples/app1.toml"), &mut revoked).ok(),
            Some(wanted)
        );
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("conclave.json");
        let mut state = crate::api::scene::Story::adopted().group;
        for cluster in state.clusters.values_mut() {
            cluster.epoch = conclave_core::model::Epoch(7);
        }
        state.access.revoked.insert("ab".repeat(32), "bob".into());
        let (group, managers) = ("b7".into(), Default::default());
        let export =
            Export { format: Export::FORMAT, group, manager: 1, wall_ms: 0, managers, state };
        std::fs::write(&file, serde_json::to_string(&export).unwrap()).unwrap();
        let found = clusters(&file, &mut revoked).unwrap_or_default();
        assert_eq!(revoked, BTreeMap::from([("ab".repeat(32), "bob".to_owned())]));
        assert_eq!(found.iter().map(|lost| lost.epoch).collect::<Vec<_>>(), [7]);
        std::fs::write(&file, "{}").unwrap();
        let failure = clusters(&file, &mut revoked).unwrap_err();
        assert!(
            failure.text().contains("not a file from `conclave group export`"),
            "{}",
            failure.text()
        );
    }
}
