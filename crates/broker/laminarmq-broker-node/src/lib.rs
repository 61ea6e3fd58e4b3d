//! What a node of the broker is made of, below its services. This crate is internal: its interface may change in any release,
//! except for the items that `laminarmq-broker` exports.
//!
//! Each layer imports only those below it; `ci/check-layers` enforces this order.
//!
//! | layer | job |
//! |---|---|
//! | [`metrics`] | Has the counters, and writes their page. |
//! | [`cluster`] | Knows the other nodes, and has the connections to them. |
//! | [`net`] | Opens sockets and listeners, and admits connections. |
//! | [`disk`] | Owns the data directory and its free space. |
//! | [`config`] | Has the settings as plain data. |
//! | [`base`] | Has what every layer uses: clocks, supervision, budgets, and the routes to the shards. |
//! | [`limits`] | Has the limits that are public, or that several features share. |

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod base;
pub mod cluster;
pub mod config;
pub mod disk;
pub mod limits;
pub mod metrics;
pub mod net;
