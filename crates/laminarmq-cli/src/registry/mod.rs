//! A schema registry, ours or another product's, as commands reach it.

mod client;
mod flags;

pub(super) use client::{Registered, Registry, RegistryError, segment};
pub(super) use flags::{RegistryArgs, SourceArgs};
