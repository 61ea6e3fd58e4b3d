//! Parses the values of flags and settings as people type them.

pub mod address;
pub mod quantity;
pub mod suggest;
pub mod typed;
