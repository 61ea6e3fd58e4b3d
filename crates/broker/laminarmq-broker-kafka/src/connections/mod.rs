//! TCP connections of Kafka clients: accepts them, reads request frames, and writes the responses in request order.

mod accepted;
mod admission;
mod batches;
mod connection;
pub mod frame;
mod large_batches;
mod listener;
pub mod login;
mod outgoing;
mod pacing;
mod places;
mod writer;

pub use listener::Listener;
