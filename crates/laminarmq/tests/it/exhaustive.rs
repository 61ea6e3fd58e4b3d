//! The tests of the log that open hundreds of thousands of logs: the crash matrices, and the models with all of their cases.
//!
//! They need an optimized build, so plain `cargo test` leaves this program out. `ci/test` runs it:
//!
//!     cargo test --profile sim -p laminarmq --test exhaustive

#![allow(clippy::unwrap_used, reason = "this is test code")]

#[expect(dead_code, unused_imports, reason = "the program `it` uses the rest")]
mod common;
mod matrix;
mod model;
mod replay;
mod segmented_log {
    mod anywhere;
    mod crash;
    #[expect(dead_code, reason = "the program `it` uses the rest")]
    mod kinds;
    mod model;
}

/// The models run one in this number of their cases.
const CASES_DIVISOR: u64 = 1;
