//! `conclave node filter-mysqlbinlog`.

use std::io;

use super::{Done, Failure};
use crate::node::filter;

/// Prepare the output of mysqlbinlog for concatenation
///
/// The command copies standard input to standard output. It comments out the statements that
/// mysqlbinlog adds at a server's start and at the end of its output, because they would roll back a
/// transaction that spans two files. It leaves the logged rows and statements unchanged. Files from
/// save-binary-logs do not need this filter.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct Args {}

pub(super) fn run(_args: &Args) -> Done {
    filter::filter(io::stdin().lock(), io::stdout().lock())
        .map_err(|error| Failure::refused(format!("copy standard input to output: {error}")))?;
    Ok(0)
}
