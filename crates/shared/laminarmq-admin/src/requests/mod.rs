//! The requests that the operations are made of, with typed results.

pub(crate) mod configs;
mod consumer_groups;
pub(crate) mod control;
pub(crate) mod disk_usage;
mod epochs;
pub(crate) mod features;
pub(crate) mod group_offsets;
pub(crate) mod groups;
pub(crate) mod offsets;
pub(crate) mod reassignments;
pub(crate) mod records;
pub(crate) mod share_groups;
pub(crate) mod sizes;
pub(crate) mod topics;
pub(crate) mod transactions;
