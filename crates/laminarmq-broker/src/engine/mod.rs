//! The threads that run the core: shards, flusher, controller and coordinators.

pub(crate) mod controller;
pub(crate) mod coordinators;
pub(crate) mod errands;
pub(crate) mod flusher;
mod queue;
pub(crate) mod shards;
