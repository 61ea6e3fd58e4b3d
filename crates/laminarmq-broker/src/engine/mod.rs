//! The threads that run the core: shards, flusher, controller and coordinators.

pub(crate) mod controller;
pub(crate) mod errands;
pub(crate) mod flusher;
pub(crate) mod groups;
mod queue;
pub(crate) mod shards;
pub(crate) mod transactions;
