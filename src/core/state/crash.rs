//! Keeps each member's record of relaxed flushing, and the doubt that a crash leaves.

use super::{ClusterState, Reply, apply::Applied};
use crate::model::{
    Rejection, ServerName,
    comparison::Absence,
    crash::{Ending, Relaxed},
};

impl ClusterState {
    pub(super) fn note_flushing(
        &mut self,
        server: &ServerName,
        before: Option<Relaxed>,
        relaxed: Option<Relaxed>,
    ) -> Applied {
        let member = self.member_mut(server)?;
        if member.relaxed != before {
            let why = format!("the record of the flushing on {server} has changed meanwhile");
            return Err(Rejection::NotNow { why });
        }
        member.relaxed = relaxed;
        Ok(Reply::Ok)
    }

    /// Takes the result of the step that has examined the end of a relaxed process.
    pub(super) fn note_ending(&mut self, server: &ServerName, relaxed: Relaxed, ending: Ending) {
        let Some(member) = self.members.get_mut(server) else { return };
        (member.relaxed, member.is_unflushed) = (None, false);
        member.way_back.may_lack_binlog |= relaxed.may_lose_binlog(ending);
        if relaxed.may_lose_rows(ending) {
            self.doubt_rows(server);
        }
    }

    /// Notes that a crash may have cost the server rows, although it has their GTIDs.
    pub(super) fn doubt_rows(&mut self, server: &ServerName) {
        let Some(member) = self.members.get_mut(server) else { return };
        (member.has_crashed_unflushed, member.compared.last) = (true, None);
        member.compared.ages = Default::default();
        // The rows that a running pass has compared before the crash prove nothing now.
        for pass in self.running_passes_mut() {
            let names = Vec::from_iter(pass.replicas.keys().cloned());
            let is_of_primary = pass.primary == *server;
            for name in names.iter().filter(|it| is_of_primary || *it == server) {
                pass.leave(name, Absence::Crashed);
            }
        }
    }
}
