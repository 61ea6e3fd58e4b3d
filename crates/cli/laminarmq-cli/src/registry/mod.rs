//! A schema registry, ours or another product's, as commands reach it.

mod client;
mod discovery;
mod flags;
mod subjects;

pub(super) use client::{
    EXPLANATION_PATH, Registered, Registry, RegistryError, or_empty, segment, sleep,
};
pub(super) use flags::{RegistryArgs, SourceArgs, TargetRegistryArgs, of_brokers};
