//! TCP connections of Kafka clients: accepts them, reads request frames, and writes the responses in request order.

mod connection;
pub(crate) mod frame;
mod listener;
mod outgoing;
mod send_file;
mod writer;

pub(crate) use listener::Listener;
