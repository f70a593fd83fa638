//! Decides each failover and switchover. [`gate`] has every reason not to begin one, and [`candidate`] chooses the new
//! primary. [`stage`] plans the steps, [`progress`] advances the open attempt, and [`fence`] says what proves a fence.

pub mod abandon;
pub mod candidate;
pub mod coverage;
pub mod fence;
pub mod first_commit;
pub mod former;
pub mod gate;
pub mod handover;
pub mod interval;
pub mod loss;
pub mod mail;
pub mod order;
pub mod postponement;
pub(crate) mod power_off;
pub mod progress;
pub mod prospect;
pub(crate) mod ranking;
pub mod replace;
pub mod request;
pub mod rescue;
pub mod restarted_primary;
pub mod stage;
pub mod stuck;
pub mod switchover;
pub mod tail;
pub mod vip_failure;
pub(crate) mod witness_order;
