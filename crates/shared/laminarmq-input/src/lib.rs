//! Reads records from text: lines, JSON and CSV, in any encoding, also compressed. The command line reads a [`stream`], and the
//! HTTP API one [`part`] of a file at a time. This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod base64;
pub mod chunk;
pub mod compressed;
pub mod csv;
mod documents;
pub mod encoding;
pub mod envelope;
pub mod error;
mod exported;
mod framer;
pub mod guess;
pub mod options;
pub mod part;
pub mod record;
pub mod splitter;
pub mod stream;
mod transcoder;
pub mod warnings;

use laminarmq_query::{field_path, json};
