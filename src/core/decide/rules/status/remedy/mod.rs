//! Chooses the mildest action that works in a cluster's present state. The texts keep their placeholders `CLUSTER` and `SERVER`.

mod problem;
mod refusal;

pub use self::{
    problem::of_problem,
    refusal::{Remedy, of_refusal},
};
pub(crate) use self::{
    problem::{Advice, advice},
    refusal::{Failover, failover, server_to_start},
};
use crate::model::{ClusterName, ServerName};

/// Replaces the placeholders in one pass, because a name may itself contain one.
pub fn fill(text: &str, cluster: &ClusterName, server: Option<&ServerName>) -> String {
    let server = server.map_or("the server", ServerName::as_str);
    let parts: Vec<String> = text.split("CLUSTER").map(|it| it.replace("SERVER", server)).collect();
    parts.join(cluster.as_str())
}
