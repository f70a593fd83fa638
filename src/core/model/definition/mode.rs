//! The modes, and the questions that the rules ask of them.

use serde::{Deserialize, Serialize};

use crate::model::Guarantee;

/// The promise a cluster is run under; chosen by the operator, never by default (docs/internals/safety-argument.md).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// No acknowledged write lost, never two primaries that can acknowledge. Needs semi-sync.
    Quorum,
    /// Never two primaries; needs a confirmed fence of the old one; what no replica had received
    /// may be lost.
    Fenced,
    /// MHA's behaviour: try to fence, go on regardless.
    BestEffort,
}

impl Mode {
    /// As written in definitions and shown to operators.
    pub fn as_str(self) -> &'static str {
        match self {
            Mode::Quorum => "quorum",
            Mode::Fenced => "fenced",
            Mode::BestEffort => "best_effort",
        }
    }

    /// Whether commits wait for semi-sync acknowledgements. The stopped ackers then prove that the old primary cannot
    /// commit, and that no write is missing.
    pub fn counts_acks(self) -> bool {
        self == Mode::Quorum
    }

    /// Whether a failover must keep every acknowledged write, and must not change its rows.
    pub(crate) fn keeps_every_write(self) -> bool {
        Guarantee::of(self).contains(&Guarantee::NoLostWrite)
    }

    /// Whether the managers must rule out a second writable server.
    pub(crate) fn keeps_one_primary(self) -> bool {
        Guarantee::of(self).contains(&Guarantee::OnePrimary)
    }

    /// Whether the old primary is fenced before the receivers stop. Its last transactions then still reach the replicas.
    pub(crate) fn fences_first(self) -> bool {
        !self.counts_acks()
    }
}
