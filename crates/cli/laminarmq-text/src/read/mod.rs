//! Reads records from text: lines, JSON and CSV, in any encoding, also compressed.

mod chunk;
mod compressed;
pub mod csv;
mod documents;
pub mod envelope;
mod framer;
pub mod guess;
pub mod input;
pub mod record;
pub mod splitter;
mod transcoder;
pub mod warnings;

pub use laminarmq_query::{field_path, json};
