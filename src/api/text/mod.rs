//! What people read: documents as text, for 100 columns at 3 a.m. Pure; colour is an argument.

mod check;
mod explain;
mod extra;
mod harden;
mod history;
pub(crate) mod layout;
mod protection;
mod proxy;
mod publisher;
mod report;
mod routine;
mod safe;
mod status;
mod step;
mod tree;
pub(crate) mod verify;
mod witness;

pub use check::check;
pub use explain::{code, codes, explain, plan};
pub use extra::rejoin;
pub use harden::harden;
pub(crate) use harden::{harden_files, harden_needs};
pub(crate) use history::history;
pub use layout::{Paint, progress};
pub use report::report;
pub use safe::{SafeLog, safe, safe_lines};
pub use status::{glance, list, status};
pub use step::one_step as step;

#[cfg(test)]
mod tests;
