//! The program. Everything is in the library; what a manager runs is handed to the command line.

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The MySQL driver's only setting for the size of the buffers that it keeps. Each connection holds one, which would
/// otherwise grow to the longest statement: 25 MB for 1,000 clusters.
const KEPT_BUFFER: (&str, &str) = ("MYSQL_ASYNC_BUFFER_SIZE_CAP", "256");

fn main() -> ExitCode {
    if std::env::var_os(KEPT_BUFFER.0).is_none() {
        // SAFETY: no other thread has been started yet.
        unsafe { std::env::set_var(KEPT_BUFFER.0, KEPT_BUFFER.1) };
    }
    conclave::contain::abort_on_other_panics();
    conclave::cli::main(conclave::run::manager)
}
