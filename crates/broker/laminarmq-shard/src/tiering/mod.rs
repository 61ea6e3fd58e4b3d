//! Tiered storage in a shard: commits of the tier, and evictions (`docs/adr/0048-tiered-storage.md`).

mod partition;
pub(crate) mod state;
#[cfg(test)]
mod tests;
