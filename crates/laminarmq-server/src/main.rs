//! The `laminarmq` binary: the broker and its command line.
//!
//! The command line parses its arguments into settings and calls the crates below it. It contains no
//! queue logic. Every command keeps three promises: the exit code is 0 (success), 1 (failure), 2
//! (usage error) or, of a broker, 74 (failed sync); an error message on stderr says what to do next; a reader that closes the pipe
//! early ends the program silently with exit code 0.

mod commands;
mod config;
mod host_names;
mod serve;
mod small_blocks;

use std::process::ExitCode;

fn main() -> ExitCode {
    host_names::resolve_without_modules();
    if std::env::args_os()
        .next()
        .is_some_and(|name| name == laminarmq_cli::guard::NAME)
    {
        laminarmq_cli::guard::run();
        return ExitCode::SUCCESS;
    }
    commands::run(std::env::args_os())
}
