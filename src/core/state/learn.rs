//! What the managers have learnt from running servers, and need when a server is dead.

use serde::{Deserialize, Serialize};

use super::{ClusterState, Member, Reply, apply::Applied};
use crate::model::{
    Duties, Epoch, Files, Rejection, ServerDefinition, ServerKey, ServerName, Traits,
};

/// The primary's duties, and the server that last had them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldDuties {
    /// The primary, or a former one until its successor has taken the duties.
    pub server: ServerName,
    /// Never empty.
    pub duties: Duties,
}

impl ClusterState {
    /// A server's definition, with the files that were found on its host in place of the defined ones.
    pub fn located(&self, name: &ServerName) -> Option<ServerDefinition> {
        let mut server = self.definition.server(name)?.clone();
        if let Some(files) = self.members.get(name).and_then(|member| member.files.as_ref()) {
            server.data_dir.clone_from(&files.data_dir);
            // Logs in the data directory are found by their index file, which also shows whether they are whole.
            let is_beside_data = |log_bin: &String| {
                log_bin.rsplit_once('/').is_some_and(|(dir, _)| dir == files.data_dir)
            };
            if files.log_bin.is_some() && files.log_bin != server.log_bin {
                server.log_bin = files.log_bin.clone().filter(|it| !is_beside_data(it));
            }
            server.pid_file = server.pid_file.or(files.pid_file.clone());
        }
        Some(server)
    }

    /// The duties that `primary` has yet to take from a former primary.
    pub fn duties_due(&self, primary: &ServerName) -> Option<&Duties> {
        self.duties.as_ref().filter(|held| held.server != *primary).map(|held| &held.duties)
    }

    pub(super) fn learn_files(&mut self, server: &ServerName, files: Files) -> Applied {
        self.member_mut(server)?.files = Some(files);
        Ok(Reply::Ok)
    }

    pub(super) fn record_key(
        &mut self,
        server: &ServerName,
        before: Option<ServerKey>,
        key: Option<ServerKey>,
    ) -> Applied {
        let member = self.member_mut(server)?;
        if member.tls_key != before && member.tls_key != key {
            let why = format!("another TLS key of {server} was recorded meanwhile");
            return Err(Rejection::NotNow { why });
        }
        member.tls_key = key;
        Ok(Reply::Ok)
    }

    pub(super) fn learn_traits(&mut self, server: &ServerName, traits: Traits) -> Applied {
        let member = self.member_mut(server)?;
        member.traits = traits.or(&member.traits);
        Ok(Reply::Ok)
    }

    pub(super) fn member_mut(&mut self, server: &ServerName) -> Result<&mut Member, Rejection> {
        let why = || format!("server {server} is not defined");
        self.members.get_mut(server).ok_or_else(|| Rejection::NotNow { why: why() })
    }

    /// A new primary has no enabled events until it has taken the duties, so its word counts only after that.
    pub(super) fn learn_duties(&mut self, epoch: Epoch, duties: Duties) -> Applied {
        self.same_epoch(epoch)?;
        self.no_attempt("recording the primary's scheduled events and channels")?;
        let Some(primary) = self.primary().filter(|primary| self.duties_due(primary).is_none())
        else {
            return Err(Rejection::NotNow {
                why: "the scheduled events have not moved to the primary yet".into(),
            });
        };
        let server = primary.clone();
        self.duties = (!duties.is_empty()).then_some(HeldDuties { server, duties });
        Ok(Reply::Ok)
    }

    /// The step that takes the duties has ended well on `server`. The channels that do not move are forgotten.
    pub(super) fn took_duties(&mut self, server: &ServerName) {
        let duties =
            self.duties.take().map(|held| Duties { channels: Default::default(), ..held.duties });
        let duties = duties.filter(|duties| !duties.is_empty());
        self.duties = duties.map(|duties| HeldDuties { server: server.clone(), duties });
    }
}
