//! The tiers of partitions in the store: their format, and what writes, reads, checks and expires them
//! (`docs/adr/0048-tiered-storage.md`). Only `node` needs a cluster; reads need the store, the key and the committed tier.

pub(crate) mod borrowing;
pub(crate) mod expiry;
pub(crate) mod format;
pub(crate) mod inventory;
pub(crate) mod node;
pub(crate) mod origins;
mod page_cache;
pub(crate) mod reader;
pub(crate) mod repair;
pub(crate) mod retention;
pub(crate) mod time_search;
