//! Selects records, and formats them as text.

pub mod filter;
pub mod format;
pub mod json;
pub mod key_index;
