//! What people read: documents as text, for 100 columns at 3 a.m. Pure; colour is an argument.

mod check;
mod explain;
mod harden;
pub(crate) mod layout;
mod report;
mod status;

pub use check::check;
pub use explain::{code, codes, explain, plan};
pub use harden::harden;
pub use layout::{Paint, progress};
pub use report::report;
pub use status::{list, one_step as step, rejoin, status};

#[cfg(test)]
mod tests;
