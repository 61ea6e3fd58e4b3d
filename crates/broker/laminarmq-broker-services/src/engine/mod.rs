//! The threads that run the core: shards, flusher, controller and coordinators.

pub mod controller;
pub mod coordinators;
pub mod errands;
pub mod flusher;
mod queue;
pub mod shards;
