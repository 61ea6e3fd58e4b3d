//! Kafka's protocol: the connections of clients, and the handlers of their requests.
//!
//! This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod connections;
mod handlers;

pub use handlers::forwarding::responder as forwarded_responder;
pub use handlers::relay;
