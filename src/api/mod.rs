//! What managers answer to operators: one service, over gRPC and HTTP.
//!
//! ```text
//!   View + Raft facts --build--> document --grpc--> JSON --cli--> table
//!   Attempt ----------report-------^
//!   record before, after --follow--> sentences of progress
//! ```

pub mod admission;
pub mod advice;
pub(crate) mod alert;
pub mod build;
pub mod catalogue;
pub mod changes;
pub mod check;
pub mod client;
pub mod document;
pub mod errant;
pub mod export;
pub mod follow;
pub mod grpc;
pub mod handle;
pub mod http;
pub mod kind;
pub mod mha;
pub mod operator;
pub mod report;
#[cfg(test)]
pub(crate) mod scene;
pub mod sentence;
pub mod service;
#[cfg(test)]
mod tests;
pub mod text;

/// Messages and services of `proto/admin.proto`.
#[allow(missing_docs, clippy::all, clippy::pedantic)]
pub mod pb {
    tonic::include_proto!("conclave.admin.v1");
}
