//! The threads that run the core: shards, flusher, controller and group coordinators.

pub(crate) mod controller;
pub(crate) mod flusher;
pub(crate) mod groups;
mod queue;
pub(crate) mod shards;
