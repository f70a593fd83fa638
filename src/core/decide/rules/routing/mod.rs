//! Decides where clients are sent. [`vip_placement`] places the VIPs, and [`listing`] says what the publishers must hold.

pub mod listing;
pub mod publisher;
pub(crate) mod vip;
pub mod vip_placement;
