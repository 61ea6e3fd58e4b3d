//! The configs of tiered storage, and the validation of their changes (`docs/adr/0048-tiered-storage.md`).

pub(crate) mod capacity;
pub(crate) mod plan;
pub(crate) mod settings;
