//! The notes that status shows. Each code is one entry.

use serde::{Deserialize, Serialize};

use super::codes::{codes, names};
use crate::model::{
    ServerName,
    advice::{Action::*, chosen, now},
};

codes! {
    /// A limit of the managers' knowledge about a cluster. It changes neither the health nor the exit code.
    pub enum Note;
    /// Whether status prints the remedy. Otherwise only `conclave explain` does.
    pub fn needs_operator;

    /// Nothing leads the applications to a new primary.
    NoClientRoute => {
        code: "note.no_client_route",
        server: None,
        sentence: "no VIP, proxy, publisher or hook would lead the applications to a new primary".into(),
        cause: "A failover makes another server writable. Applications that connect to the old primary's own \
            address then get errors. The managers cannot see a load balancer, or a driver with a list of hosts.",
        remedy: chosen(Proxy, "Add a VIP or a publisher to the cluster file, or run {}.")
            .or(Repair, "If a load balancer or the driver finds the primary, add \"client_route\" to assume in [policy]."),
        examples: [Self::NoClientRoute],
        needs_operator: true,
    }

    /// The checks of a VIP's agent do not show that it can move the address.
    AgentUnproved { vip: String, agent: String } => {
        code: "note.agent_unproved",
        server: None,
        sentence: format!("the managers cannot prove that the agent {agent} may move VIP {vip} to each host"),
        cause: "The checks of most cloud agents pass on a host that lacks the rights to move the address.",
        remedy: "Switch over to each candidate once. Then add \"address_agents\" to assume in [policy].",
        examples: [Self::AgentUnproved { vip: "198.51.100.100".into(), agent: "aws-vpc-move-ip".into() }],
        needs_operator: true,
    }

    /// The managers have not proved that these servers can reach their next source.
    RouteUnproved { servers: Vec<ServerName>, why: String } => {
        code: "note.route_unproved",
        server: None,
        sentence: format!("it is not proved that {} could replicate from a new primary: {why}", names(servers)),
        cause: "The managers try each server's login to each replica from that server's host. They try no login that \
            could fail because of the check itself.",
        remedy: "Remove the cause. Or switch over to each candidate once, and add \"proved_routes\" to assume in [policy].",
        examples: [Self::RouteUnproved { servers: vec!["db2".into()], why: "the cluster file has no ssh login".into() }],
        needs_operator: true,
    }

    /// An operator has turned these checks off.
    ChecksSkipped { checks: Vec<String> } => {
        code: "note.checks_skipped",
        server: None,
        sentence: format!("these checks are turned off: {}", checks.join(", ")),
        cause: "The cluster file has skip_checks in [policy]. Status misses the faults that these checks would find.",
        remedy: "Remove a name from skip_checks to turn that check on again.",
        examples: [Self::ChecksSkipped { checks: vec!["routes".into()] }],
    }

    /// These servers have a setting whose effect the managers cannot judge.
    UnusualSetting { servers: Vec<ServerName>, what: String } => {
        code: "note.unusual_setting",
        server: None,
        sentence: format!("on {}, {what}", names(servers)),
        cause: "The setting is harmless at many sites. Its effect on a failover depends on the workload.",
        remedy: "Return to the default, or test a failover under your usual load.",
        examples: [Self::UnusualSetting {
            servers: vec!["db3".into()],
            what: "relay_log_space_limit is 1048576, so a full relay log pauses the receiver and its acknowledgements".into(),
        }],
    }

    /// The managers see only the applications with a direct grant of `SUPER`.
    RolesUnseen { primary: ServerName, account: String } => {
        code: "note.roles_unseen",
        server: Some(primary),
        sentence: format!("the managers' account {account} cannot see whether an application has CONNECTION_ADMIN or a privileged role"),
        cause: "Such an application stays connected when the managers close an old primary.",
        remedy: "On SERVER, grant that account SELECT on mysql.global_grants and mysql.role_edges. Or add \
            \"unprivileged_applications\" to assume in [policy].",
        examples: [Self::RolesUnseen { primary: "db1".into(), account: "conclave".into() }],
        needs_operator: true,
    }

    /// These servers have a release whose settings Conclave has not reviewed.
    NewerRelease { servers: Vec<ServerName>, product: String } => {
        code: "note.newer_release",
        server: None,
        sentence: format!("{product} on {} is newer than the releases whose settings the managers know", names(servers)),
        cause: "A new release may have a variable or a default that breaks a guarantee, and that no check covers.",
        remedy: "Upgrade Conclave. Until then, read the release's notes on replication, and test a failover.",
        examples: [Self::NewerRelease { servers: vec!["db3".into()], product: "MariaDB 12.3.2".into() }],
    }

    /// The managers have seen a sign that this server's rows differ from those of the others.
    RowsInDoubt { server: ServerName, why: String } => {
        code: "note.rows_in_doubt",
        server: Some(server),
        sentence: format!("the rows of {server} are in doubt: {why}"),
        cause: "Equal GTIDs do not prove equal rows. A replica in doubt is promoted last, and is no donor. After a reload from a \
            dump it is no candidate, and gets no readers. The leader compares the rows once, when the cause has ended and the \
            server replicates. Equal rows end the doubt.",
        remedy: now(Verify, "Run {}.").or(Accept, "If you have checked the rows yourself, run {}."),
        examples: [Self::RowsInDoubt {
            server: "db2".into(),
            why: crate::model::MissingRows::Skipped.sentence().into(),
        }],
        needs_operator: true,
    }

    /// No pass of `conclave verify` has compared these replicas.
    NeverVerified { servers: Vec<ServerName> } => {
        code: "note.never_verified",
        server: None,
        sentence: format!("the rows of {} have not been compared with the primary's", names(servers)),
        cause: "Equal GTIDs do not prove equal rows. A replica may have skipped a transaction years ago.",
        remedy: now(Verify, "Run {}."),
        examples: [Self::NeverVerified { servers: vec!["db2".into(), "db3".into()] }],
        needs_operator: true,
    }

    /// The managers never delete the transactions that they have saved.
    OldSavedFiles { server: ServerName, path: String, count: u64, bytes: u64 } => {
        code: "note.old_saved_files",
        server: Some(server),
        sentence: format!(
            "{path} on {server} has {count} folder(s) of saved transactions that are older than a week, with {}",
            crate::model::size(*bytes)
        ),
        cause: "A rewind or a rebuild has saved transactions before it discarded them. The managers never delete these files.",
        remedy: "Delete those folders once you no longer need their transactions.",
        examples: [Self::OldSavedFiles { server: "db1".into(), path: "/var/lib/mysql.extra".into(), count: 2, bytes: 27_000_000 }],
        needs_operator: true,
    }

    /// The managers never delete the data that a copy has replaced.
    OldData { server: ServerName, bytes: u64, removal: String } => {
        code: "note.old_data",
        server: Some(server),
        sentence: format!("{server} keeps its data from before a copy, with {}; `{removal}` on its host deletes it", crate::model::size(*bytes)),
        cause: "A rebuild has put a copy in place of the server's data. The old data may hold the only copy of rows that were \
            written without the binary log. The managers never delete it, and the next copy needs room beside it.",
        remedy: chosen(Shell(removal.clone()), "Delete the old data once you are sure that you need none of its rows."),
        examples: [Self::OldData { server: "db1".into(), bytes: 27_000_000_000, removal: "rm -r /var/lib/mysql.extra/data-20270109-031500".into() }],
        needs_operator: true,
    }

    /// mysqld did not start on a copy, and runs on its old data again.
    FailedCopy { server: ServerName, bytes: u64, removal: String } => {
        code: "note.failed_copy",
        server: Some(server),
        sentence: format!("{server} keeps a copy on which mysqld did not start, with {}; `{removal}` on its host deletes it", crate::model::size(*bytes)),
        cause: "The managers have put the server's old data back. They make no further copy while this one exists.",
        remedy: now(Repair, "Find the cause in the error log of SERVER, and remove it.").or(Shell(removal.clone()), "Then delete the copy."),
        examples: [Self::FailedCopy { server: "db1".into(), bytes: 27_000_000_000, removal: "rm -r /var/lib/mysql.extra/data-20270109-031500".into() }],
        needs_operator: true,
    }

    /// unattended-upgrades would restart mysqld on these servers.
    AutomaticUpdates { servers: Vec<ServerName> } => {
        code: "note.automatic_updates",
        server: None,
        sentence: format!("unattended-upgrades may stop mysqld on {} at any time", names(servers)),
        cause: "An update of the package on the primary causes a failover. An update of the last acker stops all writes.",
        remedy: now(Harden, "Run {}. It keeps the database packages out of the automatic updates."),
        examples: [Self::AutomaticUpdates { servers: vec!["db1".into(), "db2".into()] }],
        needs_operator: true,
    }

    /// A clone has replaced the password of the package's account.
    MaintenanceAccount { server: ServerName } => {
        code: "note.maintenance_account",
        server: Some(server),
        sentence: format!("{server} refuses the login in /etc/mysql/debian.cnf, so logrotate and the package's scripts fail there"),
        cause: "A clone brings the donor's password of the account debian-sys-maint.",
        remedy: "Copy /etc/mysql/debian.cnf from the donor's host to the host of SERVER. \
            `SELECT source FROM performance_schema.clone_status` on SERVER names the donor.",
        examples: [Self::MaintenanceAccount { server: "db1".into() }],
        needs_operator: true,
    }

    /// A failover needs more replicas than the commits do.
    TooManyAckers { count: usize } => {
        code: "note.too_many_ackers",
        server: None,
        sentence: format!("{count} servers are ackers, and the loss of any one replica among them can block a failover"),
        cause: "With acks = 1, each acker may hold the only copy of an acknowledged write. Further ackers protect no write.",
        remedy: "Keep three ackers in different racks, and set acker = false for the other servers in the cluster file.",
        examples: [Self::TooManyAckers { count: 9 }],
        needs_operator: true,
    }

    /// A pass of `conclave verify` has found differences that concern no row.
    DefinitionsDiffer { servers: Vec<ServerName>, objects: String } => {
        code: "note.definitions_differ",
        server: None,
        sentence: format!("conclave verify has found other definitions on {} than on the primary: {objects}", names(servers)),
        cause: "An account, an index, a routine or a column differs. That does not count against the server. After a failover, \
            the applications meet the new primary's definitions. A copy gives a server the definitions of its donor.",
        remedy: now(Look("verify CLUSTER --show"), "{} lists the differences.").or(Verify, "If one is not intended, repair it and run {}."),
        examples: [Self::DefinitionsDiffer { servers: vec!["db2".into(), "db3".into()], objects: "the accounts".into() }],
    }
}
