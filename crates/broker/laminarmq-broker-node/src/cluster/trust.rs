//! Whom this node accepts as another node.
//!
//! - Once the cluster requires TLS, a link needs the registered key of its node.
//! - Nodes that found a secured cluster have no registry yet. Until all keys are registered, the cluster secret admits a link too.
//! - While a running cluster adopts security, anyone may claim the id of a node that has no key, as before the adoption. Two
//!   nodes that have keys never use plaintext with each other.
//! - The keys come from the metadata log, and from authenticated links. The newest ones count, and TLS stays required.

mod acceptor;
mod connector;
mod files;
mod messages;
mod state;

pub(crate) use acceptor::{Admitted, Visitor};
pub(crate) use connector::GreetingError;
pub use files::{Directory, KeyFiles, load};
pub use messages::{KnownKeys, NodeRequest, PortRequest, Registered, Registration};
pub(crate) use state::{Credential, ONLY_WITH_KEY};
pub use state::{Standing, Trust};

#[cfg(test)]
mod tests;
