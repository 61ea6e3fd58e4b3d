//! The registry as a replicated state machine (`docs/adr/0037-schema-registry.md`).
//!
//! - Each node applies the same log of commands. Applying one parses no schema, so all versions of the program get the same state.
//! - Any node plans a change on its own state, and appends it with the offset that it has read up to. The command has no effect if
//!   what it depends on has changed since; the node then plans again.
//! - An id never names two schemas.

mod annexes;
mod cache;
mod catalog;
mod command;
mod draft;
mod error;
mod evolution;
mod follower;
mod ids;
mod plans;
mod registration;
mod restoration;
mod settings;
mod state;
#[cfg(test)]
mod tests;

pub use annexes::Annex;
pub use catalog::Catalog;
pub use command::{Applied, Change, Command, Deletion, Entry, Plan};
pub use draft::Registration;
pub use error::Error;
pub use evolution::Against;
pub use follower::{Checkpoint, Fed, Follower};
pub use restoration::SavedVersion;
pub use settings::{Compatibility, ExtendedSettings, Mode, Settings};
pub use state::{Deleted, Registry, Stored, Version, Which};
