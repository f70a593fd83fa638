//! Decides whether the primary is dead. [`suspect`] is one manager's opinion, and [`hear`] asks the replicas.
//! [`verdict`] combines the managers' votes with the replicas' answers. [`successor`] finds a primary that a person has promoted.

pub mod hear;
pub mod learn;
pub mod reconnect;
pub mod successor;
pub mod suspect;
pub mod verdict;
