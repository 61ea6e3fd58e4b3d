//! Which records a reader gets, and in which order. The command line and the HTTP API both use
//! this, so they give the same answers. This crate is internal: its interface may change in any
//! release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod field_path;
mod filter;
pub mod json;
pub mod json_string;
mod keys;
pub mod merge;
mod position;
pub mod quoting;
mod search;

pub use filter::{Decoded, FieldCondition, Filter, OVERHEAD_BYTES};
pub use keys::Keys;
pub use position::{Bounds, Lookups, Mistake, Position, is_compact_date, is_in_seconds};
pub use search::{Case, Search};
