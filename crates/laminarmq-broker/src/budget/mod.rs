//! Divides the resources of the process: memory and file descriptors.
//!
//! Each budget is a single number, such as a system limit. Everything that grows with load gets a share of it. If a
//! share is used up, clients wait, or the connection that has been idle longest is closed.

mod descriptors;
mod memory;
mod permits;

pub(crate) use descriptors::Descriptors;
pub(crate) use memory::Memory;
pub(crate) use permits::byte_budget;
