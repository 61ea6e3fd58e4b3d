//! The state of share groups in partitions, from any node. It acts as the broker: its callers authorize their clients.

mod explanation;
mod leader;
mod local;
mod problems;
mod reading;
mod routing;
mod search;
mod waiting;

pub(crate) use leader::serve;
pub use reading::detach;
pub(crate) use routing::{SharePartition, concurrently};
pub(crate) use routing::{ask_node, call};
