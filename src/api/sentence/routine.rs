//! The items and the tasks of a routine, as sentences.

use conclave_core::model::{
    Rotation, ServerName, StepKind, Task,
    routine::{Item, Kind, Routine},
};

/// `None`: the item only keeps the routine's own books, or stands for other items.
pub(in crate::api) fn item(routine: &Routine, item: &Item) -> Option<String> {
    let guest = routine.guest.as_ref().map_or("", |it| it.server.name.as_str());
    Some(match item {
        Item::Step(server, StepKind::Wake) => format!("commit a marker transaction on {server}"),
        Item::Step(server, goal) => super::goal(server, goal),
        Item::Leave => "stop monitoring the cluster".into(),
        Item::Pause => "pause automatic failover".into(),
        Item::Resume => "resume automatic failover".into(),
        Item::CatchUp => "wait until every replica has caught up".into(),
        Item::WitnessPassword(name) => format!("wait until witness {name} has stored the password"),
        Item::Relink { server, account: Some(account), .. } if routine.kind == Kind::Purge => {
            format!("give {server} its former replication account {account}")
        }
        Item::Relink { server, .. } if routine.kind == Kind::Purge => {
            format!("give {server} MySQL's default heartbeat period")
        }
        Item::Relink { .. } => return None,
        Item::Drain(server) => format!("drain {server}"),
        Item::Operator(server) => format!("wait for the maintenance of {server}"),
        Item::Undrain(server) => format!("end the drain of {server}"),
        Item::InService { server, .. } => {
            format!("wait until {server} replicates and has caught up")
        }
        Item::Switch(Some(server), _) => format!("make {server} the primary by a switchover"),
        Item::Switch(None, _) => "switch over to the best candidate".into(),
        Item::Verify => "verify the clients' routes and the replicas".into(),
        Item::Replaced(server) => format!("wait until a failover has replaced {server}"),
        Item::AskForCopy(server) => format!("take {server} out of service for a copy"),
        Item::Rejoin { server, .. } if matches!(routine.kind, Kind::Replace { .. }) => {
            format!("copy the data into {server}, and start its replication")
        }
        Item::Rejoin { server, .. } => {
            format!("return {server} to the cluster, by a rebuild if it needs one")
        }
        Item::Copy { .. } => format!(
            "copy the data into {guest}; if no service manager restarts its mysqld afterwards, start it yourself"
        ),
        Item::Define { .. } => format!("add {guest} to the configuration"),
        Item::Undefine(server) => format!("remove {server} from the configuration"),
        Item::Substitute(it) if it.lost == it.server.name => {
            format!("take the new server on {} as {}", it.server.host, it.lost)
        }
        Item::Substitute(it) => format!(
            "replace {} by {} on {} in the configuration",
            it.lost, it.server.name, it.server.host
        ),
        Item::MoveWitness(it) => format!("take the new witness on {} as {}", it.host, it.name),
        Item::Acknowledges(witness) => format!("wait until witness {witness} acknowledges commits"),
        Item::Retire => "stop managing the cluster".into(),
        Item::WayBack(_)
        | Item::Wait(_)
        | Item::Settled
        | Item::Ackers
        | Item::Spare(_)
        | Item::Answers(_)
        | Item::Reach(_)
        | Item::Harden(_)
        | Item::Arm(_)
        | Item::Mark
        | Item::Prove
        | Item::EndInterval => return None,
    })
}

pub(super) fn task(server: &ServerName, task: &Task) -> String {
    match task {
        Task::WarnOfUnsafe => format!("watch {server} for statements that GTIDs forbid"),
        Task::CheckUnsafe => format!("check that {server} has seen none"),
        Task::RefuseUnsafe => format!("set enforce_gtid_consistency = ON on {server}"),
        Task::GtidMode(mode) => format!("set gtid_mode = {} on {server}", mode.as_str()),
        Task::AwaitAnonymous => {
            format!("wait until {server} has executed every transaction without a GTID")
        }
        Task::UseGtid => format!("let {server} follow its source by GTID"),
        Task::Options { assignments, .. } => format!(
            "put {} into the option file zz-conclave.cnf of {server}",
            assignments.join(", ")
        ),
        Task::DropIn { unit, only_updates: false } => format!(
            "make systemd stop {unit} on {server} with SIGKILL unless it is a replica (drop-in kill-by-conclave.conf)"
        ),
        Task::DropIn { unit, .. } => {
            format!(
                "update Conclave's drop-in of {unit} on {server} if it is outdated, and enable the guard beside a manager there"
            )
        }
        Task::InstallClone => format!("install the clone plugin on {server}, for rebuilds"),
        Task::Account(account) => format!("create the replication account {account}"),
        Task::CopyAccount(account) => format!("make sure that {server} has the account {account}"),
        Task::TryAccount(account) => format!("log in to {server} as {account}"),
        Task::Password { account, hosts, phase } => format!(
            "{account}: {}",
            match phase {
                Rotation::Keep => "complete an earlier rotation".into(),
                Rotation::Make => "give every manager a new password".into(),
                Rotation::Add =>
                    format!("add it beside the old one, for the hosts '{}'", hosts.join("', '")),
                Rotation::Use => "let the managers, the replicas and the witnesses use it".into(),
                Rotation::Drop => "remove the other password".to_owned(),
            }
        ),
        Task::StopClone => format!("stop the copy into {server}"),
        Task::Crash => format!("kill mysqld on {server} with SIGKILL"),
        Task::Unlink => format!("remove the replication channel of {server}"),
        Task::Release { keeps_semi_sync } => format!(
            "{server}: {}remove Conclave's persisted settings, option file and drop-ins",
            if *keeps_semi_sync { "" } else { "switch semi-sync off; " }
        ),
        Task::Uninstall { .. } => format!("{server}: uninstall Conclave's plugins"),
        Task::DropSchema => "drop the schema conclave".into(),
        Task::DropAccount => "drop the managers' MySQL account".into(),
        Task::LogOut { is_last } => format!(
            "{server}: delete the fencing token{}",
            if *is_last { ", and the managers' key in authorized_keys" } else { "" }
        ),
        Task::CommitEmpty(gtids) => {
            format!("commit empty transactions on {server} in place of {gtids}")
        }
        Task::SkipUnlogged(gtids) => format!("let {server} skip {gtids}, which no binary log has"),
        Task::DropMadeAccounts => {
            "drop the unused replication accounts that the managers have made".into()
        }
        Task::PreparePackages { unit } => {
            format!(
                "prepare {server} for upgrades with apt: keep the database packages out of unattended-upgrades, and keep needrestart from \
                 restarting {unit} (/etc/apt/apt.conf.d/99conclave-updates, a file in /etc/needrestart/conf.d; with Debian's MySQL also \
                 /etc/apt/apt.conf.d/99conclave and /usr/local/sbin/mysqld)"
            )
        }
        Task::Forget => "delete the cluster's secrets that the managers have stored".into(),
    }
}
