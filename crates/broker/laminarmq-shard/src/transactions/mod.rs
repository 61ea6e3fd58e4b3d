//! The part of partitions in transactions (`docs/adr/0034-transactions.md`).

pub(crate) mod participation;
mod partition;
