//! TCP connections of Kafka clients: accepts them, reads request frames, and writes the responses in request order.

mod accepted;
mod connection;
pub(crate) mod frame;
mod listener;
pub(crate) mod login;
mod outgoing;
mod send_file;
mod writer;

pub(crate) use listener::Listener;
