//! The coordinators of groups and transactions: state machines that serve requests while this node leads their partition. They use no
//! files, sockets, threads or clocks. This crate is internal: its interface may change in any release.

#![expect(
    missing_docs,
    reason = "an internal crate: only what a name does not say is documented"
)]

pub mod groups;
mod life_cycle;
mod queues;
pub mod transactions;
