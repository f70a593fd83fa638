//! The premises on the settings of [`crate::decide::rules::server::variables`].

use super::{Need, Subject};
use crate::decide::rules::server::variables::{self, Found, Harm};
use crate::{
    decide::case::Case,
    model::{ServerDefinition, Setup},
};

pub(super) fn need(subject: Subject<'_>, harm: &Harm) -> Option<Need> {
    let Found { name, wanted, .. } = harm.on(subject.member()?.case?, &subject.server.name)?;
    let remedy = match name {
        Setup::REDO_LOG => "ALTER INSTANCE ENABLE INNODB REDO_LOG;".into(),
        Setup::HIGH_BINLOG_NUMBER => "-- while it is a replica, give log_bin and \
            log_bin_index new names in my.cnf, and restart mysqld"
            .into(),
        _ => format!(
            "-- change {name} in my.cnf and on the running server; a read-only variable needs a restart"
        ),
    };
    Some(Need::by_hand(format!("{wanted}: {}", harm.effect), remedy))
}

/// An acker that is never promoted may still pass its transactions on to the candidate.
pub(super) fn gives_rows(subject: Subject<'_>) -> bool {
    subject.may_be_primary() || subject.is_acker()
}

pub(super) fn usual(case: Case<'_>, server: &ServerDefinition) -> Vec<Need> {
    variables::doubts(case, &server.name).into_iter().map(Need::reason).collect()
}

/// The script runs after the option files and the persisted settings have taken effect.
pub(super) fn harmless_init_file(subject: Subject<'_>) -> Option<Need> {
    let host = subject.member()?.case?.seen.audits.get(&subject.server.name)?.host.as_ref()?;
    host.init_file_takes_role?.then(|| {
        Need::by_hand(
            "an init_file that neither switches read_only off nor starts replication",
            "-- remove those statements from the file; the managers make a restarted primary writable",
        )
    })
}
