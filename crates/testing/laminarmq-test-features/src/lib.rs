//! This crate has no code. Its manifest turns on each feature that tests add to a dependency of the binary.
//!
//! Cargo resolves features for all default members of the workspace, and counts their dev-dependencies only when it builds tests.
//! One different feature would make `cargo test` compile again most of what `cargo run` has built. `ci/check-features` finds it.
//!
//! Nothing depends on this crate, so packages, `cargo install` and the users of the libraries do not get these features.

// Cargo reports a dependency that no code names.
use {futures_lite as _, laminarmq as _, laminarmq_kafka as _, laminarmq_text as _, tokio as _};
