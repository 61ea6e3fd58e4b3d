//! The input and output of the command line: records in files and pipes, tables and messages. Code that runs for each record belongs
//! here, because `laminarmq-cli` is optimized for size. This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod development_build;
pub mod failure;
pub mod input;
pub mod output;
pub mod print;

pub use laminarmq_input::encoding;
