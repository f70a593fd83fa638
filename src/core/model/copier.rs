//! The ways to replace a server's data by a copy of another server's.

use std::{fmt, net::Ipv6Addr};

use super::{ClusterDefinition, Family, ServerDefinition, ServerFacts, ServerName};

/// The tool that copies a donor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Copier {
    /// MySQL's clone plugin.
    #[default]
    Clone,
    /// `mariadb-backup`, over SSH.
    Backup,
    /// The user's hook of this name.
    Hook(String),
}

impl Copier {
    /// The tool for a server of the same release as `facts`.
    ///
    /// # Errors
    /// The reason why there is none.
    pub fn of(
        definition: &ClusterDefinition,
        server: &ServerDefinition,
        facts: &ServerFacts,
    ) -> Result<Self, String> {
        let name = &server.name;
        match (&definition.policy.rebuild_hook, facts.family()) {
            (Some(hook), _) => Ok(Self::Hook(hook.clone())),
            (None, Family::MariaDb) if server.ssh.is_some() && facts.log_bin => Ok(Self::Backup),
            (None, Family::MariaDb) => Err(format!(
                "mariadb-backup needs log_bin on {name} and its ssh login in the cluster configuration; or set rebuild_hook in [policy]. \
                 Otherwise restore {name} from a new backup of the primary, set gtid_slave_pos to the backup's position, and start \
                 replication from the primary"
            )),
            (None, Family::Mysql) if facts.has_clone() => Ok(Self::Clone),
            (None, Family::Mysql) => Err(format!(
                "{name} runs {}, which has no clone plugin; set rebuild_hook in [policy], or restore it from a backup of the primary",
                facts.product()
            )),
        }
    }

    /// Whether the copy lacks the rows of a table with this engine, which is not InnoDB.
    pub fn loses_rows_of(&self, engine: &str) -> bool {
        *self == Self::Clone || engine.eq_ignore_ascii_case("MEMORY")
    }

    /// The reason why this tool cannot copy `donor` into the server with the facts `recipient`.
    /// **Source:** MySQL manual, "Clone Plugin Limitations" and "Cloning Remote Data".
    pub fn rejects(
        &self,
        recipient: &ServerFacts,
        (donor, theirs): (&ServerDefinition, &ServerFacts),
    ) -> Option<UnfitDonor> {
        let name = donor.name.clone();
        if *self != Self::Clone {
            None
        } else if !clones_between(theirs, recipient) {
            let (version, recipient) = (theirs.version.clone(), recipient.version.clone());
            Some(UnfitDonor::OtherRelease { name, version, recipient })
        } else {
            let address = donor.host.trim_matches(['[', ']']).split('%').next()?;
            address.parse::<Ipv6Addr>().is_ok().then_some(UnfitDonor::Ipv6Address { name })
        }
    }
}

/// The fate of the data that a copy replaces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OldData {
    /// It stays on the host, or there is no copy.
    #[default]
    Kept,
    /// An operator has allowed a copy to overwrite it if the host has no place for both.
    KeptIfPossible,
    /// The server is empty, or an operator has allowed that and the server has no `ssh` setting.
    Overwritten,
}

/// The files that a rebuild has left on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptData {
    /// One folder for each disk.
    pub folders: Vec<String>,
    pub bytes: u64,
    /// They are a copy on which mysqld did not start. Otherwise they are the server's old data.
    pub is_failed_copy: bool,
}

impl KeptData {
    /// The shell command that deletes them.
    pub fn removal(&self) -> String {
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "/._+-".contains(it);
        let word = |it: &String| match it.chars().all(is_plain) {
            true => it.clone(),
            false => super::escape::single_quoted(it),
        };
        format!("rm -r {}", Vec::from_iter(self.folders.iter().map(word)).join(" "))
    }
}

fn clones_between(donor: &ServerFacts, recipient: &ServerFacts) -> bool {
    let (from, to) = (donor.numbers(), recipient.numbers());
    match donor.release() == recipient.release() {
        true => from == to || from.min(to) >= (8, 0, 37),
        // From 9.7 on, the next LTS series accepts a clone. Only the plugin knows which series that is.
        false => donor.release() >= (9, 7) && to > from,
    }
}

/// A donor that the clone plugin would refuse.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnfitDonor {
    /// The donor runs `version`, and the recipient runs a release that cannot use its files.
    OtherRelease { name: ServerName, version: String, recipient: String },
    /// The donor's `host` is an IPv6 address.
    Ipv6Address { name: ServerName },
    /// The two servers, each with its value of this variable.
    OtherValue {
        variable: &'static str,
        donor: (ServerName, String),
        recipient: (ServerName, String),
    },
    /// The donor or the recipient has a `max_allowed_packet` below 2 MB.
    SmallPacket { name: ServerName },
    /// The donor's tables need so many bytes, and the recipient has fewer for them.
    NoRoom { name: ServerName, recipient: ServerName, needs: u64, has: u64 },
    /// The donor has not loaded the clone plugin.
    NoPlugin { name: ServerName },
    /// The managers' account lacks this privilege on the donor or on the recipient.
    NoPrivilege { name: ServerName, privilege: String },
    /// The host of the donor or of the recipient lacks `mariadb-backup` or the client.
    NoBackupTool { name: ServerName },
}

impl fmt::Display for UnfitDonor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherRelease { name, version, recipient } => write!(
                f,
                "the donor {name} runs {version} and the recipient {recipient}; a clone needs the \
                 same release series, and the same point release if either is older than 8.0.37; \
                 install the same release on both, or set rebuild_hook in [policy]"
            ),
            Self::OtherValue { variable, donor, recipient } => write!(
                f,
                "a clone needs the same {variable}, and it is {} on the donor {} and {} on {}; make \
                 them equal, or set rebuild_hook in [policy]",
                donor.1, donor.0, recipient.1, recipient.0
            ),
            Self::SmallPacket { name } => {
                write!(f, "a clone needs a max_allowed_packet of at least 2 MB; raise it on {name}")
            }
            Self::NoRoom { name, recipient, needs, has } => write!(
                f,
                "a copy of {name} needs {}, and the data disk of {recipient} has room for {}; free \
                 some space there",
                super::size(*needs),
                super::size(*has)
            ),
            Self::NoPlugin { name } => write!(
                f,
                "the donor {name} lacks the clone plugin; conclave cluster harden --apply installs it"
            ),
            Self::NoPrivilege { name, privilege } => write!(
                f,
                "a copy needs {privilege} for the managers' account on {name}; conclave grants --all \
                 prints the statements"
            ),
            Self::NoBackupTool { name } => write!(
                f,
                "a copy needs the packages mariadb-backup and mariadb-client; install them on the host of {name}"
            ),
            Self::Ipv6Address { name } => write!(
                f,
                "the clone plugin accepts no IPv6 address for the donor {name}; give {name} a host \
                 name in the cluster file, or set rebuild_hook in [policy]"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{definition, name, primary_facts, run};

    fn rejection(copier: &Copier, host: &str, donor: &str, recipient: &str) -> Option<UnfitDonor> {
        let of =
            |version: &str| ServerFacts { version: version.into(), ..primary_facts(1, run(1, 1)) };
        let server = ServerDefinition { host: host.into(), ..definition(2).servers.remove(0) };
        copier.rejects(&of(recipient), (&server, &of(donor)))
    }

    #[test]
    fn clone_needs_one_series_and_before_8_0_37_one_point_release() {
        for (donor, recipient, is_fit) in [
            ("8.0.36", "8.0.36-28", true),
            ("8.0.35", "8.0.36", false),
            ("8.0.36", "8.0.42", false),
            ("8.0.42", "8.0.36", false),
            ("8.0.42", "8.0.37", true),
            ("8.4.0", "8.4.8", true),
            ("8.0.42", "8.4.8", false),
            ("9.7.4", "8.4.8", false),
            ("9.7.4", "28.4.0", true),
        ] {
            let found = rejection(&Copier::Clone, "db1", donor, recipient);
            assert_eq!(found.is_none(), is_fit, "{donor} into {recipient}");
        }
    }

    #[test]
    fn only_the_clone_plugin_rejects_an_ipv6_address_or_another_release() {
        let at = |host| rejection(&Copier::Clone, host, "8.4.8", "8.4.8");
        let unfit = Some(UnfitDonor::Ipv6Address { name: name(1) });
        assert_eq!(["fd77::11", "fe80::1%eth0"].map(at), [unfit.clone(), unfit]);
        assert_eq!(["192.0.2.11", "db1.example.com"].map(at), [None, None]);
        assert_eq!(rejection(&Copier::Hook("restore".into()), "fd77::11", "8.0.36", "8.4.8"), None);
    }
}
