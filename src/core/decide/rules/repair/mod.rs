//! Decides the work outside an attempt. [`tasks`] plans the next repair of each server. [`heal`], [`rejoin`] and [`rewind`]
//! bring a former primary back. [`routine`] runs an operator's longer requests, and [`verify`] compares rows.

pub mod classify;
pub mod heal;
pub mod newcomer;
pub mod rejoin;
pub mod rewind;
pub mod routine;
pub mod tasks;
pub mod verify;
