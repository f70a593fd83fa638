//! The kind of cluster that a run tests: its mode, its servers, and its setup.

use std::fmt;
use std::net::Ipv4Addr;
use std::str::FromStr;

use anyhow::bail;
use conclave_lab::{READER_VIP, WRITER_VIP, proxy};

use crate::nemesis::Nemesis;

/// A cluster's mode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    /// Semi-sync with a quorum of ackers.
    #[default]
    Quorum,
    /// Asynchronous, with a proved fence.
    Fenced,
    /// Asynchronous, without a guarantee.
    BestEffort,
}

impl Mode {
    /// As a cluster file has it.
    pub fn as_str(self) -> &'static str {
        match self {
            Mode::Quorum => "quorum",
            Mode::Fenced => "fenced",
            Mode::BestEffort => "best_effort",
        }
    }
}

/// It is written as a mode with options, such as `fenced+mariadb`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Variant {
    /// The mode.
    pub mode: Mode,
    /// The servers run MariaDB instead of MySQL.
    pub is_mariadb: bool,
    /// The production profile: host names, sudo, the least privileges, and no `data_dir`.
    pub is_production: bool,
    /// The policy has `heal = true`, and the harness leaves quarantined servers to the managers.
    pub heals: bool,
    /// The clients use `conclave proxy` in place of the VIPs.
    pub has_proxy: bool,
}

/// These nemeses need no semi-sync, and leave the primary's host reachable for the fence.
const ON_PROCESSES: [Nemesis; 6] = [
    Nemesis::Kill,
    Nemesis::Hang,
    Nemesis::Leader,
    Nemesis::LeaderMidway,
    Nemesis::LeaderStop,
    Nemesis::Switchover,
];

impl Variant {
    /// Whether the checkers can judge this nemesis here. In the other combinations the mode promises nothing, or
    /// waits for an operator, or the nemesis uses statements of MySQL.
    pub fn allows(self, nemesis: Nemesis) -> bool {
        let is_plain = !self.is_mariadb && !self.is_production && !self.heals;
        let on_hosts =
            [Nemesis::PowerOff, Nemesis::Rack, Nemesis::Isolate, Nemesis::Minority, Nemesis::Mix];
        ON_PROCESSES.contains(&nemesis)
            || match self.mode {
                Mode::Quorum => is_plain || on_hosts.contains(&nemesis),
                Mode::Fenced => is_plain && nemesis == Nemesis::Guard,
                Mode::BestEffort => nemesis == Nemesis::PowerOff,
            }
    }

    /// The addresses of the writers and of the readers.
    pub(crate) fn addresses(self) -> [Ipv4Addr; 2] {
        if self.has_proxy { [proxy::WRITER, proxy::READER] } else { [WRITER_VIP, READER_VIP] }
    }

    /// Whether acknowledged writes may be lost. Without semi-sync they are safe only while the managers can read the
    /// dead primary's binlog.
    pub fn may_lose(self, nemesis: Nemesis) -> bool {
        self.mode != Mode::Quorum && !ON_PROCESSES.contains(&nemesis)
    }
}

impl FromStr for Variant {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let mut words = text.split('+');
        let first = words.next();
        let modes = [Mode::Quorum, Mode::Fenced, Mode::BestEffort];
        let Some(mode) = modes.into_iter().find(|mode| Some(mode.as_str()) == first) else {
            bail!("a variant begins with quorum, fenced or best_effort");
        };
        let mut variant = Variant { mode, ..Variant::default() };
        for word in words {
            match word {
                "mariadb" => variant.is_mariadb = true,
                "production" => variant.is_production = true,
                "heal" => variant.heals = true,
                "proxy" => variant.has_proxy = true,
                _ => bail!("unknown option {word:?}; use +mariadb, +production, +heal or +proxy"),
            }
        }
        if variant.is_mariadb && (variant.is_production || variant.heals) {
            bail!("+production and +heal need MySQL");
        }
        Ok(variant)
    }
}

impl fmt::Display for Variant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.mode.as_str())?;
        let options = [
            (self.is_mariadb, "+mariadb"),
            (self.is_production, "+production"),
            (self.heals, "+heal"),
            (self.has_proxy, "+proxy"),
        ];
        options.iter().filter(|(is_set, _)| *is_set).try_for_each(|(_, word)| f.write_str(word))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_read_as_it_is_written_and_a_wrong_one_is_refused() {
        for name in [
            "quorum",
            "fenced+mariadb",
            "best_effort+production",
            "quorum+production+heal",
            "quorum+proxy",
        ] {
            assert_eq!(name.parse::<Variant>().unwrap().to_string(), name);
        }
        for name in ["", "mariadb", "quorum+", "quorum+mariadb+heal"] {
            assert!(name.parse::<Variant>().is_err(), "{name}");
        }
    }
}
