//! What was this manager given by its operators, and what does a cluster's definition ask for beside that?
//!
//! Passwords and scripts, which are no part of the agreed state; of scripts that were written for MHA also
//! their own word for whether they would work (`--command=status`), which MHA's managers ask for when
//! they start.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use conclave_core::{
    decide::view::place,
    model::{ClusterName, HookDefinition, Micros, Mono, ServerName},
    ports::Clock,
    state::{ClusterState, GroupState},
};
use tokio::sync::watch;

use super::live::Live;
use crate::{
    adapters::{
        hook::HookPort,
        mysql::{MysqlPort, PasswordFault},
        secrets::Secrets,
    },
    clock::SystemClock,
};

/// Pause between two looks at what there is.
const PAUSE: Duration = Duration::from_secs(5);
/// A script that would not work is asked again after so long.
const AGAIN: Micros = Micros(60_000_000);

/// What there is.
pub struct Stock {
    /// Passwords.
    pub secrets: Arc<Secrets>,
    /// Knows which of them the servers do not have.
    pub mysql: Arc<MysqlPort>,
    /// Scripts.
    pub hooks: HookPort,
}

/// What a script said, of which version of the definition and which primary, and when.
struct Word {
    about: (u64, ServerName),
    at: Mono,
    found: Result<(), String>,
}

/// By cluster and script.
type Words = BTreeMap<(ClusterName, String), Word>;

fn broken_fence_agents(cluster: &ClusterState, live: &Live) -> Vec<String> {
    live.with_probes(&cluster.definition.name, |seen| {
        let faults = seen
            .audits
            .iter()
            .filter_map(|(name, audit)| Some((name, audit.power.as_ref()?.fault()?)));
        faults.map(|(name, why)| format!("a working fence agent for {name}: {why}")).collect()
    })
}

impl Stock {
    /// Tells what is missing, until `stop` changes.
    pub async fn watch(
        self,
        state: watch::Receiver<Arc<GroupState>>,
        live: Live,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut words = Words::new();
        loop {
            let round = async {
                let group = state.borrow().clone();
                // Scripts and passwords that are not there are told at once, and what scripts say as soon
                // as they have said it.
                for cluster in group.clusters.values() {
                    let mut lacks = self.lacks(cluster, &words);
                    lacks.extend(self.useless_passwords(cluster, &live));
                    lacks.extend(broken_fence_agents(cluster, &live));
                    let denying = live.denying_publishers(&cluster.definition.name);
                    lacks.extend(
                        denying.iter().map(|it| format!("a secret that publisher {it} accepts")),
                    );
                    live.lacks(cluster, lacks);
                    tokio::task::coop::consume_budget().await;
                }
                let mut heard = Vec::new();
                for cluster in group.clusters.values() {
                    heard.extend(self.ask(cluster, &words).await);
                }
                if !heard.is_empty() {
                    words.extend(heard);
                    return;
                }
                words.retain(|(cluster, _), _| group.clusters.contains_key(cluster));
                tokio::time::sleep(PAUSE).await;
            };
            tokio::select! {
                () = round => {}
                _ = stop.changed() => return,
            }
        }
    }

    /// What a definition asks for and is not there, or would not work.
    fn lacks(&self, cluster: &ClusterState, words: &Words) -> BTreeSet<String> {
        let definition = &cluster.definition;
        let places = definition.servers.iter().filter_map(|server| place(cluster, &server.name));
        let unknown = places.flat_map(|place| {
            let own = self.secrets.admin_password(&place).is_none().then_some(place.admin_account);
            let link = place.server.replication_account;
            let link = Some(link)
                .filter(|account| self.secrets.mysql_password(&place.cluster, account).is_none());
            own.into_iter().chain(link)
        });
        let moved = cluster.duties.iter().flat_map(|held| &held.duties.moved);
        let moved = moved.map(|channel| channel.account.clone());
        let moved = moved.filter(|it| self.secrets.mysql_password(&definition.name, it).is_none());
        let of_witnesses = cluster
            .witnesses
            .values()
            .filter(|it| it.is_admitted)
            .map(|it| it.definition.replication_account.clone());
        let of_witnesses =
            of_witnesses.filter(|it| self.secrets.mysql_password(&definition.name, it).is_none());
        let unknown = unknown
            .chain(moved)
            .chain(of_witnesses)
            .map(|account| format!("the password of account {account:?}"));
        let word = |hook: &HookDefinition| {
            if let Some(why) = self.hooks.exposure(hook) {
                return Some(format!("hook {}: {why}", hook.name));
            }
            let word = words.get(&(definition.name.clone(), hook.name.clone()))?;
            word.found.as_ref().err().map(|why| format!("hook {}: {why}", hook.name))
        };
        let unfit = definition
            .hooks
            .iter()
            .filter_map(|hook| self.hooks.find(&hook.name).err().or_else(|| word(hook)));
        let rebuilder =
            definition.policy.rebuild_hook.iter().filter_map(|name| self.hooks.find(name).err());
        let unfit = unfit.chain(rebuilder).map(|why| format!("a script: {why}"));
        let user = definition.mail.as_ref().and_then(|mail| mail.user.as_ref());
        let mute = user.filter(|user| self.secrets.smtp_password(&definition.name, user).is_none());
        let mute = mute.map(|user| format!("the SMTP password of user {user:?}"));
        let locked = definition.policy.publishers.iter().filter(|it| {
            it.kind.needs_secret()
                && self.secrets.publisher_password(&definition.name, &it.name).is_none()
        });
        let locked = locked.map(|it| format!("the password in [publisher.{}]", it.name));
        let exposed = definition.policy.publishers.iter().filter_map(|it| {
            let why = crate::adapters::publisher::exposure(&self.secrets, &definition.name, it)?;
            Some(format!("TLS for publisher {}: {why}", it.name))
        });
        unknown
            .chain(unfit)
            .chain(mute)
            .chain(locked)
            .chain(exposed)
            .chain(self.secrets.trouble())
            .collect()
    }

    /// The replication passwords with which no replica could log in to the primary.
    fn useless_passwords(&self, cluster: &ClusterState, live: &Live) -> Vec<String> {
        let Some(primary) = cluster.primary().and_then(|name| place(cluster, name)) else {
            return Vec::new();
        };
        let Some(family) = live.family(&primary.cluster, &primary.server.name) else {
            return Vec::new();
        };
        let accounts = cluster.definition.servers.iter().map(|server| &server.replication_account);
        let lacks = |account: &String| {
            Some(match self.mysql.password_fault(&primary, account, family)? {
                PasswordFault::Wrong => format!(
                    "the right password of account {account:?}: the primary has a different one"
                ),
                PasswordFault::TooLong => format!(
                    "a password of at most {} bytes for account {account:?}: SOURCE_PASSWORD does \
                     not accept a longer one",
                    PasswordFault::LONGEST
                ),
            })
        };
        accounts.filter_map(lacks).collect()
    }

    /// Asks the scripts of a cluster that were not asked yet about this definition and this primary, or
    /// said no a while ago. Not during an attempt: they may be at work.
    async fn ask(
        &self,
        cluster: &ClusterState,
        words: &Words,
    ) -> Vec<((ClusterName, String), Word)> {
        let definition = &cluster.definition;
        let Some(primary) = cluster.primary().filter(|_| cluster.attempt.is_none()) else {
            return Vec::new();
        };
        let about = (cluster.version, primary.clone());
        let is_due = |hook: &&HookDefinition| {
            let word = words.get(&(definition.name.clone(), hook.name.clone()));
            let is_known = word.is_some_and(|word| {
                let is_young = SystemClock.now().since(word.at) < AGAIN;
                word.about == about && (word.found.is_ok() || is_young)
            });
            hook.mha.is_some()
                && !is_known
                && self.hooks.find(&hook.name).is_ok()
                && self.hooks.exposure(hook).is_none()
        };
        let mut heard = Vec::new();
        for hook in definition.hooks.iter().filter(is_due) {
            let found = self.hooks.try_out(hook, place(cluster, primary).as_ref()).await;
            let word = Word { about: about.clone(), at: SystemClock.now(), found };
            heard.push(((definition.name.clone(), hook.name.clone()), word));
        }
        heard
    }
}
